"""The operations of a workload.

Source: kubernetes test/integration/scheduler_perf/operations.go.
"""

from collections.abc import Mapping
from pathlib import Path

import attrs

from kactors.api.labels import LabelSelector
from kactors.api.objects import Object
from kactors.bench.workloads.template import Template


@attrs.frozen
class NodeLabel:
    """A label for created nodes.

    Attributes:
        values: the values, assigned to nodes in turn; empty for a unique value on each node.
    """

    key: str
    values: tuple[str, ...] = ()


@attrs.frozen(kw_only=True)
class CreateNodes:
    """Create nodes without kubelets.

    Attributes:
        index: the index of the operation, which is part of the nodes' names.
        template: the template of a node; by default with 4 cores, 32 GiB and 110 pods.
        allocatable: additional allocatable resources.
        volumes: the volume limit of each CSI driver, for the CSINodes.
        migrated: in-tree volume plugins that were migrated to a CSI driver.
    """

    index: int
    count: int
    template: Template | None = None
    label: NodeLabel | None = None
    allocatable: Mapping[str, str] = attrs.field(factory=dict)
    volumes: Mapping[str, int] = attrs.field(factory=dict)
    migrated: tuple[str, ...] = ()


@attrs.frozen(kw_only=True)
class CreateNamespaces:
    """Create namespaces with the names ``prefix-0``, ``prefix-1``, ..."""

    index: int
    prefix: str
    count: int
    template: Template | None = None


@attrs.frozen(kw_only=True)
class CreatePods:
    """Create pods, and wait until as many pods of their namespace are scheduled.

    Attributes:
        index: the index of the operation, which is part of the pods' names.
        namespace: the namespace, created if necessary.
        template: the template of a pod; by default it requests 0.1 cores and 500 MiB.
        goes_on: whether to continue without waiting.
        volume, claim: templates for a volume and a claim of each pod, which are bound to each
            other.
        seconds: for this duration, replace each pod by a new one as soon as it is scheduled; 0 to
            create them once.
        batch_size: the number of consecutive pods with the same label ``signature``; 0 for none.
    """

    index: int
    count: int
    namespace: str
    template: Template | None = None
    measured: bool = False
    goes_on: bool = False
    volume: Template | None = None
    claim: Template | None = None
    seconds: float = 0.0
    batch_size: int = 0


@attrs.frozen(kw_only=True)
class Barrier:
    """Wait for as many scheduled pods as earlier operations have created without waiting.

    Attributes:
        index: the index of the operation in its workload.
        namespaces: the namespaces of the pods; empty for all.
        attempted: whether to wait only for the first scheduling attempt of each pod.
        selector: the label selector of the pods; None for all.
    """

    index: int
    namespaces: tuple[str, ...] = ()
    attempted: bool = False
    selector: LabelSelector | None = None


@attrs.frozen(kw_only=True)
class Churn:
    """Create, and optionally delete, objects in the background of later operations.

    Attributes:
        index: the index of the operation in its workload.
        templates: the templates of the objects that each step creates.
        interval_seconds: the interval between two steps.
        number: the maximum number of steps that create objects (0 for no limit). With ``recreate``,
            the number of creating steps before the same number of deleting ones.
        recreate: whether to delete the objects again, alternately.
    """

    index: int
    templates: tuple[Template, ...]
    namespace: str
    interval_seconds: float = 0.5
    number: int = 0
    recreate: bool = False


@attrs.frozen(kw_only=True)
class Sleep:
    """Wait for a fixed time."""

    index: int
    seconds: float


@attrs.frozen(kw_only=True)
class CreateAny:
    """Create objects of any kind."""

    index: int
    template: Template
    namespace: str = ""
    count: int = 1


@attrs.frozen(kw_only=True)
class UpdateAny:
    """Replace objects of any kind one by one.

    Attributes:
        index: the index of the operation in its workload.
        template: the template of the new objects.
        per_second: the rate; 0 for no limit.
        subresources: the subresources to replace instead of the objects.
    """

    index: int
    template: Template
    namespace: str = ""
    count: int = 1
    per_second: int = 0
    subresources: tuple[str, ...] = ()


@attrs.frozen(kw_only=True)
class DeletePods:
    """Delete the pods of a namespace.

    Attributes:
        index: the index of the operation in its workload.
        selector: the label selector of the pods; None for all.
        per_second: the rate; 0 for no limit.
        goes_on: whether to continue without waiting.
    """

    index: int
    namespace: str
    selector: LabelSelector | None = None
    per_second: int = 0
    goes_on: bool = False


@attrs.frozen(kw_only=True)
class StartCollecting:
    """Start measuring pods.

    Attributes:
        index: the index of the operation in its workload.
        name: the name of the results; by default that of the first namespace.
        selector: the label selector of the pods; None for all.
    """

    index: int
    namespaces: tuple[str, ...]
    name: str = ""
    selector: LabelSelector | None = None


@attrs.frozen(kw_only=True)
class StopCollecting:
    """Stop measuring pods."""

    index: int


@attrs.frozen(kw_only=True)
class StartProfile:
    """Start a CPU profile, which is written to a file."""

    index: int
    file: Path


@attrs.frozen(kw_only=True)
class StopProfile:
    """Write the CPU profile."""

    index: int


@attrs.frozen(kw_only=True)
class CreateDriver:
    """Publish devices on nodes, as a DRA driver does.

    Attributes:
        index: the index of the operation in its workload.
        nodes: the names of the nodes; ``*`` matches any text.
    """

    index: int
    driver: str
    nodes: str
    devices: int


@attrs.frozen(kw_only=True)
class AllocateClaims:
    """Allocate devices to the ResourceClaims of a namespace (empty for all), without pods."""

    index: int
    namespace: str


@attrs.frozen(kw_only=True)
class CreateObjects:
    """Create existing objects unchanged, for example those of another cluster."""

    index: int
    objects: tuple[Object, ...]


Operation = (
    AllocateClaims
    | Barrier
    | Churn
    | CreateAny
    | CreateDriver
    | CreateNamespaces
    | CreateNodes
    | CreateObjects
    | CreatePods
    | DeletePods
    | Sleep
    | StartCollecting
    | StartProfile
    | StopCollecting
    | StopProfile
    | UpdateAny
)
