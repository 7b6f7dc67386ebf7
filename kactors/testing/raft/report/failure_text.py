"""Reads the text beside the diagram of a failure, which is all that the first releases saved."""

import ast
import re
import shlex
from itertools import pairwise
from pathlib import Path
from typing import Any, Final

import cattrs

from kactors.errors import KactorsError
from kactors.search.replay_file import BrokenReplayFile, SavedFailure
from kactors.system.decoding import decode_text
from kactors.testing.raft.saved_schedule import saved_kind
from kactors.testing.raft.schedules.knobs import Knobs
from kactors.testing.raft.schedules.schedule import Calm, Moment, RaftFault, Target

_PARTS: Final = re.compile(
    r"^(?P<schedule>Schedule\($.*?^\))$.*^The whole schedule again: (?P<command>[^\n]*)",
    re.MULTILINE | re.DOTALL,
)
_NAMES: Final[dict[str, Any]] = {
    # A schedule stays a dictionary of its fields, which are read as those of a replay file.
    "Schedule": dict,
    "Fault": RaftFault,  # as printed up to 0.4
    **{cls.__name__: cls for cls in (RaftFault, Knobs, Target, Moment, Calm)},
}


def read_failure_text(path: Path) -> SavedFailure:
    """Return the failure in such a text, as if it came from a replay file.

    Raises:
        BrokenReplayFile: the text lacks the schedule or the command, or they are malformed.
    """
    try:
        parts = _PARTS.search("\n".join(decode_text(path.read_bytes()).splitlines()))
        if parts is None:
            raise BrokenReplayFile("it lacks the schedule or the command")
        schedule = _value_of(ast.parse(parts["schedule"], mode="eval").body)
        words = shlex.split(parts["command"])
    except (KactorsError, OSError, SyntaxError, KeyError, TypeError, ValueError) as problem:
        raise BrokenReplayFile(f"{path} is not the text of a Raft failure: {problem}") from problem
    implementation = dict(pairwise(words)).get("--implementation", "")
    fields = {"implementation": implementation, "schedule": cattrs.unstructure(schedule)}
    return SavedFailure(path, {"subject": "raft", **fields})


def _value_of(node: ast.expr) -> Any:
    """Return the value of a printed schedule, without running any other code."""
    match node:
        case ast.Call(ast.Name(name), [], keywords):
            return _NAMES[name](**{str(word.arg): _value_of(word.value) for word in keywords})
        case ast.Attribute(ast.Name("Kind"), member):
            return saved_kind(member.lower().replace("_", " "))
        case ast.Attribute(ast.Name(name), member):
            return _NAMES[name][member]
        case ast.Tuple(elements):
            return tuple(map(_value_of, elements))
    return ast.literal_eval(node)
