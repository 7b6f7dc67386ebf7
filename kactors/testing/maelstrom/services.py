"""The services that Maelstrom offers to nodes: key-value stores and a timestamp oracle.

A service answers one request after the other. `SERVICES` contains them by the names that nodes use.
``seq-kv`` and ``lww-kv`` return older states where their consistency model allows it.
"""

import json
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Callable, Mapping
from typing import Any, Final

from kactors.actors import Actor, Address, handles
from kactors.runtime import Random
from kactors.testing.maelstrom.messages import Line, line_of

Body = dict[str, Any]
_HISTORY: Final = 32
_ABSENT: Final[Body] = {"type": "error", "code": 20, "text": "key does not exist"}


class Service(ABC):
    """Base of the services; answers requests of nodes."""

    def __init__(self, chance: Random) -> None:
        self._chance = chance

    @abstractmethod
    def answer(self, client: str, body: Body) -> Body:
        """Return the body of the response to a request."""


def _key(value: Any) -> str:
    """Return a hashable form of a JSON value."""
    return json.dumps(value, sort_keys=True)


def _unknown_request_error(body: Body) -> Body:
    return {"type": "error", "code": 10, "text": f"there is no request {body.get('type')!r} here"}


def _apply(store: Mapping[str, Any], body: Body) -> tuple[Body, dict[str, Any] | None]:
    """Return the response to a request, and the new store if it has changed."""
    key = _key(body.get("key"))
    match body.get("type"):
        case "read":
            known = {"type": "read_ok", "value": store[key]} if key in store else _ABSENT
            return known, None
        case "write":
            return {"type": "write_ok"}, {**store, key: body.get("value")}
        case "cas":
            if key not in store and not body.get("create_if_not_exists"):
                return _ABSENT, None
            if key in store and _key(store[key]) != _key(body.get("from")):
                text = f"current value {store[key]!r} is not {body.get('from')!r}"
                return {"type": "error", "code": 22, "text": text}, None
            return {"type": "cas_ok"}, {**store, key: body.get("to")}
        case _:
            return _unknown_request_error(body), None


class LinearizableStore(Service):
    """``lin-kv``: a linearizable store."""

    _store: Mapping[str, Any] = {}

    def answer(self, client: str, body: Body) -> Body:
        """Answer from the latest state."""
        del client
        answer, changed = _apply(self._store, body)
        self._store = self._store if changed is None else changed
        return answer


class SequentialStore(Service):
    """``seq-kv``: a sequentially consistent store, which may return old values."""

    def __init__(self, chance: Random) -> None:
        super().__init__(chance)
        self._states: deque[dict[str, Any]] = deque([{}], maxlen=_HISTORY)
        self._last = 0
        self._seen: dict[str, int] = {}

    def answer(self, client: str, body: Body) -> Body:
        """Answer from a random state that the client may see; changes use the latest one."""
        oldest = self._last - len(self._states) + 1
        seen = max(self._seen.get(client, 0), oldest)
        index = seen + self._chance.below(self._last - seen + 1)
        past, key = self._states[index - oldest], _key(body.get("key"))
        answer, changed = _apply(past, body)
        if changed and (key not in past or _key(past[key]) != _key(changed[key])):
            answer, changed = _apply(self._states[-1], body)
            self._states.append(changed or self._states[-1])
            self._last = index = self._last + 1
        self._seen[client] = index
        return answer


class LastWriteWinsStore(Service):
    """``lww-kv``: a store of two replicas that are merged from time to time."""

    def __init__(self, chance: Random) -> None:
        super().__init__(chance)
        self._clocks = [0, 0]
        self._replicas: list[dict[str, tuple[int, Any]]] = [{}, {}]

    def answer(self, client: str, body: Body) -> Body:
        """Merge one replica into another, and answer from a random one."""
        del client
        self._merge_replicas(self._chance.below(2), self._chance.below(2))
        index = self._chance.below(2)
        replica, clock = self._replicas[index], self._clocks[index]
        request = {name: value for name, value in body.items() if name != "create_if_not_exists"}
        answer, changed = _apply({key: value for key, (_, value) in replica.items()}, request)
        if changed is not None:
            key = _key(body.get("key"))
            replica[key] = (clock, changed[key])
            self._clocks[index] = clock + 1
        return answer

    def _merge_replicas(self, source: int, target: int) -> None:
        self._clocks[target] = max(self._clocks) if source != target else self._clocks[target]
        merged = self._replicas[target]
        for key, held in self._replicas[source].items():
            if key not in merged or merged[key][0] < held[0]:
                merged[key] = held


class TimestampOracle(Service):
    """``lin-tso``: a timestamp oracle, which returns increasing numbers."""

    _next = 0

    def answer(self, client: str, body: Body) -> Body:
        """Return the next number."""
        del client
        if body.get("type") != "ts":
            return _unknown_request_error(body)
        self._next += 1
        return {"type": "ts_ok", "ts": self._next - 1}


class ServiceActor(Actor):
    """Answers the requests that arrive on the host of a service."""

    def __init__(self, make: Callable[[Random], Service]) -> None:
        self._make = make

    async def on_start(self) -> None:
        """Start with an empty state."""
        self._service = self._make(self.random("service"))

    @handles
    def deliver(self, line: Line, sender: Address) -> None:
        """Answer one request."""
        request = json.loads(line.text)
        body = self._service.answer(request["src"], request["body"])
        body = {**body, "in_reply_to": request["body"].get("msg_id")}
        self.send(sender, Line(line_of(request["dest"], request["src"], body)))


SERVICES: Final[Mapping[str, Callable[[Random], Service]]] = {
    "lin-kv": LinearizableStore,
    "lin-tso": TimestampOracle,
    "lww-kv": LastWriteWinsStore,
    "seq-kv": SequentialStore,
}
