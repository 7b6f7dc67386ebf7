"""Runs the `Clients` of a scenario, and judges their histories."""

import inspect
import traceback
from collections.abc import Iterator, Sequence
from functools import partial
from typing import Any, Final
lazy import asyncio

import attrs

from kactors.checking.availability import Availability, most_frequent
from kactors.checking.operation import Operation
from kactors.console.plain_text import file_and_line
from kactors.evidence.notice import Notice, without_details
from kactors.runtime.statements import exception_fields
from kactors.scenario.application_clients import Clients, History, RunPhase
from kactors.scenario.runner.availability import row_of_operations
from kactors.scenario.runner.convergence import unsettled
from kactors.scenario.runner.outcome import Violation
from kactors.scenario.runner.run_environment import RunEnvironment
from kactors.scenario.runner.view import View
from kactors.search.signatures import place_of, refined
lazy from kactors.checking.linearizability import Failure, check
lazy from kactors.checking.model import KeyValue
lazy from kactors.testing.evidence import history_decided

#: Time for which the cluster must be settled, and all proxies must know the ready pods.
_SETTLED_S: Final = 3
#: A client that rests for this time after an operation is not waiting for an answer.
_PAUSE_S: Final = 15.0
#: The number of faults that a violation names.
_FAULTS_MAX: Final = 3


