"""The TTL-after-finished controller: deletes finished Jobs after a delay.

Source: kubernetes pkg/controller/ttlafterfinished/ttlafterfinished_controller.go.
"""

from kactors.api.errors import NotFound
from kactors.api.meta import is_being_deleted, name_of, namespace_of, uid_of
from kactors.api.objects import Object, field
from kactors.api.times import parse_time
from kactors.controllers.job.decisions import is_finished
from kactors.controllers.object_controller import ObjectController
from kactors.controllers.pods import SECOND


def expires_at(job: Object) -> int | None:
    """Return when a Job is to be deleted, in nanoseconds since 1970; ``None`` for never.

    A Job whose condition has no time is never deleted.

    Source: ``timeLeft``.
    """
    lifetime: int | None = field(job, "spec", "ttlSecondsAfterFinished")
    if lifetime is None or is_being_deleted(job) or not is_finished(job):
        return None
    ended = next(
        condition.get("lastTransitionTime")
        for condition in job["status"]["conditions"]
        if condition["type"] in {"Complete", "Failed"} and condition["status"] == "True"
    )
    return parse_time(ended) + lifetime * SECOND if ended else None


class TTLAfterFinishedController(ObjectController):
    """Deletes Jobs with ``ttlSecondsAfterFinished``, and their pods."""

    def setup(self) -> None:
        """Watch Jobs."""
        self.jobs = self.reconciles("jobs").lister

    async def reconcile(self, key: str) -> float | None:
        """Delete a Job if its TTL has expired; otherwise return the seconds until then."""
        job = self.jobs.get_by_key(key)
        if job is None:
            return None
        if (wait := self._seconds_until_expiry(job)) is None or wait > 0:
            return wait
        jobs = self.client.resource("jobs")
        try:  # the cache may not show a longer lifetime yet
            latest = await jobs.get(name_of(job), namespace_of(job))
            if (wait := self._seconds_until_expiry(latest)) is None or wait > 0:
                return wait
            options = {
                "propagationPolicy": "Foreground",
                "preconditions": {"uid": uid_of(latest)},
            }
            await jobs.delete(name_of(job), namespace_of(job), options=options)
        except NotFound:
            pass
        return None

    def _seconds_until_expiry(self, job: Object) -> float | None:
        expires = expires_at(job)
        return None if expires is None else max(0.0, (expires - self.now_ns()) / SECOND)
