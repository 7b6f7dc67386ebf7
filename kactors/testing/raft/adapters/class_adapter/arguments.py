"""Finds the arguments for the constructor and methods of a class by their names."""

import inspect
from collections.abc import Callable, Mapping
from typing import Any, Final

from kactors.testing.raft.adapters.class_adapter.disk import ImmediateResult
from kactors.testing.raft.adapters.class_adapter.names import (
    CLIENT_PARAMETERS,
    METHODS,
    READ,
    UnknownShape,
    members_of,
    snake_case,
)

#: The arguments available to a constructor, each with the parameter names that select it.
_PARAMETERS: Final[Mapping[str, tuple[str, ...]]] = {
    "member": (
        "id", "me", "my_id", "node_id", "member", "self_id", "server_id", "name", "node", "uid",
        "number", "nid", "ident", "pid", "server", "this_id", "own_id", "member_id", "raft_id",
        "peer_id",
    ),
    "peers": (
        "peers", "others", "other_nodes", "neighbours", "neighbors", "peer_ids", "other_servers",
        "other_ids", "other_members",
    ),
    "members": (
        "members", "nodes", "cluster", "servers", "voters", "ids", "all_nodes", "node_ids",
        "server_ids", "all_servers", "cluster_members", "member_ids", "membership",
    ),
    "config": ("config", "conf", "cfg", "configuration", "options", "settings"),
    "disk": (
        "disk", "storage", "store", "persister", "stable", "stable_storage", "persistence", "wal",
        "file", "db", "stable_store", "persistent", "persistent_storage", "persistent_store",
    ),
    "state": (
        "saved", "state", "hard_state", "saved_state", "persisted", "restored", "initial_state",
        "persistent_state",
    ),
    "rng": ("rng", "random", "rand", "rnd", "chance", "prng"),
    "seed": ("seed",),
    "now": ("now", "start_time", "time", "current_time"),
    "send": (
        "send", "send_message", "transport", "network", "net", "on_send", "sender", "send_fn",
        "send_msg", "messenger", "rpc", "send_rpc",
    ),
    "apply": (
        "apply", "on_apply", "on_commit", "state_machine", "fsm", "apply_fn", "apply_command",
        "apply_callback", "sm", "apply_cb", "apply_func",
    ),
    "election": ("election_timeout", "election", "election_ticks", "election_tick"),
    "heartbeat": (
        "heartbeat", "heartbeat_ticks", "heartbeat_interval", "heartbeat_timeout", "heartbeat_tick",
    ),
}  # fmt: skip
_MEANING: Final = {name: meaning for meaning, names in _PARAMETERS.items() for name in names}
#: Their defaults are kept, like that of ``now``, because they fit the class's unit of time.
_TIMEOUTS: Final = ("election", "heartbeat")
_ESSENTIALS: Final = ({"member"}, {"peers", "members"}, {"disk", "state"})
_SENDERS: Final = (
    "sender", "source", "src", "from", "frm", "peer", "from_id", "origin", "node", "sender_id",
    "from_node", "peer_id",
)  # fmt: skip
_MESSAGES: Final = ("message", "msg", "rpc", "request", "payload", "packet")
#: The allowed numbers of required arguments of each method, and its usual signature.
_COUNTS: Final = {
    "tick": (0, 1, "()"),
    "receive": (1, 2, "(sender, message)"),
    "propose": (1, 1, "(command)"),
    "read": (0, 0, "() or (callback)"),
}


class Config(list[int]):
    """The configuration of a member, with many possible names for each attribute."""

    def __init__(self, known: Mapping[str, Any]) -> None:
        super().__init__(known["members"])
        self._known = known

    def __getattr__(self, name: str) -> Any:
        meaning = _MEANING.get(snake_case(name))
        if meaning is None:
            raise AttributeError(f"kactors gives no setting {name!r}: use a default for it")
        return self._known[meaning]


class Sender:
    """A callback for outgoing messages, which accepts ``(to, message)``."""

    def __init__(self, keep: Callable[..., None]) -> None:
        self._keep = keep

    def __call__(self, *message: Any) -> ImmediateResult:
        """Send a message."""
        self._keep(message)
        return ImmediateResult()

    send = send_message = send_to = __call__


class Ignored:
    """A callback without effect, because the harness applies committed entries itself."""

    def __call__(self, *_: Any) -> None:
        """Do nothing."""

    apply = __call__


