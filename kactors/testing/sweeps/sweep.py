"""The function `sweep`: its arguments, its replay, and its verdict."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Iterable, Sequence
from contextlib import closing
from difflib import get_close_matches
from functools import partial
from math import inf
from traceback import walk_tb
from typing import Any, Final, NamedTuple

from kactors.console.plain_text import listed
from kactors.errors import KactorsError
from kactors.evidence.verdict import Coverage, Evidence
from kactors.faults import Fault
from kactors.faults.checks import is_number
from kactors.faults.names import name_of
from kactors.programs.errors import NeedsProcess
from kactors.runtime.frames import is_users
from kactors.search.dask_workers import DaskWorkers
from kactors.search.overruns import in_time
from kactors.search.pytest_runs import Token
from kactors.search.runner import Runner
from kactors.system import platforms
from kactors.system.signals import no_lost_ctrl_c
from kactors.testing.sweeps.aims import SWEEP_KINDS, Aim, Targets, why_not_offered
from kactors.testing.sweeps.caller import (
    Caller,
    MissingEvidence,
    replay_evidence,
    without_own_frames,
)
from kactors.testing.sweeps.calls import is_skip, refuse_generator, wanted_parameters
from kactors.testing.sweeps.report import Failure, report_of
from kactors.testing.sweeps.run import Outcome, Run
from kactors.testing.sweeps.search import Runs, Sweep, SweepResult, check_evidence
from kactors.testing.sweeps.swept_test import Test
from kactors.testing.sweeps.timeline import CLIENT
lazy from kactors.actors import World

_REST_S: Final = 60.0
"""The real time for the faults after the core, if no limit is given."""
_SIMILAR: Final = 0.5
"""The least likeness of a host that is suggested; it is that of two swapped letters alone."""


def sweep(
    setup: Callable[[World], object],
    workload: Callable[..., Any],
    check: Callable[..., Any] | None = None,
    *,
    hosts: Iterable[str] | None = None,
    kinds: Sequence[type[Fault]] = SWEEP_KINDS,
    stall: float = 40.0,
    settle: float = 5.0,
    timeout: float = 600.0,
    second_faults: bool = True,
    core_only: bool = False,
    max_time: float | None = None,
    engine: str = "",
    replay: str | None = None,
) -> SweepResult | None:
    """Run a test with each fault at each point where it can matter; see docs/reference/testing.md.

    The workload and the check run on the host ``client``, which never crashes. They may be
    coroutine functions or block, and get the ``world`` and the host's actor ``system`` if they have
    parameters with these names.

    Args:
        setup: adds the hosts, and starts their programs and actors. It is called several times.
        workload: uses the services. If it raises an exception other than a failed assertion, a
            check that takes its result is not made, which is a gap.
        check: asserts what must hold after the faults; it may take the workload's result.
        hosts: those that get faults; by default all but ``client``.
        kinds: the classes of the faults, of `SWEEP_KINDS`. One that you name, and that fits no
            point, is a gap.
        stall: the virtual seconds for which a host stands still or a link fails. Make them longer
            than your timeouts and leases.
        settle: the virtual seconds between the end of the workload and all faults, and the check.
        timeout: the virtual seconds after which the workload or the check has failed.
        second_faults: whether the remaining time goes to faults during the recovery from another.
        core_only: whether to end after the core, so that each machine makes the same runs.
        max_time: the real seconds after which no further run begins; ``--kactors-max-time`` wins.
            By default the core is completed however long it takes, and the rest gets a minute.
        engine: ``dask://HOST:PORT`` to run on the workers of a Dask cluster.
        replay: makes only the run that a failure has named, in this process.

    Returns:
        What was tested; None after a replay.

    Raises:
        AssertionError: a run has failed; the message is its report.
        KactorsError: an argument is invalid, or the sweep is inconclusive.

    Example:
        A client that retries gets its answer, wherever the server loses power.

        >>> from kactors.actors import Inspect, RequestError
        >>> from kactors.faults import Bounce
        >>> from kactors.testing import sweep
        >>> def setup(world):
        ...     world.add_host("server")
        >>> async def workload(system):
        ...     for attempt in range(10):
        ...         try:
        ...             return await system.ref("server/system").request(Inspect())
        ...         except RequestError:
        ...             continue
        >>> def check(answer):
        ...     assert answer is not None
        >>> result = sweep(setup, workload, check, kinds=[Bounce], core_only=True)
        >>> result.faults_tried > 0, result.unchecked
        (True, 0)
    """
    __tracebackhide__ = True
    caller = Caller.current()
    caller.on_search()
    token = Token.parse(text) if (text := replay or caller.replay) else None
    limits = {} if max_time is None else {"max_time": max_time}
    for name, seconds in {"stall": stall, "timeout": timeout, **limits}.items():
        if not is_number(seconds) or seconds <= 0:
            raise KactorsError(f"{name} is {seconds!r}: give a positive number of seconds")
    if not is_number(settle) or settle < 0:
        raise KactorsError(f"settle is {settle!r}: give a number of seconds from 0 on")
    _check_functions(setup, workload, check)
    caller.sweeps += 1
    if token is not None and not replay:
        caller.awaits_replay = caller.sweeps < token.number
        if token.number != caller.sweeps:
            caller.display.say(f"Sweep {caller.sweeps} was left out of the replay.")
            return None
    test = Test(setup, workload, check, caller.seed, stall, settle, timeout, caller.sweeps)
    names = _chosen(_names_of(kinds), caller, is_replay=token is not None)
    targets = partial(_targets, _listed_hosts(hosts), names)
    jobs = DaskWorkers.at(engine) if engine else caller.jobs or platforms.usable_cores()
    runner = Runner(jobs=jobs, display=caller.display, forks=True, names_uncounted=False)
    runner.limit(limit := caller.max_time_s or max_time)
    has_limit = limit is not None or caller.runs is not None
    # Those of --kactors-fault are judged at the end of the test, which may have several sweeps.
    named = () if kinds is SWEEP_KINDS or caller.faults else tuple(names)
    extent = _Extent(second_faults and not core_only, core_only, has_limit, named)
    aims: tuple[Aim, ...] = ()
    if token is not None:
        test, aims = test.replaying(token)
    while True:
        runs = Runs(test)
        try:
            with closing(runs.start), no_lost_ctrl_c():
                if token is None:
                    return _search(runs, runner, caller, targets, extent)
                runs.warm_up()
                _replay(runs, aims, caller)
                return None
        except NeedsProcess as need:
            if test.real_processes.issuperset(need.programs):
                raise
            test = test.with_processes(need.programs, named=runs.is_warm)
        except Exception as error:
            if _is_users_mistake(error):
                without_own_frames(error)
            raise


def _is_users_mistake(error: Exception) -> bool:
    """Return whether the frames of kactors say nothing about an error, unlike about its own bug."""
    frames = (frame for frame, _ in walk_tb(error.__traceback__))
    return isinstance(error, KactorsError) or any(map(is_users, frames))


class _Extent(NamedTuple):
    """The arguments of `sweep` that say how far it goes."""

    second_faults: bool
    core_only: bool
    has_limit: bool
    named_kinds: tuple[str, ...]


def _search(
    runs: Runs, runner: Runner, caller: Caller, look: Callable[[World], Targets], extent: _Extent
) -> SweepResult:
    """Make the runs of a sweep, and return its result or raise its failures."""
    __tracebackhide__ = True
    wants_all = extent.has_limit and not extent.core_only
    search = Sweep(runs, runner, caller, wants_all=wants_all, named=extent.named_kinds)
    if not extent.has_limit:  # a sweep that begins again may have got past its core
        runner.until = inf
    with in_time(runner, "the run without faults"):
        targets, calm = runs.calm(look)
        if calm.gave_up:
            _replay(runs, (), caller)  # which raises the test's own skip
        search.begin(targets, calm)
    search.try_core(second_faults=extent.second_faults)
    if not extent.core_only:
        if not extent.has_limit:
            runner.limit(_REST_S)
        search.try_rest(second_faults=extent.second_faults)
    reports = [
        heading + _report(runs, runner, faults, failure, caller)
        for heading, (faults, failure) in search.causes.with_headings()
    ]
    if caller.test:  # a script has no option for ids
        reports += search.causes.summaries()
    caller.note_kinds(search.kinds_tried, search.why_untried)
    result = search.result()
    summary = "\n".join((f"The sweep {result}.", *search.outputs))
    if caller.conclude(runner, summary, search.coverage(), search.causes.findings).findings:
        raise AssertionError("\n\n".join(reports))
    return result


def _check_functions(
    setup: object, workload: Callable[..., Any], check: Callable[..., Any] | None
) -> None:
    __tracebackhide__ = True
    functions = {"setup": setup, "workload": workload}
    if check is not None:
        functions["check"] = check
    for part, function in functions.items():
        if not callable(function):
            if inspect.iscoroutine(function):
                function.close()  # Python would otherwise warn that it was never awaited.
            raise TypeError(
                f"the {part} is {function!r}, which is not a function: pass the function itself, "
                "without parentheses, because the sweep calls it for each run"
            )
        refuse_generator(part, function)
    if inspect.iscoroutinefunction(setup):
        raise KactorsError("the setup runs outside of the hosts: remove its `async`")
    if wanted := wanted_parameters(workload):
        raise KactorsError(
            f"the workload has the parameter {wanted[0]!r}: it can get only `world` and `system`"
        )
    if check is not None and len(wanted := wanted_parameters(check)) > 1:
        raise KactorsError(
            f"the check has the parameters {listed(wanted)}: it can get only the result of the "
            "workload, `world` and `system`"
        )


def _names_of(kinds: object) -> list[str]:
    __tracebackhide__ = True
    if isinstance(kinds, str) or not isinstance(kinds, Iterable):
        raise KactorsError("`kinds` is not a list: give classes of faults, as in kinds=[Kill]")
    offered = listed((kind.__name__ for kind in SWEEP_KINDS), len(SWEEP_KINDS))
    if unknown := [getattr(kind, "__name__", kind) for kind in kinds if kind not in SWEEP_KINDS]:
        raise KactorsError(f"a sweep has no fault {listed(unknown)}: give the classes {offered}")
    if not (names := list(map(name_of, kinds))):
        raise KactorsError(f"no kind of fault is left for the sweep: choose among {offered}")
    return names


def _chosen(names: list[str], caller: Caller, *, is_replay: bool) -> list[str]:
    """Return the names of those kinds that the command line has chosen, if it has.

    Raises:
        MissingEvidence: it has chosen none of them.
    """
    __tracebackhide__ = True
    if is_replay or not caller.faults:
        return names
    if chosen := [name for name in names if name in caller.faults]:
        return chosen
    caller.note_kinds((), why_not_offered)
    lack = f"no fault took effect; --kactors-fault names none of {listed(names, len(names))}"
    evidence = Evidence("fault-took-effect", lack, observed=False)
    raise MissingEvidence(caller.judge(Coverage(limits=caller.fault_gaps(), evidence=(evidence,))))


def _listed_hosts(hosts: Iterable[str] | None) -> list[str] | None:
    if hosts is None:
        return None
    return [hosts] if isinstance(hosts, str) else sorted(hosts)


def _targets(hosts: list[str] | None, kinds: list[str], world: World) -> Targets:
    victims = others = [name for name in world.hosts if name != CLIENT]
    if hosts is not None:
        victims = [*map(world.host_name, hosts)]
    for name in victims:
        if name == CLIENT:
            raise KactorsError(
                f"{CLIENT} cannot get faults, because it runs the workload: leave it out of `hosts`"
            )
        if name not in others:
            raise KactorsError(_no_such_host(name, others))
    if odd := [name for name in world.hosts if set(name) & set("*?[/")]:
        raise KactorsError(f"faults take {listed(odd)} for a pattern: use no * ? [ / in host names")
    with_shutdown = [
        name for name, host in world.hosts.items() if host.programs or host.needs_shutdown()
    ]
    return Targets(kinds, list(world.hosts), victims, with_shutdown)


def _no_such_host(name: str, hosts: list[str]) -> str:
    close = get_close_matches(name, hosts, n=1, cutoff=_SIMILAR)
    hint = f" (did you mean {close[0]!r}?)" if close else ""
    known = listed(hosts, 10) if hosts else "none"
    return f"`hosts` names {name!r}, but there is no such host{hint}; the setup adds {known}"


def _report(
    runs: Runs, runner: Runner, aims: tuple[Aim, ...], failure: Failure, caller: Caller
) -> str:
    """Save the files of a failure, and return its report."""
    test, doubt = runs.test.put_off(failure.delay), ""
    if aims and not runner.interrupted and not runner.is_late():
        # This shows whether it repeats, and gives pytest's assertions, which workers of Dask lack.
        with in_time(runner, "the repetition of a failure"):
            outcome = runs.start.in_copy(partial(runs.outcome, aims))
            for again in outcome.all_failures if isinstance(outcome, Outcome) else ():
                if again.finding.id == failure.finding.id:
                    failure = again
                    break
            else:
                doubt = "This run does not repeat: `check_repeatable` finds what makes it differ.\n"
    report = report_of(failure, aims, test.stall)
    return f"{report.text()}\n\n{doubt}{caller.save(test.name, test.token(aims), report)}"


def _replay(runs: Runs, aims: tuple[Aim, ...], caller: Caller) -> None:
    """Make one run in this process, and raise its own exception, for a debugger."""
    __tracebackhide__ = True
    test = runs.test

    def run_here(world: World) -> tuple[Outcome, list[BaseException]]:
        run = Run(test, aims, world)
        return run.outcome(), run.errors

    outcome, errors = runs.start.in_place(run_here)
    if errors and is_skip(errors[0]):
        raise errors[0]
    warnings = outcome.warnings
    if outcome.gave_up:
        warnings += (outcome.gave_up.reworded(f"the workload gave up ({outcome.gave_up})"),)
    evidence = (
        replay_evidence(has_struck=not outcome.missed),
        check_evidence(was_made=outcome.is_checked),
    )
    coverage = Coverage(limits=warnings, evidence=evidence)
    findings = [failure.finding for failure in outcome.all_failures]
    caller.conclude(Runner(), f"Only the run {test.token(aims)} was made.", coverage, findings)
    for error, failure in zip(errors, outcome.all_failures, strict=False):
        if not caller.accepts(failure.finding):
            struck = [aim for aim in aims if any(map(aim.is_at, outcome.events))]
            report = report_of(failure, struck, test.stall)
            raise caller.annotated(error, test.name, test.token(aims), report)
