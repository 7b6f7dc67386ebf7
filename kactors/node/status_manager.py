"""The status manager: writes the pods' latest statuses to the apiservers.

Each status is stored here until an apiserver has accepted it. A later status replaces an earlier
one that was not sent yet, so after an outage each pod needs one request. Writes that have
failed, and statuses that others have changed, wait for the manager's pass every ten seconds.

Source: kubernetes pkg/kubelet/status/status_manager.go.
"""

from collections.abc import Callable
from math import inf
from typing import Final, NoReturn

from kactors.api.errors import ApiError, Conflict, NotFound
from kactors.api.meta import (
    annotations_of,
    get_condition,
    is_being_deleted,
    name_of,
    namespace_of,
    uid_of,
)
from kactors.api.objects import Object
from kactors.client.errors import ClientError
from kactors.client.rest import Client
from kactors.interpreter import classes
from kactors.node.pods.conditions import OWN_CONDITIONS
from kactors.node.pods.resize import RESIZE_CONDITIONS
from kactors.node.pods.status import STATUSES, TERMINATED_BY_KUBELET, is_terminal
from kactors.node.static_pods import MIRROR, SOURCE
from kactors.node.timings import Ticker
from kactors.runtime import Event, current_time, move_on_after

RETRY_SECONDS: Final = 10.0
_MIRROR_SECONDS: Final = 1.0
_GIVEN_UP: Final = (NotFound, Conflict)
#: Merged by their items, in a patch: removed items would stay.
_MERGED: Final = ("podIPs", "hostIPs")
_OF_ADMITTED: Final = (*STATUSES, *_MERGED, "podIP", "hostIP")
_EXPLANATIONS: Final = ("reason", "message")


@classes.define
class _StatusEntry:
    pod: Object
    status: Object
    version: int = 1
    sent: int = 0
    over: bool = False  # nothing of it runs, nothing is mounted
    retry_at: float = 0.0
    pending_until: float = 0.0
    delete_at: float = 0.0
    written: Object | None = None  # the status of the latest write, which the watch may lack
    is_in_doubt: bool = False  # that write has not been confirmed


def covers(known: Object, status: Object) -> bool:
    """Return whether a pod's status in the apiserver contains all of ``status``."""
    for name, value in status.items():
        if name == "conditions":
            for condition in value:
                old = get_condition({"status": known}, condition["type"])
                if old is None or any(
                    (old.get(key) or None) != (condition.get(key) or None)
                    for key in (*condition, *_EXPLANATIONS)
                ):
                    return False
        elif known.get(name) != value:
            return False
    return not _dropped_conditions(known, status)


def _dropped_conditions(known: Object, status: Object) -> list[str]:
    """Return the conditions to remove, such as those of a finished resize or a rejected pod."""
    return [
        kind
        for kind in (*OWN_CONDITIONS, *RESIZE_CONDITIONS)
        if get_condition({"status": known}, kind) and not get_condition({"status": status}, kind)
    ]


def said_of(known: Object, status: Object, written: Object | None = None) -> Object:
    """Return the patch that changes a pod's ``known`` or last ``written`` status to ``status``.

    It has only conditions that the kubelet owns. Addresses of an earlier life of the node, and
    outdated reasons, are removed. Source: upstream makes its patch from
    both statuses (``pkg/util/pod.PatchPodStatus``).
    """
    merged = dict(status)
    if "containerStatuses" not in status:  # the pod was rejected, perhaps after a reboot
        merged = {**{name: None for name in _OF_ADMITTED if name in known}, **status}
    for name in _MERGED:
        if merged.get(name):
            merged[name] = [{"$patch": "replace"}, *merged[name]]
    merged["conditions"] = [
        {"$patch": "delete", "type": kind} for kind in _dropped_conditions(known, status)
    ]
    for condition in status["conditions"]:
        own = condition["type"] in (*OWN_CONDITIONS, *RESIZE_CONDITIONS)
        old = get_condition({"status": known}, condition["type"]) or {}
        newer = get_condition({"status": written or {}}, condition["type"]) or {}
        if own or condition.get("reason") == TERMINATED_BY_KUBELET:
            gone = {key: None for key in _EXPLANATIONS if key in old or key in newer}
            merged["conditions"].append({**gone, **condition})
    return merged


