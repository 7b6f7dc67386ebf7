"""Workloads that do to an operator's sample resources what its users do.

Each workload is the text of a scenario file, so that a replay file can begin with it. Each ends
with every part switched on, because a part that is off may rightly leave objects behind. Those
that change a sample have its creation before time 0, so that their runs share it.
"""

import re
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from itertools import count
from math import ceil, inf
from pathlib import Path
from pprint import pformat
from typing import Any, Final

import attrs

from kactors.api.meta import kind_of, name_of, namespace_of
from kactors.api.objects import Object
from kactors.cluster.cert_manager import GROUP
from kactors.cluster.topology import FAST
from kactors.operators.inputs.installation import Installation
from kactors.operators.inputs.manifests import identity_of
from kactors.operators.inputs.named_fields import changes_of, is_count, most_varied_first
from kactors.operators.inputs.provisions import Needs, Provisions
from kactors.operators.inputs.workloads import Remedy, Subject, Workload
from kactors.operators.runs.observation import Observed
from kactors.operators.runs.stage import created_definitions
from kactors.operators.specs.changes import Edit, allowed_by, spec_schema
from kactors.scenario.assertions.goals import Goal
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.loader import LoadedScenario, load
from kactors.scenario.manifest_files import leaves_of, texts_in
from kactors.scenario.scenario import Scenario
from kactors.scenario.script.steps import Apply, Delete, Patch, Step

#: The workloads in which each step undoes the one before it.
_UNDOING: Final = ("off-and-on", "down-and-up", "down-up-and-down", "on-off-and-on")
_KNOBS: Final = {
    # Pings and renewals are half of an idle cluster's work, and the only master never fails.
    "client.ping": 600,
    "election.lease_duration": 600,
    "election.renew_deadline": 300,
    "election.retry_period": 60,
    # Nor do the nodes.
    "kubelet.lease_seconds": 600,
    "node-lifecycle.grace.monitor": 1800,
}
_SKIPS_WEBHOOKS: Final = "apiserver.webhooks_fail_open"
#: Names of fields that do not help to tell workloads apart.
_FILLERS: Final = (0, "enabled", "persistentVolumeClaim", "requests", "resources", "spec")
_CERTIFIED: Final = "cert-manager"
_UPGRADE: Final = "upgrade"
_FIRST_S: Final = 1
_CONVERGE_S: Final = 180
#: Kinds that serve another resource.
_AUXILIARY: Final = re.compile(r"Backup|Restore|Schedule|Snapshot|Task|Job|User|Topic|Monitor")
#: The time between steps is that which the creation took, plus this, within the bounds.
_MARGIN_S: Final = 6
_GAP_S: Final = (10, 120)
#: An operator that has waited long for its pods has backed off, and notices them late.
_SLACK: Final = 1.25

_SOURCE: Final = """\
{summary!r}

from kactors.operators.runs.snapshots import Has, Mentioned, MoreThan, Settled  # noqa: F401
from kactors.scenario import Always, Eventually, Logged, Not  # noqa: F401
from kactors.scenario import Apply, Delete, NodePool, Patch, Scenario, Topology  # noqa: F401
from kactors.operators.inputs.installation import Installation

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
    goals={goals!r},
    chaos_s={chaos_s},
    converge_s={converge_s},
)
"""


