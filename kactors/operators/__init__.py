"""Fault testing for operators and controllers, and stubs of services that they depend on.

`installation` reads an operator's repository, `samples` derives workloads from it, and `provisions`
adds what a sample lacks. A `campaign` has two parts. `fault_campaign` runs each workload without
faults (`references`, `stage`, `observation`), and orders the `plans` that this run suggests;
`fault_runs` runs them, and makes findings of their violations. `spec_campaign` changes the specs of
the samples (`spec_changes`, `spec_runs`), and judges the results (`spec_checks`, `spec_rules`,
`silent_fields`); `option_workloads` turns some of these changes into further workloads. `command`,
`acceptance` and `report` serve ``kactors perturb``, and `scripted` serves the pytest plugin.

Source: Sieve (OSDI 2022), which tests controllers by perturbing their view of the cluster's state.
"""

from typing import TYPE_CHECKING

from kactors.interpreter.exports import export_on_demand
from kactors.operators.campaign import Workload as Workload
from kactors.operators.campaign import perturb as perturb
from kactors.operators.faults.plans import PATTERNS as PATTERNS
from kactors.operators.results.findings import Found as Found
from kactors.operators.results.findings import Perturbation as Perturbation
from kactors.operators.runs.component import UnknownComponent as UnknownComponent

if TYPE_CHECKING:
    from kactors.operators.services import S3 as S3
    from kactors.operators.services import Redis as Redis
else:
    export_on_demand(__name__)
