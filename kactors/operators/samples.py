"""Workloads that do to an operator's sample resources what its users do.

Each workload is the text of a scenario file, so that a replay file can begin with it. Each ends
with every part switched on, because a part that is off may rightly leave objects behind. Those
that change a sample have its creation before time 0, so that their runs share it.
"""

import re
from collections.abc import Iterator, Sequence
from math import ceil, inf
from pathlib import Path
from pprint import pformat
from typing import Any, Final

import attrs

from kactors.api.meta import kind_of, name_of, namespace_of
from kactors.api.objects import Object
from kactors.cluster.cert_manager import GROUP
from kactors.operators.campaign import Workload
from kactors.operators.installation import Installation
from kactors.operators.observation import Observed
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.loader import LoadedScenario, load
from kactors.scenario.manifest_files import leaves_of, texts_in
from kactors.scenario.script.steps import Apply, Delete, Patch, Step

FieldPath = tuple[str | int, ...]

_COUNT: Final = re.compile(r"replicas|size|count|instances|nodes|members|shards|nodesPer\w+")
_COMPOUND_COUNT: Final = re.compile(
    r"(?!min|max)[a-z]+(Replicas|Instances|Nodes)|(cluster|node|replica)(Size|Count)"
)
_MEMBERS: Final = ("brokers", "members", "nodes")
_SWITCH: Final = re.compile(r"(enable|disable)d?|enable[A-Z]\w*|\w+Enabled")
_VOLUME: Final = re.compile(r"storage|size|capacity|(storage|volume|disk|data)(Size|Capacity)")
#: A size as a plain number, whose unit is in the name.
_VOLUME_UNITS: Final = re.compile(r"(size|storage|volume|disk)(Size|Request)?(Bytes|[MG]i?[Bb]?)")
_QUANTITY: Final = re.compile(r"(\d+)([MGT]i?)")
_DISRUPTIONS: Final = re.compile(r"max(Pods?)?Unavailable")
_SETTINGS: Final = re.compile(r"(conf|configs?|configuration|properties|settings)$", re.IGNORECASE)
#: A line of a configuration file that sets a number.
_NUMBER_SETTING: Final = re.compile(
    r"^[ \t]*[\w.-]+[ \t]*[=: ][ \t]*(\d{1,9})[ \t]*$", re.MULTILINE
)
#: The workloads that show more bugs come first.
_ORDER: Final = (
    "larger", "changed", "off-and-on", "down-and-up", "down-up-and-down", "down-to-zero",
    "up-and-down", "on-off-and-on", "mirrored",
)  # fmt: skip
#: The workloads in which each step undoes the one before it.
_UNDOING: Final = ("off-and-on", "down-and-up", "down-up-and-down", "on-off-and-on")
#: The workloads with one name that come before those with the next name.
_EQUAL_FIRST: Final = 2
_KNOBS: Final = {
    # As upstream: operators read Endpoints when a pod gets ready, often without watching them.
    "endpoints.batch_seconds": 0,
    # Pings and renewals are half of an idle cluster's work, and the only master never fails.
    "client.ping": 600,
    "election.lease_duration": 600,
    "election.renew_deadline": 300,
    "election.retry_period": 60,
}
#: Parts of pods and claims that a resource passes on; their fields are not the operator's own.
_PASSED_ON: Final = ("affinity", "containers", "emptyDir", "initContainers", "limits", "override")
#: Names of fields that do not help to tell workloads apart.
_FILLERS: Final = (0, "enabled", "persistentVolumeClaim", "requests", "resources", "spec")
_CERTIFIED: Final = "cert-manager"
_UPGRADE: Final = "upgrade"
_COUNT_MAX: Final = 9
_FIRST_S: Final = 1
#: The time between steps is that which the creation took, plus this, within the bounds.
_MARGIN_S: Final = 6
_GAP_S: Final = (10, 120)
#: An operator that has waited long for its pods has backed off, and notices them late.
_SLACK: Final = 1.25

_SOURCE: Final = """\
{summary!r}

from kactors.scenario import Apply, Delete, NodePool, Patch, Scenario, Topology  # noqa: F401
from kactors.operators.installation import Installation

OPERATOR = Installation({installation})
SAMPLES = {samples}

SCENARIO = Scenario(
    name={name!r},
    topology=Topology({topology}),
    workload=OPERATOR.objects,
    controllers=OPERATOR.controllers,
    programs=(OPERATOR.program({upgrade}),),
{setup}    script=(
{script}
    ),
    chaos_s={chaos_s},
)
"""


@attrs.frozen
class _Change:
    """Values that a user gives to a field, one after the other."""

    name: str
    path: FieldPath
    values: tuple[Any, ...]


