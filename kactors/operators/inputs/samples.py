"""Derives the test workloads of ``kactors perturb`` from an operator's example resources.

A *sample* is an example of a custom resource in the operator's repository. A *workload* is a
`Scenario` for a simulated cluster, which does to a sample what its users do. ``kactors perturb``
runs each workload once without faults, and then many times with faults.

`Samples.workloads` returns only the creation of each sample. The others depend on what is
`Observed` when that is run without faults, so a creation's `Workload` carries three callbacks:

- ``further`` derives workloads that delete and recreate the sample, upgrade the operator, or patch
  fields such as the number of replicas.
- ``subject`` describes the sample for the tests that change its spec field by field.
- ``remedies`` proposes what the cluster may lack, such as a Secret, if the sample does not come up.

Each workload is generated as the text of a scenario file, so that the replay file of a failure can
begin with that text. Workloads that change a sample create it in their ``setup``, before time 0, so
that all their runs can share the creation. Those that switch a feature off end with it on again,
because a feature that is off may rightly leave objects behind.
"""

import re
from collections.abc import Callable, Iterator, Sequence
from functools import partial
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
#: Settings that make the simulated cluster cheaper, in seconds.
_KNOBS: Final = {
    # Pings and Lease renewals are half of an idle cluster's work, and the only master never fails.
    "client.ping": 600,
    "election.lease_duration": 600,
    "election.renew_deadline": 300,
    "election.retry_period": 60,
    # Nor do the nodes.
    "kubelet.lease_seconds": 600,
    "node-lifecycle.grace.monitor": 1800,
}
#: The setting with which the API server skips webhooks that it cannot call.
_SKIPS_WEBHOOKS: Final = "apiserver.webhooks_fail_open"
#: Parts of a field's path that are left out of a workload's name; 0 is the first index of a list.
_FILLERS: Final = (0, "enabled", "persistentVolumeClaim", "requests", "resources", "spec")
#: The names of two workloads that need their own cluster: one with cert-manager, and one that
#: begins with the earlier version of the operator.
_WITH_CERT_MANAGER: Final = "cert-manager"
_UPGRADE: Final = "upgrade"
#: The time of a workload's first step.
_FIRST_S: Final = 1
#: The time that the cluster gets to settle after the last step and the last fault.
_CONVERGE_S: Final = 180
#: Kinds that probably serve another custom resource, and so are tested after it.
_AUXILIARY: Final = re.compile(r"Backup|Restore|Schedule|Snapshot|Task|Job|User|Topic|Monitor")
#: The time between steps is that which the creation took, times the slack, plus the margin, within
#: the bounds. The slack is for an operator that has backed off while it waited for its pods.
_SLACK: Final = 1.25
_MARGIN_S: Final = 6
_GAP_MIN_S: Final = 10
_GAP_MAX_S: Final = 120
#: No workload has more steps than this.
_STEPS_MAX: Final = 3
#: The nodes beyond the largest number of replicas in a sample.
_SPARE_NODES: Final = 2

