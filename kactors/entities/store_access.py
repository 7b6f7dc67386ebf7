"""Lets clients, which have no store, use that of a host: for listings, backups and restores."""

from asyncio import CancelledError
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import contextmanager
from math import inf
from typing import Final, cast

from kactors.actors.actor import Actor
from kactors.actors.errors import RequestError, text_of
from kactors.actors.handlers import serves, streams
from kactors.actors.logs import LOGGER
from kactors.actors.reference import Ref
from kactors.actors.request import Request, StreamRequest
from kactors.actors.stream_writer import StreamWriter
from kactors.entities import placement
from kactors.entities.messages import STORE, EntityConfigError, TryAgain
from kactors.entities.record import Record
from kactors.entities.replicated_store import Restore
from kactors.entities.store import (
    CALL_SECONDS,
    PAGE_ROWS_MAX,
    EntityStore,
    ManagedStore,
    Row,
    pages_of,
)
from kactors.entities.views import Views
from kactors.errors import KactorsError
from kactors.replication.errors import ClusterUnavailable
from kactors.runtime import (
    checkpoint,
    current_effective_deadline,
    current_time,
    move_on_after,
    sleep,
)
from kactors.wire import message, remote_error

_PAUSE_SECONDS: Final = 0.2
#: A short page of ids still passes over tombstones in steps of this many rows.
_SCAN_ROWS_MIN: Final = 100


@remote_error("entities.missing-method")
class MissingMethod(KactorsError):
    """A store lacks a method, so that another attempt is useless."""

    problem: str


@message("entities.keys")
class Keys:
    """The keys of entities that exist, and the key after which there may be more of their kind."""

    keys: tuple[str, ...]
    resume: str | None


@message("entities.list_keys")
class ListKeys(Request[Keys]):
    """Asks for the entities of a kind among the next ``limit`` rows after a key."""

    kind: str
    after: str
    limit: int


@message("entities.page")
class Page:
    """A part of a backup: the data of rows by their keys."""

    rows: dict[str, bytes]


@message("entities.export")
class Export(StreamRequest[Page]):
    """Asks for the floor and then for all rows, as of one instant."""


class StoreAccess(Actor):
    """Calls the store of its region for clients.

    Args:
        factory: that of the store, by which `kactors.actors.asyncio_use` finds out whether this
            actor needs an asyncio loop.
    """

    def __init__(self, store: EntityStore, *, factory: object = None) -> None:
        del factory
        self._store = store

    @serves
    async def list_keys(self, request: ListKeys) -> Keys:
        """Look at one page of rows."""
        with self._using("scan") as store:
            page = await store.scan(request.after, min(request.limit, PAGE_ROWS_MAX))
            rows = [row for row in page if placement.kind_of(row.key) == request.kind]
            keys = tuple(row.key for row in rows if _may_exist(row))
            has_more = page and page[-1].key < f"{request.kind};"  # which follows the colon
            return Keys(keys, page[-1].key if has_more else None)

    @streams
    async def export(self, _: Export, out: StreamWriter[Page]) -> None:
        """Send the rows as fast as the client takes them."""

        async def write(rows: Sequence[Row]) -> None:
            for page in pages_of(rows):
                await out.send(Page({row.key: row.data for row in page}))
                await checkpoint()

        with self._using("export") as store:
            await store.export(write)

    @serves
    async def restore(self, step: Restore) -> bool:
        """Take one step of a restore."""
        with self._using("restore") as store:
            return bool(await store.restore(step.backup, step.floor, step.rows))

    @contextmanager
    def _using(self, method: str) -> Iterator[ManagedStore]:
        """Yield the store, and turn every failure into an answer."""
        if not hasattr(self._store, method):
            raise MissingMethod(
                f"{type(self._store).__name__} has no method {method}: implement it as "
                "kactors.entities.ManagedStore describes"
            )
        try:
            yield cast("ManagedStore", self._store)
        except TryAgain:
            raise
        except (Exception, CancelledError) as error:
            if isinstance(error, CancelledError) and current_effective_deadline() == -inf:
                raise  # the client has given up, or the host is stopping
            raise TryAgain(f"its store has failed: {text_of(error)}") from error


def _may_exist(row: Row) -> bool:
    """Return False for a deleted entity; a record that cannot be read must not end a listing."""
    try:
        return Record.decode(row.data).exists
    except TryAgain:
        return True


class StoreHosts:
    """Asks one host after another for its store, and stays with one that answers.

    Args:
        timeout: the seconds for which each step is tried.
    """

    def __init__(self, views: Views, timeout: float) -> None:
        self._views = views
        self._timeout = timeout
        self._untried: list[str] = []

    async def request[ResultT](self, request: Request[ResultT]) -> ResultT:
        """Return the answer to a request that may be repeated; see `call`."""
        return await self.call(lambda access, seconds: access.request(request, timeout=seconds))

    async def call[ResultT](self, attempt: Callable[[Ref, float], Awaitable[ResultT]]) -> ResultT:
        """Repeat an attempt, which gets a `StoreAccess` and the seconds to wait for an answer.

        Raises:
            ClusterUnavailable: no attempt has succeeded in time.
            EntityConfigError: the store lacks the method.
        """
        views, deadline = self._views, current_time() + self._timeout
        problems: dict[str, str] = {}
        while (seconds := min(deadline - current_time(), CALL_SECONDS)) > 0:
            if not self._untried:
                with move_on_after(seconds):
                    await views.refresh()
                self._untried = [member.host for member in views.placement.view.members]
            else:
                host, began = self._untried[-1], current_time()
                access = views.system.ref(placement.address_of(host, STORE))
                try:
                    return await attempt(access, seconds)
                except MissingMethod as error:
                    raise EntityConfigError(error.problem) from None
                except (TryAgain, RequestError) as error:
                    problems[self._untried.pop()] = f"{host}: {error}"
                # A long backup that breaks off must leave time for another attempt.
                deadline += max(0, current_time() - began - seconds)
            if not self._untried:
                await sleep(_PAUSE_SECONDS)
        reasons = "; ".join(problems.values()) or views.problem or "no host is known"
        raise ClusterUnavailable(
            f"no answer from the store within {self._timeout:g} s ({reasons})."
        )


async def list_ids(
    views: Views, kind: str, after: str | None, limit: int, timeout: float
) -> list[str]:
    """Return the ids that follow one in the order of their keys; see `EntityClient.ids`."""
    if type(limit) is not int or limit < 1:
        raise EntityConfigError(f"limit is {limit!r}: give a whole number of at least 1")
    hosts = StoreHosts(views, timeout)
    keys: list[str] = []
    # The empty id has the key "Kind:". This one comes just before it, and after the kind "Kind9".
    resume: str | None = f"{kind}9\U0010ffff" if after is None else placement.key_of(kind, after)
    while resume is not None and len(keys) < limit:
        rows = min(max(limit - len(keys), _SCAN_ROWS_MIN), PAGE_ROWS_MAX)
        page = await hosts.request(ListKeys(kind, resume, rows))
        keys += page.keys
        resume = page.resume
    if not keys and after is None and views.placement.owner(f"{kind}:") is None:
        LOGGER.warning("the kind %s has no ids, and no host runs it: check its name", kind)
    return [placement.id_of(key) for key in keys[:limit]]
