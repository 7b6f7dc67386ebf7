"""Saves a session as a scenario file, with the same faults and writes."""

from collections.abc import Iterator
from pprint import pformat
from typing import Any, Final

import attrs

import kactors.scenario as vocabulary
from kactors.cluster.topology import Topology
from kactors.faults import At, For, Restart
from kactors.faults.fault import Fault
from kactors.faults.plan import FaultPlan
from kactors.play.played_cluster import PlayedCluster
from kactors.play.requests_done import steps_of
from kactors.scenario.loader import LoadedScenario
from kactors.scenario.replay import names_in, replay_source
from kactors.scenario.scenario import Scenario

_WIDTH: Final = 96
_GOALS: Final = """    goals=(
        # What must hold? For example:
{examples}
    ),"""


def scenario_of(played: PlayedCluster, name: str) -> tuple[Scenario, list[str]]:
    """Return the session as a scenario, and descriptions of what no step can repeat."""
    steps, others = steps_of(played.requests.writes)
    if played.incident is not None:
        incident, begun_s = played.incident
        late = [attrs.evolve(step, at_s=begun_s + step.at_s) for step in incident.script]
        steps = [*late, *steps]
    end_s = max(played.now_s, *(step.at_s for step in steps), 1.0)
    original = played.scenario
    plan = () if played.heals else original.plan
    saved = attrs.evolve(
        original,
        name=name,
        script=(*original.script, *steps),
        faults=FaultPlan((*plan, *(fault for _, fault in _timed_faults(played, end_s)))),
        chaos_s=max(round(end_s, 3), original.chaos_s if original.goals or original.script else 0),
    )
    return saved, others


def _timed_faults(played: PlayedCluster, end_s: float) -> Iterator[tuple[float, Fault]]:
    """Yield the faults that the scenario's plan does not repeat, each with its start."""
    seconds = played.environment.clock.seconds
    for span in played.unplanned_faults():
        begin_s = round(seconds(span.began_ns), 3)
        changes: dict[str, Any] = {"start": At(begin_s)}
        if span.fault.lasting:
            until_s = end_s if span.ended_ns is None else seconds(span.ended_ns)
            changes |= {"end": For(max(round(until_s - begin_s, 3), 0.001)), "forever": False}
        yield begin_s, attrs.evolve(span.fault, **changes)
    for at_s, hosts in played.heals:
        yield from ((at_s, Restart(host, start=At(round(at_s, 3)))) for host in hosts)


def saved(played: PlayedCluster, name: str, loaded: LoadedScenario | None = None) -> str:
    """Return the source of a scenario file that repeats the session.

    Args:
        name: the name of the new scenario.
        loaded: the original scenario file, if any, whose names and comments are kept.
    """
    saved, others = scenario_of(played, name)
    happened = [f"{step.at_s:9.3f} s  {step.summary}" for step in saved.script]
    happened += [f"{at_s:9.3f} s  {fault!r}" for at_s, fault in _timed_faults(played, played.now_s)]
    happened += [f"not repeated, at {text}" for text in others]
    if loaded is not None:
        return replay_source(loaded, saved, played.seed, "\n".join(sorted(happened)))
    fields = list(_field_sources(saved, played))
    source = "\n".join(fields)
    used = sorted(
        {word for word in names_in(f"Scenario(\n{source}\n)") if hasattr(vocabulary, word)}
    )
    story = "".join(f"\n    {line}" for line in sorted(happened)) or "\n    nothing yet"
    return "\n".join(
        [
            f'"""Played by hand: {name}.',
            "",
            f"What was done, in seconds since the cluster was ready:\n{story}",
            '"""',
            "",
            "from kactors.scenario import (",
            *(f"    {word}," for word in used),
            ")",
            "",
            f"SEED = {played.seed}",
            "SCENARIO = Scenario(",
            source,
            ")",
            "",
        ]
    )


def _field_sources(saved: Scenario, played: PlayedCluster) -> Iterator[str]:
    """Yield the source of each field without its default value."""
    defaults = Scenario(name="")
    for field in attrs.fields(Scenario):
        value = getattr(saved, field.name)
        if field.name == "goals" and not value:
            yield _GOALS.format(examples="\n".join(_example_goals(played)))
        elif value != getattr(defaults, field.name):
            yield f"    {field.name}={_as_source(value)},"


def _example_goals(played: PlayedCluster) -> Iterator[str]:
    """Yield suitable goals as commented-out code."""
    names = [
        name
        for namespace, name in played.environment.truth.objects("deployments")
        if namespace == "default"
    ]
    for name in names[:3]:
        yield f'        # Always("{name} keeps running", Running("{name}", pods=1)),'
        yield f'        # Eventually("all of {name} is ready again", Ready("{name}"), after=10),'
    yield '        # Always("nothing has two leaders", NoTwoLead()),'


def _as_source(value: Any) -> str:
    if isinstance(value, Topology) and value == Topology.of(value.masters, value.nodes):
        return f"Topology.of(masters={value.masters}, nodes={value.nodes})"
    if hasattr(value, "to_python"):
        text = value.to_python()
    elif isinstance(value, tuple) and value and not isinstance(value[0], str):
        items = "".join(f"    {_indented(_as_source(item))},\n" for item in value)
        text = f"(\n{items})"
    elif isinstance(value, dict):
        text = pformat(value, width=_WIDTH, sort_dicts=False)
    else:
        text = repr(value)
    return _indented(text)


def _indented(text: str) -> str:
    return text.replace("\n", "\n    ")
