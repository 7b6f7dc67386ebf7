"""The description of a replicated data store that the user wants to test, and its validation.

kactors tests a store such as etcd in the manner of Jepsen. It runs the store's real executables on
simulated hosts, the *members*. Several clients send requests while faults are injected, and the
recorded history is then checked against the consistency that the store promises.

The user writes a Python file with one `Store`, which has the command line of each member and a
small client class. `load_store` loads that file. The methods of the client decide which *workloads*
(patterns of requests, each with its own check) the store gets; see `WORKLOADS`.

This module runs nothing. A `Store` validates itself when it is created, so that a mistake is
reported with the name of its field, before any member starts.
"""

import inspect
from collections.abc import Callable, Collection, Iterator, Mapping
from pathlib import Path
from typing import Any, Final

import attrs

from kactors.checking.isolation import LEVEL_OF
from kactors.errors import KactorsError
from kactors.faults.checks import as_tuple, name_tuple
from kactors.faults.vocabulary import VOCABULARY
from kactors.search.user_code import CannotLoad, load

#: The properties that a store can promise.
PROMISES: Final = ("linearizable", "durable")
#: The default of `Store.faults`. Most are keys of `FAMILIES`. "pause" freezes a whole host, and
#: "stop" only its processes, as SIGSTOP does.
FAULTS: Final = ("power", "kill", "pause", "stop", "network", "slow", "clock")
#: Each *family* is a short name for several of the single faults in `VOCABULARY`. A fault that is
#: listed twice is chosen twice as often. A "bounce" is a power failure with a restart, whereas a
#: "reboot" keeps what was written without a sync. "mute" and "deaf" block a member's outgoing or
#: incoming traffic, and "bridge" and "ring" are partitions whose sides overlap.
FAMILIES: Final[Mapping[str, tuple[str, ...]]] = {
    "power": ("bounce", "bounce-majority", "bounce-all"),
    "kill": ("reboot",),
    "network": ("partition", "partition", "isolate", "mute", "deaf", "bridge", "ring", "cut"),
    "slow": ("delay",),
    "clock": ("clock-jump", "clock-back", "clock-drift"),
    "disk": ("stalled-disk",),
}
#: All names that `Store.faults` may contain, without duplicates.
_KINDS: Final = tuple(dict.fromkeys((*FAMILIES, *VOCABULARY)))
#: The operations that change the membership of the cluster.
MEMBERSHIP: Final = ("add_voter", "add_learner", "remove")
#: The operations of an administrator that a store can have; each is a method of its client.
#: "transfer" moves the leadership to another member.
OPERATIONS: Final = ("snapshot", "transfer", *MEMBERSHIP)
#: The workloads, each with the methods that a client needs for it.
WORKLOADS: Final[Mapping[str, tuple[str, ...]]] = {
    "registers": ("read", "write"),
    "appends": ("append", "read_list"),
    "transactions": ("transact",),
    "queue": ("enqueue", "dequeue"),
}
# The defaults of `Store.clients`, `Store.keys` and `Store.recovery`.
CLIENTS: Final = 4
KEYS: Final = 2
RECOVERY_S: Final = 30.0
#: The maximum values of these fields of `Store`.
MOST: Final[Mapping[str, int]] = {"clients": 100, "keys": 1000, "rate": 10_000, "duration": 3600}
#: ``start`` and ``recovery`` must be below these seconds, which also rules out infinity.
_SECONDS_MAX: Final = 1e6

#: All methods that a client may have, with their parameters.
_METHODS: Final[Mapping[str, tuple[str, ...]]] = {
    "read": ("key",),
    "write": ("key", "value"),
    "cas": ("key", "expected", "new"),
    "append": ("key", "value"),
    "read_list": ("key",),
    "transact": ("steps",),
    "enqueue": ("value",),
    "dequeue": (),
    "is_leader": (),
    "read_local": ("key",),
    "snapshot": (),
    **dict.fromkeys(("transfer", *MEMBERSHIP), ("member",)),
}


class StoreError(KactorsError):
    """The description of a store is invalid, or it does not work without faults."""


class Refused(Exception):
    """Raised by clients if a request was certainly not executed, and never will be."""


class BrokenPromise(Exception):
    """Raised by clients if the store has broken a promise that they check themselves."""


def _commands_as_tuples(members: Any) -> Any:
    """Convert the commands of each member to a tuple."""
    if not isinstance(members, Mapping):
        return members  # the validation reports it, with a better message than a converter could
    return {
        name: (command,) if isinstance(command, str) else as_tuple(command)
        for name, command in members.items()
    }


