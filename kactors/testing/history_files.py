"""The check of a recorded history within a time limit, as ``kactors check`` makes it."""

import json
import re
import signal
import time  # noqa: TID251 - the time limit is real time
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from threading import (  # noqa: TID251 - signals reach the main thread alone
    current_thread,
    main_thread,
)
from typing import IO, Any, Final

import attrs

from kactors.checking.actions import DeleteKey, Get, Put, Txn
from kactors.checking.any_history import AnyHistory, read_any_history
from kactors.checking.drawing import draw, draw_cycles
from kactors.checking.fields import Json
from kactors.checking.history import to_json
from kactors.checking.isolation import Isolation, check_isolation
from kactors.checking.linearizability import Check, Verdict
from kactors.checking.linearizability import check as check_history
from kactors.checking.model import Model
from kactors.checking.object_models import OBJECT_MODELS, Call
from kactors.checking.operation import Operation
from kactors.checking.transactions import transactions_of
from kactors.garbage import paused_collector
from kactors.search.cpu_limit import interrupted_after
from kactors.search.user_code import CannotLoad, import_from, load, subclass_of

#: The exit status for each verdict; 2 is left to wrong usage and unreadable histories.
EXIT_STATUS = {Verdict.LINEARIZABLE: 0, Verdict.NOT_LINEARIZABLE: 1, Verdict.UNKNOWN: 3}
#: Delay before other work is interrupted; the search itself stops at the time limit.
_GRACE_S: Final = 0.5
#: The operations of `OBJECT_MODELS` that fit every state.
_BLIND_WRITES: Final = frozenset({"add", "append", "enqueue", "put", "remove", "subtract"})
_NO_READS: Final = "no read was answered, so the history could not have shown a violation"


class _TimeUp(Exception):
    """The time limit has expired."""


@contextmanager
def _interrupted_at(end: float) -> Iterator[None]:
    """Raise `_TimeUp` in the context at a time of `time.perf_counter`."""
    if time.perf_counter() >= end:
        raise _TimeUp
    if end == float("inf") or current_thread() is not main_thread():
        yield  # elsewhere only the search looks at the clock
        return
    with paused_collector():  # what is raised in its callbacks is lost, and printed
        left = max(1e-3, end - time.perf_counter())
        with interrupted_after(left, _TimeUp, timer=signal.ITIMER_REAL):
            yield


def _model_of(name: str) -> Model[Any] | None:
    """Return a model by name, or a custom one; None for the key-value store."""
    if name in {"", "register"}:
        return None
    if name in OBJECT_MODELS:
        return OBJECT_MODELS[name]()
    if ":" not in name:
        known = ", ".join(("register", *OBJECT_MODELS))
        raise CannotLoad(f"there is no model {name!r}: use {known}, or MODULE:CLASS")
    import_from()
    try:
        model_class = load(name, "model", subclass_of(Model))
    except CannotLoad as problem:
        raise CannotLoad(f"--model: {problem}") from problem
    if not (isinstance(model_class, type) and issubclass(model_class, Model)):
        raise CannotLoad(f"{name} is not a subclass of kactors.checking.model.Model")
    model: Model[Any] = model_class()
    return model


def _number_or_text(value: str | None) -> int | str | None:
    """Return an initial value; digits are a number, unless they are in double quotes."""
    match = re.fullmatch(r'(-?\d+)|"(.*)"', value or "")
    return value if match is None else int(match[1]) if match[1] else match[2]


def _answered(history: AnyHistory) -> Iterator[Operation]:
    """Yield the operations of clients that were certainly carried out."""
    for operation in history.operations[history.initial_writes :]:
        if operation.error is None and not operation.unknown:
            yield operation


def _observes(operation: Operation, model: str) -> bool:
    """Return whether the answer of an operation could contradict a built-in model."""
    match operation.action:
        case Put() | DeleteKey():
            return operation.result is not None
        case Txn(compare=compare, success=success):
            return bool(compare) or any(isinstance(part, Get | DeleteKey) for part in success)
        case Call(name=name):
            return OBJECT_MODELS[model].names.get(name) not in _BLIND_WRITES
    return True


