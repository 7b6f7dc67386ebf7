"""One replica of the API server, as an actor.

This module assembles the components of a replica and passes each incoming message to one of them.
Clients inside the cluster send these messages directly. For kubectl and other HTTP clients,
`kactors.apiserver.http.front` translates requests into the same messages. A method marked with
`serves` answers the message type of its argument once; one marked with `streams` sends many
answers.

A replica stores nothing itself. If it crashes, only its open watches are lost, and clients resume
them at another replica. Its main components are:

* The *reflector* (`EtcdReflector`) lists and watches all keys of etcd. It gives each change to the
  *follower* of the key's prefix, which is usually the watch cache of one resource.
* `Api` authenticates and authorizes a request, and calls the handler of its verb. Reads are
  answered from the watch caches, once these have reached the required revision. The *filters* for
  auditing and for priority and fairness run before it.
* `ObjectStore` admits and validates writes, and stores them in etcd by compare-and-swap.
* `Aggregator` connects to *extension servers*, which are the servers that APIServices name.
* The *meter* charges the CPU time and memory of requests to the simulated host, so that an
  overloaded replica is slow. On a host without limits, as in a live cluster, it does nothing.

Until its caches are filled and the default RBAC roles exist, a replica refuses API requests with
503. Without these roles it would answer 403, which clients do not retry.
"""

import traceback
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Final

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
from kactors.apiserver.cache.etcd_reflector import EtcdReflector, Follower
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
from kactors.apiserver.registry.write import KindHooks
from kactors.apiserver.resource_metrics import ResourceMetrics
from kactors.apiserver.service_cidrs import added_ranges
from kactors.apiserver.service_resolver import ServiceResolver
from kactors.apiserver.storage import ETCD_ERRORS, Storage, is_custom, to_api_error
from kactors.etcd.client import EtcdClient
from kactors.runtime import current_time
from kactors.transport.envelope import Address
lazy from kactors.apiserver.audit.outputs import LogOutput, Output, WebhookOutput
lazy from kactors.apiserver.audit.webhook import AuditWebhook
lazy from kactors.apiserver.flow_control.defaults import FlowControlUpkeep
lazy from kactors.apiserver.handlers.forward import forward

_RBAC_GROUP: Final = "rbac.authorization.k8s.io"
#: The status codes of requests that are refused before they reach a handler.
_REFUSAL_CODES: Final = frozenset({401, 403, 429})


def silent(_line: str) -> None:
    """Discard a log message."""


