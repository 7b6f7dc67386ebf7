"""Perturbation of one controller: tests every fault plan that a run without faults suggests.

In the order of reading: `campaign`, `stage` (one run), `observation` (its records), `moments`,
`plans`, `findings`; and `samples`, which derives workloads from an operator's manifests.

Source: Sieve (OSDI 2022), which tests controllers by perturbing their view of the cluster's state.
"""

from kactors.operators.campaign import Workload, perturb
from kactors.operators.component import UnknownComponent
from kactors.operators.findings import Found, Perturbation
from kactors.operators.plans import PATTERNS

__all__ = ["PATTERNS", "Found", "Perturbation", "UnknownComponent", "Workload", "perturb"]
