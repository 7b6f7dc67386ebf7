"""Test harnesses for actors, replicated stores and other protocols, and a linearizability checker.

None of them depends on the Kubernetes model, except that `etcd` tests the model's own store.
"""

from kactors.interpreter.exports import declare_exports
lazy from kactors.checking import Cas as Cas
lazy from kactors.checking import DeleteKey as DeleteKey
lazy from kactors.checking import Get as Get
lazy from kactors.checking import Put as Put
lazy from kactors.checking import check as check
lazy from kactors.checking import read_history as read_history
lazy from kactors.checking import write_history as write_history
lazy from kactors.checking.errors import MalformedHistory as MalformedHistory
lazy from kactors.checking.model import REFUSED as REFUSED
lazy from kactors.checking.model import Model as Model
lazy from kactors.checking.object_models import AppendStore as AppendStore
lazy from kactors.checking.object_models import CounterModel as CounterModel
lazy from kactors.checking.object_models import LeaseModel as LeaseModel
lazy from kactors.checking.object_models import LockModel as LockModel
lazy from kactors.checking.object_models import QueueModel as QueueModel
lazy from kactors.checking.object_models import SetModel as SetModel
lazy from kactors.search import Subject as Subject
lazy from kactors.search import SubjectOutcome as SubjectOutcome
lazy from kactors.search import explore as explore
lazy from kactors.search import items_of as items_of
lazy from kactors.search import milder as milder
lazy from kactors.search import plainer as plainer
lazy from kactors.search import shrink_schedule as shrink_schedule
lazy from kactors.testing.actors import TransportSuite as TransportSuite
lazy from kactors.testing.actors import WorldMachine as WorldMachine
lazy from kactors.testing.actors import fault_plans as fault_plans
lazy from kactors.testing.actors import faults as faults
lazy from kactors.testing.actors import seeds as seeds
lazy from kactors.testing.actors import simulation_settings as simulation_settings
lazy from kactors.testing.actors.strategies import DEFAULT_KINDS as DEFAULT_KINDS
lazy from kactors.testing.actors.strategies import KINDS as KINDS
lazy from kactors.testing.repeatability import NotRepeatable as NotRepeatable
lazy from kactors.testing.repeatability import check_repeatable as check_repeatable
lazy from kactors.testing.servers import add_postgres as add_postgres
lazy from kactors.testing.servers import add_redis as add_redis
lazy from kactors.testing.stores import BrokenPromise as BrokenPromise
lazy from kactors.testing.stores import Refused as Refused
lazy from kactors.testing.stores import Store as Store
lazy from kactors.testing.stores.ready_made import READY_MADE as READY_MADE
lazy from kactors.testing.stores.ready_made import EtcdGatewayClient as EtcdGatewayClient
lazy from kactors.testing.sweeps.aims import SWEEP_KINDS as SWEEP_KINDS
lazy from kactors.testing.sweeps.search import SweepResult as SweepResult
lazy from kactors.testing.sweeps.simulate import simulate as simulate
lazy from kactors.testing.sweeps.sweep import sweep as sweep

declare_exports(globals())