def _check_order(history: AnyHistory, model: Model[Any] | None, budget: int, end: float) -> Check:
    """Check operations for linearizability."""
    outcome = check_history(
        history.operations, model, budget=budget, stop=lambda: time.perf_counter() > end
    )
    return outcome if any(_answered(history)) else attrs.evolve(outcome, verdict=Verdict.UNKNOWN)


@attrs.frozen
class Answer:
    """The result of a check.

    Attributes:
        body: the JSON object.
        page: returns the HTML report; None if the time has ended before there was anything to draw.
        warnings: the options without an effect, and the weaknesses of the history.
    """

    exit_status: int
    body: dict[str, Any]
    text: str
    page: Callable[[], str] | None = None
    warnings: tuple[str, ...] = ()


@attrs.frozen(kw_only=True)
class HistoryCheck:
    """The settings of a check, which are the options of the command.

    Attributes:
        report_name: the file in which a failure is drawn, if there is one.
        given: the names of the settings that are not defaults.
    """

    model: str
    initial: str | None
    isolation: str
    max_steps: int
    max_time: float | None
    report_name: str | None = None
    given: Collection[str] = ()

    def of(self, history: IO[bytes]) -> Answer:
        """Read a history, and check its operations or its transactions.

        Raises:
            CannotLoad: the model does not exist.
            MalformedHistory, TypeError, ValueError: the file is no history for the model.
        """
        began = time.perf_counter()
        end = float("inf") if self.max_time is None else began + self.max_time
        model = _model_of(self.model)
        loaded: AnyHistory | None = None
        try:
            with _interrupted_at(end):
                loaded = read_any_history(history, self.model, _number_or_text(self.initial))
            with _interrupted_at(end + _GRACE_S):
                if loaded.transactions:
                    answer = _isolation_answer(loaded, self.isolation, began)
                    return attrs.evolve(answer, warnings=(*self._warnings(loaded, answer),))
                outcome = _check_order(
                    loaded, model or _model_of(loaded.model), self.max_steps, end
                )
        except _TimeUp:
            count = 0 if loaded is None else len(loaded.operations) + len(loaded.transactions)
            stage = "was being read" if loaded is None else f"of {count:,} operations was checked"
            return Answer(
                EXIT_STATUS[Verdict.UNKNOWN],
                {"verdict": str(Verdict.UNKNOWN), "operations": count},
                f"unknown: the time limit ended while the history {stage}",
                warnings=(f"{self.report_name} was not written: there is nothing to draw",)
                if self.report_name
                else (),
            )
        answer = Answer(
            EXIT_STATUS[outcome.verdict],
            outcome_json(outcome, time.perf_counter() - began),
            outcome_text(outcome, self.report_name, is_late=time.perf_counter() > end),
            partial(draw, outcome, title=history.name),
        )
        return attrs.evolve(answer, warnings=(*self._warnings(loaded, answer),))

    def _warnings(self, history: AnyHistory, answer: Answer) -> Iterator[str]:
        yield from history.warnings
        if history.transactions:
            reason = "has no effect: the transactions are checked for their isolation level"
            if self.model:
                yield f"--model {self.model} {reason}, except with --model register"
            if "max_steps" in self.given:
                yield f"--max-steps {reason}, which needs no search"
        elif "isolation" in self.given:
            yield "--isolation has no effect: this history is checked for linearizability"
        if answer.exit_status == 0 and ":" not in self.model and not _has_reads(history):
            yield _NO_READS


def _has_reads(history: AnyHistory) -> bool:
    committed = (call for call in history.transactions if call.outcome == "ok")
    steps = (step for call in committed for step in transactions_of([call])[0].steps)
    return any(name == "r" for name, _, _ in steps) or any(
        _observes(operation, history.model) for operation in _answered(history)
    )


