"""The kinds of load that a scenario can put on the API servers, as values.

Each value describes many equal clients, such as the agents of a DaemonSet. Their requests cost the
API servers as much as real ones, but the responses carry no objects, so a thousand clients are
cheap to simulate.
"""

import re
from math import inf
from typing import Any, Final

import attrs

from kactors.api.errors import MalformedSelector, UnknownKind
from kactors.api.labels import LabelSelector
from kactors.api.objects import Object, field
from kactors.client.resources import find_resource
from kactors.faults.checks import as_call
from kactors.interpreter import classes
from kactors.scenario.errors import InvalidScenario

_NAME: Final = re.compile(r"[a-z0-9]([-a-z0-9]{0,50}[a-z0-9])?")
#: Each client is a task, and takes some kilobytes.
COUNT_MAX: Final = 100_000
#: A client that pauses less would keep virtual time from advancing noticeably.
_PAUSE_MIN_S: Final = 0.01
#: etcd stores no larger objects.
_PADDING_MAX: Final = 1_500_000


def _number_validator(least: float, most: float = inf, *, whole: bool = False) -> Any:
    def validate_field(instance: Any, attribute: "attrs.Attribute[float]", value: object) -> None:
        kinds = int if whole else (int, float)
        if not isinstance(value, kinds) or not least <= value <= most or value == inf:
            span = f"of at least {least:g}" if most == inf else f"from {least:g} to {most:,}"
            raise InvalidScenario(
                f"{attribute.name} of {instance.name} is {value!r}: give a "
                f"{'whole ' if whole else ''}number {span}",
                literal=attribute.name,
            )

    return validate_field


@classes.frozen(repr=False)
class Load:
    """Equal clients of the API, on the nodes of the cluster.

    Attributes:
        name: the name in reports, and of the clients' service account in the namespace
            ``default``, which has all permissions.
        count: the number of clients; with ``pods_of``, for each pod.
        pods_of: the label ``app`` of pods. The clients then run as long as these pods do, on
            their nodes.
        start_s: the time from which clients run.
        until_s: the time at which they stop; at the end of the run by default.
        ramp_s: each client begins after a random delay up to this long.
        timeout_s: the timeout of a request.
        retry_s: the pause after a failed request.
        backoff_s: the longest pause, if pauses are to double with each failure and to vary at
            random, as those of client-go do up to 30 s.
        admin: whether the clients are administrators, which API Priority and Fairness never
            throttles.
    """

    name: str = attrs.field()
    count: int = attrs.field(
        default=1, kw_only=True, validator=_number_validator(1, COUNT_MAX, whole=True)
    )
    pods_of: str = attrs.field(default="", kw_only=True)
    start_s: float = attrs.field(default=0.0, kw_only=True, validator=_number_validator(0))
    until_s: float | None = attrs.field(
        default=None, kw_only=True, validator=attrs.validators.optional(_number_validator(0))
    )
    ramp_s: float = attrs.field(default=0.0, kw_only=True, validator=_number_validator(0))
    timeout_s: float = attrs.field(
        default=60.0, kw_only=True, validator=_number_validator(_PAUSE_MIN_S)
    )
    retry_s: float = attrs.field(
        default=1.0, kw_only=True, validator=_number_validator(_PAUSE_MIN_S)
    )
    backoff_s: float = attrs.field(default=0.0, kw_only=True, validator=_number_validator(0))
    admin: bool = attrs.field(default=False, kw_only=True)

    @name.validator
    def _check_name(self, _: object, name: object) -> None:
        if not isinstance(name, str) or not _NAME.fullmatch(name):
            raise InvalidScenario(
                f"a load is named {name!r}: give lowercase letters, digits and dashes, such as "
                "'agent'"
            )

    def __attrs_post_init__(self) -> None:
        if self.until_s is not None and self.until_s <= self.start_s:
            raise InvalidScenario(
                f"{self.name} runs from {self.start_s:g} until {self.until_s:g} s: the end must "
                "be after the start",
                literal="until_s",
            )

    def __repr__(self) -> str:
        return as_call(self)

    def runs_at(self, now_s: float) -> bool:
        """Return whether the clients are to run at a time of the scenario."""
        return self.start_s <= now_s and (self.until_s is None or now_s < self.until_s)


