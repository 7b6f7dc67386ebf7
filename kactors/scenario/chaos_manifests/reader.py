"""Reads manifests, and combines their faults to one plan."""

import re
from collections.abc import Iterator, Mapping, Sequence
from math import inf
from typing import Any, Final

import attrs

from kactors.api.cron_schedule import MalformedSchedule, parse_schedule
from kactors.api.manifests import MalformedManifest, manifest_entries
from kactors.api.other_tools import other_tool_advice
from kactors.api.registry import REGISTRY
from kactors.evidence.notice import Notice
from kactors.faults import FaultPlan, from_yaml
from kactors.faults.errors import InvalidFaultError
from kactors.faults.fault import Fault
from kactors.scenario.chaos_manifests.chaos_mesh import KINDS, Result, Span
from kactors.scenario.chaos_manifests.fields import CHAOS_MESH, LITMUS, LITMUS_VARIABLES, notes
from kactors.scenario.chaos_manifests.litmus import experiment
from kactors.scenario.chaos_manifests.selection import Hosts
from kactors.scenario.chaos_manifests.values import InvalidManifest, NoCounterpart, seconds, whole
from kactors.scenario.omissions import Harmless, notice_of, prefixed

Spec = Mapping[str, Any]

_PAUSE: Final = "experiment.chaos-mesh.org/pause"
_NO_EQUIVALENT: Final = "kactors has no equivalent fault"
#: Kinds of Chaos Mesh without a corresponding fault, besides those of `KINDS`.
_OTHER_KINDS: Final = (
    "AWSChaos",
    "AzureChaos",
    "DNSChaos",
    "GCPChaos",
    "HTTPChaos",
    "JVMChaos",
    "KernelChaos",
    "PhysicalMachineChaos",
    "StressChaos",
)
#: Kinds of manifests that are read, and their API groups; those without a group are read, too.
_KINDS: Final = (*KINDS, "Schedule", "Workflow", "ChaosEngine", "ChaosExperiment")
_GROUPS: Final = ("", "chaos-mesh.org", "litmuschaos.io")
#: Field of a Schedule or a template -> kind of the experiment in it.
_EMBEDDED: Final = {
    re.sub(r"^[A-Z]+(?=[A-Z]|Chaos)|^[A-Z]", lambda start: start[0].lower(), kind): kind
    for kind in (*KINDS, *_OTHER_KINDS)
} | {"physicalmachineChaos": "PhysicalMachineChaos"}


@attrs.frozen
class ChaosPlan:
    """The fault plan for some manifests.

    Attributes:
        ignored: the ignored fields with their manifests, and the reasons.
        groups: the faults of each experiment, with all its repetitions.
    """

    plan: FaultPlan
    ignored: tuple[str, ...]
    groups: tuple[tuple[Fault, ...], ...] = ()


def left_out_warnings(fault_file: ChaosPlan) -> list[Notice]:
    """Return a notice for each part of the file of ``--fault-plan`` that is ignored."""
    remedy = "change that in the file of --fault-plan, or remove it"
    return [
        notice_of(note, f"left out: {note}; {remedy}", of="fault-plan")
        for note in fault_file.ignored
    ]


def read_chaos_manifests(text: str, hosts: Sequence[str], until_s: float) -> ChaosPlan:
    """Return the fault plan for manifests of Chaos Mesh and Litmus.

    Args:
        text: YAML, with any number of documents.
        hosts: the available hosts.
        until_s: the end of schedules, and of faults without a duration.

    Raises:
        InvalidManifest: a manifest is invalid, or all of them together have no target.
    """
    if advice := other_tool_advice(text):
        raise InvalidManifest(advice)
    try:
        entries = manifest_entries(text, "the manifest", strict=False, required=())
        documents = [entry.obj for entry in entries]
    except MalformedManifest as problem:
        raise InvalidManifest(str(problem)) from problem
    if not documents:
        raise InvalidManifest(
            "there is no manifest: give a file with experiments of Chaos Mesh or Litmus"
        )
    reader = _Reader(Hosts(hosts), until_s)
    # Litmus' experiments hold the defaults of its engines, so they come first.
    for document in sorted(documents, key=lambda obj: obj.get("kind") != "ChaosExperiment"):
        reader.read(document)
    if not reader.faults:
        why = "; ".join(reader.ignored) or "no manifest runs an experiment"
        raise InvalidManifest(
            f"nothing would be affected: {why}. Change the experiments, or give other ones"
        )
    groups = tuple(map(tuple, reader.groups.values()))
    return ChaosPlan(FaultPlan(tuple(reader.faults)), tuple(reader.ignored), groups)


