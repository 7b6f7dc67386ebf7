"""The reference of scenarios, generated from the source code.

Names, parameters and defaults come from signatures, and their meaning from docstrings. `EXAMPLES`
has an example of each, which a test evaluates. `kactors list` prints one topic, and the manual
contains all of them.
"""

import inspect
import re
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from enum import Enum
from functools import cache
from typing import Any, Final

import attrs

import kactors.scenario as names
from kactors.api.behaviour_annotations import POD_KEYS, POD_TEXTS
from kactors.cluster.knobs import KNOBS, Knob
from kactors.faults.when import TRIGGERS
from kactors.interpreter import classes
from kactors.interpreter.exports import exported_names
from kactors.scenario.assertions.predicates import Predicate
from kactors.scenario.reference_texts import BEHAVIOURS, EVERYWHERE, EXAMPLES, OTHERWISE, WORDS
from kactors.scenario.script.steps import ScriptStep
from kactors.transport.latency import LATENCIES
lazy from kactors.scenario.oracles import ORACLES

#: A parameter that so many entries of a topic describe alike is described once in the manual.
_RECURRING_MIN: Final = 5


@classes.frozen
class Parameter:
    """A parameter of an entry.

    Attributes:
        name: as it is written.
        text: the description.
        unit: the unit of its value, such as ``seconds``; may be empty.
        default: the default as Python source; None if the parameter is required.
    """

    name: str
    text: str
    unit: str = ""
    default: str | None = None


@classes.frozen
class ReferenceEntry:
    """A class or function that scenarios can use.

    Attributes:
        name: as it is written.
        text: the description in one sentence.
        parameters: the parameters in their order.
        example: Python to evaluate with the names of ``kactors.scenario``; empty if it is no code.
    """

    name: str
    text: str
    parameters: tuple[Parameter, ...] = ()
    example: str = ""

    def as_json(self) -> dict[str, Any]:
        """Return the JSON object of ``kactors list TOPIC --json``; see the manual."""
        return attrs.asdict(self)


#: Behaviours that only a probe notices.
_PROBES: Final[Mapping[str, str]] = {
    "ready-seconds": "readinessProbe",
    "readiness-failure": "readinessProbe",
    "liveness-failure": "livenessProbe",
}
#: Parameters that all entries of a topic have.
_SHARED: Final[Mapping[str, tuple[str, ...]]] = {
    "faults": ("start", "end", "forever"),
    "steps": ("at_s", "patience_s", "may_fail"),
}
_SECONDS: Final = (
    "after", "delay", "grace", "high", "low", "mean", "median", "minimum", "spread", "tail",
    "until", "within",
)  # fmt: skip
_UNITS: Final = (
    ("_seconds", "seconds"),
    ("_s", "seconds"),
    ("_ns", "nanoseconds"),
    ("_bytes", "bytes"),
    ("_milli", "millicores"),
    ("bytes_per_second", "bytes/s"),
    ("ppm", "millionths"),
)


def public_subclasses(*bases: type) -> Iterator[tuple[str, Any]]:
    """Yield the concrete subclasses that scenarios can import, with their names."""
    for name in sorted(exported_names(names), key=str.lower):
        value = vars(names)[name]  # steps and predicates are not lazy, and others need not load
        is_subclass = isinstance(value, type) and issubclass(value, bases)
        if is_subclass and not inspect.isabstract(value):
            yield name, value


def _public_by_name(*wanted: str) -> Iterator[tuple[str, Any]]:
    return ((name, getattr(names, name)) for name in wanted)


def _entries_for(definitions: Iterator[tuple[str, Any]]) -> tuple[ReferenceEntry, ...]:
    """Return the entries for classes and functions."""
    return tuple(
        ReferenceEntry(name, summary_of(value), tuple(parameters_of(value)), EXAMPLES.get(name, ""))
        for name, value in definitions
    )


def summary_of(documented: Any) -> str:
    """Return the first paragraph of a docstring, on one line."""
    text = " ".join((inspect.getdoc(documented) or "").partition("\n\n")[0].split())
    text = _AS_FOR.sub("", text).removeprefix("Return ")
    return _markdown_literals(text[:1].upper() + text[1:])


def _markdown_literals(text: str) -> str:
    return text.replace("``", "`")


