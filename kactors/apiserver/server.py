"""The apiserver: one replica, as an actor.

Theory of operation

A replica is stateless. When it starts, it lists all objects in etcd and watches them
(`EtcdReflector`). It answers reads from its caches, after they have reached the required revision,
and executes writes in etcd by compare-and-swap. If it crashes, only its open watches are lost, and
clients resume them at another replica.

Until its caches are filled and the bootstrap policy exists, it refuses all requests with 503.
Without the default roles every request would be forbidden, which clients would take for a final
answer.
"""

import traceback
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Final

from kactors.actors.actor import Actor
from kactors.actors.handlers import serves, streams
from kactors.actors.mailbox import MailboxPolicy
from kactors.actors.stream_writer import StreamWriter
from kactors.api import costs
from kactors.api.codec import encode, encode_value
from kactors.api.errors import ApiError, InternalError, ServiceUnavailable
from kactors.api.objects import Object
from kactors.api.registry import REGISTRY
from kactors.api.releases import internal_registry
from kactors.api.requests import CALLS_WEBHOOKS, ApiRequest, ApiResponse, ApiWatch, WatchBatch
from kactors.api.service_addresses import AddressRange, PortRange
from kactors.apiserver.admission.chain import AdmissionChain
from kactors.apiserver.admission.configuration import (
    AdmissionConfiguration,
    load_admission_configuration,
)
from kactors.apiserver.admission.webhooks import may_call_webhooks
from kactors.apiserver.aggregator import Aggregator
from kactors.apiserver.api import Api, Audit
from kactors.apiserver.audit.output_config import load_target
from kactors.apiserver.authentication.authenticator import Authenticator
from kactors.apiserver.authorization.authorizer import Authorizer
from kactors.apiserver.authorization.escalation import EscalationCheck
from kactors.apiserver.authorization.node import NodeAuthorizer, NodeCaches
from kactors.apiserver.authorization.rbac import RbacAuthorizer, RbacCaches
from kactors.apiserver.auto_registration import LocalApiServices
from kactors.apiserver.backend import Backend
from kactors.apiserver.cache.etcd_reflector import EtcdReflector
from kactors.apiserver.cache.watch_cache import Caches
from kactors.apiserver.cached_reads import NOT_AT_ONCE, CachedReads
from kactors.apiserver.compactor import Compactor
from kactors.apiserver.conditions import FOLLOWED, ConditionKeeper
from kactors.apiserver.config import ApiServerConfig
from kactors.apiserver.custom_resources import (
    DEFINITIONS,
    GROUP,
    CustomResources,
    SignallingFollower,
)
from kactors.apiserver.etcd_channels import EtcdChannels
from kactors.apiserver.filters import filtered
from kactors.apiserver.handlers.create_all import create_all
from kactors.apiserver.handlers.watch import failure
from kactors.apiserver.messages import (
    CachedRead,
    CheckPath,
    CustomDefinitions,
    CustomDefinitionsResponse,
    ExtensionDocument,
    ExtensionKinds,
    ExtensionKindsResponse,
    ExtensionRequest,
    ExtensionSpecs,
    ExtensionSpecsResponse,
    Health,
    HealthResponse,
)
from kactors.apiserver.meter import Meter
from kactors.apiserver.own_objects import KubernetesService
from kactors.apiserver.policy.bootstrap import Bootstrap
from kactors.apiserver.registry.hooks import DEVICE_CLAIMS, AdminAccess, EventLeases
from kactors.apiserver.registry.object_store import ObjectStore
from kactors.apiserver.registry.service_ranges import ServiceHooks, ServiceRanges
from kactors.apiserver.resource_metrics import ResourceMetrics
from kactors.apiserver.service_resolver import ServiceResolver, added_ranges
from kactors.apiserver.storage import ETCD_ERRORS, Storage, is_custom, to_api_error
from kactors.etcd.client import EtcdClient
from kactors.runtime import current_time
from kactors.transport.envelope import Address

if TYPE_CHECKING:
    from kactors.apiserver.audit.outputs import Output


_RBAC: Final = "rbac.authorization.k8s.io"
#: The status codes of requests that are refused before they reach a handler.
_REFUSED: Final = frozenset({401, 403, 429})


def silent(_line: str) -> None:
    """Discard a log message."""


