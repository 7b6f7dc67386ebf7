"""The reflector: lists and watches a resource to keep a store up to date.

Theory of operation
===================

A list returns the objects at a revision; a watch from that revision delivers every change after it.
A watch that ends or breaks is resumed from its last revision, so nothing is read twice. Only if the
apiserver no longer has the changes since then (410 Expired), or fails, there is a new list. So

* the store only contains states that the resource had, and never goes back to an earlier one;
* when the resource no longer changes, the store becomes equal to it, whatever has happened before.

The first list accepts any state, later ones accept any that is not older than the store. If that is
impossible, because it is compacted, no replica has reached it, or no watch can begin there, the
most recent state is listed. Repeated lists are delayed with exponential backoff, because they are
expensive.

With `ClientConfig.client_go` the same backoff delays a watch that is refused, and a lost connection
leads to a new list. After an apiserver was down for a minute, the pauses are 30 to 60 s long, and
two of them pass: one until the next watch, which is too old by then, and one until the list.

Source: client-go ``tools/cache/reflector.go``, `RunWithContext`, `watch` and
`isWatchErrorRetriable`.
"""

from collections.abc import Sequence
from typing import Final, NoReturn, Protocol

import attrs

from kactors.api.errors import (
    TOO_LARGE_RESOURCE_VERSION,
    ApiError,
    Expired,
    ServiceUnavailable,
    Timeout,
    TooManyRequests,
)
from kactors.api.features import enabled
from kactors.api.fields import FieldSelector
from kactors.api.labels import LabelSelector
from kactors.api.objects import Object
from kactors.client.errors import ClientError, ConnectionLost, WatchBroken, WatchRefused
from kactors.client.rate_limiter import Backoff
from kactors.client.resource_client import ObjectList, ResourceClient
from kactors.client.session import RETRIES_MAX
from kactors.client.watch import BOOKMARK, WatchEvent
from kactors.interpreter import classes
from kactors.runtime import Random, current_time, sleep
from kactors.runtime.probes import declare, sometimes

_BACKOFF_FIRST: Final = 0.8
_BACKOFF_LONGEST: Final = 30.0
_BACKOFF_RESET: Final = 120.0
_WATCH_SECONDS: Final = 300
"""The timeout of a watch is between this and twice as long, so that watches do not end in step."""
_VERY_SHORT: Final = 1.0
_NOBODY_FIRST: Final = 0.1
_NOBODY_LONGEST: Final = 2.0
"""Pauses before a watch is tried again where no replica is above suspicion."""

_LISTED_AGAIN = "reflector: history was compacted, listed again"
_RESUMED = "reflector: a broken watch was taken up again"
_SET_BACK = "reflector: no replica has the revision that is needed, listed the latest"
declare(_LISTED_AGAIN, _RESUMED, _SET_BACK)


@classes.frozen
class Selection:
    """A selection of objects of one resource; hashable.

    Attributes:
        namespace: the namespace; empty for all.
        label_selector, field_selector: as text; empty for all.
    """

    namespace: str = ""
    label_selector: str = attrs.field(default="", converter=str)
    field_selector: str = attrs.field(default="", converter=str)

    @classmethod
    def of(
        cls,
        namespace: str = "",
        label_selector: LabelSelector | str = "",
        field_selector: FieldSelector | str = "",
    ) -> "Selection":
        """Return the selection of selectors in either form."""
        return cls(namespace, str(label_selector), str(field_selector))


class Store(Protocol):
    """The store that a reflector keeps up to date."""

    def replace(self, objects: Sequence[Object]) -> None:
        """Replace the contents of the store by these objects."""
        ...

    def apply(self, event: WatchEvent) -> None:
        """Apply one watch event; bookmarks are not passed on."""
        ...