@attrs.define
class Samples:
    """The workloads of an operator's samples; for the first fields see `Installation`.

    Attributes:
        earlier: the command line of an earlier version to upgrade from; empty for none.
        kubernetes: the release whose API the cluster serves; None for the newest.
        wanted: parts of the names of the workloads to perturb; empty for all.
        images: the paths of images whose containers run as real programs.
        loaded: the scenario files of the workloads so far, by name.
    """

    command: str
    paths: tuple[str, ...]
    deployment: str = ""
    cert_manager: bool = False
    earlier: str = ""
    kubernetes: str | None = None
    wanted: tuple[str, ...] = ()
    images: tuple[str, ...] = ()
    loaded: dict[str, LoadedScenario] = attrs.field(factory=dict, init=False)
    installation: Installation = attrs.field(init=False)

    def __attrs_post_init__(self) -> None:
        self.installation = Installation(
            self.command, self.paths, self.deployment, cert_manager=self.cert_manager
        )

    def workloads(self) -> list[Workload]:
        """Return the creation of each sample; the other workloads follow from its run.

        Raises:
            InvalidScenario: the files have no definition, or no object of a defined kind.
        """
        files = ", ".join(self.paths)
        if not self.installation.definitions:
            raise InvalidScenario(f"there is no CustomResourceDefinition in {files}: add its file")
        if not self.installation.samples:
            kinds = " or ".join(sorted(str(kind) for _, kind in self.installation.definitions))
            raise InvalidScenario(f"there is no {kinds} in {files}: add a file with a sample")
        return [self._creation_workload(sample) for sample in self.installation.samples]

    def _creation_workload(self, sample: Object) -> Workload:
        workload = self._workload(sample, "create", "is created")

        def further(seen: Observed) -> list[Workload]:
            """Return the workloads that follow the creation."""
            created = (event for _, event in seen.writes if event.effect == "created")
            known = frozenset((event.resource, event.family) for event in created)
            wanted = filter(self._is_wanted, self._follow_up_workloads(sample, seen))
            return [attrs.evolve(later, known=known) for later in wanted]

        since_s = 0.0 if self._is_wanted(workload) else inf  # the others need its run in any case
        return Workload(workload.scenario, since_s, further, needs_writes=True)

    def _is_wanted(self, workload: Workload) -> bool:
        return not self.wanted or any(text in workload.scenario.name for text in self.wanted)

    def _follow_up_workloads(self, sample: Object, seen: Observed) -> Iterator[Workload]:
        if self._may_use_cert_manager():
            yield self._workload(sample, _CERTIFIED, "is created where cert-manager is installed")
        needed_s = ceil((seen.quiet_s - _FIRST_S) * _SLACK) + _MARGIN_S
        gap_s = min(max(needed_s, _GAP_S[0]), _GAP_S[1])
        times = [_FIRST_S + gap_s * number for number in range(3)]
        kind = self.installation.resource_of(sample)
        target: dict[str, Any] = {"kind": kind, "namespace": namespace_of(sample)}
        again = (Delete(name_of(sample), at_s=times[0], **target), Apply(sample, at_s=times[1]))
        yield self._workload(sample, "recreate", "is deleted and created again", again, gap_s)
        if self.earlier:
            yield self._workload(sample, _UPGRADE, "outlives an upgrade", (), gap_s)
        stored = next((obj for obj in seen.custom if _identity(obj) == _identity(sample)), sample)
        for change in _most_varied_first(changes_of(stored), sample):
            pointer = "".join(f"/{_escape_pointer(key)}" for key in change.path)
            steps = [
                Patch(
                    name_of(sample),
                    patch=[{"op": "add", "path": pointer, "value": value}],
                    content_type="application/json-patch+json",
                    at_s=at_s,
                    **target,
                )
                for at_s, value in zip(times, change.values, strict=False)
            ]
            field = ".".join(map(str, change.path))
            words = [str(key) for key in change.path[1:] if key not in _FILLERS]
            name = f"{'.'.join(words)}-{change.name}"
            workload = self._workload(sample, name, f"gets other values of {field}", steps, gap_s)
            yield attrs.evolve(workload, undoes=change.name in _UNDOING)

    def _may_use_cert_manager(self) -> bool:
        """Return whether the operator has rights for cert-manager, which is not installed."""
        rules = [obj.get("rules") for obj in self.installation.objects]
        is_itself = any(group == GROUP for group, _ in self.installation.definitions)
        return not (is_itself or self.installation.controllers) and GROUP in texts_in(rules)

    def _workload(
        self, sample: Object, name: str, does: str, steps: Sequence[Step] = (), setup_s: int = 0
    ) -> Workload:
        """Return a workload that creates a sample with those it names, and takes further steps.

        Args:
            setup_s: the time that the creation gets before time 0; 0 if it is the first step.
        """
        cert_manager, upgrades = self.cert_manager or name == _CERTIFIED, name == _UPGRADE
        name = stem = f"{name_of(sample)}-{name}"
        while name in self.loaded:  # samples often have the same name
            name = f"{stem}-{sum(other.startswith(stem) for other in self.loaded) + 1}"
        script = [] if setup_s else [f"Apply(SAMPLES, at_s={_FIRST_S})"]
        script += [
            f"Apply(SAMPLES[-1], at_s={step.at_s})" if isinstance(step, Apply) else repr(step)
            for step in steps
        ]
        installation = [repr(self.command), repr(self.paths), repr(self.deployment)]
        source = _SOURCE.format(
            summary=f"{kind_of(sample)} {name_of(sample)} {does}.",
            installation=", ".join(installation) + (", cert_manager=True" * cert_manager),
            samples=pformat(self.installation.with_named(sample), sort_dicts=False, width=100),
            name=name,
            topology=self._topology(),
            upgrade=f"{self.earlier!r}, upgrade_at_s={_FIRST_S}" if upgrades else "",
            setup=f"    setup=SAMPLES,\n    setup_s={setup_s},\n" if setup_s else "",
            script="\n".join(f"        {line}," for line in script),
            chaos_s=max((step.at_s for step in steps), default=_FIRST_S) + 1,
        )
        self.loaded[name] = load(Path(f"{name}.py"), self.images, source)
        return Workload(self.loaded[name].scenario, _FIRST_S if setup_s else 0.0)

    def _topology(self) -> str:
        """Return the topology's arguments: the same for all, so that they share their start."""
        counts = (
            value
            for sample in self.installation.samples
            for path, value in leaves_of(sample)
            if _is_count(path, value)
        )
        nodes = max(counts, default=1) + 2  # members often refuse to share a node
        pool = f"NodePool(count={nodes}, capacity={{'cpu': '64', 'memory': '512Gi'}})"
        release = f", kubernetes={self.kubernetes!r}" if self.kubernetes else ""
        return f"masters=1, pools=({pool},), dns_replicas=1, knobs={_KNOBS}{release}"