@attrs.define
class Samples:
    """The workloads of an operator's samples; for the first fields see `Installation`.

    Attributes:
        earlier: the command line of an earlier version to upgrade from; empty for none.
        kubernetes: the release whose API the cluster serves; None for the newest.
        wanted: parts of the names of the workloads to perturb; empty for all.
        images: the paths of images whose containers run as real programs.
        values: files with values for the charts among the paths.
        detail: the level of detail of the clusters.
        provisions: what the clusters have beyond the manifests.
        names: the names of all workloads so far, whether they are wanted or not.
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
    values: tuple[str, ...] = ()
    detail: str = FAST
    provisions: Provisions = attrs.Factory(Provisions)
    names: list[str] = attrs.field(factory=list, init=False)
    _beginnings: dict[tuple[bool, bool], Scenario] = attrs.field(factory=dict, init=False)
    loaded: dict[str, LoadedScenario] = attrs.field(factory=dict, init=False)
    installation: Installation = attrs.field(init=False)

    def __attrs_post_init__(self) -> None:
        self.installation = Installation(
            self.command,
            self.paths,
            self.deployment,
            cert_manager=self.cert_manager or self.provisions.cert_manager,
            **self._options,
        )

    @property
    def _options(self) -> dict[str, Any]:
        options: dict[str, Any] = {
            "values": self.values,
            "images": self.images,
            "kubernetes": self.kubernetes,
        }
        options |= {key: getattr(self.provisions, key) for key in ("added", "omitted", "namespace")}
        return {name: value for name, value in options.items() if value}

    def workloads(self) -> list[Workload]:
        """Return the creation of each sample; the other workloads follow from its run.

        Raises:
            InvalidScenario: the files have no definition, or no object of a defined kind.
        """
        files = ", ".join(self.paths)
        if not self.installation.samples and self.installation.has_unknown_kinds:
            self._add_created_definitions()
        if not self.installation.definitions:
            raise InvalidScenario(f"there is no CustomResourceDefinition in {files}: add its file")
        if not self.installation.samples:
            kinds = " or ".join(sorted(str(kind) for _, kind in self.installation.definitions))
            raise InvalidScenario(f"there is no {kinds} in {files}: add a file with a sample")
        return [self._creation_workload(sample) for sample in self._main_first()]

    def _add_created_definitions(self) -> None:
        """Start the operator alone: some create their CRDs themselves."""
        alone = (
            attrs.evolve(self)
            ._workload({"apiVersion": "v1", "kind": "Pod", "metadata": {}}, "start", "", setup_s=1)
            .scenario
        )
        program = self.installation.program().name
        if definitions := created_definitions(attrs.evolve(alone, setup=()), program):
            self.provisions = self.provisions.adding(*definitions)
            self.__attrs_post_init__()
            names = ", ".join(map(name_of, definitions))
            self.installation.notes.append(f"{program} has created these CRDs itself: {names}")

    def _remedies(
        self, sample: Object, name: str, observed: Observed | None, failure: str
    ) -> Iterator[Remedy]:
        def make(provisions: Provisions) -> tuple[Workload, Callable[[], None]]:
            other = attrs.evolve(self, provisions=provisions)
            other.loaded = {key: file for key, file in self.loaded.items() if key != name}

            def adopt() -> None:
                self.loaded |= other.loaded
                other.loaded, other.names = self.loaded, self.names

            moved = {**sample["metadata"], "namespace": provisions.namespace}
            same = {**sample, "metadata": moved} if provisions.namespace else sample
            return other._creation_workload(same), adopt

        needs = Needs(self.provisions, self.installation, sample, observed, failure)
        for text, provisions in needs.remedies():
            yield Remedy(text, partial(make, provisions))

    def _main_first(self) -> list[Object]:
        """Return the samples: one of each kind first, and the main resource before its helpers."""
        samples, installation = self.installation.samples, self.installation
        kinds = [kind_of(sample) for sample in samples]

        def importance(index: int) -> tuple[bool, bool, int, int]:
            sample = samples[index]
            schema = spec_schema(installation.definition_of(sample), sample["apiVersion"])
            return (
                kinds[index] in kinds[:index],
                bool(_AUXILIARY.search(kinds[index])),
                len(installation.with_named(sample)),
                -len(schema.get("properties") or ()),
            )

        return [samples[index] for index in sorted(range(len(samples)), key=importance)]

    def _creation_workload(self, sample: Object) -> Workload:
        workload = self._workload(sample, "create", "is created")

        def further(seen: Observed) -> list[Workload]:
            """Return the workloads that follow the creation."""
            wanted = filter(self._is_wanted, self._follow_up_workloads(sample, seen))
            return [attrs.evolve(later, known=_created_in(seen)) for later in wanted]

        since_s = 0.0 if self._is_wanted(workload) else inf  # the others need its run in any case
        return Workload(
            workload.scenario,
            since_s,
            further,
            needs_writes=True,
            subject=partial(self._subject, sample),
            remedies=partial(self._remedies, sample, workload.scenario.name),
        )

    def _subject(self, sample: Object, seen: Observed) -> Subject | None:
        """Return a custom resource as the subject of changes of its spec."""
        stored = next((obj for obj in seen.custom if identity_of(obj) == identity_of(sample)), None)
        if stored is None or not isinstance(stored.get("spec") or {}, dict):
            return None

        def scenario(
            name: str, steps: Sequence[Step], goals: Sequence[Goal] = (), *, creates: bool
        ) -> Scenario:
            setup_s = 0 if creates else _gap_s(seen)
            return self._workload(
                sample, name or "spec", "gets another spec", steps, setup_s, goals
            ).scenario

        def is_wanted(name: str) -> bool:
            self.names.append(f"{name_of(sample)}-{name}")
            return not self.wanted or any(text in self.names[-1] for text in self.wanted)

        installation = self.installation
        schema = spec_schema(installation.definition_of(sample), stored["apiVersion"])
        companions = installation.with_named(sample)[:-1]
        resource = installation.resource_of(sample)
        return Subject(
            sample, stored, companions, schema, resource, scenario, is_wanted, _created_in(seen)
        )

    def _is_wanted(self, workload: Workload) -> bool:
        return not self.wanted or any(text in workload.scenario.name for text in self.wanted)

    def _follow_up_workloads(self, sample: Object, seen: Observed) -> Iterator[Workload]:
        if self._may_use_cert_manager():
            yield self._workload(sample, _CERTIFIED, "is created where cert-manager is installed")
        gap_s = _gap_s(seen)
        times = [_FIRST_S + gap_s * number for number in range(3)]
        kind = self.installation.resource_of(sample)
        target: dict[str, Any] = {"kind": kind, "namespace": namespace_of(sample)}
        again = (Delete(name_of(sample), at_s=times[0], **target), Apply(sample, at_s=times[1]))
        yield self._workload(sample, "recreate", "is deleted and created again", again, gap_s)
        if self.earlier:
            yield self._workload(sample, _UPGRADE, "outlives an upgrade", (), gap_s)
        stored = next(
            (obj for obj in seen.custom if identity_of(obj) == identity_of(sample)), sample
        )
        schema = spec_schema(self.installation.definition_of(sample), stored["apiVersion"])
        is_allowed = allowed_by(schema, stored.get("spec") or {})
        for change in most_varied_first(changes_of(stored), sample):
            if not all(
                is_allowed(Edit("changed", change.path[1:], value)) for value in change.values
            ):
                continue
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
            yield attrs.evolve(workload, undoes=change.name in _UNDOING, affects=change.affects)

    def _may_use_cert_manager(self) -> bool:
        """Return whether the operator has rights for cert-manager, which is not installed."""
        rules = [obj.get("rules") for obj in self.installation.objects]
        is_itself = any(group == GROUP for group, _ in self.installation.definitions)
        return not (is_itself or self.installation.controllers) and GROUP in texts_in(rules)

    def _workload(
        self,
        sample: Object,
        name: str,
        does: str,
        steps: Sequence[Step] = (),
        setup_s: int = 0,
        goals: Sequence[Goal] = (),
    ) -> Workload:
        """Return a workload that creates a sample with those it names, and takes further steps.

        Args:
            setup_s: the time that the creation gets before time 0; 0 if it is the first step.
        """
        cert_manager = self.cert_manager or self.provisions.cert_manager or name == _CERTIFIED
        upgrades, stem = name == _UPGRADE, f"{name_of(sample)}-{name}"
        names = (f"{stem}-{number}" if number > 1 else stem for number in count(1))
        name = next(name for name in names if name not in self.loaded)  # samples often share one
        samples = self.installation.with_named(sample)
        steps = tuple(steps if steps or setup_s else [Apply(samples, at_s=_FIRST_S)])
        script = [
            f"Apply(SAMPLES, at_s={step.at_s})"
            if getattr(step, "manifests", ()) == samples
            else repr(step)
            for step in steps
        ]
        installation = [repr(self.command), repr(self.paths), repr(self.deployment)]
        installation += (f"{key}={value!r}" for key, value in self._options.items())
        fields: dict[str, Any] = {
            "name": name,
            "goals": tuple(goals),
            "chaos_s": ceil(max((step.at_s for step in steps), default=_FIRST_S)) + 1,
            "converge_s": _CONVERGE_S
            + max((getattr(goal, "within", 0) or 0 for goal in goals), default=0),
        }
        source = _SOURCE.format(
            summary=f"{kind_of(sample)} {name_of(sample)} {does}.",
            installation=", ".join(installation) + (", cert_manager=True" * cert_manager),
            samples=pformat(samples, sort_dicts=False, width=100),
            topology=self._topology,
            upgrade=f"{self.earlier!r}, upgrade_at_s={_FIRST_S}" if upgrades else "",
            setup=f"    setup=SAMPLES,\n    setup_s={setup_s},\n" if setup_s else "",
            script="\n".join(f"        {line}," for line in script),
            **fields,
        )
        # Running a file reads and renders all manifests again, so only the first of a kind is run.
        path, key = Path(f"{name.replace('/', '_')}.py"), (cert_manager, upgrades)
        if key not in self._beginnings:
            images = self.images
            self._beginnings[key] = load(path, images, source).scenario
        fields |= {"script": steps, "setup": samples if setup_s else (), "setup_s": setup_s or 1.0}
        scenario = attrs.evolve(self._beginnings[key], **fields)
        self.loaded[name] = LoadedScenario(path, source, scenario, None, "")
        self.names.append(name)
        return Workload(scenario, _FIRST_S if setup_s else 0.0)

    @property
    def _topology(self) -> str:
        """Return the topology's arguments: the same for all, so that they share their start."""
        counts = (
            value
            for sample in self.installation.samples
            for path, value in leaves_of(sample)
            if is_count(path, value)
        )
        # Members often refuse to share a node.
        nodes = max(counts, default=1) + 2 + self.provisions.more_nodes
        size = f"count={nodes}, capacity={{'cpu': '64', 'memory': '512Gi'}}"
        pools = [f"NodePool({size})"]
        for number, labels in enumerate(self.provisions.node_labels, 1):
            pools.append(f"NodePool(name='labelled-{number}', {size}, labels={dict(labels)})")
        release = f", kubernetes={self.kubernetes!r}" if self.kubernetes else ""
        knobs = _KNOBS | ({_SKIPS_WEBHOOKS: True} if self.provisions.skips_webhooks else {})
        settings = f"knobs={knobs}{release}, detail={self.detail!r}"
        return f"masters=1, pools=({', '.join(pools)},), dns_replicas=1, {settings}"


def _created_in(seen: Observed) -> frozenset[tuple[str, str]]:
    created = (event for _, event in seen.writes if event.effect == "created")
    return frozenset((event.resource, event.family) for event in created)


def _gap_s(seen: Observed) -> int:
    """Return the time between two steps, from that which the creation has taken."""
    needed_s = ceil((seen.quiet_s - _FIRST_S) * _SLACK) + _MARGIN_S
    return min(max(needed_s, _GAP_S[0]), _GAP_S[1])


def _escape_pointer(key: str | int) -> str:
    return str(key).replace("~", "~0").replace("/", "~1")
