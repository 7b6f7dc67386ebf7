"""Import of histories in various formats, with automatic detection of the format and the model."""

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from difflib import get_close_matches
from itertools import chain, count, filterfalse, pairwise
from math import inf
from typing import IO, Any, Final

import attrs
import orjson

from kactors.checking.actions import Action, Cas, Get, Put, Txn, TxnResult, keys_of
from kactors.checking.edn import plain
from kactors.checking.errors import MalformedHistory
from kactors.checking.events import (
    Event,
    Invocation,
    edn_events,
    invocations,
    json_events,
    log_events,
)
from kactors.checking.history import history_lines, parse_history
from kactors.checking.model import action_of
from kactors.checking.object_models import OBJECT_MODELS, Call
from kactors.checking.operation import Operation
from kactors.evidence.notice import Notice

#: The fields that distinguish the JSON formats.
_FIELDS: Final = {
    "operations, one on each line": ("client", "op", "key", "value", "call", "return", "result"),
    "events, one on each line": ("process", "type", "f", "value", "time", "index"),
    "Porcupine's operations": ("ClientId", "Input", "Call", "Output", "Return"),
}
_STORE: Final = {"get": "get", "put": "put", "cas": "cas", "read": "get", "write": "put"}
_PORCUPINE: Final = ("get", "put", "append")


@attrs.frozen
class AnyHistory:
    """An imported history.

    Attributes:
        operations: the operations for a linearizability check; empty for a history of transactions.
        transactions: the operations for an isolation check.
        model: the name of the matching model: ``register``, or one of `OBJECT_MODELS`.
        initial_writes: the number of operations at the beginning that only set the initial value.
        warnings: the parts of the input that are incomplete, or have no effect.
    """

    format: str
    operations: Sequence[Operation] = ()
    transactions: Sequence[Invocation] = ()
    model: str = "register"
    initial_writes: int = 0
    warnings: tuple[Notice, ...] = ()


def read_any_history(
    file: IO[bytes], model: str = "", initial: int | str | None = None
) -> AnyHistory:
    """Parse a history in any supported format.

    Args:
        model: the name of the model; by default it is detected. With a user-defined model, calls
            are not converted.
        initial: the initial value of registers, texts or a counter; None if there is none.

    Raises:
        MalformedHistory: the format is unknown, or a line is malformed.
    """
    history = _read(history_lines(file), model)
    return history if initial is None else _with_initial_value(history, initial)


def _read(lines: Iterator[str], model: str) -> AnyHistory:
    head: list[str] = []
    first = ""
    for line in lines:
        head.append(line)
        first = line.strip()
        if first and not first.startswith(";"):
            break
    whole: Iterable[str] = chain(head, lines)
    if first.startswith("["):
        whole = _lines_of_list(list(whole))
        lines_with_more = (line for line in map(str.strip, whole) if not line.startswith(";"))
        first = next(filter(None, lines_with_more), "")
    format_name = _format_of(first)
    if format_name == "operations":
        warnings: set[Notice] = set()
        operations = list(parse_history(whole, warnings))
        return AnyHistory(format_name, operations=operations, warnings=tuple(sorted(warnings)))
    if format_name == "porcupine":
        ignored: set[str] = set()
        calls = _with_separate_clients(list(_read_porcupine(_numbered_lines(whole), ignored)))
        history = history_of("Porcupine's operations", calls, model)
        warning = (
            f"these fields of Input and Output are ignored: {', '.join(sorted(ignored))}. "
            "No action is needed if the answers do not depend on them"
        )
        return _with_note(history, "ignored-fields", warning, "harmless") if ignored else history
    readers = {"json": json_events, "edn": edn_events, "log": log_events}
    name = "a log of Jepsen's" if format_name == "log" else f"events in {format_name.upper()}"
    events = list(readers[format_name](_numbered_lines(whole)))
    if not events:
        raise MalformedHistory(len(head), f"no events are in {name}", "give a history.edn instead")
    calls = list(invocations(events))
    history = history_of(name, calls, model)
    if history.model == "lease" and all(event.time_ns is None for event in events):
        text = "no lease expires: give each event a time in nanoseconds, or give --model lock"
        history = _with_note(history, "no-times", text)
    if begun := [call.invoke.line for call in calls if call.end is None]:
        warning = (
            f"operations without an end count as unknown: {len(begun):,} of {len(calls):,}, the "
            f"first in line {begun[0]}; check whether the file is cut off or damaged"
        )
        return _with_note(history, "unfinished-operations", warning, "harmless")
    return history


