"""The fixture ``cluster`` of a pytest test that is marked ``@pytest.mark.kactors``.

A test starts its operator in the simulated cluster, applies manifests, calls `Cluster.settle`, and
asserts on the objects. The plugin runs it once for each of many seeds, each time with a new
`Cluster`, which injects the random (*drawn*) faults of that seed while the test goes on.

`Cluster` is mostly a front for other objects. The `RunEnvironment` is the simulated cluster with
its clock. `RunFaults` chooses and injects the faults, and `Settling` decides whether anything is
still pending. The base class `StoredObjects` has the methods that read objects, such as ``get``.

Terms:

- A *writer* is a program or controller that the test has started, and that uses the API. By
  default, the random faults are aimed at the writers. The marker's ``storm`` selects other faults.
- The marker's ``chaos`` is the number of seconds in which the faults of one part of a test begin.
- A *goal* is a condition that the test requires over time. An *oracle* is a check of an invariant,
  which watches the whole run. Both are checked each virtual second, and report *violations*.
"""

import shlex
import sys
from collections.abc import Callable
from functools import partial
from pathlib import Path
from types import FrameType
from typing import Any, Final

import attrs

from kactors.api.errors import ApiError, NotFound
from kactors.api.objects import Object
from kactors.client.errors import ClientError, WriteOutcomeUnknown
from kactors.client.resources import GroupVersionResource
from kactors.client.rest import Client
from kactors.cluster.clients import user_of
from kactors.errors import KactorsError
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Coverage
from kactors.faults.fault import Fault
from kactors.faults.injector import Injector
from kactors.faults.plan import FaultPlan
from kactors.operators.inputs.manifests import read_manifests
from kactors.operators.runs.failed_calls import FailedCalls
from kactors.operators.scripted.options import CONTROLLER, Options
from kactors.operators.scripted.run_faults import RunFaults
from kactors.operators.scripted.schedule import Aim, Replay
from kactors.operators.scripted.settling import Settling
from kactors.operators.scripted.stored_objects import StoredObjects
from kactors.operators.scripted.text_timeline import TextTimeline
from kactors.programs.command import words_of
from kactors.programs.endings import ends_at_every_start
from kactors.runtime.clock import NANOSECONDS
from kactors.runtime.random import stream
from kactors.scenario.assertions.goals import Goal
from kactors.scenario.runner.coverage import coverage_of
from kactors.scenario.runner.goal_checker import GoalChecker
from kactors.scenario.runner.outcome import Violation
from kactors.scenario.runner.run_environment import RunEnvironment
from kactors.scenario.storms.program_faults import Writer
from kactors.scenario.storms.program_steps import ProgramSteps

#: Time without pending activity after which a cluster has settled.
_QUIET_S: Final = 3.0
#: kopf and others repeat what has failed after a minute, and may do so several times.
_TIMEOUT_S: Final = 600.0
#: Oracles make their final checks when the cluster has been settled for this long.
_HELD_S: Final = 10
#: An action of the test is delayed by at most this share of the marker's ``chaos`` seconds.
_DELAY_SHARE_MAX: Final = 0.3
#: A request of the test that fails is retried this often, once a second.
_RETRIES: Final = 30
#: `Cluster.settle` waits at most this long for faults to end, before its timeout begins to count.
_FAULTS_LAST_S: Final = 86_400

#: The exit statuses of a command that was not found, or cannot be executed.
_CANNOT_START: Final = (126, 127)


class NotSettled(AssertionError):
    """The cluster did not settle after all faults had ended: something changes or is missing."""


class ProgramFails(NotSettled):
    """A program cannot start, or ends at every start, before any fault has begun."""


class Violated(AssertionError):
    """A goal was missed, an oracle reported a violation, or a part of the cluster has failed."""


