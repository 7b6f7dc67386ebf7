"""The fragments in which a stream carries a large response of a watch.

Source: ``server/etcdserver/api/v3rpc/watch.go`` of etcd.
"""

from collections.abc import Iterator

from kactors.etcd.messages.watch import Event, WatchResponse

#: Speaks for all watches of a stream, or for one that was not created.
NO_WATCH_ID = -1


def fragments(
    response: WatchResponse, bytes_max: int, events_max: int | None = None
) -> Iterator[WatchResponse]:
    """Split a response into several within the given limits, each with at least one event.

    All but the last have ``fragment`` set.
    """
    events = response.events
    begin = size = 0
    for index, event in enumerate(events):
        more = _event_bytes(event)
        if index > begin and (size + more > bytes_max or index - begin == events_max):
            yield _response_fragment(response, events[begin:index], is_last=False)
            begin, size = index, 0
        size += more
    yield _response_fragment(response, events[begin:], is_last=True) if begin else response


def _response_fragment(
    response: WatchResponse, events: tuple[Event, ...], *, is_last: bool
) -> WatchResponse:
    return WatchResponse(
        response.header,
        response.watch_id,
        created=response.created,
        canceled=response.canceled and is_last,
        compact_revision=response.compact_revision,
        cancel_reason=response.cancel_reason,
        fragment=not is_last,
        events=events,
    )


def _event_bytes(event: Event) -> int:
    before = event.prev_kv
    size = len(event.kv.key) + len(event.kv.value)
    return size if before is None else size + len(before.key) + len(before.value)