def _with_note(history: AnyHistory, topic: str, text: str, case: str = "") -> AnyHistory:
    note = Notice("history-note", text, case=case, topic=topic)
    return attrs.evolve(history, warnings=(*history.warnings, note))


def _lines_of_list(lines: list[str]) -> list[str]:
    """Return a JSON list as one line for each item; return other text unchanged."""
    try:
        items = orjson.loads("".join(lines))
    except orjson.JSONDecodeError:
        return lines
    return [orjson.dumps(item).decode() for item in items]


def _numbered_lines(lines: Iterable[str]) -> Iterator[tuple[int, str]]:
    """Yield each line that is not blank, with its number."""
    for number, line in enumerate(lines, 1):
        if line.strip():
            yield number, line.removesuffix("\n")


def _format_of(text: str) -> str:
    """Detect the format from the first line.

    Raises:
        MalformedHistory: the format is unknown; the message contains the most similar one.
    """
    try:
        value: Any = orjson.loads(text.rstrip(","))
    except orjson.JSONDecodeError:
        value = None
    if isinstance(value, dict):
        return _format_of_object(value)
    if ":type" in text or re.match(r"(?:[\[(]\s*(?:[{#;]|$)|\{\s*:|#j)", text):
        return "edn"
    if re.search(r":invoke|\s:(?:ok|info)", text) or text.startswith((";", "INFO", "WARN", "20")):
        return "log"
    if not text or text.startswith("{"):
        return "operations"  # whose reader says best what is wrong
    nearest, shared = _most_similar_format(re.findall(r"\w+", text))
    known = f"{', '.join(_FIELDS)}, Jepsen's history.edn or its log"
    raise MalformedHistory(
        1,
        f"{text[:40]!r} begins no history that is known",
        f"the nearest one is {nearest}, as JSON with {', '.join(_FIELDS[nearest])}"
        if shared >= 2
        else f"write {known}",
    )


def _most_similar_format(names: Iterable[str]) -> tuple[str, int]:
    """Return the JSON format with the most fields that resemble ``names``, and their number."""
    present = list(names)
    shared = {
        candidate: sum(bool(get_close_matches(field, present, n=1, cutoff=0.8)) for field in fields)
        for candidate, fields in _FIELDS.items()
    }
    return max(shared.items(), key=lambda pair: pair[1])


def _format_of_object(value: dict[str, Any]) -> str:
    names = dict(zip(_FIELDS, ("operations", "json", "porcupine"), strict=True))
    nearest, shared = _most_similar_format(value)
    if "type" in value and "f" in value:
        return "json"
    if shared >= 3 or not value:
        return names[nearest]
    fields = ", ".join(_FIELDS[nearest])
    raise MalformedHistory(
        1,
        f"an object with {', '.join(map(repr, list(value)[:6]))} is in no known format",
        f"the nearest one is {nearest}, with {fields}",
    )


def _read_porcupine(lines: Iterator[tuple[int, str]], ignored: set[str]) -> Iterator[Invocation]:
    """Yield the operations in Porcupine's format; add the unused fields to ``ignored``."""
    for number, line in lines:
        text = line.strip().removesuffix(",")
        if text in {"[", "]"}:
            continue
        try:
            decoded = orjson.loads(text)
        except orjson.JSONDecodeError as problem:
            raise MalformedHistory(
                number, f"not JSON: {problem}", "write one operation on each line"
            ) from problem
        for record in decoded if isinstance(decoded, list) else [decoded]:
            try:
                yield _porcupine_invocation(number, record, ignored)
            except KeyError, TypeError, ValueError:
                raise MalformedHistory(
                    number,
                    "an operation is incomplete or damaged",
                    "give it a ClientId, an object as Input, and numbers as Call and Return",
                ) from None


