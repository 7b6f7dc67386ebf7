"""The installation, upgrade and rollback of a release, as Helm carries them out.

tests/scenario/test_real_helm.py compares this model with the program.

Source: helm/helm 4.2, pkg/action/{install,upgrade,rollback,hooks,validate}.go and
pkg/kube/{client,statuswait}.go.
"""

from collections.abc import Sequence
from typing import Final

import attrs

from kactors.api.meta import annotations_of, is_being_deleted, labels_of, name_of, namespace_of
from kactors.api.objects import Object
from kactors.interpreter import classes
from kactors.scenario.errors import StepFailed
from kactors.scenario.manifest_files import texts_in
from kactors.scenario.manifest_rendering import RELEASE_NAME, Deployer
from kactors.scenario.script.steps import Apply, object_tuple
lazy from kactors.client.rest import Client
lazy from kactors.scenario.script.hooks import (
    applier_of,
    by_kind,
    helm_release_of,
    hooks_in_order,
    is_deleted_after_failure,
    is_deleted_after_success,
    is_replaced,
    is_synced,
    phases_of,
)
lazy from kactors.scenario.script.release_client import (
    AWAITED,
    NAMED_BY_PODS,
    Failure,
    ReleaseClient,
    has_ended,
    is_ready,
    key_of,
)
lazy from kactors.scenario.script.sync import sync

_RELEASE_NAMESPACE: Final = "meta.helm.sh/release-namespace"
_MANAGED_BY: Final = "app.kubernetes.io/managed-by"
_DEFINITION: Final = "CustomResourceDefinition"


class HelmFailed(StepFailed):
    """Helm has given up; ``failures`` has the reasons."""

    def __init__(self, failures: Sequence[Failure]) -> None:
        texts = (f"{f.phase}: {f.obj['kind']} {name_of(f.obj)}: {f.text}" for f in failures)
        super().__init__("; ".join(texts))
        self.failures = failures


@classes.frozen(repr=False)
class HelmUpgrade(Apply):
    """``helm upgrade --install --wait``: run hooks, change and delete objects, and wait for them.

    Attributes:
        manifests: the objects of the release, with its hooks.
        server_side: whether to apply the objects as Helm 4 does, instead of a three-way merge.
        previous: the objects of the installed release; without any, the release is installed.
            Unlike Helm, an upgrade keeps a CRD whose template has left the chart.
        rollback: whether this is ``helm rollback``, which has hooks of its own.
        wait: whether to wait until the workloads are ready and the PVCs bound. Unlike Helm 4, it
            waits neither for ``minReadySeconds`` nor for a DaemonSet with ``OnDelete``.
        timeout_s: how long each hook may take, and the workloads; ``patience_s`` limits the sum.
        keep_going: whether to go on after a failed hook or a timeout, and to fail only at the end.
            Existing objects other than hooks are then taken over, whoever owns them.
    """

    previous: tuple[Object, ...] = attrs.field(default=(), converter=object_tuple, kw_only=True)
    rollback: bool = attrs.field(default=False, kw_only=True)
    wait: bool = attrs.field(default=True, kw_only=True)
    timeout_s: float = attrs.field(default=100.0, kw_only=True)
    keep_going: bool = attrs.field(default=False, kw_only=True)

    @property
    def action(self) -> str:
        """``install``, ``upgrade`` or ``rollback``."""
        return "rollback" if self.rollback else "upgrade" if self.previous else "install"

    @property
    def summary(self) -> str:
        """The command that it stands for."""
        return "argocd app sync" if self._is_sync else f"helm {self.action}"

    @property
    def _is_sync(self) -> bool:
        return any(map(is_synced, self.manifests))

    async def perform(self, client: Client) -> None:
        """Bring the release to its new objects.

        Raises:
            HelmFailed: an object is refused, has another owner or does not become ready, or a
                hook fails.
        """
        # Of an ordinary object and a hook with the same name, the ordinary one is patched.
        previous = {key_of(obj): obj for obj in sorted(self.previous, key=phases_of, reverse=True)}
        release = ReleaseClient(
            client,
            self.manifests,
            previous,
            self.action,
            server_side=self.server_side,
            timeout_s=self.timeout_s,
            keep_going=self.keep_going,
        )
        await (sync(release) if self._is_sync else _upgrade(release, wait=self.wait))
        if release.failures:
            raise HelmFailed(release.failures)


async def _upgrade(release: ReleaseClient, *, wait: bool) -> None:
    action, keep_going = release.action, release.keep_going
    release.previous = {key: obj for key, obj in release.previous.items() if not phases_of(obj)}
    objects = by_kind(o for o in release.manifests if not phases_of(o) and o["kind"] != _DEFINITION)
    if not keep_going:
        objects = list(map(_with_owner, objects))
    await release.prepare()
    early = _before_hooks(objects, hooks_in_order(release.manifests, f"pre-{action}"))
    is_written = await _write(release, early, create=False)
    objects = [obj for obj in objects if obj not in early]
    is_adopting, foreign = await _check_ownership(release, objects)
    if (foreign and not keep_going) or not await _run_hooks(release, f"pre-{action}"):
        return
    is_new = action == "install" and not is_adopting and not keep_going
    is_written &= await _write(release, [o for o in objects if o not in foreign], create=is_new)
    if (foreign or not is_written) and (release.previous or not keep_going):
        return
    for obj in release.dropped():
        await release.prune(obj)
    if not wait or await _wait(release, objects) or keep_going:
        await _run_hooks(release, f"post-{action}")


