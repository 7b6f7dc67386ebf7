"""Reading and writing of histories as JSON lines; see ``docs/reference/histories.md``."""

import json
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import IO

import attrs

from kactors.checking import fields
from kactors.checking.actions import (
    Action,
    Cas,
    Compare,
    DeleteKey,
    Get,
    Key,
    Put,
    Result,
    Simple,
    Txn,
    TxnResult,
)
from kactors.checking.errors import MalformedHistory
from kactors.checking.fields import FieldFault, Json
from kactors.checking.operation import Operation
from kactors.evidence.notice import Notice
from kactors.system.decoding import NotText, text_lines


def read_history(path: Path) -> list[Operation]:
    """Read a history from a file.

    Raises:
        MalformedHistory: a line is malformed.
        OSError: the file cannot be read.
    """
    with path.open("rb") as file:
        return list(parse_history(history_lines(file)))


def parse_history(lines: Iterable[str], warnings: set[Notice] | None = None) -> Iterator[Operation]:
    """Yield the operation in each line that is not blank; add doubts to ``warnings``.

    Raises:
        MalformedHistory: a line is malformed.
    """
    for number, line in enumerate(lines, start=1):
        if line.strip():
            try:
                yield _parse_operation(fields.decode(line), warnings)
            except FieldFault as problem:
                raise MalformedHistory(number, problem.problem, problem.remedy) from None


def history_lines(file: IO[bytes]) -> Iterator[str]:
    """Yield the lines of a history.

    Raises:
        MalformedHistory: the file is not text.
    """
    try:
        for line in text_lines(file):
            yield line.removeprefix("\ufeff")  # the byte-order mark of a file that was appended
    except NotText as error:
        raise MalformedHistory(error.line, error.problem, error.remedy) from None


def write_history(operations: Iterable[Operation], file: IO[str]) -> None:
    """Write each operation as one line of JSON.

    Raises:
        TypeError: an operation's action is not one of `kactors.checking.actions`.
    """
    for operation in operations:
        file.write(json.dumps(to_json(operation), separators=(",", ":")) + "\n")


# Reading ------------------------------------------------------------------------------------


def _parse_operation(line: dict[str, Json], warnings: set[Notice] | None) -> Operation:
    action = _parse_action(line)
    call = fields.time(line, "call")
    if "return" not in line:
        raise FieldFault("'return' is missing", "give the time of the answer, or null if none came")
    returned = None if line["return"] is None else fields.time(line, "return")
    if returned is not None and returned < call:
        raise FieldFault(
            f"'return' {returned} is before 'call' {call}",
            "give both in nanoseconds of one clock that does not go back",
        )
    call_sequence = fields.optional_count(line, "call_sequence")
    return_sequence = None if returned is None else fields.optional_count(line, "return_sequence")
    if returned is not None and (call_sequence is None) != (return_sequence is None):
        raise FieldFault(
            "only one of 'call_sequence' and 'return_sequence' is given", "give both, or neither"
        )
    if return_sequence is not None and return_sequence <= (call_sequence or 0):
        raise FieldFault(
            f"'return_sequence' {return_sequence} is not after 'call_sequence' {call_sequence}",
            "take both from one counter that every call and every return increases",
        )
    result = line.get("result")
    error = None
    if isinstance(result, dict) and "error" in result and (result["error"] or len(result) == 1):
        error, result = fields.text(result, "error"), None
        if returned is None and warnings is not None:
            text = (
                "an error whose 'return' is null counts as an unknown outcome; earlier versions of "
                "`kactors store` wrote refusals in this way, so record such a history again"
            )
            warnings.add(
                Notice("history-note", text, case="harmless", topic="error-without-return")
            )
    elif returned is not None and (reason := line.get("error")):
        error = fields.text(line, "error") if isinstance(reason, str) else fields.show(reason)
    if returned is None and result is not None:
        raise FieldFault(
            "'return' is null but there is a 'result'",
            "leave the result of an unknown outcome null",
        )
    return Operation(
        client=fields.client(line),
        action=action,
        result=None if returned is None or error is not None else _parse_result(action, result),
        call_ns=call,
        return_ns=returned,
        error=None if returned is None else error,
        revision=fields.optional_count(line, "revision"),
        serializable=fields.flag(line, "serializable"),
        call_sequence=call_sequence,
        return_sequence=return_sequence,
    )


def _parse_action(line: dict[str, Json]) -> Action:
    match line.get("op"):
        case "cas":
            pair = line.get("value")
            if not isinstance(pair, list) or len(pair) != 2:
                raise FieldFault(
                    f"the value of a cas is {fields.show(pair)}",
                    'write ["expected", "new"], with null for an expected absence',
                )
            new = fields.present(pair[1], "the new value of a cas")
            return Cas(fields.key(line), fields.value(pair[0], "the expected value"), new)
        case "txn":
            return _parse_txn(line.get("value"))
        case _:
            return _parse_single_action(line, "'op'")


def _parse_single_action(line: dict[str, Json], context: str) -> Simple:
    match line.get("op"):
        case "put":
            return Put(fields.key(line), fields.present(line.get("value"), "the value of a put"))
        case "get":
            fields.no_value(line)
            return Get(fields.key(line))
        case "delete":
            fields.no_value(line)
            return DeleteKey(fields.key(line))
        case other:
            one_of = "put, get, delete" if context != "'op'" else "put, get, delete, cas, txn"
            raise FieldFault(f"{context} is {fields.show(other)}", f"use one of {one_of}")