def _porcupine_invocation(line: int, record: Any, ignored: set[str]) -> Invocation:
    inputs = {str(key).lower(): value for key, value in dict(record["Input"]).items()}
    name = inputs.get("op")
    if isinstance(name, bool):  # as in Porcupine's register
        name = "get" if name else "put"
    name = _PORCUPINE[name] if isinstance(name, int) and 0 <= name < 3 else str(name).lower()
    output = record.get("Output")
    fields = output if isinstance(output, dict) else {"value": output}
    outputs = {key.lower(): value for key, value in fields.items()}
    is_unknown = outputs.pop("unknown", False)
    is_absent = "value" in outputs and outputs.pop("exists", True) is False
    wanted = "ok" if name == "cas" else "value"
    answer = outputs.pop(wanted if wanted in outputs else next(iter(outputs), ""), None)
    if is_absent and wanted == "value":
        answer = None
    ignored.update(inputs.keys() - {"op", "key", "value"}, filter(outputs.get, outputs))
    call_ns, return_ns = int(record["Call"]), int(record["Return"])
    if return_ns < call_ns:
        raise MalformedHistory(line, "Return is before Call", "take both from one clock")
    invoke = Event(line, record["ClientId"], "invoke", name, inputs.get("value"), inputs.get("key"))
    if is_unknown:
        return Invocation(invoke, None, call_ns, None)
    return Invocation(invoke, attrs.evolve(invoke, type="ok", value=answer), call_ns, return_ns)


def _with_separate_clients(calls: list[Invocation]) -> list[Invocation]:
    """Give each operation a client of its own if ``ClientId`` was not set.

    Porcupine does not need the field, and Go then writes 0. Overlapping operations show that this
    is not one client, whose operations would follow each other where they touch.
    """
    if any(call.invoke.process != 0 for call in calls):
        return calls
    spans = sorted((call.call_ns, call.return_ns or call.call_ns) for call in calls)
    if all(earlier[1] <= later[0] for earlier, later in pairwise(spans)):
        return calls
    return [
        attrs.evolve(call, invoke=attrs.evolve(call.invoke, process=f"0.{number}"))
        for number, call in enumerate(calls, start=1)
    ]


# The model --------------------------------------------------------------------------------------


def history_of(name: str, invocations: list[Invocation], model: str = "") -> AnyHistory:
    """Convert operations to the input of a checker.

    Args:
        name: the name of their format.
        invocations: the operations in the order of their invocation.
        model: the name of the model; by default it is detected.

    Raises:
        MalformedHistory: no model supports the operations.
    """
    used = {invocation.invoke.f for invocation in invocations}
    if "txn" in used or (used and model in {"", "register"} and all(map(_has_steps, invocations))):
        if model == "register":
            return AnyHistory(name, operations=[*map(_as_one_transaction, invocations)])
        return AnyHistory(name, transactions=invocations)
    if model in {"", "register", *OBJECT_MODELS} and _are_keyed(invocations):
        invocations = [*map(_with_separate_key, invocations)]
    if not model:
        model = _guess_model(used, invocations)
    convert = _register_operation if model == "register" else _call_operation
    return AnyHistory(name, operations=[*map(convert, invocations)], model=model)


def _with_initial_value(history: AnyHistory, initial: int | str) -> AnyHistory:
    """Return a history that begins with writes of an initial value.

    Raises:
        ValueError: its model has no such value.
    """
    operations, warnings = history.operations, history.warnings
    names = dict.fromkeys(op.action.key for op in operations if isinstance(op.action, Call))
    actions: list[Put | Call]
    if history.model == "register" and not history.transactions:
        keys = (key for operation in operations for key in keys_of(action_of(operation)))
        actions = [Put(key, initial) for key in dict.fromkeys(keys)]
        if history.format != "operations":  # there null means absent, and not unknown
            operations = [*filterfalse(_is_ignored_by_knossos, operations)]
        if ignored := len(history.operations) - len(operations):
            warnings += (_ignored_operations(history.operations, ignored),)
    elif history.model == "append":
        actions = [Call("put", initial, name) for name in names]
    elif history.model == "counter" and isinstance(initial, int):
        actions = [Call("add", initial, name) for name in ([None] if None in names else names)]
    else:
        raise ValueError(
            "--initial has no effect: it is for registers, texts, and a counter's integer. "
            "Leave the option out"
        )
    first = min((operation.call_ns for operation in operations), default=0)
    writes = [
        Operation(client="initial", action=action, call_ns=first - 2, return_ns=first - 1)
        for action in actions
    ]
    if last := max((op.return_sequence or op.call_sequence or 0 for op in operations), default=0):
        # Sequence numbers count only if every event has one of its own.
        free = count(last + 1)
        writes = [
            attrs.evolve(op, call_sequence=next(free), return_sequence=next(free)) for op in writes
        ]
    return attrs.evolve(
        history, operations=[*writes, *operations], initial_writes=len(writes), warnings=warnings
    )