class Cluster(StoredObjects):
    """A simulated cluster with random faults that depend on a seed.

    Time passes only while a method runs. A test has parts, each of which ends with `settle` and has
    its own faults. The faults of a part begin with the first `apply` or `delete` while a program
    runs, or else with `settle`. Further calls happen at random times among them.

    Args:
        environment: a started cluster, which this run uses up.
        options: the arguments of the marker.
        replay: the seed, and which of its faults are injected.
        file: the test's file.
        aim: the steps of the programs in the run without faults, at which faults are aimed.
        followed: whether to record the steps of programs, for an `Aim` or for a report.

    Attributes:
        name: the name of the test.
        command: the shell command that repeats the run.
        seed: the seed of the run; everything follows from it.
        chance_seed: the seed of everything but the faults, which runs with aimed faults share.
        simulated: the `kactors.cluster.SimulatedCluster`, with its hosts and links.
        timeline: the timeline of the test.
        failed_calls: the connections of programs that failed.
        faults: the faults that are drawn, and those that the test injects.
        steps: the writes of programs, if they are recorded.
    """

    def __init__(
        self,
        environment: RunEnvironment,
        options: Options,
        replay: Replay,
        file: Path,
        name: str = "test",
        command: str = "",
        aim: Aim | None = None,
        *,
        followed: bool = False,
    ) -> None:
        self.name = name
        self.command = command
        self.seed = replay.seed
        self.simulated = environment.cluster
        self._environment = environment
        self._options = options
        self._file = file
        self._folder = file.parent
        self._writers: dict[str, Writer] = {}  # by host
        self._programs: list[Any] = []  # the results of `run_program` and `run_service`
        self._goals: list[GoalChecker] = []
        # The time until which the faults of the present part may begin; None between two parts.
        self._chaos_ends_s: float | None = None
        self._settled_s: float | None = None  # when `settle` last returned
        self._has_raised_violation = False
        self._unchecked_ns = 0  # the virtual time since goals and oracles were checked
        aim = aim or Aim()
        # An aimed fault hits its step only if all else goes as in the run without faults. So the
        # runs with such faults take all other random choices from one common seed.
        chance = aim.chance(replay.seed) if options.storm == CONTROLLER else replay.seed
        self.chance_seed = chance
        self._random_delays = stream(chance, "test's actions")
        self.faults = RunFaults(environment, options, replay, aim, followed=followed)
        # Neither of these timings pauses hosts at random, because a test may compare exact times.
        environment.world.simulation.kernel.timing.name = "ideal" if replay.is_ideal else "varied"
        # All runs share the start of the cluster. From here on, this run's own seed applies.
        environment.part(environment.scenario, chance)
        self.timeline = TextTimeline(environment)
        self.failed_calls = FailedCalls(environment, self._writers.keys)
        super().__init__(environment.truth)
        self.steps: ProgramSteps | None = None
        if followed:
            masters = options.cluster.master_names
            self.steps = ProgramSteps(environment.world, masters, self._writers.keys)
            self.steps.on_answer = self.timeline.called
            environment.truth.on_change.append(self.steps.changed)
        self._settling = Settling(environment, self._programs)

    # -- what a test does --------------------------------------------------------------------

    def apply(self, *manifests: str | Path | Object) -> list[Object]:
        """Create or update objects from files or dicts, as an administrator.

        Args:
            manifests: files of YAML or JSON, beside the test or from the working directory, or
                objects. Custom resources may follow their definition at once.

        Raises:
            ApiError, ClientError: the apiservers refuse, or do not answer.
        """
        __tracebackhide__ = True  # pytest prints the arguments of each frame, and so the Secrets
        objects = [obj for source in manifests for obj in read_manifests(source, self._folder)]
        self._wait_a_while()
        self.timeline.add(f"applied: {', '.join(map(_kind_and_name, objects))}")
        try:
            return self._call_with_retries(lambda: self.simulated.apply(*objects))
        except (ApiError, ClientError) as problem:
            redactor = self._environment.redactor  # the error may also quote the stored object
            redactor.add(objects)
            problem.args = (redactor.mask(str(problem)),)
            raise problem.with_traceback(None) from None

    def images(self, *paths: str | Path) -> None:
        """Run containers of these images as real programs, if they start from now on.

        Args:
            paths: archives of ``docker save``, or folders, beside the test or from the working
                directory; ``NAME=PATH`` names the image at a path.

        Raises:
            ImageError: the images cannot be read.
        """
        self.simulated.add_images([_image_in(self._folder, str(path)) for path in paths])

    def delete(self, resource: str, name: str, namespace: str = "default") -> None:
        """Delete an object, as an administrator, without waiting until it is gone."""
        served = self._environment.truth.resource(self._stored_name(resource))
        objects = GroupVersionResource.of(served)
        scope = namespace if served.namespaced else ""
        self._wait_a_while()
        self.timeline.add(f"deleted: {resource}/{name}")
        may_be_deleted = False

        async def once(client: Client) -> None:
            nonlocal may_be_deleted
            try:
                await client.resource(objects).delete(name, scope)
            except WriteOutcomeUnknown:
                may_be_deleted = True
                raise
            except NotFound:  # this is no error if an earlier attempt may have deleted it
                if not may_be_deleted:
                    raise

        self._call_with_retries(lambda: self.simulated.call(once))

    def run_program(
        self, program: str | Callable[[], Any], *, service_account: str = "", **options: Any
    ) -> Any:
        """Start an asyncio program, such as an operator, on a host of its own.

        Faults are aimed at it. If it ends by itself, it is restarted a second later, like a
        container; pass ``restart_after=None`` for a program that should run once.

        Args:
            program: a command line such as ``kopf run -A operator.py``, whose files may be beside
                the test; or a function that returns the main coroutine.
            service_account: ``NAMESPACE/NAME`` of the account whose rights the program has; by
                default it is an administrator.
            options: further arguments of `kactors.cluster.SimulatedCluster.run_program`.
        """
        if service_account:
            options["user"] = user_of(None, (), service_account)
        started = self._start(program, **options)
        self._add_writer(Writer(started.host.name, over_http=True))
        return started

    def run_service(self, service: str | Callable[[], Any], *, name: str, **options: Any) -> Any:
        """Start a service outside of the cluster, such as a database, on a host of its own.

        It can be any asyncio server; programs reach it by ``name``. No faults are aimed at it.

        Args:
            service: a command line or a function, as for `run_program`.
            name: the name of its host, by which programs reach it.
            options: further arguments of `kactors.cluster.SimulatedCluster.run_program`.
        """
        started = self._start(service, name=name, **options)
        self._environment.host_spans.follow(started.host.name)  # for the report's timeline
        self.faults.arm()  # an injected fault may have been waiting for this host
        return started

    def run_controller(self, controller: Any, **options: Any) -> tuple[str, ...]:
        """Start a controller derived from `kactors.client.Controller`; return its hosts' names."""
        hosts = self.simulated.run_controller(controller, **options)
        for host in hosts:
            self._add_writer(Writer(host, over_http=False))
        return hosts

    def inject(self, *faults: Fault | FaultPlan) -> Injector:
        """Inject faults in addition to the random ones; their times count from now.

        They may name hosts of programs that are started later. A fault with a trigger waits for it
        until the test ends. If a fault never has an effect, the test fails with the reason.
        """
        plans = (item if isinstance(item, FaultPlan) else FaultPlan((item,)) for item in faults)
        line = self._current_test_line()
        place = f"{self._file.name}:{line}" if line else ""
        return self.faults.inject(sum(plans, FaultPlan()), place)

    def require(self, *goals: Goal) -> None:
        """Check goals of `kactors.scenario` from now on, once every second."""
        report, now_s = self._environment.object_to, self._environment.clock.now_s
        self._goals.append(GoalChecker(goals, report, liveness=True, began_s=now_s))

    def run_for(self, seconds: float) -> None:
        """Let time pass; none for a negative number, such as the time until a past deadline.

        Raises:
            Violated: a goal was missed, or an oracle has found a violation.
        """
        __tracebackhide__ = True
        seconds = max(seconds, 0)  # the remainder of a negative number is positive
        for _ in range(int(seconds)):
            self._advance(1.0)
        if seconds % 1:
            self._advance(seconds % 1)

    def settle(self, timeout: float = _TIMEOUT_S, *, quiet: float = _QUIET_S) -> None:
        """Wait until this part's faults have ended and the cluster has settled.

        Faults that the test has injected last as specified; those without an end last for the
        seconds of the marker's ``chaos``.

        A cluster has settled when its workloads have the desired state and nothing is pending: no
        change, retry, request or delay of a program or controller, no handler of kopf. Heartbeats
        such as Leases, and periodic activity without changes, are ignored.

        Args:
            timeout: the maximum virtual time after the last fault, in seconds.
            quiet: the virtual time without pending work, in seconds.

        Raises:
            NotSettled: the timeout has expired; the message says what is pending.
            Violated: a goal was missed, or an oracle has found a violation.
        """
        __tracebackhide__ = True
        chaos_ends_s = self._begin_part()
        while self._environment.clock.now_s < chaos_ends_s:
            self._advance(1.0)
        self._chaos_ends_s = None
        self.faults.heal_drawn()
        now_ns = self.simulated.world.simulation.kernel.now_ns
        self._settling.begin()
        waiting = "it was not looked at"  # what is still pending; empty once it has settled
        left_s, faults_left_s = int(timeout), _FAULTS_LAST_S
        while left_s > 0:
            fault = self.faults.waits_for(now_ns)  # describes an injected fault that is not over
            self._advance(1.0)
            self.check_programs()
            # Time under a fault does not count against the timeout, which is for the recovery.
            if fault and faults_left_s:
                faults_left_s -= 1
                self._settling.begin()
                continue
            left_s -= 1
            waiting = fault or self._settling.second(quiet)
            waiting = waiting or next((goal.waits for goal in self._goals if goal.waits), "")
            waiting = waiting or self.faults.waits_for(now_ns)  # its trigger may just have occurred
            if not waiting:
                self.timeline.add("settled")
                self._settled_s = self._environment.clock.now_s
                return
        text = f"the cluster has not settled {timeout:g} s after the faults: {waiting}"
        # A request that RBAC has refused is the likeliest reason, so it comes first.
        if refusal := next(iter(self.failed_calls.refusals), ""):
            text = f"{refusal}; {text}"
        raise NotSettled(text)

    def check_programs(self) -> None:
        """Raise `ProgramFails` if a program cannot run, although no fault has begun yet."""
        __tracebackhide__ = True
        if any(injector.spans() for injector in self.faults.injectors):
            return
        for program in self._programs:
            # A program that runs once may be meant to fail; its test looks at the exit status.
            never_started = bool(program.exits) and program.exits[-1].status in _CANNOT_START
            if (program.restarts or never_started) and (text := ends_at_every_start(program)):
                raise ProgramFails(text)

    def finish(self) -> None:
        """Make the checks that are left when the test has returned.

        Raises:
            AssertionError: a program has left an error unhandled, or is in a deadlock.
            ProgramFails, FaultWithoutEffect: the test proves nothing.
            Violated: a goal was missed, or an oracle has found a violation.
        """
        __tracebackhide__ = True
        environment, oracles = self._environment, self._environment.oracles
        self._raise_lost_errors()
        self.check_programs()
        self.faults.check()
        if self._has_raised_violation:  # the test has caught it, so it was expected
            return
        converged = self._settled_s == environment.clock.now_s
        # Run on while a goal is undecided. If the test has ended with `settle`, also give the
        # oracles time to see that the cluster stays settled.
        for second in range(int(_TIMEOUT_S)):
            oracles_wait = converged and any(
                second < _HELD_S or oracle.waits() for oracle in oracles
            )
            if not oracles_wait and not any(checker.waits for checker in self._goals):
                break
            self.faults.heal_drawn()
            self._advance(1.0)
        self._raise_lost_errors()
        for checker in self._goals:
            checker.finish(environment.clock.now_s)
        for oracle in oracles:
            oracle.finish(converged=converged)
        self._raise_violation()

    def coverage(self) -> Coverage:
        """Return what this run of the test has tested so far."""
        storm = self._options.storm
        hosts = [host for host, writer in self._writers.items() if writer.over_http]
        coverage = coverage_of(
            self._environment,
            self._goals,
            random_faults=True,
            programs=hosts,
            test_faults=self.faults.own_injectors() or self.faults.injectors,
            own_faults=self.faults.own_injectors(),
        )
        lacks_target = storm == CONTROLLER and not self._writers
        if storm is not None and not lacks_target:
            return coverage
        # There were no random faults, so the general warning that none has begun is dropped. The
        # test's own faults are checked by `RunFaults.check`.
        untested = {key: text for key, text in coverage.untested.items() if key != "storm"}
        if storm is not None and not coverage.faults_started:
            text = (
                "no fault was injected, because the test ran no program or controller: start one "
                "with cluster.run_program, or mark the test with storm=None"
            )
            untested["storm"] = Notice("fault-never-started", text, fault="storm")
        return attrs.evolve(coverage, faults_listed=0, untested=untested)

    @property
    def kubeconfig(self) -> Path:
        """The kubeconfig of a live cluster, for programs in any language.

        Raises:
            KactorsError: this cluster is simulated.
        """
        raise KactorsError(
            "a simulated cluster has no kubeconfig for programs outside of it: run Python programs "
            "with cluster.run_program, and mark tests of others with kactors(live=True)"
        )

    # -- inside ------------------------------------------------------------------------------

    def _advance(self, seconds: float) -> None:
        """Let at most a second pass; check goals and oracles when a whole one has passed."""
        __tracebackhide__ = True
        environment = self._environment
        self._unchecked_ns += round(seconds * NANOSECONDS)
        with environment.bugs_found():
            environment.run_for(seconds)
            if self._unchecked_ns >= NANOSECONDS:
                self._unchecked_ns -= NANOSECONDS
                view = environment.look()
                for checker in self._goals:
                    checker.look(view)
        self._raise_violation()
        for program in self._programs:
            self.timeline.follow(program)

    def _start(self, program: str | Callable[[], Any], **options: Any) -> Any:
        if isinstance(program, str):
            program = shlex.join(words_in(self._folder, program))
        started = self.simulated.run_program(program, **{"restart_after": 1.0, **options})
        self._programs.append(started)
        return started

    def _raise_lost_errors(self) -> None:
        """Raise the unhandled errors and the deadlocks of programs as a failure of the test."""
        __tracebackhide__ = True
        if failed := self._environment.world.simulation.unhandled.findings():
            raise AssertionError(failed[0].notice.reworded("\n".join(map(str, failed))))

    def _raise_violation(self) -> None:
        """Raise the first violation, if there is one, with the logs that belong to it."""
        __tracebackhide__ = True
        if self._environment.violations:
            self._has_raised_violation, first = True, self._environment.violations[0]
            logs = (line for tail in first.logs for line in tail.text_lines())
            raise Violated(first.finding.reworded("\n".join((first.text, *logs))))

    def _begin_part(self) -> float:
        """Arm the faults of this part of the test, unless done; return the time when they end."""
        if self._chaos_ends_s is not None:
            return self._chaos_ends_s
        if self.steps is not None:
            self.steps.begin_part()
        seconds = self.faults.begin_part(self.writers, self._current_test_line())
        self._chaos_ends_s = self._environment.clock.now_s + seconds
        return self._chaos_ends_s

    def _wait_a_while(self) -> None:
        """Let a random time pass before the next action, if a program runs that could notice."""
        if self._writers:
            self._begin_part()
            if self._random_delays.below(2):  # half of the actions come at once
                longest_s = self._options.chaos * _DELAY_SHARE_MAX
                self.run_for(round(longest_s * self._random_delays.random(), 3))

    def _call_with_retries[T](self, action: Callable[[], T]) -> T:
        """Call the API as an administrator, and retry while faults make that fail."""
        for _ in range(_RETRIES):
            try:
                return action()
            except ClientError:
                self.run_for(1.0)
        return action()

    def _current_test_line(self) -> int:
        """Return the line of the test that is being executed; 0 if unknown."""
        line = 0
        frame: FrameType | None = sys._getframe()
        while frame is not None:
            # The outermost frame in the file wins, which is the test and not one of its helpers.
            if frame.f_code.co_filename == str(self._file):
                line = frame.f_lineno
            frame = frame.f_back
        return line

    def _add_writer(self, writer: Writer) -> None:
        """Register a host that writes to the API, and arm the faults that name it."""
        if writer.host not in self._writers:
            machine = self.simulated.world.hosts[writer.host].machine
            machine.on_change.append(partial(self.timeline.host_changed, writer.host))
            self._environment.host_spans.follow(writer.host)
        self._writers[writer.host] = writer
        self.faults.arm()

    @property
    def writers(self) -> tuple[Writer, ...]:
        """The programs and controllers at which faults are aimed."""
        return tuple(self._writers.values())

    def violate(self, text: str) -> None:
        """Record why the test has failed, for its report."""
        now_s = self._environment.clock.now_s
        if not self._environment.violations:
            self._environment.violations.append(Violation("test", "test", text, now_s))


def words_in(folder: Path, command: str) -> list[str]:
    """Return the words of a command line, with the paths of those that are files in a folder."""
    return [str(folder / word) if (folder / word).is_file() else word for word in words_of(command)]


def _image_in(folder: Path, text: str) -> str:
    """Return ``PATH`` or ``NAME=PATH`` with the path in a folder, if it exists there."""
    for path in (text, text.partition("=")[2]):
        if path and (folder / path).exists():
            return f"{text.removesuffix(path)}{folder / path}"
    return text


def _kind_and_name(obj: Object) -> str:
    return f"{obj.get('kind', '?')}/{(obj.get('metadata') or {}).get('name', '?')}"