@attrs.frozen(kw_only=True)
class Store:
    """A replicated store under test.

    A client is an object that talks to one member. Its methods may block:

    * ``read(key)`` returns a string or None, and ``write(key, value)`` sets a key.
    * ``cas(key, expected, new)`` is optional, and returns whether it has set the key.
    * ``append(key, value)`` with ``read_list(key)``, ``transact(steps)``, and ``enqueue(value)``
      with ``dequeue()`` each add a workload. With any of them, ``read`` and ``write`` are optional.
    * ``read_list`` returns all values of a key in their order, and ``dequeue`` returns the oldest
      value, or None if the queue is empty.
    * ``transact`` runs its steps as one transaction. A step is ``("append", key, value)`` or
      ``("read", key, None)``. It returns one result for each step, which for a read is the list.
    * ``is_leader()`` is optional, and lets faults target the leader.
    * ``read_local(key)`` is optional. With it, the test checks that every member catches up.

    An exception means that it is unknown whether a write has happened. Two classes are special:
    `Refused` says that it has not, and `BrokenPromise` ends the run with a failure.

    Attributes:
        members: the command of each member by the name of its host, or a list of commands, which
            run side by side on that host.
        client: called with the name of a member; returns a client. Usually this is a class.
        promise: ``linearizable``; or ``durable``, if reads may be stale while there are faults,
            and acknowledged writes must not get lost.
        faults: the kinds of faults that it has to survive, by default `FAULTS`; choose from
            `FAMILIES` and from `kactors.faults.vocabulary.VOCABULARY`.
        start: the least number of seconds until clients begin; they also wait for a first write.
        recovery: seconds after the last fault in which it has to answer again. If this is 30, the
            default, it is raised for a store that is slow to fail over.
        environment: further environment variables for the members' commands.
        operations: those of `OPERATIONS` that the store has. The client needs a method for each:
            ``snapshot()``, and the others with the name of a member.
        spares: members that run from the start, but join the cluster only when they are added.
        may_exit: by default, a run fails if a member crashes, or exits with an error that neither
            a fault nor its removal has caused. False forbids all exits with an error, and True
            allows them. A member whose disk is damaged may always exit.
        setup: called with the name of a member before the clients begin, to create a table, for
            example. After an exception, it is called again with the next member.
        clients: the number of clients.
        keys: the number of keys or lists that the clients share at a time.
        rate: requests in a second, of all clients together. By default, each client sends about
            five, or fewer if the store is slow to start or to fail over.
        duration: the seconds of a run in which there are faults. By default 15, or more if the
            store is slow to start or to fail over.
        isolation: the isolation level of ``transact``, such as ``snapshot-isolation``. By default
            ``strict-serializable``, or ``read-committed`` if the promise is ``durable``.
    """

    members: Mapping[str, tuple[str, ...]] = attrs.field(converter=_commands_as_tuples)
    client: Callable[[str], Any]
    promise: str = "linearizable"
    faults: tuple[str, ...] = attrs.field(default=FAULTS, converter=name_tuple)
    start: float = 5.0
    recovery: float = RECOVERY_S
    environment: Mapping[str, str] = attrs.field(factory=dict)
    operations: tuple[str, ...] = attrs.field(default=(), converter=name_tuple)
    spares: tuple[str, ...] = attrs.field(default=(), converter=name_tuple)
    may_exit: bool | None = None
    setup: Callable[[str], object] | None = None
    clients: int = CLIENTS
    keys: int = KEYS
    rate: float | None = None
    duration: float | None = None
    isolation: str | None = None

    def __attrs_post_init__(self) -> None:
        # Only the first problem is looked for, because later checks rely on the earlier ones.
        problem = next(self._problems(), None)
        if problem is not None:
            raise StoreError(problem)

    def _problems(self) -> Iterator[str]:
        """Yield the errors in the description, with remedies."""
        # Users can pass anything. Here and below, `Any` keeps mypy from assuming the declared type.
        members: Any = self.members
        if not isinstance(members, Mapping) or not members:
            yield "members: give a dict with the command of each member by its name"
            return
        for name, commands in members.items():
            if not isinstance(name, str) or not name.replace("-", "").isalnum():
                yield f"members: {name!r} is not a valid host name: use letters, digits and '-'"
            if not _are_commands(commands):
                yield f"members: {name} needs a command, or a list of commands, as strings"
        yield from self._problems_of_settings()
        yield from self._problems_of_workloads()

    def _problems_of_settings(self) -> Iterator[str]:
        members = self.members
        if self.promise not in PROMISES:
            yield f"promise: {self.promise!r} is not one of {', '.join(PROMISES)}"
        choices = {"faults": _KINDS, "operations": OPERATIONS, "spares": tuple(members)}
        for field, known in choices.items():
            for name in getattr(self, field):
                if name not in known:
                    yield f"{field}: {name!r} is not one of {', '.join(known)}"
        if set(members) <= set(self.spares):
            yield "spares: at least one member has to belong to the group from the start"
        for field in ("start", "recovery"):
            value: Any = getattr(self, field)
            if not isinstance(value, int | float) or not 0 < value < _SECONDS_MAX:
                yield f"{field}: {value!r} is not a positive number of seconds"
        client: Any = self.client
        if not callable(client):
            yield "client: give a class with the methods read, write and, if there is one, cas"
        elif inspect.isclass(client):
            yield from _problems_of_methods(client, self.operations)

    def _problems_of_workloads(self) -> Iterator[str]:
        for field in ("clients", "keys"):
            value: Any = getattr(self, field)
            # Not `isinstance`, which would accept True.
            if type(value) is not int or not 0 < value <= MOST[field]:
                yield f"{field}: {value!r} is not a whole number from 1 to {MOST[field]}"
        for field in ("rate", "duration"):
            value = getattr(self, field)
            is_number = isinstance(value, int | float) and 0 < value <= MOST[field]
            if value is not None and not is_number:
                yield f"{field}: {value!r} is not a positive number up to {MOST[field]}"
        if self.isolation not in (None, *LEVEL_OF):
            yield f"isolation: {self.isolation!r} is not one of {', '.join(LEVEL_OF)}"
        setup: Any = self.setup
        if setup is not None and (
            inspect.iscoroutinefunction(setup) or not _takes(setup, "member")
        ):
            yield "setup: give a function that takes the name of a member, and blocks"


