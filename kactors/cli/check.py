"""``kactors check``: checks recorded histories for linearizability or isolation."""

from __future__ import annotations

import gc
import signal
import time  # noqa: TID251 - a command of the live world reports how long it took
from collections.abc import Iterator
from contextlib import contextmanager
from threading import (  # noqa: TID251 - signals reach the main thread alone
    current_thread,
    main_thread,
)
from typing import IO, TYPE_CHECKING, Any, Final

import attrs
import click

from kactors.checking.isolation import LEVELS
from kactors.checking.linearizability import DEFAULT_BUDGET, Verdict
from kactors.cli.options import json_option
from kactors.cli.output import is_stdout, write_json, write_text
from kactors.cli.shared_options import RenamedOption, max_time_option, report_option
from kactors.search.cpu_limit import interrupted_after
from kactors.search.user_code import import_from

if TYPE_CHECKING:
    from kactors.checking.any_history import AnyHistory
    from kactors.checking.fields import Json
    from kactors.checking.isolation import Isolation
    from kactors.checking.linearizability import Check
    from kactors.checking.model import Model

#: The exit status for each verdict; 2 is left to wrong usage and unreadable histories.
EXIT_STATUS = {Verdict.LINEARIZABLE: 0, Verdict.NOT_LINEARIZABLE: 1, Verdict.UNKNOWN: 3}
#: Delay before other work is interrupted; the search itself stops at the time limit.
_GRACE_S: Final = 0.5


class _TimeUp(Exception):
    """The time limit has expired."""


@contextmanager
def _interrupted_at(end: float) -> Iterator[None]:
    """Raise `_TimeUp` in the context at a time of `time.perf_counter`."""
    if end == float("inf") or current_thread() is not main_thread():
        yield  # elsewhere only the search looks at the clock
        return
    collecting = gc.isenabled()
    gc.disable()  # what is raised in its callbacks is lost, and printed
    try:
        left = max(1e-3, end - time.perf_counter())
        with interrupted_after(left, _TimeUp, timer=signal.ITIMER_REAL):
            yield
    finally:
        if collecting:
            gc.enable()


def _model_of(name: str) -> Model[Any] | None:
    """Return a model by name, or a custom one; None for the key-value store."""
    from kactors.checking.model import Model
    from kactors.checking.object_models import OBJECT_MODELS
    from kactors.search.user_code import CannotLoad, load_named

    if name in {"", "register"}:
        return None
    if name in OBJECT_MODELS:
        return OBJECT_MODELS[name]()
    if ":" not in name:
        known = ", ".join(("register", *OBJECT_MODELS))
        raise click.UsageError(f"there is no model {name!r}: use {known}, or MODULE:CLASS")
    import_from()
    try:
        model_class = load_named(name)
    except CannotLoad as problem:
        raise click.UsageError(f"--model: {problem}") from problem
    if not (isinstance(model_class, type) and issubclass(model_class, Model)):
        raise click.UsageError(f"{name} is no subclass of kactors.checking.model.Model")
    model: Model[Any] = model_class()
    return model


def _number_or_text(value: str | None) -> int | str | None:
    return int(value) if value is not None and value.lstrip("-").isdecimal() else value


@click.command()
@click.argument("history", type=click.File("rb"))
@click.option(
    "--model",
    default="",
    metavar="MODEL",
    help="Model to check against: register, append, set, queue, lock, lease, counter, or your own "
    "as MODULE:CLASS.  [default: the one that fits the operations]",
)
@click.option(
    "--initial",
    metavar="VALUE",
    help="Value that registers have in the beginning, such as 0.  [default: none, they are absent]",
)
@click.option(
    "--isolation",
    type=click.Choice(LEVELS),
    default="serializable",
    show_default=True,
    help="Isolation level that a history of transactions must have.",
)
@click.option(
    "--max-steps",
    "budget",
    cls=RenamedOption,
    earlier=["--budget"],
    type=click.IntRange(min=1),
    default=DEFAULT_BUDGET,
    show_default=True,
    help="Maximum number of search steps before giving up.",
)
@max_time_option("time_limit", earlier=["--time-limit"])
@report_option
@json_option
@click.pass_context
def check(
    context: click.Context,
    history: IO[bytes],
    model: str,
    initial: str | None,
    isolation: str,
    budget: int,
    time_limit: float | None,
    report: IO[str] | None,
    json_file: IO[str] | None,
) -> None:
    """Check a recorded history for consistency.

    Operations are checked for linearizability, transactions for their isolation level. HISTORY is
    a file of kactors, Jepsen (history.edn or its log), Elle, Maelstrom or Porcupine; '-' reads
    standard input. The format and the model are recognised.

    Examples:
      kactors check history.edn --report failure.html
      kactors check transactions.json --isolation snapshot-isolation
      kactors check queue.jsonl --model mymodels:PriorityQueue

    Exit status:
      0  the history is consistent
      1  it is not
      2  usage error, or a malformed history
      3  unknown: the budget or the time limit ended first, or no operation was carried out
    """
    from kactors.checking.any_history import read_any_history
    from kactors.checking.errors import MalformedHistory

    began = time.perf_counter()
    end = float("inf") if time_limit is None else began + time_limit
    chosen = _model_of(model)
    loaded: AnyHistory | None = None
    try:
        with _interrupted_at(end):
            loaded = read_any_history(history, model, _number_or_text(initial))
        with _interrupted_at(end + _GRACE_S):
            if loaded.transactions:
                status = _check_isolation(loaded, isolation, report, json_file, began)
                context.exit(status)
            outcome = _check_order(loaded, chosen or _model_of(loaded.model), budget, end)
    except (MalformedHistory, TypeError) as problem:
        raise click.UsageError(f"{history.name}: {problem}", context) from None
    except _TimeUp:
        operations = 0 if loaded is None else len(loaded.operations) + len(loaded.transactions)
        stage = "was being read" if loaded is None else f"of {operations:,} operations was checked"
        write_json({"verdict": str(Verdict.UNKNOWN), "operations": operations}, json_file)
        if not is_stdout(json_file):
            click.echo(f"unknown: the time limit ended while the history {stage}")
        context.exit(EXIT_STATUS[Verdict.UNKNOWN])
    wall_s = time.perf_counter() - began
    if report is not None:
        from kactors.checking.drawing import draw

        write_text(draw(outcome, title=history.name), report)
    write_json(outcome_json(outcome, wall_s), json_file)
    if not is_stdout(json_file):
        click.echo(outcome_text(outcome, None if report is None else report.name))
    context.exit(EXIT_STATUS[outcome.verdict])