def _ignored_operations(operations: Sequence[Operation], count: int) -> Notice:
    """Return the notice about what ``--initial`` leaves out; a gap if that may be a lost write."""
    text = (
        "with --initial, reads of null and failed cas operations are ignored, as in Knossos: "
        f"{count:,} of {len(operations):,} operations"
    )
    case = "harmless"
    if late := _late_reads_of_null(operations):
        text += f", of which {late:,} read null after a write, as if it were lost"
        case = ""
    text += "; to have them checked, leave out --initial and begin the history with a write"
    return Notice("history-note", text, case=case, topic="ignored-operations")


def _late_reads_of_null(operations: Sequence[Operation]) -> int:
    """Count the reads of null that began when their register was known to have a value."""
    set_ns: dict[object, float] = defaultdict(lambda: inf)
    reads: list[tuple[object, int]] = []
    for operation in operations:
        action = operation.action
        if (
            operation.return_ns is None
            or operation.error
            or not isinstance(action, Get | Put | Cas)
        ):
            continue
        if not _is_ignored_by_knossos(operation):
            set_ns[action.key] = min(set_ns[action.key], operation.return_ns)
        elif isinstance(action, Get):
            reads.append((action.key, operation.call_ns))
    return sum(set_ns[key] < call_ns for key, call_ns in reads)


def _is_ignored_by_knossos(operation: Operation) -> bool:
    if operation.unknown or operation.error is not None:
        return False
    action, result = operation.action, operation.result
    return (isinstance(action, Get) and result is None) or (
        isinstance(action, Cas) and result is False
    )


def _as_one_transaction(invocation: Invocation) -> Operation:
    """Convert reads and writes of several registers to a single operation."""
    done = invocation.outcome == "ok"
    answered = invocation.end.value if done and invocation.end is not None else None
    actions: list[Get | Put] = []
    answers: list[Any] = []
    for step in answered or invocation.invoke.value or ():
        is_step = isinstance(step, list | tuple) and len(step) == 3
        name, key, value = step if is_step else ("", None, None)
        reads = (name := str(name).removeprefix(":")) in {"r", "read", "get"}
        if not reads and name not in {"w", "write", "put"}:
            raise MalformedHistory(
                invocation.invoke.line,
                f"a transaction on registers has the step {step!r}",
                "write [r KEY VALUE] or [w KEY VALUE], or leave out --model",
            )
        actions.append(
            Get(_as_model_value(key))
            if reads
            else Put(_as_model_value(key), _as_model_value(value))
        )
        answers.append(_as_model_value(value) if reads else None)
    result = TxnResult(succeeded=True, results=tuple(answers)) if done else None
    return _build_operation(
        invocation, Txn(success=tuple(actions)), result, invocation.outcome == "fail"
    )


