"""The verbs create, update and patch, on objects and on their subresources.

Source: ``staging/src/k8s.io/apiserver/pkg/endpoints/handlers`` of Kubernetes: create.go, update.go,
patch.go.
"""

from collections.abc import Callable
from typing import Final

from kactors.api.codec import encode
from kactors.api.meta import name_of
from kactors.api.objects import Object
from kactors.api.patch.apply import APPLY
from kactors.api.requests import ApiRequest, ApiResponse
from kactors.api.resource import Resource, Structure
from kactors.api.rest import fill_namespace
from kactors.apiserver.authentication.tokens import TokenAuthority
from kactors.apiserver.errors import UnknownPath
from kactors.apiserver.handlers.bodies import object_in, read_body, sent_object
from kactors.apiserver.handlers.get import get, read
from kactors.apiserver.handlers.patch import Patch, read_patch
from kactors.apiserver.options import WriteOptions, revision_in
from kactors.apiserver.registry.guaranteed_update import Written
from kactors.apiserver.registry.object_store import Change, ObjectStore
from kactors.apiserver.registry.preconditions import check_name
from kactors.apiserver.registry.write import Write
from kactors.apiserver.storage import Planned
from kactors.apiserver.subresources.binding import bind, plan_binding
from kactors.apiserver.subresources.eviction import evict
from kactors.apiserver.subresources.scale import apply_scale, read_scale, update_scale
from kactors.apiserver.subresources.token import create_token
from kactors.interpreter import classes
from kactors.wire import maker
lazy from kactors.apiserver.handlers.apply import ApplyPatch, read_config

_response: Final = maker(ApiResponse)
#: The bodies of subresources that are not objects of the resource: (kind, version, structure).
_KINDS: Final = {
    "scale": ("Scale", "autoscaling/v1", "autoscaling.v1.Scale"),
    "binding": ("Binding", "v1", "core.v1.Binding"),
    "eviction": ("Eviction", "policy/v1", "policy.v1.Eviction"),
    "token": ("TokenRequest", "authentication.k8s.io/v1", "authentication.v1.TokenRequest"),
}
#: Versions with the same form, which older clients send.
_OLDER_VERSIONS: Final = {"eviction": ("policy/v1beta1",)}
_SUCCESS: Final = encode(
    {"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success", "code": 201}
)