def parameters_of(written: Any) -> Iterator[Parameter]:
    """Yield the parameters of a class or a function."""
    texts = _texts(written)
    for name, parameter in inspect.signature(written).parameters.items():
        if parameter.kind is parameter.VAR_KEYWORD:
            name = f"**{name}"
        default = parameter.default
        shown: str | None = None
        if default is attrs.NOTHING or parameter.kind is parameter.VAR_KEYWORD:
            shown = ""
        elif default is not parameter.empty:
            shown = repr(default.value if isinstance(default, Enum) else default)
            shown = shown if len(shown) < _DEFAULT_LONGEST else ""
        text = EVERYWHERE.get(name) or texts.get(name.lstrip("*")) or OTHERWISE.get(name, "")
        yield Parameter(name, _parameter_phrase(name, text), unit_of(name), shown)


def _parameter_phrase(name: str, text: str) -> str:
    """Return a parameter's text as a phrase that stands alone."""
    return f"{name.lstrip('*').replace('_', ' ')} {text}" if text.startswith("of ") else text


def unit_of(name: str) -> str:
    """Return the unit of a parameter by its name, such as ``seconds``; may be empty."""
    if name in _SECONDS:
        return "seconds"
    return next((unit for ending, unit in _UNITS if f"_{name}".endswith(ending)), "")


@cache
def _texts(written: Any) -> Mapping[str, str]:
    """Return the descriptions of all documented parameters, including those of base classes."""
    texts: dict[str, str] = {}
    if other := _AS_FOR.search(written.__doc__ or ""):
        texts |= _texts(getattr(names, other[1]))
    for owner in reversed(written.__mro__ if isinstance(written, type) else (written,)):
        docstring = inspect.cleandoc(owner.__doc__ or "")
        for section in _SECTION.findall(docstring):
            for name, text in _PARAMETER.findall(section):
                meaning = _markdown_literals(" ".join(text.split())).rstrip(".")
                texts |= dict.fromkeys(re.split(r",\s*", name), meaning)
    for name, text in texts.items():  # such as "image: see `pod_template`."
        other = _SEE.fullmatch(text)
        if other and hasattr(names, other[1]):
            texts[name] = _texts(getattr(names, other[1])).get(name, text)
    return texts


_DEFAULT_LONGEST: Final = 60
_SECTION: Final = re.compile(r"^(?:Args|Attributes):\n((?:[ ].*\n?|\n)+)", re.MULTILINE)
_PARAMETER: Final = re.compile(r"^ {4}(\w+(?:, \w+)*): ((?:.*\n?)(?: {8}.*\n?)*)", re.MULTILINE)
_AS_FOR: Final = re.compile(r"; arguments as for `(\w+)`")
_SEE: Final = re.compile(r"see `(\w+)`")


def _behaviour_entries() -> Iterator[ReferenceEntry]:
    for name, (default, text) in {**POD_KEYS, **POD_TEXTS}.items():
        value = BEHAVIOURS.get(name, default)
        probe = _PROBES.get(name)
        more = f", container={{'{probe}': {{'httpGet': {{'port': 8080}}}}}}" if probe else ""
        example = f"deployment('web', 1, behaviour={{'{name}': {value!r}}}{more})"
        kind = "a number or a distribution" if name in POD_KEYS else "a string"
        parameter = Parameter("value", kind, unit_of(name.replace("-", "_")), default)
        yield ReferenceEntry(name, text, (parameter,), example)


def _knob_entry(knob: Knob) -> ReferenceEntry:
    component, *path = knob.name.split(".")
    text = _parameter_phrase(path[-1], _texts(knob.config).get(path[-1], ""))
    extremes = " or ".join(map(repr, knob.extremes))
    value = Parameter("value", f"storms try {extremes}", unit_of(path[-1]), repr(knob.default))
    example = f"Topology(knobs={{'{knob.name}': {knob.extremes[0]!r}}})"
    return ReferenceEntry(knob.name, f"{component}: {text}", (value,), example)


