"""The names that classes use for the parts of Raft.

Names are compared in snake case: ``clientRequest`` and ``ClientRequest`` are ``client_request``.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from functools import cache
from logging import Logger
from typing import Any, Final

from kactors.checking.raft_view import Role
from kactors.testing.raft.adapters.descriptions import fields_of
from kactors.testing.raft.errors import HarnessError

Names = tuple[str, ...]

#: The methods that a class needs, with the names that are known for each.
METHODS: Final[Mapping[str, Names]] = {
    "tick": (
        "tick", "on_tick", "on_timer", "on_time", "advance_time", "do_tick", "on_clock", "update",
    ),
    "receive": (
        "receive", "handle", "handle_message", "on_message", "receive_message", "process_message",
        "on_receive", "recv", "deliver", "step", "handle_msg", "on_msg", "process", "handle_rpc",
        "on_rpc", "message_received", "dispatch",
    ),
    "propose": (
        "propose", "submit", "client_request", "append_command", "replicate_command", "on_command",
        "on_client_request", "handle_client_request", "submit_command", "client_command", "execute",
        "handle_command", "add_command", "append_entry", "replicate", "start",
    ),
}  # fmt: skip
#: The optional method for reads.
READ: Final[Names] = (
    "read",
    "client_read",
    "linearizable_read",
    "read_index",
    "query",
    "on_client_read",
    "handle_client_read",
)
REQUEST_ID: Final[Names] = (
    "request_id",
    "req_id",
    "rid",
    "command_id",
    "client",
    "client_id",
    "client_address",
    "client_addr",
    "reply_to",
)
_CALLBACK: Final[Names] = (
    "callback", "cb", "on_done", "done", "reply", "respond", "on_reply", "on_result", "on_commit",
    "on_committed", "on_complete", "resolve",
)  # fmt: skip
#: The parameters that a method for commands or reads may have in order to reply, by meaning.
CLIENT_PARAMETERS: Final[Mapping[str, str]] = {
    **dict.fromkeys(REQUEST_ID, "ticket"),
    **dict.fromkeys(_CALLBACK, "callback"),
    **dict.fromkeys(("seq", "sequence", "seq_num", "sequence_num", "serial"), "sequence"),
}
#: The attributes that the properties of Raft are checked against.
ROLE: Final[Names] = ("role", "state", "status", "server_state", "node_state", "raft_state", "mode")
TERM: Final[Names] = ("term", "current_term")
VOTE: Final[Names] = ("vote", "voted_for")
COMMIT_INDEX: Final[Names] = ("commit_index", "commit", "committed", "committed_index")
LOG: Final[Names] = ("log", "entries", "raft_log", "log_entries")
ATTRIBUTES: Final[Mapping[str, Names]] = {
    "role": ROLE,
    "term": TERM,
    "vote": VOTE,
    "commit": COMMIT_INDEX,
    "log": LOG,
}
LAST_APPLIED: Final[Names] = ("last_applied", "applied_index", "last_applied_index")
OUTBOX: Final[Names] = ("outbox", "outgoing", "out", "messages", "msgs", "to_send", "sent")
#: Beginnings of the names of methods that handle one kind of message.
HANDLERS: Final = re.compile(r"(?:on|handle|receive|recv|process)_(.+)")

_HUMPS: Final = re.compile(r"(?<=[a-z0-9])(?=[A-Z])|(?<=[A-Z])(?=[A-Z][a-z])")
_ROLES: Final = (Role.FOLLOWER, Role.CANDIDATE, Role.LEADER)


class UnknownShape(HarnessError):
    """A class lacks a required part; the message states what to change."""


@cache
def snake_case(name: str) -> str:
    """Return a name in lower case, with underscores between its words.

    Example:
        >>> snake_case("lastLogIndex"), snake_case("_votedFor"), snake_case("RPCReply")
        ('last_log_index', 'voted_for', 'rpc_reply')
    """
    return _HUMPS.sub("_", name).strip("_").lower()


def members_of(owner: Any) -> dict[str, str]:
    """Return the names in a class or object by their snake case, except those of loggers."""
    stored = {} if isinstance(owner, type) else fields_of(owner)
    names = [name for name in dir(owner) if not isinstance(stored.get(name), Logger)]
    # Of two spellings, a constant yields to the other, a method to a field, `_tick` to `tick`.
    names.sort(key=lambda name: (name.isupper(), name not in stored, name[0] == "_"))
    return {snake_case(name): name for name in reversed(names) if not name.startswith("__")}


def missing_methods(raft_class: type) -> str:
    """Return a text about missing methods, with the existing ones; empty if none is missing."""
    members = members_of(raft_class)
    missing = [
        kind
        for kind, names in METHODS.items()
        if not members.keys() & set(names) and not (kind == "receive" and _has_handlers(members))
    ]
    if not missing:
        return ""
    known = {name for names in METHODS.values() for name in names}
    others = [
        name
        for key, name in members.items()
        if key not in known and callable(getattr(raft_class, name)) and not name.startswith("_")
    ]
    if {"request_vote", "append_entries"} <= members.keys() and "receive" in missing:
        return (
            f"{raft_class.__name__} answers request_vote() and append_entries() at once, but "
            "messages take time: add receive(sender, message), which calls them and sends "
            "the answer as a message"
        )
    is_adapter = " If it is an adapter, let it inherit from kactors.testing.raft.Adapter"
    return (
        f"{raft_class.__name__} has no method like {' or '.join(missing)}; "
        f"found {', '.join(sorted(others)) or 'no other'}. Rename the one that is meant, or add "
        "it: tick() for time, receive(sender, message), propose(command)."
        + (is_adapter if len(missing) == len(METHODS) else "")
    )


def _has_handlers(members: Mapping[str, str]) -> bool:
    """Return whether there are methods such as `on_request_vote` for votes and entries."""
    kinds = " ".join(match[1] for name in members if (match := HANDLERS.fullmatch(name)))
    return "vote" in kinds and "append" in kinds


def has_shape(found: Any) -> bool:
    """Return whether a class has methods for ticks, messages and commands."""
    return isinstance(found, type) and not missing_methods(found)


@cache
def _with_camel_case(names: Names) -> Names:
    humped = (re.sub("_(.)", lambda match: match[1].upper(), name) for name in names)
    return tuple(dict.fromkeys((*names, *humped)))


def field(value: Any, names: Names, default: Any = None) -> Any:
    """Return the first existing field of a dictionary or object."""
    names = _with_camel_case(names)
    if isinstance(value, Mapping):
        return next((value[name] for name in names if name in value), default)
    return next((getattr(value, name) for name in names if hasattr(value, name)), default)


def role_of(value: Any) -> Role:
    """Return the role that a string, number or enumeration member represents.

    Raises:
        UnknownShape: the value is not a role.
    """
    text = getattr(value, "name", value)
    if isinstance(text, int) and text in range(len(_ROLES)):
        return _ROLES[text]
    text = text if isinstance(text, str) else type(value).__name__
    for role in _ROLES:
        if role.value in text.lower():
            return role
    if "prevot" in text.lower().replace("_", "").replace("-", ""):
        return Role.CANDIDATE
    raise UnknownShape(f"{value!r} is not a role: use 'follower', 'candidate' and 'leader'")


def is_sequence(value: Any) -> bool:
    """Return whether a value is a sequence, but not a string."""
    return isinstance(value, Sequence) and not isinstance(value, str | bytes)


def is_plain_sequence(value: Any) -> bool:
    """Return whether a value is a sequence, but neither a string nor a named tuple."""
    return is_sequence(value) and not hasattr(value, "_fields")


def state_paths(raft: Any) -> dict[str, str]:
    """Return the dotted names of the role, term, vote, commit index, log and applied index.

    The last is optional.

    Raises:
        UnknownShape: an attribute is missing; the message names it and the existing ones.
    """
    names = members_of(raft)
    paths = {
        key: names[name]
        for key, known in ATTRIBUTES.items()
        for name in reversed(known)
        if name in names and not callable(getattr(raft, names[name]))
    }
    log = getattr(raft, paths["log"], None) if "log" in paths else None
    if log is not None and not is_sequence(log):
        # An object of its own, which may know the commit index, too.
        inner = members_of(log)
        entries = [inner[name] for name in (*LOG, "items") if name in inner]
        entries = [name for name in entries if is_sequence(getattr(log, name))]
        if not entries:
            kind = type(log).__name__
            raise UnknownShape(f"the log is a {kind}: use a list of (term, command)")
        for key, known in ATTRIBUTES.items():
            if key not in paths and (name := next((n for n in known if n in inner), None)):
                paths[key] = f"{paths['log']}.{inner[name]}"
        paths["log"] = f"{paths['log']}.{entries[0]}"
    if missing := [known[0] for key, known in ATTRIBUTES.items() if key not in paths]:
        others = [
            name
            for name in names.values()
            if name not in paths.values() and not callable(getattr(raft, name))
        ]
        raise UnknownShape(
            f"{type(raft).__name__} has no attribute like {', '.join(missing)}; found "
            f"{', '.join(sorted(others)) or 'no other'}. Rename the one that is meant, or add it "
            "as a property"
        )
    if applied := next((names[name] for name in LAST_APPLIED if name in names), None):
        paths["applied"] = applied
    return paths


def outbox_of(raft: Any) -> str | None:
    """Return the name of the list with outgoing messages; None if there is none."""
    names = members_of(raft)
    for name in OUTBOX:
        box = getattr(raft, names[name], None) if name in names else None
        is_list = isinstance(box, Iterable) and not isinstance(box, Mapping)
        if is_list and callable(getattr(box, "clear", None)):
            return names[name]
    return None
