"""Test harnesses for actors, replicated stores and other protocols, and a linearizability checker.

None of them depends on the Kubernetes model, except that `etcd` tests the model's own store.
"""

from typing import TYPE_CHECKING

from kactors.interpreter.exports import export_on_demand

if TYPE_CHECKING:
    from kactors.checking import Cas as Cas
    from kactors.checking import DeleteKey as DeleteKey
    from kactors.checking import Get as Get
    from kactors.checking import Put as Put
    from kactors.checking import check as check
    from kactors.checking import read_history as read_history
    from kactors.checking import write_history as write_history
    from kactors.checking.errors import MalformedHistory as MalformedHistory
    from kactors.checking.model import REFUSED as REFUSED
    from kactors.checking.model import Model as Model
    from kactors.checking.object_models import AppendStore as AppendStore
    from kactors.checking.object_models import CounterModel as CounterModel
    from kactors.checking.object_models import LeaseModel as LeaseModel
    from kactors.checking.object_models import LockModel as LockModel
    from kactors.checking.object_models import QueueModel as QueueModel
    from kactors.checking.object_models import SetModel as SetModel
    from kactors.search import Subject as Subject
    from kactors.search import SubjectOutcome as SubjectOutcome
    from kactors.search import explore as explore
    from kactors.search import items_of as items_of
    from kactors.search import milder as milder
    from kactors.search import plainer as plainer
    from kactors.search import shrink_schedule as shrink_schedule
    from kactors.testing.actors import TransportSuite as TransportSuite
    from kactors.testing.actors import WorldMachine as WorldMachine
    from kactors.testing.actors import fault_plans as fault_plans
    from kactors.testing.actors import faults as faults
    from kactors.testing.actors import seeds as seeds
    from kactors.testing.actors import simulation_settings as simulation_settings
    from kactors.testing.actors.strategies import DEFAULT_KINDS as DEFAULT_KINDS
    from kactors.testing.actors.strategies import KINDS as KINDS
    from kactors.testing.repeatability import NotRepeatable as NotRepeatable
    from kactors.testing.repeatability import check_repeatable as check_repeatable
    from kactors.testing.servers import add_postgres as add_postgres
    from kactors.testing.servers import add_redis as add_redis
    from kactors.testing.stores import BrokenPromise as BrokenPromise
    from kactors.testing.stores import Refused as Refused
    from kactors.testing.stores import Store as Store
    from kactors.testing.stores.ready_made import READY_MADE as READY_MADE
    from kactors.testing.stores.ready_made import EtcdGatewayClient as EtcdGatewayClient
    from kactors.testing.sweeps.aims import SWEEP_KINDS as SWEEP_KINDS
    from kactors.testing.sweeps.search import SweepResult as SweepResult
    from kactors.testing.sweeps.simulate import simulate as simulate
    from kactors.testing.sweeps.sweep import sweep as sweep
else:
    export_on_demand(__name__)
