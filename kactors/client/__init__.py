"""A Kubernetes client, informers and a base class for controllers, modelled on client-go.

This package depends neither on the programs that use it nor on the apiserver's code: both sides
share only the messages of `kactors.api.requests`. In the order of reading:

* `config`, `balancer`, `session`, `rest`, `resource_client`, `watch`: requests to several replicas;
* `indexer`, `reflector`, `informer`: local copies of objects, which watches keep up to date;
* `workqueue`, `rate_limiter`: the keys that a controller has to reconcile;
* `leader_election`: one leader among several replicas; `events`: Kubernetes Events; `control`:
  creation and deletion of pods; `binder`: bindings of pods;
* `controller`: an actor that combines these.
"""

from typing import TYPE_CHECKING

from kactors.actors.requester import HostRequester as HostRequester
from kactors.client.config import ClientConfig as ClientConfig
from kactors.client.control import ControllerExpectations as ControllerExpectations
from kactors.client.control import PodControl as PodControl
from kactors.client.control import (
    UIDTrackingControllerExpectations as UIDTrackingControllerExpectations,
)
from kactors.client.controller import Controller as Controller
from kactors.client.controller import ControllerContext as ControllerContext
from kactors.client.controller import ControllerReport as ControllerReport
from kactors.client.controller import InspectController as InspectController
from kactors.client.errors import ClientError as ClientError
from kactors.client.errors import NotLeading as NotLeading
from kactors.client.errors import TerminalError as TerminalError
from kactors.client.errors import Unavailable as Unavailable
from kactors.client.errors import WriteOutcomeUnknown as WriteOutcomeUnknown
from kactors.client.events import EventRecorder as EventRecorder
from kactors.client.indexer import Lister as Lister
from kactors.client.informer import ResourceEventHandlerFuncs as ResourceEventHandlerFuncs
from kactors.client.informer import SharedInformer as SharedInformer
from kactors.client.informer import SharedInformerFactory as SharedInformerFactory
from kactors.client.leader_election import LeaderElectionConfig as LeaderElectionConfig
from kactors.client.leader_election import LeaderElector as LeaderElector
from kactors.client.resource_client import ResourceClient as ResourceClient
from kactors.client.resources import GroupVersionResource as GroupVersionResource
from kactors.client.rest import Client as Client
from kactors.client.workqueue import WorkQueue as WorkQueue
from kactors.interpreter.exports import export_on_demand

if TYPE_CHECKING:
    from kactors.api.errors import AlreadyExists as AlreadyExists
    from kactors.api.errors import ApiError as ApiError
    from kactors.api.errors import Conflict as Conflict
    from kactors.api.errors import Forbidden as Forbidden
    from kactors.api.errors import Invalid as Invalid
    from kactors.api.errors import NotFound as NotFound
    from kactors.api.meta import annotations_of as annotations_of
    from kactors.api.meta import controller_ref as controller_ref
    from kactors.api.meta import get_condition as get_condition
    from kactors.api.meta import is_being_deleted as is_being_deleted
    from kactors.api.meta import is_controlled_by as is_controlled_by
    from kactors.api.meta import is_true as is_true
    from kactors.api.meta import key_of as key_of
    from kactors.api.meta import labels_of as labels_of
    from kactors.api.meta import name_of as name_of
    from kactors.api.meta import namespace_of as namespace_of
    from kactors.api.meta import split_key as split_key
    from kactors.api.meta import uid_of as uid_of
    from kactors.api.objects import Object as Object
    from kactors.api.objects import deep_copy as deep_copy
    from kactors.api.objects import field as field
    from kactors.api.objects import replaced as replaced
    from kactors.api.patch.three_way import create_three_way_patch as create_three_way_patch
else:
    export_on_demand(__name__)