class ClientRunner:
    """The application's clients in one run."""

    def __init__(self, environment: RunEnvironment) -> None:
        self._environment = environment
        self._phase = RunPhase()
        self._histories: dict[Clients, list[History]] = {}
        self._running: dict[str, None] = {}
        self._raised: list[Violation] = []
        self._settled_s = 0
        self._checked = False

    @property
    def waits(self) -> bool:
        """True while a client has not returned."""
        return bool(self._running)

    def start(self) -> None:
        """Start each client on a new host."""
        world = self._environment.world
        for clients in self._environment.scenario.clients:
            kernel = world.simulation.kernel
            histories = self._histories[clients] = self._environment.histories[clients.name] = []
            for name in clients.hosts:
                histories.append(History(name, self._phase, partial(getattr, kernel, "now_ns")))
                self._running[name] = None
                main = self._main(clients, histories[-1])
                world.add_host(name).run_program(main, name=name, may_exit=True)

    def _main(self, clients: Clients, history: History) -> Any:
        """Return the main function of a client's program."""

        def main() -> None:
            try:
                if inspect.iscoroutine(work := clients.function(history)):
                    asyncio.run(work)
            except (Exception, SystemExit) as problem:  # noqa: BLE001 - it becomes a violation
                self._raised.append(self._violation_for(clients, history, problem))
            del self._running[history.name]

        return main

    def _violation_for(self, clients: Clients, history: History, error: BaseException) -> Violation:
        file, kind = clients.function.__code__.co_filename, type(error).__name__
        frames = [step for step in traceback.extract_tb(error.__traceback__) if step[0] == file]
        location = f" at {file_and_line(file, frames[-1].lineno)}" if frames else ""
        detail = str(error) or (frames[-1].line if frames else "")
        text = f"{history.name} raised {kind}{location}: {detail}"
        place = place_of(error, lambda name: name == file) or "in a library"
        words = without_details(self._environment.redactor.mask(str(error)))
        signature = refined(f"client: {clients.name} raised {kind}: {place}", words)
        finding = Notice("exception", text, client=clients.name, **exception_fields(error))
        return Violation("client", signature, finding, self._environment.clock.now_s)

    def look(self, view: View) -> None:
        """Update the phase, and report violations; called once in each second."""
        if not self._histories or self._checked:
            return
        phase, environment, scenario = self._phase, self._environment, self._environment.scenario
        phase.in_chaos = view.now_s < scenario.chaos_s
        if not phase.in_chaos and not phase.settled:
            is_unsettled = (
                any(unsettled(view, scenario.goals)) or environment.has_outdated_clients()
            )
            self._settled_s = 0 if is_unsettled else self._settled_s + 1
            phase.settled = self._settled_s >= _SETTLED_S
        while self._raised:
            environment.object_to(self._raised.pop(0))
        if environment.ends:
            if not environment.interrupted:  # or the first violation would hide these
                self._check_histories(is_complete=False)
        elif not self._running:
            self._check_histories()

    def finish(self, *, converged: bool) -> None:
        """Check the histories of clients that have not returned by the end of the run."""
        if not self._running:
            return
        if not self._checked:
            self._check_histories()
        # Clients may be waiting for outdated proxies; an oracle reports those.
        if converged and not self._environment.has_outdated_clients():
            text = (
                f"{', '.join(self._running)} had not returned at the end of the run: end loops "
                "with history.in_chaos, give calls a timeout, or give the scenario more converge_s"
            )
            self._report_violation("liveness", "a client did not return", text)

    def _check_histories(self, *, is_complete: bool = True) -> None:
        self._checked = True
        needs_answer = is_complete and self._environment.scenario.budget == "recoverable"
        by_model: dict[Any, list[Operation]] = {}
        for clients, histories in self._histories.items():
            operations = [done for history in histories for done in history.operations]
            by_model.setdefault(clients.model or KeyValue, []).extend(operations)
            if needs_answer and operations and all(done.return_ns is None for done in operations):
                problem = next(iter(self._problems(histories)), "no operation has ended")
                text = f"no operation of {clients.name} was answered: {problem}"
                self._report_violation("client", f"{clients.name} got no answer", text)
        may_go_on = bool(self._environment.acceptance.rules)
        for model, operations in by_model.items():
            try:
                result = check(operations, model(), more_symptoms=True, all_parts=may_go_on)
            except TypeError as problem:
                text = f"the history cannot be checked with the model {model.__name__}: {problem}"
                self._report_violation("client", "an operation is not of the model", text)
                continue
            self._environment.scene.evidence.append(history_decided(result.undecided))
            for failure in result.failures:
                signature = f"the history of the application is not linearizable: {failure.symptom}"
                self._report_violation("linearizability", signature, self._described(failure))

    def _described(self, failure: "Failure") -> str:
        """Return the contradicting operations, and the faults that began between them."""
        seconds, wrong = self._environment.clock.seconds, failure.blocked
        end_s = seconds(wrong.call_ns)
        text = (
            f"{wrong.client} asked for {wrong.action} at {end_s:.1f} s and was told {wrong.answer}"
        )
        answered = [done for done in failure.linearization if done.return_ns is not None]
        if not answered:
            return f"{text}, though by the other answers {failure.state}"
        last = answered[-1]
        begin_s = seconds(last.return_ns or 0)
        text += (
            f", though {last.action} of {last.client} had returned {last.answer} at {begin_s:.1f} s"
        )
        faults = [
            f"{fault.text} at {fault.begin_s:.1f} s"
            for fault in sorted(self._environment.records.faults(), key=lambda fault: fault.begin_s)
            if fault.begin_s <= end_s and begin_s <= max(fault.begin_s, fault.end_s or end_s)
        ]
        more = f" and {len(faults) - _FAULTS_MAX} more" if len(faults) > _FAULTS_MAX else ""
        return f"{text}; faults in between: {', '.join(faults[:_FAULTS_MAX]) or 'none'}{more}"

    def _report_violation(self, by: str, signature: str, text: str) -> None:
        now_s = self._environment.clock.now_s
        self._environment.object_to(Violation(by, f"{by}: {signature}", text, now_s))

    def availability(self) -> Iterator[Availability]:
        """Yield a row for each function whose clients have recorded operations."""
        for clients, histories in self._histories.items():
            if operations := [done for history in histories for done in self._ended(history)]:
                clock, problems = self._environment.clock, self._problems(histories)
                yield row_of_operations(clients.name, operations, clock, problems, _PAUSE_S)

    def _ended(self, history: History) -> Iterator[Operation]:
        """Yield a client's operations; one without an answer ends with its exception, or now."""
        for index, done in enumerate(history.operations):
            error, end_ns = history.failures.get(index, ("hangs", self._environment.scene.now_ns))
            yield attrs.evolve(done, error=error, return_ns=end_ns) if done.unknown else done

    def _problems(self, histories: Sequence[History]) -> dict[str, int]:
        """Return why operations failed: a failed connection if there was one, or the exception."""
        environment, texts = self._environment, []
        for history in histories:
            texts += [done.error for done in history.operations if done.error]
            for index, (error, end_ns) in history.failures.items():
                begin_ns = history.operations[index].call_ns
                failure = environment.connections.between(history.name, begin_ns, end_ns)
                texts.append(error if failure is None else failure.text(environment.records))
        return most_frequent((environment.redactor.mask(text), 1) for text in texts)
