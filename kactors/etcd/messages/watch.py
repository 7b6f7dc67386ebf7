"""The messages about watches."""

from enum import IntEnum

from kactors.actors.request import Request, StreamRequest
from kactors.etcd.messages.kv import Header, KeyValue
from kactors.wire import message


class EventType(IntEnum):
    """The type of an event: a put or a deletion."""

    PUT = 0
    DELETE = 1


@message("etcd.event")
class Event:
    """One change of a key.

    Attributes:
        kv: the new version; for a deletion only ``key`` and ``mod_revision`` are set.
        prev_kv: the previous version, if it was requested, existed, and is not compacted.
    """

    type: EventType
    kv: KeyValue
    prev_kv: KeyValue | None = None

    @property
    def is_create(self) -> bool:
        """True if the change has created the key."""
        return self.kv.version == 1


@message("etcd.watch")
class Watch(StreamRequest["WatchResponse"]):
    """Watch the changes of keys, beginning at a revision.

    The first response has ``created`` set. Events are sorted by revision, and those of one revision
    are delivered together.

    Attributes:
        key: the first key, or the only one if ``range_end`` is empty. An empty key is the start of
            the key space.
        range_end: as in `Range`.
        start_revision: the first revision to report, which may be in the future; 0 for the next
            one.
        progress_notify: whether to send progress responses regularly while no key changes. Such a
            response has no events, and all events up to the revision in its header were delivered.
        no_put: whether to omit puts.
        no_delete: whether to omit deletions.
        prev_kv: whether to include the previous version in each event.
        watch_id: the ID of the watch on its stream; 0 to let the member choose.
        fragment: whether large responses may be split, even within a revision.
        report_synced: whether to send a progress response when the watch has caught up.
    """

    key: bytes
    range_end: bytes = b""
    start_revision: int = 0
    progress_notify: bool = False
    no_put: bool = False
    no_delete: bool = False
    prev_kv: bool = False
    watch_id: int = 0
    fragment: bool = False
    report_synced: bool = False


@message("etcd.watch_cancel")
class WatchCancel:
    """Cancel one watch of a stream."""

    watch_id: int


@message("etcd.watch_progress")
class WatchProgress(Request["WatchResponse"]):
    """Request the progress of all watches on a stream; answered after all have caught up."""


@message("etcd.watch_response", shared=True)
class WatchResponse:
    """A response of a watch: events, or a change of its state.

    Attributes:
        header: contains the revision up to which the watch is complete.
        watch_id: the ID of the watch; -1 for all watches of a stream, or one that was not created.
        created: whether the watch was created.
        canceled: whether the watch has ended; no further response follows.
        compact_revision: if not 0, the watch has ended because its next revision was compacted;
            this is the first revision that can be watched.
        cancel_reason: the reason for which the watch has ended.
        fragment: whether the next response continues the same events.
    """

    header: Header
    watch_id: int = 0
    created: bool = False
    canceled: bool = False
    compact_revision: int = 0
    cancel_reason: str = ""
    fragment: bool = False
    events: tuple[Event, ...] = ()

    @property
    def is_progress(self) -> bool:
        """True for a progress notification."""
        return not (self.events or self.created or self.canceled)
