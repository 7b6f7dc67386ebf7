"""The back-off between attempts to start a container or to pull an image.

Source: client-go util/flowcontrol/backoff.go, as the kubelet uses it.
"""

from math import inf
from typing import Final

import attrs

from kactors.api.meta import uid_of
from kactors.api.objects import Object
from kactors.interpreter import classes
from kactors.runtime import Random

FIRST_SECONDS: Final = 10.0
MAX_SECONDS: Final = 300.0
RESYNC_SECONDS: Final = 60.0
_JITTER: Final = 0.5


@classes.define
class _BackOffEntry:
    seconds: float
    updated: float


@classes.define
class BackOff:
    """Delays by key: from 10 s, doubled up to 5 min, and reset after 10 min without failure.

    The first failure of a key causes no delay.

    Attributes:
        first, longest: seconds.
    """

    first: float = FIRST_SECONDS
    longest: float = MAX_SECONDS
    _entries: dict[str, _BackOffEntry] = attrs.field(factory=dict, init=False)

    def left(self, key: str, since: float, now: float) -> float:
        """Return the remaining seconds of the delay; 0 if it is over.

        Args:
            key: the container or image.
            since: the time of the last failure.
            now: the present time on the same clock.
        """
        entry = self._entries.get(key)
        if entry is None or self._is_expired(entry, since):
            return 0.0
        return max(0.0, since + entry.seconds - now)

    def next(self, key: str, since: float, now: float) -> None:
        """Record another attempt after the failure at ``since``."""
        entry = self._entries.get(key)
        if entry is None or self._is_expired(entry, since):
            self._entries[key] = _BackOffEntry(self.first, now)
        else:
            entry.seconds = min(2 * entry.seconds, self.longest)
            entry.updated = now

    def seconds(self, key: str) -> float:
        """Return the present delay of a key; 0 if it has none."""
        entry = self._entries.get(key)
        return 0.0 if entry is None else entry.seconds

    def forget(self, prefix: str) -> None:
        """Remove all keys with a prefix, because their pod is gone."""
        for key in [key for key in self._entries if key.startswith(prefix)]:
            del self._entries[key]

    def _is_expired(self, entry: _BackOffEntry, since: float) -> bool:
        return since - entry.updated > 2 * self.longest


def backoff_key(pod: Object, container: Object) -> str:
    """Return the key under which the restarts of a container are delayed.

    A container with another image or other resources has not failed yet.

    Source: kubernetes pkg/kubelet/kuberuntime/helpers.go (GetBackoffKey).
    """
    resources = container.get("resources") or {}
    amounts = (
        f"{kind}.{name}={amount}"
        for kind in ("limits", "requests")
        for name, amount in sorted((resources.get(kind) or {}).items())
    )
    return "/".join((uid_of(pod), container["name"], container["image"], *amounts))


def seconds_to_retry(seconds: float, random: Random) -> float:
    """Return the seconds until a kubelet syncs a pod again, if it means to wait for ``seconds``.

    It waits for at most a minute, adds jitter, and looks for pods that are due once a second.

    Source: kubernetes pkg/kubelet/pod_workers.go (completeWork), kubelet.go (syncLoop).
    """
    return min(seconds, RESYNC_SECONDS) * (1 + _JITTER * random.random()) + random.random()


def seconds_to_sync(left: float, random: Random, interval: float = inf) -> float:
    """Return the seconds until the first check of a waiting pod after the end of its delay.

    A kubelet checks pods at intervals with jitter, so the result is usually later than the end of
    the delay.

    Args:
        random: adds jitter.
        interval: the interval of periodic checks.

    Source: kubernetes pkg/kubelet/pod_workers.go (completeWork).
    """
    total = 0.0
    while total < left:
        pause = interval if interval < inf else min(left - total, RESYNC_SECONDS)
        total += pause * (1 + _JITTER * random.random())
    return total