@classes.frozen(repr=False)
class Readers(Load):
    """Clients that read the objects of one resource.

    Attributes:
        resource: the plural name; that of a custom resource with its group, as in
            ``widgets.example.com``.
        namespace: the namespace of the objects; all by default.
        label_selector: selects objects by their labels.
        own_node: whether each client selects only the pods of its node.
        protobuf: whether lists are protobuf, which costs half as much as JSON.
    """

    resource: str = attrs.field(default="pods")
    namespace: str = attrs.field(default="", kw_only=True)
    label_selector: str = attrs.field(default="", kw_only=True)
    own_node: bool = attrs.field(default=False, kw_only=True)
    protobuf: bool = attrs.field(default=False, kw_only=True)

    def __attrs_post_init__(self) -> None:
        Load.__attrs_post_init__(self)
        try:
            LabelSelector.parse(self.label_selector)
            plural = "" if "." in self.resource else find_resource(self.resource).resource
        except (MalformedSelector, UnknownKind) as problem:
            raise InvalidScenario(f"{self.name} cannot read its objects: {problem}") from problem
        if self.own_node and plural != "pods":
            raise InvalidScenario(
                f"{self.name} reads {self.resource}, and own_node selects pods: leave it out",
                literal="own_node",
            )


@classes.frozen(repr=False)
class Listers(Readers):
    """Clients that list a resource again and again.

    Attributes:
        period_s: the time between the beginnings of two lists of one client. Its first list
            begins at a random time of the first period.
        cached: whether lists come from the watch cache (``resourceVersion=0``), and not from etcd.
        page_size: the number of objects in each response from etcd; 0 for one response.
    """

    period_s: float = attrs.field(
        default=60.0, kw_only=True, validator=_number_validator(_PAUSE_MIN_S)
    )
    cached: bool = attrs.field(default=True, kw_only=True)
    page_size: int = attrs.field(
        default=0, kw_only=True, validator=_number_validator(0, whole=True)
    )


@classes.frozen(repr=False)
class Watchers(Readers):
    """Informers: clients that list a resource, watch it, and list again if they cannot resume."""


@classes.frozen(repr=False)
class Writers(Load):
    """Clients that write objects again and again.

    Attributes:
        manifest: the object. With a ``name``, all clients change an annotation of this one object;
            with a ``generateName``, each write creates another.
        period_s: the time between the beginnings of two writes of one client.
        padding_bytes: the length of a text that is added as ``padding`` to the object's ``spec``,
            or to the ``data`` of a ConfigMap.
    """

    manifest: Object = attrs.field()
    period_s: float = attrs.field(
        default=1.0, kw_only=True, validator=_number_validator(_PAUSE_MIN_S)
    )
    padding_bytes: int = attrs.field(
        default=0, kw_only=True, validator=_number_validator(0, _PADDING_MAX, whole=True)
    )

    @manifest.validator
    def _check_manifest(self, _: object, manifest: object) -> None:
        metadata = field(manifest, "metadata") if isinstance(manifest, dict) else None
        if not isinstance(metadata, dict) or not {"name", "generateName"} & metadata.keys():
            raise InvalidScenario(
                f"{self.name} writes {manifest!r}: give an object with apiVersion, kind, and "
                "metadata.name or metadata.generateName"
            )

    @property
    def padded(self) -> Object:
        """The manifest with its padding."""
        if not self.padding_bytes:
            return self.manifest
        part = "data" if self.manifest.get("kind") == "ConfigMap" else "spec"
        padding = {"padding": "x" * self.padding_bytes}
        return {**self.manifest, part: {**(self.manifest.get(part) or {}), **padding}}