@classes.frozen
class Writes:
    """Handles the verbs create, update and patch.

    Attributes:
        authority: issues service account tokens.
    """

    store: ObjectStore
    authority: TokenAuthority

    async def create(self, write: Write, request: ApiRequest) -> ApiResponse:
        """Create an object."""
        options = WriteOptions.parse(request.query, "CreateOptions")
        _follow(write, options)
        obj = _object(write, request, options)
        return _write_response(write, await self.store.create(write, obj))

    async def plan(self, write: Write, request: ApiRequest) -> Planned | None:
        """Return the object that a create request would write; see `ObjectStore.plan`."""
        options = WriteOptions.parse(request.query, "CreateOptions")
        _follow(write, options)
        if write.subresource == "binding":
            return await plan_binding(
                self.store, write, self._decode_subresource_body(write, request, options)
            )
        if write.subresource:
            return None
        return await self.store.plan(write, _object(write, request, options))

    async def update(
        self, write: Write, request: ApiRequest, check_create: Callable[[], None] | None = None
    ) -> ApiResponse:
        """Replace an object or its status."""
        options = WriteOptions.parse(request.query, "UpdateOptions")
        _follow(write, options)
        sent = [_object(write, request, options)]
        check_name(sent[0], write.name)

        def sent_state(_old: Object | None) -> Object:
            # What was sent is used up by an attempt; most need only one.
            return sent.pop() if sent else _object(write, request, options)

        written = await self.store.update(write, sent_state, check_create=check_create)
        return _write_response(write, written)

    async def patch(
        self, write: Write, request: ApiRequest, check_create: Callable[[], None] | None = None
    ) -> ApiResponse:
        """Patch an object or its status; server-side apply may create it."""
        resource = write.resource
        if request.content_type == APPLY:
            options = WriteOptions.parse(request.query, "PatchOptions", apply=True)
            _follow(write, options)
            write.is_patch = write.is_apply = True
            patch = ApplyPatch.read(self.store, write, request.body, options)
            if write.subresource:
                check_create = None
            written = await self.store.update(write, patch.apply, check_create=check_create)
            return _write_response(write, written)
        form = resource.structure or resource.schema
        patched = self._patch_function(write, request, resource.kind, resource.api_version, form)
        return _write_response(write, await self.store.update(write, patched))

    def _patch_function(
        self,
        write: Write,
        request: ApiRequest,
        kind: str,
        api_version: str,
        schema: str | Structure,
    ) -> Change:
        options = WriteOptions.parse(request.query, "PatchOptions")
        _follow(write, options)
        write.is_patch = True
        patch = Patch(
            request.content_type,
            read_patch(request.body, request.content_type),
            kind,
            api_version,
            schema,
            options.field_validation,
            write.warnings,
            write.resource.minor,
        )

        def patch_object(old: Object | None) -> Object:
            if old is None:
                raise write.not_found()
            patched = patch.apply(old)
            check_name(patched, write.name)
            return patched

        return patch_object

    # Subresources -----------------------------------------------------------------------------

    async def on_subresource(self, write: Write, request: ApiRequest) -> ApiResponse:
        """Handle a request to a subresource other than ``status``."""
        match write.subresource, request.verb:
            case "scale", verb:
                return await self._handle_scale(write, request, verb)
            case "binding" | "eviction" | "token", "create":
                return await self._handle_subresource_create(write, request)
            case (("status" | "approval" | "ephemeralcontainers" | "resize"), "get"):
                target = (write.resource, write.namespace, write.name)
                return await get(self.store.backend, *target, request.query)
            case (("status" | "approval" | "ephemeralcontainers" | "resize"), "patch"):
                return await self.patch(write, request)
            case (
                ("status" | "approval" | "ephemeralcontainers" | "finalize" | "resize"),
                "update",
            ):
                return await self.update(write, request)
        raise UnknownPath

    async def _handle_scale(self, write: Write, request: ApiRequest, verb: str) -> ApiResponse:
        backend, resource = self.store.backend, write.resource
        if verb == "get":
            revision = revision_in(request.query)
            entry = await read(backend, resource, write.namespace, write.name, revision)
            obj = await self.store.from_storage(write, entry.object)
            return ApiResponse(200, read_scale(obj, resource.scale_paths), entry.revision)
        kind, api_version, schema = _KINDS["scale"]
        if verb == "patch" and request.content_type == APPLY:
            options = WriteOptions.parse(request.query, "PatchOptions", apply=True)
            _follow(write, options)
            write.is_patch = write.is_apply = True
            config = read_config(request.body, write.resource.minor)
            return _write_response(
                write, await apply_scale(self.store, write, config, force=options.force)
            )
        if verb == "patch":
            change = self._patch_function(write, request, kind, api_version, schema)
        else:
            options = WriteOptions.parse(request.query, "UpdateOptions")
            _follow(write, options)
            scale = self._decode_subresource_body(write, request, options)
            check_name(scale, write.name)

            def change(_old: Object | None) -> Object:
                return scale

        return _write_response(write, await update_scale(self.store, write, change))

    async def _handle_subresource_create(self, write: Write, request: ApiRequest) -> ApiResponse:
        options = WriteOptions.parse(request.query, "CreateOptions")
        _follow(write, options)
        sent = self._decode_subresource_body(write, request, options)
        match write.subresource:
            case "binding":
                await bind(self.store, write, sent)
                answer = _SUCCESS
            case "eviction":
                await evict(self.store, write, sent)
                answer = _SUCCESS
            case _:
                answer = encode(await create_token(self.store, write, sent, self.authority))
        return ApiResponse(201, answer, warnings=tuple(write.warnings))

    def _decode_subresource_body(
        self, write: Write, request: ApiRequest, options: WriteOptions
    ) -> Object:
        kind, api_version, schema = _KINDS[write.subresource]
        body = read_body(request.body)
        if body.get("apiVersion") in _OLDER_VERSIONS.get(write.subresource, ()):
            body["apiVersion"] = api_version
        sent = sent_object(
            body,
            kind,
            api_version,
            schema,
            minor=write.resource.minor,
            validation=options.field_validation,
            warnings=write.warnings,
        )
        fill_namespace(write.resource, sent, write.namespace)
        write.name = write.name or name_of(sent)  # of one of several in a request
        if write.subresource == "scale" or (name_of(sent) and write.subresource != "token"):
            check_name(sent, write.name)
        return sent


def _follow(write: Write, options: WriteOptions) -> None:
    """Copy the options of a request to its write."""
    write.dry_run, write.manager = options.dry_run, options.field_manager
    write.options = options.sent


def _object(write: Write, request: ApiRequest, options: WriteOptions) -> Object:
    """Return the object in a request body, checked against the schema."""
    resource: Resource = write.resource
    del write.warnings[:]
    return object_in(
        request.body,
        resource,
        validation=options.field_validation,
        warnings=write.warnings,
    )


def _write_response(write: Write, written: Written) -> ApiResponse:
    code = 201 if written.created else 200
    warnings = tuple(write.warnings)
    return _response(code, written.body, written.revision, (), "", None, warnings, ())