def _guess_model(used: set[str], invocations: list[Invocation]) -> str:
    ends = [call.end for call in invocations if call.end and call.outcome == "ok"]
    reads = [end.value for end in ends if _STORE.get(end.f) == "get"]
    if used <= {"get", "put"} and "" in reads and all(isinstance(read, str) for read in reads):
        return "append"  # as in Porcupine, a missing key is empty
    if used <= set(_STORE):
        return "register"
    fitting = [name for name, model in OBJECT_MODELS.items() if used <= set(model.names)]
    if "set" in fitting and "counter" in fitting:  # both have add and read
        return "counter" if any(isinstance(read, int) for read in reads) else "set"
    if "lock" in fitting and "lease" in fitting:  # both are acquired and released
        lengths = [call.invoke.value for call in invocations if call.invoke.f == "acquire"]
        return "lease" if any(isinstance(length, int | float) for length in lengths) else "lock"
    if fitting:
        return fitting[0]
    known = {name for model in OBJECT_MODELS.values() for name in model.names} | set(_STORE)
    strange = sorted(used - known) or sorted(used)
    raise MalformedHistory(
        invocations[0].invoke.line,
        f"no model has the operations {', '.join(strange)}",
        "give one of your own with --model MODULE:CLASS",
    )


def _has_steps(invocation: Invocation) -> bool:
    match invocation.invoke.value:
        case [["r" | "w" | "append", _, _], *_]:
            return True
    return False


def _is_pair(value: Any) -> bool:
    return isinstance(value, list | tuple) and len(value) == 2


def _are_keyed(invocations: list[Invocation]) -> bool:
    """Return whether values are pairs of key and value, as with Jepsen's independent keys."""

    def shows_key(name: str, first: Any, second: Any) -> bool:
        if name == "cas":
            return isinstance(first, str | int) and _is_pair(second)
        return second is None or _STORE.get(name) == "get"

    invokes = [invocation.invoke for invocation in invocations]
    return all(_is_pair(invoke.value) for invoke in invokes) and any(
        shows_key(invoke.f, *invoke.value) for invoke in invokes
    )


def _with_separate_key(invocation: Invocation) -> Invocation:
    (key, value), end = invocation.invoke.value, invocation.end
    if end is not None and _is_pair(end.value) and end.value[0] == key:
        end = attrs.evolve(end, value=end.value[1])
    invoke = attrs.evolve(invocation.invoke, key=key, value=value)
    return attrs.evolve(invocation, invoke=invoke, end=end)


def _register_operation(invocation: Invocation) -> Operation:
    invoke, end = invocation.invoke, invocation.end
    key = "register" if invoke.key is None else _as_model_value(invoke.key)
    value, answer = invoke.value, None if end is None else end.value
    name = _STORE.get(invoke.f)
    if name is None:
        raise MalformedHistory(
            invoke.line, f"a register has no operation {invoke.f}", "give another --model"
        )
    action: Action
    if name == "get":
        action = Get(key)
        result: Any = _as_model_value(answer)
    elif name == "put":
        action, result = Put(key, _as_model_value(value)), None
    else:
        if not _is_pair(value):
            raise MalformedHistory(
                invoke.line, f"the value of a cas is {value!r}", "write [old new]"
            )
        action = Cas(key, _as_model_value(value[0]), _as_model_value(value[1]))
        result = invocation.outcome == "ok" and answer is not False
    refused = invocation.outcome == "fail"
    # Jepsen once wrote errors, such as :timed-out, in place of the value.
    if name == "cas" and end is not None and end.error is None and not isinstance(answer, str):
        refused = False  # It has compared, and found something else.
    return _build_operation(invocation, action, result, refused)


def _call_operation(invocation: Invocation) -> Operation:
    action = Call(invocation.invoke.f, plain(invocation.invoke.value), plain(invocation.invoke.key))
    result = None if invocation.end is None else plain(invocation.end.value)
    return _build_operation(invocation, action, result, invocation.outcome == "fail")


def _build_operation(invocation: Invocation, action: Any, result: Any, refused: bool) -> Operation:
    error = None
    if refused and invocation.end is not None:
        error = str(invocation.end.error or "it failed")
    return Operation(
        client=str(invocation.invoke.process),
        action=action,
        result=None if refused or invocation.return_ns is None else result,
        call_ns=invocation.call_ns,
        return_ns=invocation.return_ns,
        error=error,
    )


def _as_model_value(value: Any) -> Any:
    """Convert a value to the types of the store's model: text, a number, or None."""
    value = plain(value)
    if value is None or (isinstance(value, str | int) and not isinstance(value, bool)):
        return value
    return repr(value)
