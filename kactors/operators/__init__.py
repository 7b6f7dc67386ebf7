"""Fault testing for operators and controllers, and stubs of services that they depend on.

The package `inputs` reads an operator's repository and derives workloads from its samples, which
`runs` runs in a simulated cluster. A `campaign` has two parts: `faults` aims faults at the moments
that a run without faults has shown, and `specs` changes the specs of the samples. `results` has
their findings. `command` serves ``kactors perturb``, and `scripted` serves the pytest plugin.

Source: Sieve (OSDI 2022), which tests controllers by perturbing their view of the cluster's state.
"""

from kactors.interpreter.exports import declare_exports
from kactors.operators.campaign import Workload as Workload
from kactors.operators.campaign import perturb as perturb
from kactors.operators.faults.plans import PATTERNS as PATTERNS
from kactors.operators.inputs.installation import Installation as Installation
from kactors.operators.results.findings import Found as Found
from kactors.operators.results.findings import Perturbation as Perturbation
from kactors.operators.runs.component import UnknownComponent as UnknownComponent
from kactors.operators.runs.snapshots import Has as Has
from kactors.operators.runs.snapshots import Mentioned as Mentioned
from kactors.operators.runs.snapshots import MoreThan as MoreThan
from kactors.operators.runs.snapshots import Settled as Settled
lazy from kactors.operators.services import S3 as S3
lazy from kactors.operators.services import Redis as Redis

declare_exports(globals())