def _isolation_answer(history: AnyHistory, level: str, began: float) -> Answer:
    answer = check_isolation(history.transactions)
    holds = answer.holds(level)
    verdict = ("" if holds else "not ") + level if answer.committed else str(Verdict.UNKNOWN)
    body = {
        "verdict": verdict,
        "strongest": answer.strongest or None,
        "transactions": answer.transactions,
        "committed": answer.committed,
        "wall_s": round(time.perf_counter() - began, 6),
        "anomalies": [
            {"name": anomaly.name, "breaks": anomaly.breaks, "text": anomaly.text,
             "cycle": [transaction.number for transaction, _ in anomaly.cycle]}
            for anomaly in answer.anomalies
        ],
    }  # fmt: skip
    status = (0 if holds else 1) if answer.committed else EXIT_STATUS[Verdict.UNKNOWN]
    text = "\n".join(_isolation_lines(answer, verdict))
    return Answer(status, body, text, partial(draw_cycles, answer, verdict))


def _isolation_lines(answer: Isolation, verdict: str) -> Iterator[str]:
    yield f"{verdict}: {answer.transactions:,} transactions, {answer.committed:,} committed"
    yield f"strongest level that holds: {answer.strongest or 'none'}"
    for anomaly in answer.anomalies:
        yield f"\n{anomaly.name} breaks {anomaly.breaks}:\n{anomaly.text}"


def outcome_json(outcome: Check, wall_s: float) -> dict[str, Json]:
    """Return the JSON object of ``--json``, documented in ``docs/reference/json.md``."""
    failure = outcome.failure
    return {
        "verdict": str(outcome.verdict),
        "operations": outcome.operations,
        "wall_s": round(wall_s, 6),
        "steps": outcome.steps,
        "parts": outcome.parts,
        "undecided": outcome.undecided,
        "only_by_parts": outcome.only_by_parts,
        "failure": None
        if failure is None
        else {
            "blocked": _operation_json(failure.blocked),
            "symptom": failure.symptom,
            "until_ns": failure.until_ns,
            "prefix": [_operation_json(operation) for operation in failure.prefix],
            "linearization": [_operation_json(operation) for operation in failure.linearization],
            "state": _as_json(failure.state),
        },
    }


def _operation_json(operation: Operation) -> dict[str, Json]:
    """Return an operation of the key-value store, or one of any other model."""
    call = operation.action
    if not isinstance(call, Call):
        return to_json(operation)
    return {
        "client": operation.client,
        "op": call.name,
        "key": _as_json(call.key),
        "value": _as_json(call.argument),
        "call": operation.call_ns,
        "return": operation.return_ns,
        "result": _as_json(operation.result),
    }


def _as_json(value: Any) -> Json:
    """Return a value of any model; sets become sorted lists, and other objects their ``repr``."""
    if isinstance(value, Mapping):
        return {_key_text(key): _as_json(member) for key, member in value.items()}
    if isinstance(value, set | frozenset):
        return [_as_json(member) for member in sorted(value, key=repr)]
    if isinstance(value, list | tuple):
        return [_as_json(member) for member in value]
    return value if value is None or isinstance(value, str | int | float) else repr(value)


def _key_text(key: object) -> str:
    # As JSON itself writes the keys that it can take.
    return key if isinstance(key, str) else json.dumps(_as_json(key))


def outcome_text(outcome: Check, report: str | None, *, is_late: bool) -> str:
    """Return the result as text; ``is_late`` tells that the time limit has passed."""
    lines = [f"{outcome.verdict}: {outcome.operations} operations"]
    if outcome.failure is not None:
        lines.append(str(outcome.failure))
        drawn = "--report FILE.html draws it" if report is None else f"drawn in {report}"
        lines.append(f"the shortest prefix has {len(outcome.failure.prefix)} operations; {drawn}")
    elif outcome.undecided:
        lines.append(
            f"{outcome.undecided} of {outcome.parts} independent parts were not decided in "
            f"{outcome.steps} steps: raise --max-{'time' if is_late else 'steps'}, or record fewer "
            "concurrent operations on a key"
        )
    elif outcome.only_by_parts:
        lines.append(
            "warning: each key was checked, but not the order between keys where several clients "
            "change keys at the same instant: record finer times, or sequence numbers"
        )
    elif outcome.verdict is Verdict.UNKNOWN:
        lines.append(
            "there was nothing to check: the history has no operation that was surely carried out"
        )
    return "\n".join(lines)