class Reflector:
    """Keeps one store up to date with a selection of one resource's objects.

    Args:
        store: the store that is kept up to date.
        random: its own random number generator.

    Attributes:
        revision: the revision up to which the store contains all changes; 0 before the first list.
        problem: the latest error; None if there is none.
    """

    def __init__(
        self, client: ResourceClient, selection: Selection, store: Store, random: Random
    ) -> None:
        self.revision = 0
        self.problem: Exception | None = None
        self.lists = 0
        self._client = client
        self._selection = selection
        self._store = store
        self._random = random
        periodic = client.config.client_go and enabled("PeriodicBackoffReset", client.config.minor)
        self._backoff = Backoff(
            random, _BACKOFF_FIRST, _BACKOFF_LONGEST, reset_after=_BACKOFF_RESET, periodic=periodic
        )
        self._nobody = Backoff(random, _NOBODY_FIRST, _NOBODY_LONGEST, reset_after=_BACKOFF_FIRST)
        self._latest = False  # whether only the most recent state will do

    async def run(self) -> NoReturn:
        """List and watch until cancelled."""
        while True:
            try:
                await self._list_and_replace()
                await self._watch()
            except (ApiError, ClientError) as problem:
                self.problem = problem
            await sleep(self._backoff.next())

    async def _list_and_replace(self) -> None:
        try:
            # The first list, with revision 0, may be arbitrarily old, as client-go's: a restarted
            # component can go back in time (https://github.com/kubernetes/kubernetes/issues/59848).
            listed = await self._request_list(None if self._latest else self.revision)
        except (Expired, Timeout) as problem:
            if self._latest or not _out_of_reach(problem):
                raise
            sometimes(_SET_BACK)
            listed = await self._request_list(None)
        self._latest = False
        self.lists += 1
        self._store.replace(listed.items)
        self.revision = listed.revision
        self.problem = None

    async def _request_list(self, revision: int | None) -> ObjectList:
        return await self._client.list_shared(
            self._selection.namespace,
            label_selector=self._selection.label_selector,
            field_selector=self._selection.field_selector,
            revision=revision,
        )

    async def _watch(self) -> None:
        """Watch until the history that is needed is gone; any other error is passed on."""
        listed, config = self.revision, self._client.config
        refusals = retries = 0
        while True:
            began, before = current_time(), self.revision
            try:
                await self._follow()
            except Expired as problem:
                sometimes(_LISTED_AGAIN)
                self.problem = problem
                # If not even a watch from the list can be had, the same list is of no use again.
                self._latest = self.revision == listed
                return
            except (WatchBroken, ServiceUnavailable) as problem:
                self.problem = problem
                if config.client_go and isinstance(problem, ConnectionLost):
                    return
                refusals = refusals + 1 if isinstance(problem, WatchRefused) else 0
                if config.client_go and refusals >= len(config.replicas):
                    refusals = 0
                    await sleep(self._backoff.next())
                elif self._client.nobody_serves():
                    wanted = problem.retry_after_s if isinstance(problem, ApiError) else 0
                    await sleep(wanted if config.client_go and wanted else self._nobody.next())
                sometimes(_RESUMED)
                continue
            except TooManyRequests as problem:
                self.problem = problem
                # ``Request.Watch`` obeys ``Retry-After`` ten times before the reflector backs off.
                retries = (retries + 1) % (RETRIES_MAX + 1)
                await sleep((retries and problem.retry_after_s) or self._backoff.next())
                continue
            retries = 0
            if current_time() - began < _VERY_SHORT and self.revision == before:
                await sleep(self._backoff.next())

    async def _follow(self) -> None:
        """Read one watch to its end."""
        watch = self._client.watch(
            self._selection.namespace,
            label_selector=self._selection.label_selector,
            field_selector=self._selection.field_selector,
            revision=self.revision,
            timeout_seconds=_WATCH_SECONDS + self._random.below(_WATCH_SECONDS),
        )
        async with watch:
            while (events := await watch.receive()) is not None:
                self.problem = None
                for event in events:
                    if event.type != BOOKMARK:
                        self._store.apply(event)
                    self.revision = event.revision


def _out_of_reach(problem: ApiError) -> bool:
    """Return whether the requested revision is compacted, or unknown to every replica."""
    return isinstance(problem, Expired) or problem.has_cause(TOO_LARGE_RESOURCE_VERSION)
