"""Tests of etcd clusters under random faults: schedules, hunts and shrinking.

`run` runs one `Schedule` in the simulated world and returns the violation, if any; `hunt` generates
schedules from a seed until one fails; `shrink` shrinks a failing schedule.
"""

from kactors.faults import FaultPlan as FaultPlan
from kactors.testing.etcd.knobs import InvalidSchedule as InvalidSchedule
from kactors.testing.etcd.knobs import Knobs as Knobs
from kactors.testing.etcd.run import EtcdOutcome as EtcdOutcome
from kactors.testing.etcd.run import run as run
from kactors.testing.etcd.schedule import Schedule as Schedule
from kactors.testing.etcd.schedule import Work as Work
from kactors.testing.etcd.schedule import Worker as Worker
from kactors.testing.etcd.storm import storm as storm
from kactors.testing.etcd.subject import Hunt as Hunt
from kactors.testing.etcd.subject import hunt as hunt
from kactors.testing.etcd.subject import nth_schedule as nth_schedule
from kactors.testing.etcd.subject import shrink as shrink
from kactors.testing.etcd.violation import Promise as Promise
from kactors.testing.etcd.violation import Violation as Violation
