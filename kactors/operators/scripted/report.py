"""The HTML report of one run of a test."""

import attrs

from kactors.cluster.custom_components import CustomProgram
from kactors.faults.plan import FaultPlan
from kactors.operators.scripted.cluster import Cluster
from kactors.operators.scripted.schedule import Replay
from kactors.scenario.report import draw
from kactors.scenario.runner.outcome import Outcome
from kactors.scenario.runner.run_environment import RunEnvironment
from kactors.scenario.runner.timeline import fault_spans


@attrs.frozen(kw_only=True)
class _TestOutcome(Outcome):
    """The outcome of a run, with the command that repeats it.

    Attributes:
        command: the shell command that makes the run again.
    """

    command: str

    @property
    def again(self) -> str:
        """The shell command that repeats the run."""
        return self.command


def html(cluster: Cluster, environment: RunEnvironment, replay: Replay) -> str:
    """Return the HTML page of a finished run."""
    world, clock, timeline = environment.world, environment.clock, environment.timeline
    own = [name for name in world.hosts if name not in (*environment.scenario.hosts, "admin")]
    faults = [span.fault for injector in environment.injectors for span in injector.spans()]
    counts = [pair for injector in environment.injectors for pair in injector.counts().items()]
    timeline.phases["test"] = 0.0
    timeline.phases["end"] = clock.now_s
    timeline.host_spans = environment.host_spans.finish()
    timeline.faults = [
        span for injector in environment.injectors for span in fault_spans(injector, clock)
    ]
    scenario = attrs.evolve(
        environment.scenario,
        name=cluster.name,
        programs=tuple(CustomProgram("python", name=name) for name in own),
        faults=FaultPlan(tuple(faults)),
        budget="beyond",
    )
    return draw(
        _TestOutcome(
            scenario=scenario,
            seed=replay.seed,
            violations=tuple(environment.violations),
            goals=(),
            digest=world.digest,
            events=world.network.digest.events,
            virtual_s=world.time,
            wall_s=0.0,
            faults={f"{kind} {number}": count for number, (kind, count) in enumerate(counts)},
            probes={},
            replay=str(replay),
            timeline=timeline,
            command=cluster.command,
            logs=environment.logs.sources,
        )
    )