def _parse_txn(body: Json) -> Txn:
    if not isinstance(body, dict):
        raise FieldFault(
            f"the value of a txn is {fields.show(body)}",
            'write {"compare": [...], "success": [...], "failure": [...]}',
        )
    return Txn(
        compare=tuple([_parse_compare(item) for item in fields.objects(body, "compare")]),
        success=tuple(
            [
                _parse_single_action(i, "an 'op' in 'success'")
                for i in fields.objects(body, "success")
            ]
        ),
        failure=tuple(
            [
                _parse_single_action(i, "an 'op' in 'failure'")
                for i in fields.objects(body, "failure")
            ]
        ),
    )


def _parse_compare(item: dict[str, Json]) -> Compare:
    sign = item.get("is", "=")
    if sign not in ("=", "!="):
        raise FieldFault(f"'is' in a compare is {fields.show(sign)}", 'use "=" or "!="')
    return Compare(
        fields.key(item), fields.value(item.get("value"), "the value of a compare"), sign == "="
    )


def _parse_result(action: Action, result: Json) -> Result:
    match action:
        case Put():
            if result not in (None, "ok", True):
                raise FieldFault(
                    f"the result of a put is {fields.show(result)}", 'write null or "ok"'
                )
            return None
        case Get():
            return fields.value(result, "the result of a get")
        case DeleteKey():
            return _parse_deleted_count(result)
        case Cas():
            if not isinstance(result, bool):
                raise FieldFault(
                    f"the result of a cas is {fields.show(result)}", "write true or false"
                )
            return result
        case Txn():
            return _parse_txn_result(action, result)


def _parse_deleted_count(result: Json) -> int | None:
    if result is None or result == "ok":
        return None
    if isinstance(result, bool | int) and int(result) in (0, 1):
        return int(result)
    raise FieldFault(
        f"the result of a delete is {fields.show(result)}",
        "write how many keys it removed, 0 or 1, or null if that is not known",
    )


def _parse_txn_result(action: Txn, result: Json) -> TxnResult:
    succeeded = result.get("succeeded") if isinstance(result, dict) else None
    if not isinstance(result, dict) or not isinstance(succeeded, bool):
        raise FieldFault(
            f"the result of a txn is {fields.show(result)}",
            'write {"succeeded": true or false, "results": [...]}',
        )
    branch = action.success if succeeded else action.failure
    results = [] if result.get("results") is None else result["results"]
    if not isinstance(results, list) or len(results) not in (0, len(branch)):
        raise FieldFault(
            f"'results' of a txn is {fields.show(results)}, its branch has {len(branch)} parts",
            "list one answer for each, or none at all",
        )
    answers = [_parse_result(part, answer) for part, answer in zip(branch, results, strict=False)]
    return TxnResult(succeeded, tuple(fields.plain(answers)))


# Writing ------------------------------------------------------------------------------------


def to_json(operation: Operation) -> dict[str, Json]:
    """Convert an operation to a JSON object.

    Raises:
        TypeError: its action is not one of `kactors.checking.actions`.
    """
    action = operation.action
    if not isinstance(action, Put | Get | DeleteKey | Cas | Txn):
        raise TypeError(f"a history holds put, get, delete, cas and txn, not {action!r}")
    if operation.error is not None and operation.return_ns is None:
        # With a null return, a refusal would look like a timeout.
        operation = attrs.evolve(operation, return_ns=operation.call_ns, call_sequence=None)
    line: dict[str, Json] = {
        "client": operation.client,
        **_action_json(action),
        "call": operation.call_ns,
        "return": operation.return_ns,
        "result": _result_json(operation),
    }
    if operation.revision is not None:
        line["revision"] = operation.revision
    if operation.serializable:
        line["serializable"] = True
    if operation.call_sequence is not None:
        line["call_sequence"] = operation.call_sequence
    if operation.return_sequence is not None:
        line["return_sequence"] = operation.return_sequence
    return line


def _action_json(action: Action) -> dict[str, Json]:
    match action:
        case Put():
            return _op_record("put", action.key, fields.scalar(action.value))
        case Get():
            return _op_record("get", action.key, None)
        case DeleteKey():
            return _op_record("delete", action.key, None)
        case Cas():
            pair: list[Json] = [fields.scalar(action.expected), fields.scalar(action.new)]
            return _op_record("cas", action.key, pair)
        case Txn():
            body: dict[str, Json] = {
                "compare": [_compare_json(item) for item in action.compare],
                "success": [_action_json(item) for item in action.success],
                "failure": [_action_json(item) for item in action.failure],
            }
            return {"op": "txn", "key": None, "value": body}


def _op_record(name: str, key: Key, value: Json) -> dict[str, Json]:
    return {"op": name, "key": fields.scalar(key), "value": value}


def _compare_json(item: Compare) -> Json:
    return {
        "key": fields.scalar(item.key),
        "is": "=" if item.equal else "!=",
        "value": fields.scalar(item.value),
    }


def _result_json(operation: Operation) -> Json:
    if operation.error is not None:
        return {"error": operation.error}
    match operation.result:
        case TxnResult(succeeded=succeeded, results=results):
            return {"succeeded": succeeded, "results": [fields.scalar(item) for item in results]}
        case bool() as done:
            return done
        case None | str() | int() | bytes() as value:
            return fields.scalar(value)
        case other:
            raise TypeError(f"a history's results are JSON, not {other!r}")