def read_fault_file(
    text: str, hosts: Sequence[str], until_s: float, zones: Sequence[str] = ()
) -> ChaosPlan:
    """Return the fault plan in a file, which contains a plan of this project or manifests.

    Args:
        zones: the zones that a plan may name instead of hosts.

    Raises:
        SchemaError, UnknownHostError: the fault plan is invalid.
        InvalidManifest: a manifest is.
    """
    if other_tool_advice(text) or re.search(
        r"^[ \t\ufeff]*[\"']?(apiVersion|kind)[\"']?\s*:", text, re.MULTILINE
    ):
        return read_chaos_manifests(text, hosts, until_s)
    plan = from_yaml(text)
    plan.check((*hosts, *zones))
    return ChaosPlan(plan, ())


class _Reader:
    """Collects the faults of all manifests."""

    def __init__(self, hosts: Hosts, until_s: float) -> None:
        self.faults: list[Fault] = []
        self.groups: dict[str, list[Fault]] = {}
        self.ignored: dict[str, None] = {}
        self._hosts = hosts
        self._until_s = until_s
        self._name = ""
        self._namespace = ""
        #: Values of Litmus' experiments that are defined by manifests.
        self._defaults: dict[str, dict[str, str]] = {}

    def read(self, document: Any) -> None:
        """Convert one manifest."""
        if not isinstance(document, Mapping) or "kind" not in document:
            raise InvalidManifest(
                "a document is not a manifest: it has no kind; add one, or remove the document"
            )
        kind = str(document["kind"])
        metadata = document.get("metadata") or {}
        self._name = f"{kind} {metadata.get('name', '')}".strip()
        self._namespace = str(metadata.get("namespace") or "")
        group = str(document.get("apiVersion", "")).partition("/")[0]
        if kind not in _KINDS or group not in _GROUPS:
            is_known = group in _GROUPS[1:] or (not group and kind in _OTHER_KINDS)
            why = _NO_EQUIVALENT if is_known else "it is not a kind of Chaos Mesh or Litmus"
            # Experiments come with their accounts and roles, which a simulation does not need.
            if REGISTRY.find_kind(str(document.get("apiVersion", "")), kind):
                why = Harmless(why)
            self._record_ignored(prefixed(f"kind {kind}", why))
            return
        spec = document.get("spec")
        if not isinstance(spec, Mapping):
            raise InvalidManifest(f"{self._name} has no spec: add one")
        if str((metadata.get("annotations") or {}).get(_PAUSE)).lower() == "true":
            self._record_ignored(Harmless(f"it is paused by the annotation {_PAUSE}"))
            return
        try:
            match kind:
                case "Schedule":
                    self._add_schedule(spec, 0.0, inf)
                case "Workflow":
                    self._add_workflow(spec, 0.0, inf)
                case "ChaosExperiment":
                    definition = spec.get("definition") or {}
                    self._defaults[str(metadata.get("name"))] = self._variables(definition)
                case "ChaosEngine":
                    self._add_engine(spec)
                case _:
                    self._add_experiment(kind, spec, 0.0, inf)
        except (InvalidFaultError, InvalidManifest, MalformedSchedule) as problem:
            raise InvalidManifest(f"{self._name}: {problem}") from problem
        except (AttributeError, KeyError, TypeError, ValueError) as problem:
            text = f"{self._name} has a field of a wrong type: {problem}"
            raise InvalidManifest(text) from problem

    def _record_ignored(self, *texts: str) -> None:
        self.ignored |= dict.fromkeys(prefixed(self._name, text) for text in texts)

    def _add_results(self, results: Sequence[Result], spec: Spec) -> None:
        """Add the faults and notes of one round of the experiment with a spec."""
        self._record_ignored(*(result for result in results if isinstance(result, str)))
        faults = [result for result in results if not isinstance(result, str)]
        self.faults += faults
        self.groups.setdefault(f"{self._namespace} {self._name} {spec}", []).extend(faults)

    def _span(self, subject: str, start_s: float, end_s: float) -> Span | None:
        """Return the part of a period that the run has, if any, and name the rest."""
        limit = f"the faults end at {self._until_s:g} s"
        if start_s >= self._until_s:
            self._record_ignored(f"{subject}: it does not begin before {limit}")
        elif self._until_s < end_s < inf:
            self._record_ignored(f"the last {end_s - self._until_s:g} s of {subject}: {limit}")
        length_s = min(end_s, self._until_s) - start_s
        return Span(round(start_s, 6), round(length_s, 6)) if length_s > 0 else None

    # -- Chaos Mesh ----------------------------------------------------------------------

    def _add_experiment(
        self, kind: str, spec: Spec, start_s: float, end_s: float, subject: str = ""
    ) -> float:
        """Add the faults of one experiment; return its end time."""
        if kind not in KINDS:
            self._record_ignored(f"kind {kind}: {_NO_EQUIVALENT}")
            return start_s
        left_out = [*notes(CHAOS_MESH[kind], spec, kind)]
        once = kind == "PodChaos" and spec.get("action") in {"pod-kill", "container-kill"}
        if once:
            end_s = min(end_s, self._until_s)
        elif spec.get("duration"):
            end_s = min(end_s, start_s + seconds(spec["duration"]))
        if spec.get("remoteCluster") or not (span := self._span(subject or kind, start_s, end_s)):
            self._record_ignored(*left_out)
            return start_s
        try:
            sources = self._hosts.selection(spec, self._namespace)
            if len((spec.get("selector") or {}).get("pods") or ()) > 1:
                left_out.append("selector.pods with several namespaces: each name counts in each")
            target = spec.get("target")
            targets = self._hosts.selection(target, self._namespace) if target else None
            if target and targets == sources and len(sources.hosts) == 1:  # one, and another one
                targets = self._hosts.selection(target, self._namespace, skip=1)
            results = [*KINDS[kind](spec, sources, targets, span)]
            self._record_ignored(*left_out, *self._hosts.whole_hosts_note(sources))
            self._add_results(results, spec)
        except NoCounterpart as missing:
            self._record_ignored(str(missing))
        return start_s if once else end_s

    def _add_schedule(self, spec: Spec, start_s: float, end_s: float) -> None:
        """Add the repetitions of an experiment; time 0 is midnight.

        With ``Forbid``, a run that is due during the previous one begins when that has ended,
        unless it is too late by then. Source: controllers/schedule/cron.
        """
        workflow = spec.get("workflow")
        own = {name: value for name, value in spec.items() if name not in {*_EMBEDDED, "workflow"}}
        self._record_ignored(*notes(CHAOS_MESH["Schedule"], own, "Schedule"))
        policy = spec.get("concurrencyPolicy") or "Forbid"
        if policy not in {"Forbid", "Allow"}:
            raise InvalidManifest(f"concurrencyPolicy is {policy!r}: give Forbid or Allow")
        late_s = inf
        if spec.get("startingDeadlineSeconds") is not None:
            late_s = whole(spec["startingDeadlineSeconds"], "startingDeadlineSeconds", 1)
        kind, inner = (
            ("Workflow", workflow) if workflow else _embedded_experiment(spec, spec.get("type"))
        )
        free_s, last_s = start_s, min(end_s, self._until_s)
        due = [*_cron_times(str(spec.get("schedule")), min(start_s, last_s), last_s)]
        if not due:
            self._record_ignored(f"schedule {spec.get('schedule')!r}: not due before {last_s:g} s")
        for number, due_s in enumerate(due):
            begin_s = due_s
            if policy == "Forbid" and due_s < free_s:
                following = due[number + 1] if number + 1 < len(due) else last_s
                if following <= free_s or free_s - due_s > late_s:
                    continue  # the latest run that was missed counts, and only in time
                begin_s = free_s
            if begin_s >= last_s:
                break
            noted = self.ignored.copy()
            if kind == "Workflow":
                free_s = self._add_workflow(inner, begin_s, end_s)
            else:
                free_s = self._add_experiment(kind, inner, begin_s, end_s)
            if number:  # nothing is missed if the end of the run cuts off a repetition
                self.ignored = noted

    def _add_workflow(self, spec: Spec, start_s: float, end_s: float) -> float:
        """Add the experiments of a workflow; return its end time."""
        self._record_ignored(*notes(CHAOS_MESH["Workflow"], spec, "Workflow"))
        templates = {
            str(template.get("name")): template for template in spec.get("templates") or ()
        }
        return self._add_template(templates, str(spec.get("entry")), start_s, end_s, ())

    def _add_template(
        self,
        templates: Mapping[str, Spec],
        name: str,
        start_s: float,
        end_s: float,
        above: tuple[str, ...],
    ) -> float:
        """Add a template of a workflow; return its end time."""
        template = templates.get(name)
        if template is None:
            raise InvalidManifest(f"there is no template {name!r}")
        if name in above:
            raise InvalidManifest(f"template {name!r} is among its own children")
        own = {key: value for key, value in template.items() if key not in _EMBEDDED}
        self._record_ignored(*notes(CHAOS_MESH["Template"], own, f"template {name}"))
        kind = template.get("templateType")
        if template.get("deadline"):
            end_s = min(end_s, start_s + seconds(template["deadline"]))
        elif kind == "Suspend":
            raise InvalidManifest(f"template {name!r} of type Suspend needs a deadline")
        children = [str(child) for child in template.get("children") or ()]
        above = (*above, name)
        match kind:
            case "Serial":
                for child in children:
                    start_s = self._add_template(templates, child, start_s, end_s, above)
                return start_s
            case "Parallel":
                ends = [
                    self._add_template(templates, child, start_s, end_s, above)
                    for child in children
                ]
                return max(ends, default=start_s)
            case "Suspend":
                return end_s
            case "Schedule":
                self._add_schedule(template.get("schedule") or {}, start_s, end_s)
                return end_s
            case "Task" | "StatusCheck":
                self._record_ignored(f"template {name} of type {kind}: it takes no time")
                return start_s
        kind, spec = _embedded_experiment(template, kind)
        if spec.get("duration"):
            raise InvalidManifest(
                f"template {name!r} gives a duration to its {kind}: give the template a deadline"
            )
        self._add_experiment(kind, spec, start_s, end_s, f"template {name}")
        return end_s

    # -- Litmus --------------------------------------------------------------------------

    def _add_engine(self, spec: Spec) -> None:
        """Add the experiments of a Litmus engine in sequence."""
        left_out = [*notes(LITMUS, spec, "ChaosEngine")]
        if spec.get("engineState", "active") != "active":
            self._record_ignored(Harmless(f"engineState is {spec['engineState']}"))
            return
        start_s = 0.0
        for entry in spec.get("experiments") or ():
            name, inner = str(entry.get("name")), entry.get("spec") or {}
            if inner.get("probe"):
                self._record_ignored(f"{name}: probe: goals of the scenario say what must hold")
            if unread := [str(key) for key in inner if key not in {"components", "probe"}]:
                self._record_ignored(
                    Harmless(f"{name}: {', '.join(unread)}: only components.env is read")
                )
            values = self._defaults.get(name, {}) | self._variables(inner.get("components") or {})
            known = {key: value for key, value in values.items() if key in LITMUS_VARIABLES}
            try:
                parsed = experiment(spec, name, known, self._hosts, self._namespace)
                begin_s = start_s + parsed.ramp_s
                span = self._span(name, begin_s, begin_s + parsed.length_s)
                results = [*parsed.faults(span)] if span else []
            except NoCounterpart as missing:
                self._record_ignored(str(missing))
                continue
            self._record_ignored(*left_out, *notes(LITMUS_VARIABLES, known, "an experiment"))
            if others := [value for value in values if value not in LITMUS_VARIABLES]:
                text = Harmless("the experiments that have a counterpart ignore it")
                self._record_ignored(prefixed(", ".join(others), text))
            self._record_ignored(*parsed.left_out)
            self._add_results(results, entry)
            start_s = begin_s + parsed.length_s + parsed.ramp_s

    def _variables(self, components: Spec) -> dict[str, str]:
        """Return the environment variables that have a value."""
        values: dict[str, str] = {}
        for variable in components.get("env") or ():
            name, value = str(variable.get("name")), variable.get("value")
            if variable.get("valueFrom"):
                self._record_ignored(f"{name}: no Secrets or ConfigMaps are read: give a value")
            elif value not in (None, ""):
                values[name] = str(value)
        return values