#: Topic -> its title in the manual, and the function that returns its entries.
TOPICS: Final[Mapping[str, tuple[str, Callable[[], tuple[ReferenceEntry, ...]]]]] = {
    "goals": (
        "Goals: the assertions of a scenario",
        lambda: _entries_for(_public_by_name("Always",
            "Eventually")) + _entries_for(public_subclasses(Predicate)),
    ),
    "steps": ("Steps of an administrator", lambda: _entries_for(public_subclasses(ScriptStep))),
    "faults": (
        "Faults",
        lambda: _entries_for((fault.__name__, fault) for fault in names.FAULTS)
        + _entries_for(_public_by_name("cut_zone", "expired_certificate")),
    ),
    "times": (
        "When faults begin and end, and how long messages take",
        lambda: _entries_for(_public_by_name("At", "For", "Until", "When"))
        + _entries_for((kind.__name__, kind) for kind in (*TRIGGERS, *LATENCIES)),
    ),
    "workloads": (
        "Workloads",
        lambda: _entries_for(
            _public_by_name(
                "deployment", "stateful_set", "daemon_set", "job", "service", "autoscaler",
                "disruption_budget", "pod_template", "zonal_disks",
            )
        ),
    ),
    "behaviours": ("Behaviours of simulated containers", lambda: tuple(_behaviour_entries())),
    "clients": (
        "Clients and programs",
        lambda: _entries_for(
            _public_by_name(
                "Calls", "Clients", "ApiClients", "Listers", "Watchers", "Writers", "noisy_client",
                "CustomProgram", "CustomController", "CustomPlugin",
            )
        ),
    ),
    "clusters": (
        "Clusters and storms",
        lambda: _entries_for(_public_by_name("Topology", "NodePool", "Machine", "CloudOptions",
            "Storm")),
    ),
    "knobs": ("Knobs: settings of components", lambda: tuple(map(_knob_entry, KNOBS.values()))),
    "oracles": (
        "Oracles: invariants that are checked in every run",
        lambda: tuple(ReferenceEntry(oracle.name, summary_of(oracle)) for oracle in ORACLES),
    ),
    "words": ("Words", lambda: tuple(ReferenceEntry(word, text) for word, text in WORDS.items())),
}  # fmt: skip


def entries(topic: str) -> tuple[ReferenceEntry, ...]:
    """Return the entries of one of `TOPICS`."""
    return TOPICS[topic][1]()


def shared(topic: str) -> tuple[Parameter, ...]:
    """Return the parameters that all entries of a topic have in common."""
    wanted = _SHARED.get(topic, ())
    return tuple(
        parameter for parameter in entries(topic)[0].parameters if parameter.name in wanted
    )


def own(topic: str, entry: ReferenceEntry) -> tuple[Parameter, ...]:
    """Return the parameters of an entry that other entries lack."""
    return tuple(
        parameter for parameter in entry.parameters if parameter.name not in _SHARED.get(topic, ())
    )


def phrase(parameter: Parameter) -> str:
    """Return the description of a parameter, with unit and default."""
    unit = f" [{parameter.unit}]" if parameter.unit and parameter.unit != parameter.name else ""
    default = "" if parameter.default in _SILENT else f" [default: {parameter.default}]"
    return f"{parameter.name}{unit}: {parameter.text}{default}"


#: Defaults that are not shown, because they only mark a parameter as optional.
_SILENT: Final = (None, "", "None", "''", "False", "()")


def as_markdown() -> str:
    """Return the tables of the manual's reference."""
    lines = []
    for topic, (title, _) in TOPICS.items():
        if topic == "words":  # The manual has them in its glossary.
            continue
        lines += [f"## {title}", ""]
        topic_entries = entries(topic)
        if common := shared(topic):
            lines += [
                "All entries in this table also have these parameters:",
                "",
                *(f"- {phrase(parameter)}" for parameter in common),
                "",
            ]
        if recurring := _recurring_phrases(topic):
            lines += [
                "Where the table only names one of these parameters, it has this meaning:",
                "",
                *(f"- {text}" for text in recurring.values()),
                "",
            ]
        if any(entry.example for entry in topic_entries):
            lines += ["| | parameters | example |", "|---|---|---|"]
        else:
            lines += ["| | |", "|---|---|"]
        for entry in topic_entries:
            cells = [f"**{entry.name}**: {entry.text}" if entry.example else entry.name]
            if entry.example:
                parameters = (
                    one.name if recurring.get(one.name) == phrase(one) else phrase(one)
                    for one in own(topic, entry)
                )
                cells += ["<br>".join(parameters), f"`{entry.example}`"]
            else:
                cells.append(entry.text)
            escaped = (cell.replace("|", "\\|") for cell in cells)
            lines.append(f"| {' | '.join(escaped)} |")
        lines.append("")
    return "\n".join(lines)


def _recurring_phrases(topic: str) -> dict[str, str]:
    """Return the most frequent description of each parameter that many entries of a topic have."""
    counts = Counter(
        (one.name, phrase(one)) for entry in entries(topic) for one in own(topic, entry)
    )
    recurring: dict[str, str] = {}
    for (name, text), count in counts.most_common():
        if count >= _RECURRING_MIN:
            recurring.setdefault(name, text)
    return recurring