def constructor_parameters(function: Callable[..., Any], owner: str) -> dict[str, str]:
    """Return the meaning of each parameter of a constructor that gets an argument.

    Raises:
        UnknownShape: parameters without a default have unknown names.
    """
    meanings: dict[str, str] = {}
    unknown = []
    offered = {_MEANING.get(snake_case(name)) for name in inspect.signature(function).parameters}
    # If the other parameters suffice, an optional configuration holds settings of the class's own.
    kept = ["now", "config"] if all(offered & choices for choices in _ESSENTIALS) else ["now"]
    # If one timeout has to come from the knobs, a number of ticks for the other would not fit it.
    needs_knobs = any(_MEANING.get(snake_case(name)) in _TIMEOUTS for name in required(function))
    for name, parameter in inspect.signature(function).parameters.items():
        if parameter.kind in {parameter.VAR_KEYWORD, parameter.VAR_POSITIONAL}:
            continue
        has_default = parameter.default is not parameter.empty
        meaning = _MEANING.get(snake_case(name))
        timeouts = () if needs_knobs and type(parameter.default) is int else _TIMEOUTS
        if meaning is None:
            unknown += [] if has_default else [repr(name)]
        elif not (has_default and meaning in (*kept, *timeouts, *meanings.values())):
            meanings[name] = meaning
    if unknown:
        noun = "the argument" if len(unknown) == 1 else "the arguments"
        known = ", ".join(names[0] for names in _PARAMETERS.values())
        raise UnknownShape(
            f"{owner} needs {noun} {' and '.join(unknown)}, which kactors does not know: give it a "
            f"default, or use one of these names: {known}"
        )
    return meanings


def find_method(raft: Any, kind: str) -> Callable[..., Any] | None:
    """Return the method for ticks, messages, commands or reads; None if there is none.

    If several known names exist, the one with matching parameters is returned.

    Raises:
        UnknownShape: no arrangement of the arguments fits the method.
    """
    members = members_of(type(raft))
    least, most, usual = _COUNTS[kind]
    misfit = None
    for name in METHODS.get(kind, READ):
        method = getattr(raft, members[name], None) if name in members else None
        if not callable(method):
            continue
        names = required(method)
        if kind in {"propose", "read"}:
            names = [name for name in names if snake_case(name) not in CLIENT_PARAMETERS]
        if least <= len(names) <= most:
            return method  # type: ignore[no-any-return]
        misfit = misfit or f"{method.__qualname__} takes {len(names)} arguments"
    if misfit:
        raise UnknownShape(f"{misfit}: use {usual}")
    return None


class Receiver:
    """A method for messages, with the order of its parameters.

    Raises:
        UnknownShape: the method has neither one parameter nor two.
    """

    def __init__(self, method: Callable[..., Any]) -> None:
        self._method, count = method, len(required(method))
        if count not in {1, 2}:
            raise UnknownShape(
                f"{method.__qualname__} takes {count} arguments: use (sender, message)"
            )
        parameters = inspect.signature(method).parameters.values()
        placed = (part.name for part in parameters if part.kind < part.VAR_POSITIONAL)
        first, second, *_ = *map(snake_case, placed), ""
        self._order = ["sender", "message"] if count == 2 else ["message"]
        is_time = [not {"now", "time"}.isdisjoint(name.split("_")) for name in (first, second)]
        if count == 2 and any(is_time):
            self._order = ["now" if flag else "message" for flag in is_time]
        elif second in _SENDERS or (count == 2 and first in _MESSAGES):
            self._order = ["message", "sender"]

    def __call__(self, **arguments: Any) -> Any:
        """Handle a message; the arguments are ``sender``, ``message`` and ``now``."""
        return self._method(*[arguments[part] for part in self._order])

    def __str__(self) -> str:
        return f"{getattr(self._method, '__name__', 'receive')}({', '.join(self._order)})"


def required(method: Callable[..., Any]) -> list[str]:
    """Return the names of a method's positional parameters without a default."""
    return [
        name
        for name, parameter in inspect.signature(method).parameters.items()
        if parameter.default is parameter.empty
        and parameter.kind in {parameter.POSITIONAL_ONLY, parameter.POSITIONAL_OR_KEYWORD}
    ]