def _cron_times(schedule: str, start_s: float, end_s: float) -> Iterator[float]:
    """Yield the times of a cron schedule, with a resolution of seconds if it has six fields."""
    fields = schedule.split()
    zone = ""
    if fields and fields[0].startswith(("TZ=", "CRON_TZ=")):
        zone = fields.pop(0).partition("=")[2]
    offsets = [0]
    if len(fields) == 6 and not fields[0].startswith("@"):
        # The minutes of a schedule are written in the same way as its seconds.
        offsets = sorted(parse_schedule(f"{fields.pop(0)} * * * *").minutes)
    parsed = parse_schedule(" ".join(fields), zone)
    begin_s = start_s - 60 if offsets != [0] else start_s
    time_ns = round(begin_s * 1e9)
    while (next_ns := parsed.next_after(time_ns)) is not None and next_ns < end_s * 1e9:
        time_ns = next_ns
        for offset in offsets:
            due_s = round(next_ns / 1e9 + offset, 6)
            if start_s < due_s < end_s:
                yield due_s


def _embedded_experiment(spec: Spec, wanted: Any) -> tuple[str, Spec]:
    """Return the kind and spec of the experiment in a schedule or template."""
    embedded = {kind: spec[name] or {} for name, kind in _EMBEDDED.items() if name in spec}
    kind = str(wanted or next(iter(embedded), ""))
    if kind not in embedded:
        raise InvalidManifest(f"it has no experiment of type {kind or 'NetworkChaos'!r}")
    return kind, embedded[kind]