class StatusManager:
    """Stores the statuses of a node's pods, and sends them to the apiservers.

    Args:
        current: returns the latest known pod for a uid.
        pending_seconds: the time for which a new pod's status is not sent while it is Pending.
        phase: the time of any one of the passes.
        relists: the times at which the kubelet lists containers. A pod that has ended is deleted
            after the next one; without them, at once.
    """

    def __init__(
        self,
        client: Client,
        current: Callable[[str], Object | None],
        pending_seconds: float = 0.0,
        phase: float = 0.0,
        relists: Ticker | None = None,
    ) -> None:
        self._passes = Ticker(RETRY_SECONDS, phase)
        self._relists = relists
        self._next_pass = inf  # while a write is under way: the first pass after its start
        self._overdue_until = -inf
        self._pending_seconds = pending_seconds
        self._pods = client.resource("pods")
        self._current = current
        self._entries: dict[str, _StatusEntry] = {}
        self._dirty: dict[str, None] = {}
        self._more = Event()

    def get(self, pod: Object) -> Object:
        """Return the latest status of a pod: the stored one, or else that in ``pod``."""
        entry = self._entries.get(uid_of(pod))
        return entry.status if entry is not None else pod.get("status") or {}

    def set(self, pod: Object, status: Object, *, over: bool = False) -> None:
        """Set the status of a pod.

        Args:
            status: the new status; the phase of an ended pod must not change.
            over: whether nothing of the pod is left on this node, so that it may be deleted.
        """
        uid = uid_of(pod)
        entry = self._entries.get(uid)
        if entry is None:
            entry = self._entries[uid] = _StatusEntry(pod, status, over=over)
        else:
            phase = entry.status.get("phase")
            assert not is_terminal(entry.status) or status["phase"] == phase, (
                f"{name_of(pod)} was {phase} and cannot be {status['phase']} any more"
            )
            over = over or entry.over
            entry.pod = pod
            if status == entry.status and over == entry.over:
                return
            entry.status, entry.over = status, over
            entry.version += 1
            entry.retry_at = 0.0
        if over and self._relists is not None and not entry.delete_at:
            entry.delete_at = self._relists.after(current_time())
        if self._pending_seconds and not (entry.sent or over) and status["phase"] == "Pending":
            entry.pending_until = entry.pending_until or current_time() + self._pending_seconds
            entry.retry_at = entry.pending_until
        self._mark_dirty(uid)

    def refresh(self, pod: Object, uid: str = "") -> None:
        """Process a change of the pod in the API, after which its deletion may be due.

        If another component has changed the status there, such as to not ready because the node
        was silent, the kubelet's status is sent again with the next pass.
        Source: ``needsReconcile``.

        Args:
            uid: the uid of the static pod, if ``pod`` is a mirror pod.
        """
        entry = self._entries.get(uid or uid_of(pod))
        if entry is None:
            return
        entry.pod = pod
        if entry.over and is_being_deleted(pod):
            self._mark_dirty(uid or uid_of(pod))
        # The node controller marks pods as unready while their node is silent. They would stay so,
        # because the kubelet's own status has not changed.
        elif entry.sent == entry.version and not covers(pod.get("status") or {}, entry.status):
            entry.version += 1
            entry.retry_at = self._reconcile_at()
            self._mark_dirty(uid or uid_of(pod))

    def _reconcile_at(self) -> float:
        """Return the time of the next pass, which is now if a write has held one up.

        Upstream's watch and writes share a connection, and so resume together after a partition.
        Here the watch may be later than the write, so an overdue pass lasts until the next one.
        """
        now = current_time()
        is_overdue = self._next_pass <= now or now < self._overdue_until
        return now if is_overdue else self._passes.after(now)

    def forget(self, uid: str) -> None:
        """Remove a pod that was deleted from the API."""
        self._entries.pop(uid, None)
        self._dirty.pop(uid, None)

    @property
    def unsent(self) -> int:
        """The number of pods whose latest status was not written yet."""
        return len(self._dirty)

    def _mark_dirty(self, uid: str) -> None:
        self._dirty[uid] = None
        self._more.set()

    async def run(self) -> NoReturn:
        """Send the statuses until cancelled."""
        while True:
            now = current_time()
            due = [uid for uid in self._dirty if self._entries[uid].retry_at <= now]
            for uid in due:
                await self._sync(uid)
            if due:
                continue
            with move_on_after(self._seconds_until_retry(now)):
                await self._more.wait()
            self._more = Event()

    def _seconds_until_retry(self, now: float) -> float:
        times = [self._entries[uid].retry_at for uid in self._dirty]
        return max(1e-6, min(times, default=inf) - now)

    async def _sync(self, uid: str) -> None:
        """Write a pod's status to the API server."""
        entry = self._entries.get(uid)
        if entry is None:
            return
        version, over, pod = entry.version, entry.over, entry.pod
        self._next_pass = self._passes.after(current_time())
        try:
            if entry.sent < version:
                if not await self._send(uid, entry):
                    entry.retry_at = current_time() + _MIRROR_SECONDS
                    return
                entry.sent = version
            if over and is_being_deleted(self._current(uid) or entry.pod):
                if current_time() < entry.delete_at:
                    entry.retry_at = entry.delete_at
                    return
                await self._delete(entry.pod)
        except _GIVEN_UP:
            entry.sent = version  # it is gone, or another pod has its name
        except ApiError, ClientError:
            entry.retry_at = self._next_pass
            return
        finally:
            if self._next_pass <= current_time():
                self._overdue_until = self._passes.after(current_time())
            self._next_pass = inf
        if entry.version == version:
            self._dirty.pop(uid, None)
            if entry.pod is not pod and not over:  # `refresh` compares nothing during a write
                self.refresh(self._current(uid) or entry.pod, uid)

    async def _send(self, uid: str, entry: _StatusEntry) -> bool:
        """Write a status if it has changed; return False if the pod does not exist."""
        known = self._current(uid)
        if known is not None:
            annotations = annotations_of(known)
            if SOURCE in annotations and MIRROR not in annotations:
                return False  # a static pod whose mirror pod is not there yet
            trusts_watch = entry.written in (None, entry.status) and not entry.is_in_doubt
            if trusts_watch and covers(known.get("status") or {}, entry.status):
                return True
        pod = entry.pod
        new_status = said_of((known or pod).get("status") or {}, entry.status, entry.written)
        patch = {"metadata": {"uid": uid_of(known or pod)}, "status": new_status}
        entry.written, entry.is_in_doubt = entry.status, True
        await self._pods.patch(name_of(pod), patch, namespace_of(pod), subresource="status")
        entry.is_in_doubt = False
        return True

    async def _delete(self, pod: Object) -> None:
        """Delete a terminated pod from the API."""
        options = {"gracePeriodSeconds": 0, "preconditions": {"uid": uid_of(pod)}}
        await self._pods.delete(name_of(pod), namespace_of(pod), options=options)
