"""A sync of Argo CD with pruning: its phases and waves.

Source: argoproj/gitops-engine, pkg/sync/sync_context.go (``Sync``, ``getSyncTasks``) and
pkg/health.
"""

from collections.abc import Iterable, Sequence
from typing import Final

from kactors.api.meta import name_of
from kactors.api.objects import Object
from kactors.scenario.script.hooks import (
    SYNC_PHASES,
    by_kind,
    has_sync_option,
    is_deleted_after_failure,
    is_deleted_after_success,
    is_recreated,
    is_replaced,
    phases_of,
    sync_phases_of,
    weight_of,
)
from kactors.scenario.script.release_client import (
    AWAITED,
    Failure,
    ReleaseClient,
    has_ended,
    is_ready,
)

Wave = tuple[int, int]
"""The position of a phase in the sync, and the number of a wave in that phase."""

_PHASES: Final = tuple(SYNC_PHASES)
_SYNC: Final = _PHASES.index("Sync")


def waves_of(obj: Object) -> list[Wave]:
    """Return the waves in which a sync applies an object, in their order."""
    return [(_PHASES.index(phase), weight_of(obj)) for phase in sync_phases_of(obj)]


def by_wave(objects: Iterable[Object]) -> dict[Wave, list[Object]]:
    """Return the objects of each wave, in the order in which they are applied."""
    waves: dict[Wave, list[Object]] = {}
    for obj in by_kind(sorted(objects, key=name_of)):
        for wave in waves_of(obj):
            waves.setdefault(wave, []).append(obj)
    return waves


async def sync(release: ReleaseClient) -> None:
    """Apply each wave of a release once the previous one is healthy."""
    await release.prepare()
    applied = by_wave(release.manifests)
    pruned = _pruned_by_wave(release.dropped(), applied)
    waves, is_deleted = sorted({*applied, *pruned}), is_deleted_after_success
    for wave in waves:
        for obj in pruned.get(wave, ()):
            await release.prune(obj)
        phase = f"{SYNC_PHASES[_PHASES[wave[0]]]}-{release.action}"
        objects = [obj for obj in applied.get(wave, ()) if await _apply(release, obj, phase)]
        await _await_health(
            release, [o for o in objects if wave != waves[-1] or phases_of(o)], phase
        )
        if release.failures and not release.keep_going:
            is_deleted = is_deleted_after_failure
            break
    # Unlike Helm, Argo CD keeps the hooks of all phases until the end.
    for hook in filter(is_deleted, filter(phases_of, release.manifests)):
        await release.delete(hook)


def _pruned_by_wave(objects: Sequence[Object], applied: Iterable[Wave]) -> dict[Wave, list[Object]]:
    """Return the objects that each wave deletes, in the reverse order of their creation."""
    numbers = sorted(set(map(weight_of, objects)))
    mirrored = dict(zip(numbers, reversed(numbers), strict=True))
    last = 1 + max([0, *numbers, *(number for phase, number in applied if phase == _SYNC)])
    waves: dict[Wave, list[Object]] = {}
    for obj in objects:
        number = last if has_sync_option(obj, "PruneLast=true") else mirrored[weight_of(obj)]
        waves.setdefault((_SYNC, number), []).append(obj)
    return waves


async def _apply(release: ReleaseClient, obj: Object, phase: str) -> bool:
    is_new = is_recreated(obj) or (phases_of(obj) and is_replaced(obj))
    if is_new and not await release.remove(obj):
        await release.fail(Failure("hook", phase, obj, "its previous copy cannot be deleted"))
        return False
    return await release.write(obj, phase)


async def _await_health(release: ReleaseClient, objects: Sequence[Object], phase: str) -> None:
    awaited = [obj for obj in objects if obj["kind"] in AWAITED]
    late = await release.late(awaited, _has_settled)
    for obj in awaited:
        if obj in late:
            text = f"it is not healthy after {release.timeout_s:g} s"
        elif _runs_once(obj) and await release.has_failed(obj):
            text = "it has failed"
        else:
            continue
        is_hook = _runs_once(obj) and phases_of(obj)
        await release.fail(Failure("hook" if is_hook else "not-ready", phase, obj, text))
        if is_hook and release.keep_going:
            await release.delete(obj)


def _runs_once(obj: Object) -> bool:
    return bool(obj["kind"] == "Job" or obj["spec"].get("restartPolicy", "Always") != "Always")


def _has_settled(obj: Object | None) -> bool:
    if obj is None or _runs_once(obj):
        return has_ended(obj)
    return is_ready(obj)