def changes_of(resource: Object) -> list[_Change]:
    """Return the changes that users make to a resource, judging by the names of its fields."""
    changes: list[_Change] = []
    off: list[FieldPath] = []
    for path, value in leaves_of(resource.get("spec"), ("spec",)):
        key = str(path[-1])
        if isinstance(value, dict) and value.get("enabled") is False:
            off.append(path)
        if set(path) & set(_PASSED_ON):
            continue
        parts_off = [part for part in off if path[: len(part)] == part]
        if isinstance(value, bool) and _SWITCH.fullmatch(key) and parts_off in ([], [path[:-1]]):
            on = not key.startswith("disable")
            if value == on and (key == "enabled" or not parts_off):
                changes.append(_Change("off-and-on", path, (not on, on)))
            elif key == "enabled" or not parts_off:
                changes.append(_Change("on-off-and-on", path, (on, not on, on)))
        elif not parts_off:
            changes += (_Change(name, path, values) for name, values in _other_values(path, value))
    return sorted(changes, key=lambda change: _ORDER.index(change.name))


def _most_varied_first(changes: list[_Change], sample: Object) -> list[_Change]:
    """Return changes in an order in which many fields of one sort do not delay the other sorts."""
    written = {path for path, _ in leaves_of(sample)}
    # The defaults of the definition come last: many have no effect in this sample.
    changes = sorted(changes, key=lambda change: change.path not in written)
    names = [change.name for change in changes]
    keys = [
        (change.path not in written, names[:index].count(change.name) // _EQUAL_FIRST, index)
        for index, change in enumerate(changes)
    ]
    return [changes[index] for *_, index in sorted(keys)]


def _other_values(path: FieldPath, value: Any) -> Iterator[tuple[str, tuple[Any, ...]]]:
    """Yield the name and the values of each workload for a field that is no switch."""
    key = str(path[-1])
    if _is_count(path, value):
        yield "up-and-down", (value + 2, value + 1)
        if value > 1:
            yield "down-and-up", (value - 1, value)
            yield "down-to-zero", (value - 1, 0)
    elif isinstance(value, list) and key in _MEMBERS and len(value) > 1:
        yield "down-and-up", (value[:-1], value)
        yield "down-up-and-down", (value[:-1], value, value[:-1])
    elif type(value) is int and _DISRUPTIONS.fullmatch(key):
        yield "changed", (value + 1,)
    elif type(value) is int and value > 0 and _VOLUME_UNITS.fullmatch(key):
        yield "larger", (2 * value,)
    elif not (isinstance(value, str) and value):
        return
    elif _VOLUME.fullmatch(key) and (size := _QUANTITY.fullmatch(value)):
        yield "larger", (f"{2 * int(size[1])}{size[2]}",)
    elif key.lower().endswith("image") and len(path) == 2:
        # Another registry, because operators read versions from tags.
        yield "mirrored", (f"mirror.example.com/{value.rpartition('/')[2]}",)
    elif _SETTINGS.search(key) and (setting := _NUMBER_SETTING.search(value)):
        start, end = setting.span(1)
        yield "changed", (f"{value[:start]}{int(setting[1]) + 1}{value[end:]}",)


def _is_count(path: FieldPath, value: object) -> bool:
    key = str(path[-1])
    return (
        type(value) is int
        and 0 < value <= _COUNT_MAX
        and bool(_COUNT.fullmatch(key) or _COMPOUND_COUNT.fullmatch(key))
    )


def _identity(obj: Object) -> tuple[str, str, str]:
    return kind_of(obj), namespace_of(obj), name_of(obj)


def _escape_pointer(key: str | int) -> str:
    return str(key).replace("~", "~0").replace("/", "~1")
