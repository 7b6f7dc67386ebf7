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

from kactors.interpreter.exports import declare_exports
lazy from kactors.actors.requester import HostRequester as HostRequester
lazy from kactors.api.errors import AlreadyExists as AlreadyExists
lazy from kactors.api.errors import ApiError as ApiError
lazy from kactors.api.errors import Conflict as Conflict
lazy from kactors.api.errors import Forbidden as Forbidden
lazy from kactors.api.errors import Invalid as Invalid
lazy from kactors.api.errors import NotFound as NotFound
lazy from kactors.api.meta import annotations_of as annotations_of
lazy from kactors.api.meta import controller_ref as controller_ref
lazy from kactors.api.meta import get_condition as get_condition
lazy from kactors.api.meta import is_being_deleted as is_being_deleted
lazy from kactors.api.meta import is_controlled_by as is_controlled_by
lazy from kactors.api.meta import is_true as is_true
lazy from kactors.api.meta import key_of as key_of
lazy from kactors.api.meta import labels_of as labels_of
lazy from kactors.api.meta import name_of as name_of
lazy from kactors.api.meta import namespace_of as namespace_of
lazy from kactors.api.meta import split_key as split_key
lazy from kactors.api.meta import uid_of as uid_of
lazy from kactors.api.objects import Object as Object
lazy from kactors.api.objects import deep_copy as deep_copy
lazy from kactors.api.objects import field as field
lazy from kactors.api.objects import replaced as replaced
lazy from kactors.api.patch.three_way import create_three_way_patch as create_three_way_patch
lazy from kactors.client.config import ClientConfig as ClientConfig
lazy from kactors.client.control import ControllerExpectations as ControllerExpectations
lazy from kactors.client.control import PodControl as PodControl
lazy from kactors.client.control import (
    UIDTrackingControllerExpectations as UIDTrackingControllerExpectations,
)
lazy from kactors.client.controller import Controller as Controller
lazy from kactors.client.controller import ControllerContext as ControllerContext
lazy from kactors.client.controller import ControllerReport as ControllerReport
lazy from kactors.client.controller import InspectController as InspectController
lazy from kactors.client.errors import ClientError as ClientError
lazy from kactors.client.errors import NotLeading as NotLeading
lazy from kactors.client.errors import TerminalError as TerminalError
lazy from kactors.client.errors import Unavailable as Unavailable
lazy from kactors.client.errors import WriteOutcomeUnknown as WriteOutcomeUnknown
lazy from kactors.client.events import EventRecorder as EventRecorder
lazy from kactors.client.indexer import Lister as Lister
lazy from kactors.client.informer import ResourceEventHandlerFuncs as ResourceEventHandlerFuncs
lazy from kactors.client.informer import SharedInformer as SharedInformer
lazy from kactors.client.informer import SharedInformerFactory as SharedInformerFactory
lazy from kactors.client.leader_election import LeaderElectionConfig as LeaderElectionConfig
lazy from kactors.client.leader_election import LeaderElector as LeaderElector
lazy from kactors.client.resource_client import ResourceClient as ResourceClient
lazy from kactors.client.resources import GroupVersionResource as GroupVersionResource
lazy from kactors.client.rest import Client as Client
lazy from kactors.client.workqueue import WorkQueue as WorkQueue

declare_exports(globals())
