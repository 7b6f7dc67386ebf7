"""The check of a recorded history within a time limit, as ``kactors check`` makes it."""

import json
import re
import time  # noqa: TID251 - the time limit is real time
from collections.abc import Callable, Collection, Iterator, Mapping
from functools import partial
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
from kactors.checking.model import Model, as_model, is_model
from kactors.checking.object_models import OBJECT_MODELS, Call
from kactors.checking.operation import Operation
from kactors.checking.transactions import transactions_of
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Coverage, Evidence, Judgement, judge
from kactors.interpreter.garbage import paused_collector
from kactors.search.error_locations import users_line
from kactors.search.limits import TimeUp
from kactors.search.runner import Runner
from kactors.search.user_code import CannotLoad, load
from kactors.testing.evidence import history_limits

#: Delay before other work is interrupted; the search itself stops at the time limit.
_GRACE_S: Final = 0.5
#: The operations of `OBJECT_MODELS` that fit every state.
_BLIND_WRITES: Final = frozenset({"add", "append", "enqueue", "put", "remove", "subtract"})
_NO_READS: Final = (
    "no read was answered, so the history could not have shown a violation: record reads, too"
)
_ONLY_BY_PARTS: Final = (
    "each key was checked, but not the order between keys where several clients change keys at the "
    "same instant: record finer times, or sequence numbers"
)


def _model_of(name: str) -> Model[Any] | None:
    """Return a model by name, or a custom one; None for the key-value store."""
    if name in {"", "register"}:
        return None
    if name in OBJECT_MODELS:
        return OBJECT_MODELS[name]()
    if not _is_custom(name):
        known = ", ".join(("register", *OBJECT_MODELS))
        raise CannotLoad(f"there is no model {name!r}: use {known}, FILE.py or MODULE:CLASS")
    try:
        model_class = load(name, "class with initial() and step()", _is_model_class)
    except CannotLoad as problem:
        raise CannotLoad(f"--model: {problem}") from problem
    if not _is_model_class(model_class):
        raise CannotLoad(f"{name} is not a class with the methods initial() and step()")
    return as_model(model_class())


def _is_custom(model: str) -> bool:
    return ":" in model or model.endswith(".py")


def _is_model_class(value: object) -> bool:
    return isinstance(value, type) and is_model(value)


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


@attrs.frozen
class Answer:
    """The result of a check.

    Attributes:
        body: the JSON object.
        page: returns the HTML report; None if the time has ended before there was anything to draw.
        is_decided: whether all of the history was checked.
        has_answers: whether any operation was certainly carried out.
    """

    body: dict[str, Any]
    text: str
    page: Callable[[], str] | None = None
    findings: tuple[Notice, ...] = ()
    is_decided: bool = True
    has_answers: bool = True


@attrs.frozen(kw_only=True)
class HistoryCheck:
    """The settings of a check, which are the options of the command.

    Attributes:
        runner: has the time limit, and what is accepted.
        report_name: the file in which a failure is drawn, if there is one.
        given: the names of the settings that are not defaults.
    """

    model: str
    initial: str | None
    isolation: str
    max_steps: int
    runner: Runner
    report_name: str | None = None
    given: Collection[str] = ()

    def of(self, history: IO[bytes]) -> tuple[Answer, Judgement]:
        """Read a history, and check its operations or its transactions.

        Raises:
            CannotLoad: the model does not exist.
            MalformedHistory, TypeError, ValueError: the file is no history for the model, or an
                option has no effect on it.
        """
        began, runner = time.perf_counter(), self.runner
        loaded: AnyHistory | None = None
        blocked: list[Operation] = []
        try:
            if runner.is_late():  # so that a limit of zero has one result on every machine
                raise TimeUp
            runner.grace_s = 0
            with runner.enforced():
                model = _model_of(self.model)
                with paused_collector():  # what is raised in its callbacks is lost, and printed
                    loaded = read_any_history(history, self.model, _number_or_text(self.initial))
            self._check_options(loaded)
            runner.grace_s = _GRACE_S
            may_go_on = bool(runner.acceptance.rules)
            with runner.enforced():
                if loaded.transactions:
                    answer = _isolation_answer(loaded, self.isolation, began, all_levels=may_go_on)
                else:
                    outcome = check_history(
                        loaded.operations,
                        model or _model_of(loaded.model),
                        budget=self.max_steps,
                        stop=runner.is_late,
                        more_symptoms=may_go_on,
                        all_parts=may_go_on,
                        on_violation=blocked.append,
                    )
                    answer = self._order_answer(loaded, outcome, history.name, began)
        except KeyboardInterrupt as problem:
            runner.interrupted = not isinstance(problem, TimeUp)
            answer = _early_answer(problem, loaded, blocked)
        return answer, self._judge(loaded, answer)

    def _order_answer(self, history: AnyHistory, outcome: Check, name: str, began: float) -> Answer:
        if not (has_answers := any(_answered(history))):
            outcome = attrs.evolve(outcome, verdict=Verdict.UNKNOWN, failures=())
        return Answer(
            outcome_json(outcome, time.perf_counter() - began),
            outcome_text(outcome, self.report_name, is_late=self.runner.is_late()),
            partial(draw, outcome, title=name),
            tuple(
                Notice("not-linearizable", str(failure), symptom=failure.symptom)
                for failure in outcome.failures
            ),
            is_decided=not outcome.undecided,
            has_answers=has_answers,
        )

    def _judge(self, history: AnyHistory | None, answer: Answer) -> Judgement:
        evidence = [
            Evidence(
                "history-decided",
                "the history was not decided: "
                "raise --max-steps or --max-time, or check a shorter history",
                answer.is_decided,
            ),
            Evidence(
                "operation-acknowledged",
                "no operation was carried out: record a history in which some operations succeed",
                answer.has_answers,
            ),
        ]
        # Only its author knows which operations of a custom model read.
        if history and answer.is_decided and not _is_custom(self.model):
            can_fail = bool(answer.findings) or _has_reads(history)
            evidence.append(Evidence("read-answered", _NO_READS, can_fail, can_be_waived=True))
        notes = []
        if self.report_name and answer.page is None:
            text = f"{self.report_name} was not written, because the check ended before its result"
            notes.append(
                Notice("history-note", text, case="harmless", topic="report-without-effect")
            )
        if answer.body.get("only_by_parts"):
            notes.append(Notice("history-note", _ONLY_BY_PARTS, topic="order-between-keys"))
        notes += history_limits(filter(self.runner.acceptance.accepts, answer.findings))
        return judge(
            Coverage(evidence=tuple(evidence)),
            findings=answer.findings,
            warnings=(*(history.warnings if history else ()), *notes),
            acceptance=self.runner.acceptance,
            interrupted=self.runner.interrupted,
        )

    def _check_options(self, history: AnyHistory) -> None:
        """Raise `ValueError` for an option that has no effect on a history."""
        reason = "the transactions are checked for their isolation level"
        if history.transactions and self.model:
            problem = f"--model {self.model} has no effect: {reason}, except with --model register"
        elif history.transactions and "max_steps" in self.given:
            problem = f"--max-steps has no effect: {reason}, which needs no search"
        elif not history.transactions and "isolation" in self.given and history.operations:
            problem = "--isolation has no effect: this history is checked for linearizability"
        else:
            return
        raise ValueError(f"{problem}. Leave the option out")