def _are_commands(commands: Any) -> bool:
    """Return whether a value is a tuple of at least one string, none of which is blank."""
    if not isinstance(commands, tuple) or not commands:
        return False
    return all(isinstance(command, str) and command.strip() for command in commands)


def offered_workloads(methods: Collection[str]) -> tuple[str, ...]:
    """Return the workloads for which a client has all methods.

    If there are none, the result is "registers", so that its methods are reported as missing.
    """
    offered = [name for name, needed in WORKLOADS.items() if set(needed) <= set(methods)]
    return tuple(offered or ["registers"])


def _problems_of_methods(client: type, operations: tuple[str, ...]) -> Iterator[str]:
    """Yield the errors in the methods of a client class."""
    name = client.__name__
    offered = offered_workloads(dir(client))
    # The methods of other workloads are not checked. A class that has `append` but no `read_list`,
    # for example, may use that name for a helper with any parameters.
    unused: list[str] = []
    for workload, methods in WORKLOADS.items():
        if workload not in offered:
            unused += methods
    for method, parameters in _METHODS.items():
        function = getattr(client, method, None)
        if method in unused or (method in OPERATIONS and method not in operations):
            continue
        if function is None:
            if method in {"read", "write", *operations}:
                signature = f"{method}({', '.join(('self', *parameters))})"
                yield f"client: {name} has no method {method!r}: add {signature}"
        elif inspect.iscoroutinefunction(function):
            yield f"client: {name}.{method} is a coroutine: write a method that blocks"
        else:
            # The function comes from the class, so an ordinary method still expects `self`.
            attribute = inspect.getattr_static(client, method, None)
            instance = () if isinstance(attribute, staticmethod | classmethod) else ("self",)
            if not _takes(function, *instance, *parameters):
                yield f"client: {name}.{method} has to take ({', '.join(parameters)})"


def _takes(function: Any, *arguments: str) -> bool:
    """Return whether a function accepts this number of positional arguments."""
    try:
        inspect.signature(function).bind(*arguments)
    except TypeError:
        return False
    except ValueError:  # some functions in C have no signature
        return True
    return True


def load_store(path: Path | str) -> Store:
    """Return the store ``FILE.py:NAME`` or ``module:NAME``, or the only one of ``FILE.py``.

    Raises:
        StoreError: the file cannot be run, or has no store, or several.
    """
    # This completes the messages "FILE has no ..." and "FILE is not a ...".
    noun = "store: write one, as STORE = Store(members=..., client=...)"
    try:
        store = load(str(path), noun, lambda value: isinstance(value, Store), afresh=True)
    except CannotLoad as problem:
        raise StoreError(str(problem)) from problem
    if not isinstance(store, Store):
        raise StoreError(f"{path} is not a {noun}")
    return store
