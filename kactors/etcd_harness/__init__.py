"""Tests of etcd clusters under random faults: schedules, hunts and shrinking.

`run` runs one `Schedule` in the simulated world and returns the violation, if any; `hunt` generates
schedules from a seed until one fails; `shrink` shrinks a failing schedule.
"""

from kactors.etcd_harness.knobs import InvalidSchedule as InvalidSchedule
from kactors.etcd_harness.knobs import Knobs as Knobs
from kactors.etcd_harness.run import EtcdOutcome as EtcdOutcome
from kactors.etcd_harness.run import run as run
from kactors.etcd_harness.schedule import Schedule as Schedule
from kactors.etcd_harness.schedule import Work as Work
from kactors.etcd_harness.schedule import Worker as Worker
from kactors.etcd_harness.storm import storm as storm
from kactors.etcd_harness.subject import Hunt as Hunt
from kactors.etcd_harness.subject import hunt as hunt
from kactors.etcd_harness.subject import nth_schedule as nth_schedule
from kactors.etcd_harness.subject import shrink as shrink
from kactors.etcd_harness.violation import Promise as Promise
from kactors.etcd_harness.violation import Violation as Violation
from kactors.faults import FaultPlan as FaultPlan