def _before_hooks(objects: Sequence[Object], hooks: Sequence[Object]) -> list[Object]:
    """Return Flux's plain manifests, and the objects that hooks of other HelmReleases name.

    Flux reconciles each HelmRelease by itself, so only its own objects wait for its hooks.
    """
    names = [(helm_release_of(hook), set(texts_in(hook.get("spec")))) for hook in hooks]

    def is_shared(obj: Object) -> bool:
        users = {helm_release for helm_release, texts in names if name_of(obj) in texts}
        return obj["kind"] in NAMED_BY_PODS and bool(users) and helm_release_of(obj) not in users

    return [obj for obj in objects if applier_of(obj) is Deployer.FLUX or is_shared(obj)]


def _with_owner(obj: Object) -> Object:
    """Return an object with the metadata of ``setMetadataVisitor``."""
    owner = {RELEASE_NAME: "release", _RELEASE_NAMESPACE: namespace_of(obj) or "default"}
    labels, annotations = labels_of(obj) | {_MANAGED_BY: "Helm"}, owner | annotations_of(obj)
    return obj | {"metadata": obj["metadata"] | {"labels": labels, "annotations": annotations}}


def _owner_of(obj: Object) -> list[str | None]:
    names = map(annotations_of(obj).get, (RELEASE_NAME, _RELEASE_NAMESPACE))
    return [labels_of(obj).get(_MANAGED_BY), *names]


async def _check_ownership(
    release: ReleaseClient, objects: Sequence[Object]
) -> tuple[bool, list[Object]]:
    """Return whether any new object exists already, and those that cannot be adopted.

    Source: ``existingResourceConflict``, which a rollback does not call.
    """
    is_adopting, foreign = False, []
    for obj in objects:
        if key_of(obj) in release.previous or not (stored := await release.stored(obj)):
            continue
        is_adopting = True
        if release.keep_going:
            # The chart check makes up objects, whose owners in a real cluster are unknown. It also
            # reports the hooks that are in the way of a rollback with Helm 3.
            is_foreign = bool(phases_of(stored)) and not all(_owner_of(stored))
            # Flux installs and upgrades with --take-ownership.
            is_foreign &= release.action == "rollback" or not helm_release_of(obj)
        else:
            is_checked = release.action != "rollback" and obj["kind"] != "Namespace"
            is_foreign = is_checked and _owner_of(stored) != _owner_of(obj)
        if is_foreign:
            if phases_of(stored):
                text = "it exists as a hook, and cannot be imported into the release"
            else:
                text = (
                    "it exists, and cannot be imported into the release: list it in previous to "
                    "take it over"
                )
            release.failures.append(Failure("exists", release.action, obj, text))
            foreign.append(obj)
    return is_adopting, foreign


async def _write(release: ReleaseClient, objects: Sequence[Object], *, create: bool) -> bool:
    """Write objects as ``Client.Create`` or ``Client.update``; return whether all were accepted.

    Both go on after most errors, so a failed upgrade leaves a mixture of both releases.
    """
    is_written = True
    for obj in objects:
        is_restored = release.action == "rollback" and key_of(obj) not in release.previous
        if is_restored and not release.keep_going and (leftover := await release.stored(obj)):
            release.previous[key_of(obj)] = leftover  # so the patch removes all other fields
        if not await release.write(obj, release.action, create=create):
            is_written = False
            if not (create or release.keep_going or await release.stored(obj)):
                break  # an update ends at the first object that it cannot create
    return is_written


async def _wait(release: ReleaseClient, objects: Sequence[Object]) -> bool:
    """Wait as ``statusWaiter.Wait``, for which a Job need not end, but must not have failed."""
    jobs = [obj for obj in objects if obj["kind"] == "Job"]
    awaited = [obj for obj in objects if obj["kind"] in AWAITED and obj["kind"] != "Job"]
    late = await release.late(awaited, _is_current)
    failed = [job for job in jobs if await release.has_failed(job)]
    for obj in (late or failed)[:1]:
        text = f"it is not ready after {release.timeout_s:g} s" if late else "it has failed"
        release.failures.append(Failure("not-ready", release.action, obj, text))
    return not late and not failed


def _is_current(obj: Object | None) -> bool:
    return obj is not None and not is_being_deleted(obj) and is_ready(obj)


async def _run_hooks(release: ReleaseClient, phase: str) -> bool:
    """Run the hooks of a phase one after another, as ``execHook``; return whether to go on."""
    succeeded, may_go_on = [], True
    for hook in hooks_in_order(release.manifests, phase):
        is_created = await _create_hook(release, hook, phase)
        if is_created and await _await_hook(release, hook, phase):
            succeeded.append(hook)
            continue
        may_go_on = release.keep_going
        if not is_created and not may_go_on:
            return False  # without a look at any delete policy
        is_in_the_way = may_go_on and hook["kind"] in {"Job", "Pod"}
        if is_in_the_way or is_deleted_after_failure(hook):
            await release.delete(hook)
        if not may_go_on:
            break
    for hook in filter(is_deleted_after_success, succeeded[::-1] if may_go_on else succeeded):
        if release.keep_going:
            await release.delete(hook)
        elif not await release.remove(hook):
            await release.fail(Failure("hook", phase, hook, "it cannot be deleted"))
            return False
    return may_go_on


async def _create_hook(release: ReleaseClient, hook: Object, phase: str) -> bool:
    if is_replaced(hook) and not await release.remove(hook):
        await release.fail(Failure("hook", phase, hook, "its previous copy cannot be deleted"))
        return False
    return await release.write(hook, phase, create=hook["kind"] != _DEFINITION)


async def _await_hook(release: ReleaseClient, hook: Object, phase: str) -> bool:
    if hook["kind"] not in {"Job", "Pod"}:
        return True
    if await release.late([hook], has_ended):
        text = f"it has not ended after {release.timeout_s:g} s"
    elif await release.has_failed(hook):
        text = "it has failed"
    else:
        return True
    await release.fail(Failure("hook", phase, hook, text))
    return False
