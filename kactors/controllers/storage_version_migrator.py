"""The storage version migrator, which has all objects of a resource written again.

After that, objects of a custom resource are stored in its present storage version, and the older
versions can be removed from its definition. Upstream has three controllers for the steps.

Source: kubernetes pkg/controller/storageversionmigrator.
"""

from contextlib import suppress
from typing import ClassVar, Final

from kactors.api.errors import ApiError, Conflict, NotFound, qualified
from kactors.api.meta import (
    generation_of,
    get_condition,
    is_true,
    name_of,
    namespace_of,
    resource_version_of,
    with_condition,
)
from kactors.api.objects import Object, field
from kactors.api.registry import REGISTRY
from kactors.api.times import format_time, parse_time
from kactors.client.resources import MERGE_PATCH, GroupVersionResource
from kactors.controllers.kinds import DEFINITIONS, defined
from kactors.controllers.object_controller import ObjectController
from kactors.controllers.pods import SECOND

MIGRATIONS: Final = "storageversionmigrations"
_RUNNING: Final = ("Running", "True", "MigrationRunning", "The migration is running")
_COMPLETED: Final = "Migration completed"
#: The time for which a migration waits for an unknown resource, whose definition may be new.
_PATIENCE_SECONDS: Final = 60
_TOO_MANY_REQUESTS, _SERVER_ERROR = 429, 500


def _target_of(migration: Object) -> str:
    target = migration["spec"]["resource"]
    return qualified(target["resource"], target["group"])


def _has_ended(migration: Object) -> bool:
    return is_true(migration, "Succeeded") or is_true(migration, "Failed")


class StorageVersionMigrator(ObjectController):
    """Executes StorageVersionMigrations, one at a time for each resource."""

    component: ClassVar[str] = "storage-version-migrator-controller"

    def setup(self) -> None:
        """Watch migrations by their resources, and the definitions of custom resources."""
        self.migrations = self.observes(MIGRATIONS, lambda obj: (_target_of(obj),)).lister
        self.definitions = self.observes(DEFINITIONS, lambda _: ()).lister

    async def reconcile(self, key: str) -> float | None:
        """Take the next step of the running, or else of the oldest, migration of a resource."""
        unfinished = [
            migration
            for migration in self.migrations.list()
            if _target_of(migration) == key
            and (is_true(migration, "Running") or not _has_ended(migration))
        ]
        if not unfinished:
            return None
        migration = min(
            unfinished,
            key=lambda obj: (
                not is_true(obj, "Running"),
                obj["metadata"]["creationTimestamp"],
                name_of(obj),
            ),
        )
        definition = self.definitions.get(key)
        if _has_ended(migration):
            if definition is not None:
                await self._finish_definition(key, succeeded=is_true(migration, "Succeeded"))
            await self._report(migration, "Running", "False", "MigrationCompleted", _COMPLETED)
        elif not is_true(migration, "Running"):
            if definition is not None:
                message = f"Migration {name_of(migration)} is running"
                await self._mark_definition(definition, "True", "MigrationRunning", message)
            await self._report(migration, *_RUNNING)
        elif (resource := _resource_of(key, definition)) is not None:
            await self._migrate(migration, resource)
        else:
            age = (self.now_ns() - parse_time(migration["metadata"]["creationTimestamp"])) / SECOND
            if age < _PATIENCE_SECONDS:
                return 5.0
            await self._fail(migration, "resource does not exist in discovery")
        return None

    async def _migrate(self, migration: Object, resource: GroupVersionResource) -> None:
        # Upstream takes the objects from the garbage collector's cache, and so may wait a minute
        # for it to catch up; a list needs no such wait.
        client = self.client.resource(resource)
        listed = await client.list()
        status = {"resourceVersion": str(listed.revision), **migration["status"]}
        migration = await self.write_status(MIGRATIONS, migration, status)
        for done, obj in enumerate(listed.items):
            patch = {"metadata": {"resourceVersion": resource_version_of(obj)}}
            try:
                # An object that was changed or deleted since the list needs no migration.
                with suppress(Conflict, NotFound):
                    await client.patch(
                        name_of(obj), patch, namespace_of(obj), content_type=MERGE_PATCH
                    )
            except ApiError as problem:
                if problem.code == _TOO_MANY_REQUESTS or problem.code >= _SERVER_ERROR:
                    raise
                left = f"{len(listed.items) - done}/{len(listed.items)} not yet migrated"
                await self._fail(
                    migration, f"{left}. migration encountered unhandled error: {problem}"
                )
                return
        progress = f"{_RUNNING[-1]}, {len(listed.items)} objects verified migrated"
        migration = {**migration, "status": self._status_with(migration, *_RUNNING[:-1], progress)}
        await self._report(
            migration, "Succeeded", "True", "StorageVersionMigrationSucceeded", _COMPLETED
        )

    async def _fail(self, migration: Object, message: str) -> None:
        await self._report(migration, "Failed", "True", "StorageVersionMigrationFailed", message)

    async def _report(self, migration: Object, *condition: str) -> None:
        await self.write_status(MIGRATIONS, migration, self._status_with(migration, *condition))

    def _status_with(self, obj: Object, *values: str, **further: object) -> Object:
        """Return an object's status with a condition of type, status, reason and message."""
        condition: Object = dict(zip(("type", "status", "reason", "message"), values, strict=True))
        condition |= {"lastTransitionTime": format_time(self.now_ns()), **further}
        conditions = field(obj, "status", "conditions", default=())
        return {**(obj.get("status") or {}), "conditions": with_condition(conditions, condition)}

    async def _mark_definition(self, definition: Object, *condition: str, **status: object) -> None:
        generation = generation_of(definition)
        marked = self._status_with(
            definition, "StorageMigrating", *condition, observedGeneration=generation
        )
        patch = {
            "metadata": {"resourceVersion": resource_version_of(definition)},
            "status": {"conditions": marked["conditions"], **status},
        }
        await self.client.resource(DEFINITIONS).patch(
            name_of(definition), patch, content_type=MERGE_PATCH, subresource="status"
        )

    async def _finish_definition(self, name: str, *, succeeded: bool) -> None:
        definition = await self.client.resource(DEFINITIONS).get(name)
        began = get_condition(definition, "StorageMigrating") or {}
        if began.get("status") != "True":
            return
        if not succeeded:
            await self._mark_definition(
                definition, "False", "MigrationFailed", "The migration has failed"
            )
            return
        outcome, status = (
            "but the stored versions have not been updated due to a generation mismatch",
            {},
        )
        # If the definition has changed meanwhile, objects may be in yet another version.
        if began.get("observedGeneration") == generation_of(definition):
            versions = definition["spec"]["versions"]
            status["storedVersions"] = [entry["name"] for entry in versions if entry.get("storage")]
            outcome = "and the stored versions have been updated"
        message = f"The migration has succeeded {outcome}"
        await self._mark_definition(definition, "False", "MigrationSucceeded", message, **status)


def _resource_of(name: str, definition: Object | None) -> GroupVersionResource | None:
    if definition is not None:
        custom = defined(definition)
        return None if custom is None else custom.names
    matching = (resource for resource in REGISTRY.served() if resource.qualified_name == name)
    return next(
        (GroupVersionResource.of(served) for served in matching if served.storage_prefix), None
    )