class ApiServer(Actor):
    """One replica of the API server.

    Args:
        config: the settings of the replica.
        log: called with each log message.

    Attributes:
        ready: whether the replica has finished its start, and handles requests.
        audit: callbacks that `Api` calls with every response, for observers in the same process.
            They are independent of the audit log, which ``config.audit`` configures.
        custom: the custom resources that the replica serves.
        backend: the storage, caches, clock and random numbers that all handlers share.
    """

    # The mailbox limits the requests in progress. One replica may serve all nodes of a large
    # cluster.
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
        # Several components need the backend and are also reached through it, so these attributes
        # can be set only after it exists.
        self.backend.resolve_service = resolver.resolve
        self.backend.webhooks_fail_open = config.webhooks_fail_open
        self.aggregator = Aggregator(
            self.backend, self._conditions.changed, config.proxy_certificate
        )
        self.backend.custom_forms = self.custom.forms_of
        self.backend.custom_form = self.custom.form_in
        authorizer = self.backend.authorizer = _build_authorizer(caches, config.minor)
        admission = self._admission_configuration()
        # The additional steps of writes to single resources, by API group and plural name.
        hooks: dict[tuple[str, str], KindHooks] = {
            ("", "services"): ServiceHooks(services, self.backend),
            ("", "events"): EventLeases(etcd, config.event_seconds),
            **dict.fromkeys(DEVICE_CLAIMS, AdminAccess(self.backend)),
        }
        store = ObjectStore(
            self.backend,
            AdmissionChain(self.backend, admission.configured(config.plugins)),
            EscalationCheck(authorizer, self.backend.catch_up),
            hooks,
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
                config.authority,
                self._find_for_token,
                self.host.clock.wall_ns,
                anonymous=config.anonymous,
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
        config = self.config
        log = config.fault_log or self._log
        if config.audit is None:
            return []
        outputs: list[Output] = [
            LogOutput(config.audit.write, config.audit_log, self.start_soon, log)
        ]
        settings = config.audit_webhook
        if settings.config_file:
            target = load_target(Path(settings.config_file))
            random = self.random("audit webhook")
            webhook = AuditWebhook(target, settings.initial_backoff, random)
            outputs.append(WebhookOutput(webhook, settings, self.start_soon, log))
        return outputs

    def _service_ranges(self, caches: Caches) -> ServiceRanges:
        """Return the allocator of Service addresses and node ports."""
        # A dual-stack cluster has a second range, of the other IP family.
        ranges = [AddressRange(cidr) for cidr in self.config.service_cidrs]
        return ServiceRanges(
            ranges[0],
            PortRange(*self.config.node_ports),
            self.random("service-ranges").below,
            further=lambda: added_ranges(caches),
            second=ranges[1] if len(ranges) > 1 else None,
        )

    def _make_reflector(
        self, storage: Storage, caches: Caches, services: ServiceRanges
    ) -> EtcdReflector:
        """Return the reflector that updates the caches and the components that use them."""
        followers: dict[bytes, Follower] = dict(caches.by_prefix)
        # Each allocated Service address and node port has a key of its own in etcd.
        for allocated in (services.taken_addresses, services.taken_ports):
            followers[allocated.prefix] = allocated
        # These followers update the cache as usual, and then wake a background task.
        for group, resource in FOLLOWED:
            cache = caches.of(group, resource)
            followers[cache.prefix] = SignallingFollower(cache, self._on_condition_source_changed)
        crds = caches.of(GROUP, DEFINITIONS)
        followers[crds.prefix] = SignallingFollower(crds, self._on_crds_changed)

        def follower_for_new_prefix(prefix: bytes, revision: int) -> Follower | None:
            """Return a new cache for a custom resource; other unknown keys are ignored."""
            return caches.add(prefix, revision) if is_custom(prefix) else None

        return EtcdReflector(
            storage,
            followers,
            meet=follower_for_new_prefix,
            log=self._log,
            on_lost=caches.close_watches,
        )

    def _start_tasks(self, store: ObjectStore, etcd: EtcdClient) -> None:
        """Start the tasks that need not wait for the caches; `_start_up` starts the others."""
        self.start_soon(self._run_reflector, name="feed")
        self.start_soon(self.reflector.look_after, name="look after the feed")
        self.start_soon(self._start_up, name="bootstrap")
        self.start_soon(partial(self.custom.look_after, store), name="custom resources")
        self.start_soon(partial(self._conditions.run, store), name="conditions")
        self.start_soon(self.aggregator.look_after, name="extension servers")
        if seconds := self.config.compaction_seconds:
            compactor = Compactor(etcd, seconds, self._log)
            self.start_soon(compactor.run, name="compactor")

    def _on_condition_source_changed(self) -> None:
        """Wake the tasks that maintain status conditions and that poll extension servers.

        The API server itself writes the conditions of FlowSchemas, APIServices and the default
        ServiceCIDR. `FOLLOWED` lists the resources on which these depend.
        """
        self._conditions.changed()
        self.aggregator.changed()

    def _on_crds_changed(self) -> None:
        """Wake the tasks that establish CRDs and that register APIServices for their groups."""
        self.custom.changed()
        self._api_services.changed()

    def _follow_custom_resource(self, prefix: bytes) -> None:
        """Create the watch cache of a custom resource, unless its objects have already done so."""
        self.reflector.follower(prefix, self.reflector.revision)

    async def _run_reflector(self) -> None:
        """Run the reflector that fills the watch caches."""
        await self._meter.start()  # takes time only after the replica ran out of memory
        await self.reflector.run()

    async def _start_up(self) -> None:
        """Wait for the caches, create the built-in objects, and become ready.

        The task then keeps the Service ``kubernetes`` and its endpoints up to date.
        """
        await self.reflector.wait_until_ready()
        await self._meter.fill_caches()
        self.start_soon(self._meter.run, name="meter")
        await self._bootstrap.run()  # writes the default RBAC roles and bindings
        await self._kubernetes_service.turn()  # one update; `run` below repeats it
        self.ready = True
        if self.config.api_services:
            self.start_soon(self._api_services.run, name="local APIServices")
        if self._handlers.flow_control is not None:
            upkeep = FlowControlUpkeep(self.api.store, self._log)
            self.start_soon(upkeep.run, name="flow control")
        await self._kubernetes_service.run()

    async def _find_for_token(self, resource: str, namespace: str, name: str) -> Object | None:
        """Return an object to which a service account token is bound; None if it is missing.

        As in Kubernetes, an outdated cached object is accepted. A cache miss is checked again,
        because the object may have been created a moment ago.
        """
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
        # The first request of a client pays for its TLS handshake.
        if not self._meter.is_connected(sender):
            await self._meter.connect(sender)
        # Webhooks can take long. A client that has set `can_wait` is warned before anything is
        # done, and then repeats the request with a longer timeout.
        if request.can_wait and may_call_webhooks(self._caches, request.group, request.resource):
            return ApiResponse(CALLS_WEBHOOKS)
        try:
            # `further` holds more objects to create, so that a batch needs only one message.
            if request.further and request.verb == "create":
                if self._handlers.create_all is not None:
                    return await self._handlers.create_all(request)
                return await create_all(self.api, self._handlers.answer, request)
            response = await self._handlers.answer(request)
        except Exception:
            # This is a bug in kactors. A simulation has no `fault_log`, and fails so that the bug
            # is noticed. A live server logs it, and goes on serving other requests.
            if self.config.fault_log is None:
                raise
            request_text = f"{request.verb} {request.resource} {request.namespace}/{request.name}"
            self.config.fault_log(f"{self.address}: {request_text}: {traceback.format_exc()}")
            fault = InternalError("internal error while handling the request: see the log")
            return ApiResponse(fault.code, encode(fault.status()))
        if response.code in _REFUSAL_CODES:
            self._process.charge(costs.REFUSAL, "refused requests")
        return response

    @serves
    def on_cached_read(self, request: CachedRead) -> ApiResponse:
        """Return a cached object, if the request can be answered without waiting.

        This handler is synchronous, because starting a task costs more than the whole read. On the
        response `NOT_AT_ONCE`, the client sends an ordinary `ApiRequest` instead.
        """
        response = self._cached_reads.answer(request) if self.ready else NOT_AT_ONCE
        # `try_work` fails if the simulated CPU would delay the read noticeably.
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
    async def on_check_path(self, request: CheckPath) -> ApiResponse:
        """Return 200 if a user may access a non-resource path."""
        if not self.ready:
            problem = _starting_error()
            return ApiResponse(problem.code, encode(problem.status()))
        return await self._handlers.check_path(request)

    @serves
    def on_custom_definitions(self, request: CustomDefinitions) -> CustomDefinitionsResponse:
        """Return the served CustomResourceDefinitions, unless the requester has them."""
        state = self.custom.state  # a string that changes whenever the served CRDs change
        is_known = bool(state) and request.known == state
        return CustomDefinitionsResponse(() if is_known else self.custom.definitions(), state)

    @serves
    def on_extension_kinds(self, _: ExtensionKinds) -> ExtensionKindsResponse:
        """Return the resources that extension servers provide."""
        documents: dict[str, str] = {}  # the URLs of OpenAPI v3 documents, by path
        for urls in self.aggregator.documents.values():
            documents.update(urls)
        return ExtensionKindsResponse(
            tuple(map(encode_value, self.aggregator.kinds.values())), tuple(documents.items())
        )

    @serves
    def on_extension_specs(self, _: ExtensionSpecs) -> ExtensionSpecsResponse:
        """Return the OpenAPI v2 documents of the extension servers."""
        specs = self.aggregator.specs.values()
        return ExtensionSpecsResponse(tuple((spec.group_version, spec.body) for spec in specs))

    @serves
    async def on_extension_document(self, request: ExtensionDocument) -> ApiResponse:
        """Return an OpenAPI v3 document of an extension server."""
        try:
            return await self.aggregator.document(request)
        except ApiError as problem:
            return ApiResponse(problem.code, encode(problem.status()))

    @streams
    async def on_extension_request(
        self, request: ExtensionRequest, out: StreamWriter[ApiResponse]
    ) -> None:
        """Pass an HTTP request on to its extension server, and the answer back.

        If no extension server has the group, the stream ends without an answer. The HTTP front end
        then handles the request as any other.
        """
        if self.ready and self.aggregator.serves(request.group, request.version):
            await forward(self.api, self._handlers, request, out)

    @serves
    async def on_health(self, _: Health) -> HealthResponse:
        """Return the health of the replica; an overloaded one answers late."""
        await self._process.work(costs.HEALTH, "health checks")
        problems: dict[str, str] = {}  # by the name that the health check has in Kubernetes
        if not self.reflector.ready:
            problems["etcd"] = "the watch cache is not filled, or has lost touch with etcd"
        elif not self.ready:
            problems["poststarthook/rbac/bootstrap-roles"] = "the bootstrap policy is being written"
        watchers = sum(len(cache.watchers) for cache in self._caches.by_prefix.values())
        return HealthResponse(
            ready=not problems,
            revision=self.reflector.revision,
            problems=tuple(problems.values()),
            watchers=watchers,
            failed=tuple(problems),
        )


def _starting_error() -> ServiceUnavailable:
    return ServiceUnavailable("the apiserver is starting: ask another, or again", retry_after_s=1)


def _build_authorizer(caches: Caches, minor: int) -> Authorizer:
    """Return the Node and RBAC authorizers of Kubernetes 1.``minor``, which read the caches."""
    rbac = RbacCaches(
        roles=caches.of(_RBAC_GROUP, "roles"),
        role_bindings=caches.of(_RBAC_GROUP, "rolebindings"),
        cluster_roles=caches.of(_RBAC_GROUP, "clusterroles"),
        cluster_role_bindings=caches.of(_RBAC_GROUP, "clusterrolebindings"),
    )
    return Authorizer(NodeAuthorizer(NodeCaches.of(caches), minor), RbacAuthorizer(rbac))