def _check_order(history: AnyHistory, model: Model[Any] | None, budget: int, end: float) -> Check:
    """Check operations for linearizability."""
    from kactors.checking.linearizability import check as check_history

    def stop() -> bool:
        """Return whether the time limit has passed."""
        return time.perf_counter() > end

    outcome = check_history(history.operations, model, budget=budget, stop=stop)
    if all(operation.error is not None for operation in history.operations):
        outcome = attrs.evolve(outcome, verdict=Verdict.UNKNOWN)
    return outcome


def _check_isolation(
    history: AnyHistory, level: str, report: IO[str] | None, json_file: IO[str] | None, began: float
) -> int:
    """Check transactions; return the exit status."""
    from kactors.checking.drawing import draw_cycles
    from kactors.checking.isolation import check_isolation

    answer = check_isolation(history.transactions)
    holds = answer.holds(level)
    verdict = ("" if holds else "not ") + level if answer.committed else str(Verdict.UNKNOWN)
    write_text(draw_cycles(answer, verdict), report)
    write_json(
        {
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
        },
        json_file,
    )  # fmt: skip
    if not is_stdout(json_file):
        for line in _isolation_lines(answer, verdict):
            click.echo(line)
    return (0 if holds else 1) if answer.committed else EXIT_STATUS[Verdict.UNKNOWN]


def _isolation_lines(answer: Isolation, verdict: str) -> Iterator[str]:
    yield f"{verdict}: {answer.transactions:,} transactions, {answer.committed:,} committed"
    yield f"strongest level that holds: {answer.strongest or 'none'}"
    for anomaly in answer.anomalies:
        yield f"\n{anomaly.name} breaks {anomaly.breaks}:\n{anomaly.text}"


def outcome_json(outcome: Check, wall_s: float) -> dict[str, Json]:
    """Return the JSON object of ``--json``, documented in ``docs/histories.md``."""
    from kactors.checking.history import to_json

    failure = outcome.failure
    return {
        "verdict": str(outcome.verdict),
        "operations": outcome.operations,
        "wall_s": round(wall_s, 6),
        "steps": outcome.steps,
        "parts": outcome.parts,
        "undecided": outcome.undecided,
        "failure": None
        if failure is None
        else {
            "blocked": to_json(failure.blocked),
            "until_ns": failure.until_ns,
            "prefix": [to_json(operation) for operation in failure.prefix],
            "linearization": [to_json(operation) for operation in failure.linearization],
            "state": failure.state,
        },
    }


def outcome_text(outcome: Check, report: str | None) -> str:
    """Return the result as text."""
    lines = [f"{outcome.verdict}: {outcome.operations} operations"]
    if outcome.failure is not None:
        lines.append(str(outcome.failure))
        drawn = "--report FILE.html draws it" if report is None else f"drawn in {report}"
        lines.append(f"the shortest prefix has {len(outcome.failure.prefix)} operations; {drawn}")
    elif outcome.undecided:
        lines.append(
            f"{outcome.undecided} of {outcome.parts} independent parts were not decided in "
            f"{outcome.steps} steps: raise --budget, or record fewer concurrent operations on a key"
        )
    elif outcome.verdict is Verdict.UNKNOWN:
        lines.append(
            "there was nothing to check: the history has no operation that was carried out"
        )
    return "\n".join(lines)