#: The template of a workload's scenario file. ``chaos_s`` is the time for its steps and faults.
_SOURCE: Final = """\
{summary!r}

from kactors.operators import Has, Installation, Mentioned, MoreThan, Settled  # noqa: F401
from kactors.scenario import Always, Eventually, Logged, Not  # noqa: F401
from kactors.scenario import Apply, Delete, NodePool, Patch, Scenario, Topology  # noqa: F401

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
    """Generates the workloads of an operator's samples.

    Attributes:
        command: the operator's command line; empty to take it from its Deployment's image.
        paths: the files, folders or charts with its CRDs, its samples, and what these need.
        deployment: the path of the manifest with its Deployment, if there is one.
        cert_manager: whether the cluster has a simulated cert-manager in any case.
        earlier: the command line of an earlier version to upgrade from; empty for none.
        kubernetes: the release whose API the cluster serves; None for the newest.
        wanted: parts of the names of the workloads to perturb; empty for all.
        images: the paths of images whose containers run as real programs.
        values: files with values for the charts among the paths.
        detail: the level of detail of the clusters.
        provisions: the objects and nodes that were added because a sample needs them.
        names: the names of all workloads so far, whether they are wanted or not.
        _base_scenarios: the loaded scenarios from which the others are derived, by whether they
            have cert-manager and whether they upgrade the operator.
        loaded: the scenario files of the workloads so far, by name.
        installation: the operator's manifests, as they were read from the paths.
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
    _base_scenarios: dict[tuple[bool, bool], Scenario] = attrs.field(factory=dict, init=False)
    loaded: dict[str, LoadedScenario] = attrs.field(factory=dict, init=False)
    installation: Installation = attrs.field(init=False)

    def __attrs_post_init__(self) -> None:
        self._read_installation()

    def _read_installation(self) -> None:
        self.installation = Installation(
            self.command,
            self.paths,
            self.deployment,
            cert_manager=self.cert_manager or self.provisions.cert_manager,
            **self._installation_options,
        )

    @property
    def _installation_options(self) -> dict[str, Any]:
        """The keyword arguments of `Installation`, without those that are empty."""
        options: dict[str, Any] = {
            "values": self.values,
            "images": self.images,
            "kubernetes": self.kubernetes,
            "added": self.provisions.added,
            "omitted": self.provisions.omitted,
            "namespace": self.provisions.namespace,
        }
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
        return [self._creation_workload(sample) for sample in self._samples_by_importance()]

    def _add_created_definitions(self) -> None:
        """Run the operator without samples, and add the CRDs that it creates itself."""
        # A workload needs a sample, but this one is removed from the setup below. The copy keeps
        # the workload out of `names` and `loaded`.
        placeholder = {"apiVersion": "v1", "kind": "Pod", "metadata": {}}
        alone = attrs.evolve(self)._workload(placeholder, "start", "", setup_s=1).scenario
        program = self.installation.program().name
        if definitions := created_definitions(attrs.evolve(alone, setup=()), program):
            self.provisions = self.provisions.adding(*definitions)
            self._read_installation()
            names = ", ".join(map(name_of, definitions))
            self.installation.notes.append(f"{program} has created these CRDs itself: {names}")

    def _remedies(
        self, sample: Object, name: str, observed: Observed | None, failure: str
    ) -> Iterator[Remedy]:
        """Yield additions to the cluster with which a sample's creation may get further.

        The caller tries each: ``make`` returns the changed workload, and a function ``adopt`` to
        call if that is to replace the original.

        Args:
            name: the name of the original workload.
            observed: its run without faults; None if the API server refused a manifest.
            failure: the reason why that run has failed; empty if it has not.
        """

        def make(provisions: Provisions) -> tuple[Workload, Callable[[], None]]:
            other = attrs.evolve(self, provisions=provisions)
            # The changed workload takes the original's name, so that name must be free.
            other.loaded = {key: file for key, file in self.loaded.items() if key != name}

            def adopt() -> None:
                # The copy generates this sample's further workloads, and records them here.
                self.loaded |= other.loaded
                other.loaded, other.names = self.loaded, self.names

            new_sample = sample
            if provisions.namespace:
                metadata = {**sample["metadata"], "namespace": provisions.namespace}
                new_sample = {**sample, "metadata": metadata}
            return other._creation_workload(new_sample), adopt

        needs = Needs(self.provisions, self.installation, sample, observed, failure)
        for text, provisions in needs.remedies():
            yield Remedy(text, partial(make, provisions))

    def _samples_by_importance(self) -> list[Object]:
        """Return the samples: one of each kind first, and the main resource before its helpers."""
        samples, installation = self.installation.samples, self.installation
        kinds = [kind_of(sample) for sample in samples]

        def sort_key(index: int) -> tuple[bool, bool, int, int]:
            sample = samples[index]
            schema = spec_schema(installation.definition_of(sample), sample["apiVersion"])
            repeats_kind = kinds[index] in kinds[:index]
            is_auxiliary = bool(_AUXILIARY.search(kinds[index]))
            # The main resource tends to need few other samples, and to have the largest spec.
            needed_samples = len(installation.with_named(sample))
            spec_fields = len(schema.get("properties") or ())
            return repeats_kind, is_auxiliary, needed_samples, -spec_fields

        return [samples[index] for index in sorted(range(len(samples)), key=sort_key)]

    def _creation_workload(self, sample: Object) -> Workload:
        """Return the workload that creates a sample, with the callbacks that derive the others."""
        workload = self._workload(sample, "create", "is created")

        def further(observed: Observed) -> list[Workload]:
            """Return the workloads that follow the creation."""
            wanted = filter(self._is_wanted, self._follow_up_workloads(sample, observed))
            # Faults need not be aimed again at the objects that the creation has covered.
            return [attrs.evolve(later, known=_created_in(observed)) for later in wanted]

        # Faults are injected from this time on. An unwanted creation gets none, but still runs,
        # because the other workloads are derived from it.
        since_s = 0.0 if self._is_wanted(workload) else inf
        return Workload(
            workload.scenario,
            since_s,
            further,
            needs_writes=True,
            subject=partial(self._subject, sample),
            remedies=partial(self._remedies, sample, workload.scenario.name),
        )

    def _subject(self, sample: Object, observed: Observed) -> Subject | None:
        """Return all that is needed to change a sample's spec; None if it has no stored spec."""
        stored = next(
            (obj for obj in observed.custom if identity_of(obj) == identity_of(sample)), None
        )
        if stored is None or not isinstance(stored.get("spec") or {}, dict):
            return None

        def scenario(
            name: str, steps: Sequence[Step], goals: Sequence[Goal] = (), *, creates: bool
        ) -> Scenario:
            setup_s = 0 if creates else _gap_s(observed)
            return self._workload(
                sample, name or "spec", "gets another spec", steps, setup_s, goals
            ).scenario

        def is_wanted(name: str) -> bool:
            self.names.append(f"{name_of(sample)}-{name}")
            return not self.wanted or any(text in self.names[-1] for text in self.wanted)

        installation = self.installation
        schema = spec_schema(installation.definition_of(sample), stored["apiVersion"])
        # `with_named` returns the samples that this one needs, followed by itself.
        companions = installation.with_named(sample)[:-1]
        resource = installation.resource_of(sample)
        return Subject(
            sample, stored, companions, schema, resource, scenario, is_wanted, _created_in(observed)
        )

    def _is_wanted(self, workload: Workload) -> bool:
        return not self.wanted or any(text in workload.scenario.name for text in self.wanted)

    def _follow_up_workloads(self, sample: Object, observed: Observed) -> Iterator[Workload]:
        """Yield the other workloads of a sample, given the run of its creation."""
        if self._may_use_cert_manager():
            yield self._workload(
                sample, _WITH_CERT_MANAGER, "is created where cert-manager is installed"
            )
        gap_s = _gap_s(observed)
        times = [_FIRST_S + gap_s * number for number in range(_STEPS_MAX)]
        kind = self.installation.resource_of(sample)
        target: dict[str, Any] = {"kind": kind, "namespace": namespace_of(sample)}
        again = (Delete(name_of(sample), at_s=times[0], **target), Apply(sample, at_s=times[1]))
        yield self._workload(sample, "recreate", "is deleted and created again", again, gap_s)
        if self.earlier:
            yield self._workload(sample, _UPGRADE, "outlives an upgrade", (), gap_s)
        stored = next(
            (obj for obj in observed.custom if identity_of(obj) == identity_of(sample)), sample
        )
        schema = spec_schema(self.installation.definition_of(sample), stored["apiVersion"])
        is_allowed = allowed_by(schema, stored.get("spec") or {})
        # A change is a series of values for one field, such as true, false, true for a switch. Its
        # path begins with "spec", which an `Edit` leaves out.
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
            name: the end of the workload's name, which begins with that of the sample.
            does: the end of the sentence that describes it, such as "is created".
            setup_s: the time that the creation gets before time 0; 0 if it is the first step.
        """
        cert_manager = (
            self.cert_manager or self.provisions.cert_manager or name == _WITH_CERT_MANAGER
        )
        upgrades = name == _UPGRADE
        name = self._unused_name(f"{name_of(sample)}-{name}")
        samples = self.installation.with_named(sample)
        if not steps and not setup_s:
            steps = [Apply(samples, at_s=_FIRST_S)]
        steps = tuple(steps)
        # The file has the samples in a constant, so that a step need not repeat them.
        script = [
            f"Apply(SAMPLES, at_s={step.at_s})"
            if getattr(step, "manifests", ()) == samples
            else repr(step)
            for step in steps
        ]
        installation = [repr(self.command), repr(self.paths), repr(self.deployment)]
        installation += (f"{key}={value!r}" for key, value in self._installation_options.items())
        if cert_manager:
            installation.append("cert_manager=True")
        longest_goal_s = max((getattr(goal, "within", 0) or 0 for goal in goals), default=0)
        fields: dict[str, Any] = {
            "name": name,
            "goals": tuple(goals),
            "chaos_s": ceil(max((step.at_s for step in steps), default=_FIRST_S)) + 1,
            "converge_s": _CONVERGE_S + longest_goal_s,
        }
        source = _SOURCE.format(
            summary=f"{kind_of(sample)} {name_of(sample)} {does}.",
            installation=", ".join(installation),
            samples=pformat(samples, sort_dicts=False, width=100),
            topology=self._topology,
            upgrade=f"{self.earlier!r}, upgrade_at_s={_FIRST_S}" if upgrades else "",
            setup=f"    setup=SAMPLES,\n    setup_s={setup_s},\n" if setup_s else "",
            script="\n".join(f"        {line}," for line in script),
            **fields,
        )
        # Loading a file reads and renders all manifests again, which is slow. So only the first
        # file for each cluster is loaded, and later scenarios are copies of it with other fields.
        path, key = Path(f"{name.replace('/', '_')}.py"), (cert_manager, upgrades)
        if key not in self._base_scenarios:
            self._base_scenarios[key] = load(path, self.images, source).scenario
        fields |= {"script": steps, "setup": samples if setup_s else (), "setup_s": setup_s or 1.0}
        scenario = attrs.evolve(self._base_scenarios[key], **fields)
        self.loaded[name] = LoadedScenario(path, source, scenario, None, "")
        self.names.append(name)
        return Workload(scenario, since_s=_FIRST_S if setup_s else 0.0)

    def _unused_name(self, stem: str) -> str:
        """Return a name that no workload has yet; different samples often have the same name."""
        name, number = stem, 1
        while name in self.loaded:
            number += 1
            name = f"{stem}-{number}"
        return name

    @property
    def _topology(self) -> str:
        """The source of the arguments of `Topology`.

        They are the same for all workloads, so that these can share one started cluster.
        """
        counts = (
            value
            for sample in self.installation.samples
            for path, value in leaves_of(sample)
            if is_count(path, value)
        )
        # The replicas of a database often refuse to share a node.
        nodes = max(counts, default=1) + _SPARE_NODES + self.provisions.more_nodes
        size = f"count={nodes}, capacity={{'cpu': '64', 'memory': '512Gi'}}"
        pools = [f"NodePool({size})"]
        for number, labels in enumerate(self.provisions.node_labels, 1):
            pools.append(f"NodePool(name='labelled-{number}', {size}, labels={dict(labels)})")
        release = f", kubernetes={self.kubernetes!r}" if self.kubernetes else ""
        knobs = _KNOBS | ({_SKIPS_WEBHOOKS: True} if self.provisions.skips_webhooks else {})
        settings = f"knobs={knobs}{release}, detail={self.detail!r}"
        return f"masters=1, pools=({', '.join(pools)},), dns_replicas=1, {settings}"


def _created_in(observed: Observed) -> frozenset[tuple[str, str]]:
    """Return the resource and the name of each object that the operator has created in a run."""
    created = (event for _, event in observed.writes if event.effect == "created")
    return frozenset((event.resource, event.family) for event in created)


def _gap_s(observed: Observed) -> int:
    """Return the time between two steps, from that which the creation has taken."""
    needed_s = ceil((observed.quiet_s - _FIRST_S) * _SLACK) + _MARGIN_S
    return min(max(needed_s, _GAP_MIN_S), _GAP_MAX_S)


def _escape_pointer(key: str | int) -> str:
    """Escape a key for a JSON Pointer (RFC 6901)."""
    return str(key).replace("~", "~0").replace("/", "~1")