def _early_answer(
    problem: KeyboardInterrupt, history: AnyHistory | None, blocked: list[Operation]
) -> Answer:
    """Return the result of a check that was cut off; a violation that it has found remains."""
    count = 0 if history is None else len(history.operations) + len(history.transactions)
    cause = "the time limit ended" if isinstance(problem, TimeUp) else "it was interrupted"
    stage = "was being read" if history is None else f"of {count:,} operations was checked"
    place = f" (in {line})" if (line := users_line(problem)) else ""
    findings = tuple(
        Notice("not-linearizable", f"no order has a place for {operation}", symptom="unexplained")
        for operation in blocked[:1]
    )
    verdict = Verdict.NOT_LINEARIZABLE if findings else Verdict.UNKNOWN
    text = "\n".join((f"{verdict}: {cause} while the history {stage}{place}", *findings))
    body = {"answer": str(verdict), "operations": count}
    return Answer(body, text, findings=findings, is_decided=False, has_answers=bool(findings))


def _has_reads(history: AnyHistory) -> bool:
    committed = (call for call in history.transactions if call.outcome == "ok")
    steps = (step for call in committed for step in transactions_of([call])[0].steps)
    return any(name == "r" for name, _, _ in steps) or any(
        _observes(operation, history.model) for operation in _answered(history)
    )


def _isolation_answer(history: AnyHistory, level: str, began: float, *, all_levels: bool) -> Answer:
    answer = check_isolation(history.transactions, all_levels=all_levels)
    holds = answer.holds(level)
    verdict = ("" if holds else "not ") + level if answer.committed else str(Verdict.UNKNOWN)
    body = {
        "answer": verdict,
        "strongest": answer.strongest or None,
        "transactions": answer.transactions,
        "committed": answer.committed,
        "wall_s": round(time.perf_counter() - began, 6),
        "anomalies": [
            {
                "name": anomaly.name,
                "breaks": anomaly.breaks,
                "text": anomaly.text,
                "cycle": [transaction.number for transaction, _ in anomaly.cycle],
            }
            for anomaly in answer.anomalies
        ],
    }
    findings = tuple(
        Notice("isolation-anomaly", anomaly.text, anomaly=anomaly.name)
        for anomaly in answer.broken(level)
        if answer.committed
    )
    text = "\n".join(_isolation_lines(answer, verdict))
    page = partial(draw_cycles, answer, verdict)
    return Answer(body, text, page, findings, has_answers=answer.committed > 0)


def _isolation_lines(answer: Isolation, verdict: str) -> Iterator[str]:
    yield f"{verdict}: {answer.transactions:,} transactions, {answer.committed:,} committed"
    yield f"strongest level that holds: {answer.strongest or 'none'}"
    for anomaly in answer.anomalies:
        yield f"\n{anomaly.name} breaks {anomaly.breaks}:\n{anomaly.text}"


def outcome_json(outcome: Check, wall_s: float) -> dict[str, Json]:
    """Return the JSON object of ``--json``, documented in ``docs/reference/json.md``."""
    failure = outcome.failure
    return {
        "answer": str(outcome.verdict),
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
    elif outcome.verdict is Verdict.UNKNOWN:
        lines.append(
            "there was nothing to check: the history has no operation that was surely carried out"
        )
    return "\n".join(lines)