class ApiServer(Actor):
    """One apiserver replica: handles `ApiRequest`, `ApiWatch` and `Health` messages.

    Args:
        log: called with each log message.

    Attributes:
        ready: whether the replica handles requests.
        audit: called with every response after the replica has started; see `Api`.
    """

    mailbox = MailboxPolicy(requests_max=100_000)

    def __init__(self, config: ApiServerConfig, *, log: Callable[[str], None] = silent) -> None:
        self.config = config
        self.ready = False
        self.audit: list[Audit] = []
        self._log = log

    async def on_start(self) -> None:
        """Create the replica's components, and start to watch etcd."""
        config = self.config
        etcd = EtcdClient(self, config.etcd, is_down=config.is_down)
        channels = EtcdChannels(len(config.etcd), self.random("etcd channels"))
        storage = Storage(etcd, channels if config.grpc_backoff else None)
        registry = internal_registry(config.minor)
        caches = Caches(registry, current_time, config.ring)
        services = self._service_ranges(caches)
        self.custom = CustomResources(
            caches.of(GROUP, DEFINITIONS),
            self._follow_custom_resource,
            self._log,
            config.minor,
            caches.find,
        )
        self._conditions = ConditionKeeper()
        self.reflector = self._make_reflector(storage, caches, services)
        self.backend = Backend(
            registry,
            storage,
            caches,
            self.reflector,
            self.host.clock.wall_ns,
            self.random("apiserver"),
        )
        hardware = self.host.hardware
        self._process = hardware.start_process(self.name)
        self._meter = Meter(
            self.backend, self._process, hardware, config.etcd[0].name, dict(config.stands_for)
        )
        resolver = ServiceResolver(self.backend, self, hosts=config.service_hosts)
        self.backend.resolve_service = resolver.resolve
        self.backend.webhooks_fail_open = config.webhooks_fail_open
        self.aggregator = Aggregator(
            self.backend, self._conditions.changed, config.proxy_certificate
        )
        self.backend.custom_forms = self.custom.forms_of
        self.backend.custom_form = self.custom.form_in
        authorizer = self.backend.authorizer = _build_authorizer(caches, config.minor)
        admission = self._admission_configuration()
        store = ObjectStore(
            self.backend,
            AdmissionChain(self.backend, admission.configured(config.plugins)),
            EscalationCheck(authorizer, self.backend.catch_up),
            {
                ("", "services"): ServiceHooks(services, self.backend),
                ("", "events"): EventLeases(etcd, config.event_seconds),
                **dict.fromkeys(DEVICE_CLAIMS, AdminAccess(self.backend)),
            },
            manage_fields=config.manage_fields,
            limited=(*config.limited_resources, *admission.limited_resources),
        )
        self._caches = caches
        self._bootstrap = Bootstrap(store, config.minor, self._log)
        self._api_services = LocalApiServices(store, self.custom, config.minor, self._log)
        self._kubernetes_service = KubernetesService(store, config, self._log)
        self.api = Api(
            self.backend,
            Authenticator(
                config.authority, self._find, self.host.clock.wall_ns, anonymous=config.anonymous
            ),
            authorizer,
            store,
            config.authority,
            config.watch,
            self.custom,
            ResourceMetrics(self.backend, self),
            self.aggregator,
            self._meter,
            self.audit,
        )
        self._audit_outputs = self._make_audit_outputs()
        self._handlers = filtered(self.api, config.flow_control, config.audit, self._audit_outputs)
        self._cached_reads = CachedReads(
            self.api, self._handlers, None if config.audit is None else config.audit.policy
        )
        self._start_tasks(store, etcd)

    async def on_stop(self) -> None:
        """Send the buffered audit events."""
        for output in self._audit_outputs:
            await output.aclose()

    def _admission_configuration(self) -> AdmissionConfiguration:
        """Return the configuration of the admission plugins."""
        file = self.config.admission_control_config_file
        return load_admission_configuration(Path(file)) if file else AdmissionConfiguration()

    def _make_audit_outputs(self) -> "list[Output]":
        """Return the configured outputs of the audit log."""
        config, log = self.config, self.config.fault_log or self._log
        if config.audit is None:
            return []
        from kactors.apiserver.audit.outputs import LogOutput, WebhookOutput

        outputs: list[Output] = [
            LogOutput(config.audit.write, config.audit_log, self.start_soon, log)
        ]
        settings = config.audit_webhook
        if settings.config_file:
            from kactors.apiserver.audit.webhook import AuditWebhook

            target = load_target(Path(settings.config_file))
            random = self.random("audit webhook")
            webhook = AuditWebhook(target, settings.initial_backoff, random)
            outputs.append(WebhookOutput(webhook, settings, self.start_soon, log))
        return outputs

    def _service_ranges(self, caches: Caches) -> ServiceRanges:
        """Return the allocator of Service addresses and node ports."""
        own, *second = map(AddressRange, self.config.service_cidrs)
        return ServiceRanges(
            own,
            PortRange(*self.config.node_ports),
            self.random("service-ranges").below,
            further=lambda: added_ranges(caches),
            second=second[0] if second else None,
        )

    def _make_reflector(
        self, storage: Storage, caches: Caches, services: ServiceRanges
    ) -> EtcdReflector:
        """Return the reflector that updates the caches and the components that use them."""
        taken = {taken.prefix: taken for taken in (services.taken_addresses, services.taken_ports)}
        signalling = {
            cache.prefix: SignallingFollower(cache, self._on_followed)
            for cache in (caches.of(*followed) for followed in FOLLOWED)
        }
        definitions = caches.of(GROUP, DEFINITIONS)
        signalling[definitions.prefix] = SignallingFollower(definitions, self._on_definitions)
        return EtcdReflector(
            storage,
            {**caches.by_prefix, **taken, **signalling},
            meet=lambda prefix, revision: (
                caches.add(prefix, revision) if is_custom(prefix) else None
            ),
            log=self._log,
            on_lost=caches.close_watches,
        )

    def _start_tasks(self, store: ObjectStore, etcd: EtcdClient) -> None:
        """Start the background tasks."""
        self.start_soon(self._feed, name="feed")
        self.start_soon(self.reflector.look_after, name="look after the feed")
        self.start_soon(self._start_up, name="bootstrap")
        self.start_soon(partial(self.custom.look_after, store), name="custom resources")
        self.start_soon(partial(self._conditions.run, store), name="conditions")
        self.start_soon(self.aggregator.look_after, name="extension servers")
        if seconds := self.config.compaction_seconds:
            compactor = Compactor(etcd, seconds, self._log)
            self.start_soon(compactor.run, name="compactor")

    def _on_followed(self) -> None:
        """Signal that objects with conditions, or APIServices, have changed."""
        self._conditions.changed()
        self.aggregator.changed()

    def _on_definitions(self) -> None:
        """Signal that CustomResourceDefinitions have changed."""
        self.custom.changed()
        self._api_services.changed()

    def _follow_custom_resource(self, prefix: bytes) -> None:
        self.reflector.follower(prefix, self.reflector.revision)

    async def _feed(self) -> None:
        """Run the reflector that fills the watch caches."""
        await self._meter.start()
        await self.reflector.run()

    async def _start_up(self) -> None:
        """Wait for the caches, then start the apiserver's background tasks."""
        await self.reflector.wait_until_ready()
        await self._meter.fill_caches()
        self.start_soon(self._meter.run, name="meter")
        await self._bootstrap.run()
        await self._kubernetes_service.turn()
        self.ready = True
        if self.config.api_services:
            self.start_soon(self._api_services.run, name="local APIServices")
        if self._handlers.flow_control is not None:
            from kactors.apiserver.flow_control.defaults import FlowControlUpkeep

            upkeep = FlowControlUpkeep(self.api.store, self._log)
            self.start_soon(upkeep.run, name="flow control")
        await self._kubernetes_service.run()

    async def _find(self, resource: str, namespace: str, name: str) -> Object | None:
        """Look up an object that a token refers to; an outdated cache will do, as upstream."""
        if (entry := self._caches.of("", resource).get(namespace, name)) is not None:
            return entry.object
        try:
            return await self.backend.find(REGISTRY.get("", "v1", resource), namespace, name)
        except ETCD_ERRORS as problem:
            # The filters in front of the API authenticate, too, and expect only its errors.
            raise to_api_error(problem) from problem

    @serves
    async def on_request(self, request: ApiRequest, sender: Address) -> ApiResponse:
        """Handle an API request.

        Source: ``staging/src/k8s.io/apiserver/pkg/server/filters/wrap.go`` of Kubernetes,
        `WithPanicRecovery`.
        """
        if not self.ready:
            problem = _starting_error()
            return ApiResponse(problem.code, encode(problem.status()))
        if not self._meter.is_connected(sender):
            await self._meter.connect(sender)
        if request.can_wait and may_call_webhooks(self._caches, request.group, request.resource):
            return ApiResponse(CALLS_WEBHOOKS)
        try:
            if request.further and request.verb == "create":
                if self._handlers.create_all is not None:
                    return await self._handlers.create_all(request)
                return await create_all(self.api, self._handlers.answer, request)
            response = await self._handlers.answer(request)
        except Exception:
            # A simulation reports our bug. A live server logs it, and serves the other requests.
            if self.config.fault_log is None:
                raise
            request_text = f"{request.verb} {request.resource} {request.namespace}/{request.name}"
            self.config.fault_log(f"{self.address}: {request_text}: {traceback.format_exc()}")
            fault = InternalError("internal error while handling the request: see the log")
            return ApiResponse(fault.code, encode(fault.status()))
        if response.code in _REFUSED:
            self._process.charge(costs.REFUSAL, "refused requests")
        return response

    @serves
    def on_cached_read(self, asked: CachedRead) -> ApiResponse:
        """Return a cached object, if the request can be answered without waiting."""
        response = self._cached_reads.answer(asked) if self.ready else NOT_AT_ONCE
        if response is NOT_AT_ONCE or self._process.try_work(costs.GET_CACHED, "cached gets"):
            return response
        return NOT_AT_ONCE

    @streams
    async def on_watch(self, request: ApiWatch, out: StreamWriter[WatchBatch]) -> None:
        """Serve a watch."""
        if not self.ready:
            await out.send(failure(_starting_error()))
            return
        if not self._meter.is_connected(out.reader):
            await self._meter.connect(out.reader)
        await self._handlers.watch(request, out)

    @serves
    async def on_check_path(self, asked: CheckPath) -> ApiResponse:
        """Return 200 if a user may access a non-resource path."""
        if not self.ready:
            problem = _starting_error()
            return ApiResponse(problem.code, encode(problem.status()))
        return await self._handlers.check_path(asked)

    @serves
    def on_custom_definitions(self, _: CustomDefinitions) -> CustomDefinitionsResponse:
        """Return the served CustomResourceDefinitions, unless the requester has them."""
        state = self.custom.state
        is_known = bool(state) and _.known == state
        return CustomDefinitionsResponse(() if is_known else self.custom.definitions(), state)

    @serves
    def on_extension_kinds(self, _: ExtensionKinds) -> ExtensionKindsResponse:
        """Return the resources that extension servers provide."""
        known = self.aggregator
        documents = {path: url for urls in known.documents.values() for path, url in urls.items()}
        return ExtensionKindsResponse(
            tuple(map(encode_value, known.kinds.values())), tuple(documents.items())
        )

    @serves
    def on_extension_specs(self, _: ExtensionSpecs) -> ExtensionSpecsResponse:
        """Return the OpenAPI v2 documents of the extension servers."""
        specs = self.aggregator.specs.values()
        return ExtensionSpecsResponse(tuple((spec.group_version, spec.body) for spec in specs))

    @serves
    async def on_extension_document(self, asked: ExtensionDocument) -> ApiResponse:
        """Return an OpenAPI v3 document of an extension server."""
        try:
            return await self.aggregator.document(asked)
        except ApiError as problem:
            return ApiResponse(problem.code, encode(problem.status()))

    @streams
    async def on_extension_request(
        self, request: ExtensionRequest, out: StreamWriter[ApiResponse]
    ) -> None:
        """Pass an HTTP request on to its extension server, and the answer back."""
        if self.ready and self.aggregator.serves(request.group, request.version):
            from kactors.apiserver.handlers.forward import forward

            await forward(self.api, self._handlers, request, out)

    @serves
    async def on_health(self, _: Health) -> HealthResponse:
        """Return the health of the replica; an overloaded one answers late."""
        await self._process.work(costs.HEALTH, "health checks")
        problems: dict[str, str] = {}
        if not self.reflector.ready:
            problems["etcd"] = "the watch cache is not filled, or has lost touch with etcd"
        elif not self.ready:
            problems["poststarthook/rbac/bootstrap-roles"] = "the bootstrap policy is being written"
        watchers = sum(len(cache.watchers) for cache in self._caches.by_prefix.values())
        return HealthResponse(
            not problems,
            self.reflector.revision,
            tuple(problems.values()),
            watchers,
            tuple(problems),
        )


def _starting_error() -> ServiceUnavailable:
    return ServiceUnavailable("the apiserver is starting: ask another, or again", retry_after_s=1)


def _build_authorizer(caches: Caches, minor: int) -> Authorizer:
    rbac = RbacCaches(
        roles=caches.of(_RBAC, "roles"),
        role_bindings=caches.of(_RBAC, "rolebindings"),
        cluster_roles=caches.of(_RBAC, "clusterroles"),
        cluster_role_bindings=caches.of(_RBAC, "clusterrolebindings"),
    )
    return Authorizer(NodeAuthorizer(NodeCaches.of(caches), minor), RbacAuthorizer(rbac))
