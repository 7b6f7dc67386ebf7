"""The configuration of an apiserver replica."""

import ipaddress
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final

import attrs

from kactors.api.features import MINOR
from kactors.api.service_addresses import SERVICE_CIDR
from kactors.apiserver.admission.chain import PLUGINS
from kactors.apiserver.admission.configuration import (
    limited_resources,
    load_admission_configuration,
)
from kactors.apiserver.admission.plugin import Plugin
from kactors.apiserver.audit.auditor import AuditConfig
from kactors.apiserver.audit.output_config import AuditLogConfig, AuditWebhookConfig
from kactors.apiserver.authentication.tokens import TokenAuthority
from kactors.apiserver.cache.watch_cache import RingLimits
from kactors.apiserver.errors import BadServerConfig
from kactors.apiserver.flow_control.flow_control import FlowControlConfig
from kactors.apiserver.handlers.watch import WatchTimes
from kactors.apiserver.registry.quotas import LimitedResource
from kactors.interpreter import classes
from kactors.transport.envelope import Address

#: Upstream's ``--event-ttl``.
EVENT_SECONDS: Final = 3600
#: Upstream's ``--etcd-compaction-interval``.
COMPACTION_SECONDS: Final = 300.0
#: Addresses of the smallest network for Services that upstream takes.
SERVICES_MIN: Final = 8
#: Upstream's ``--service-node-port-range``.
NODE_PORTS: Final = (30_000, 32_767)
#: Upstream's ``--secure-port``.
SECURE_PORT: Final = 6443


@classes.frozen(kw_only=True)
class ApiServerConfig:
    """The settings of one apiserver replica; the defaults are upstream's where it has the setting.

    Attributes:
        etcd: the addresses of the etcd members.
        authority: issues and verifies bearer tokens; the same for all replicas.
        minor: the second number of the Kubernetes release whose API versions are served.
        anonymous: whether requests without a token are served, as the user `system:anonymous`.
        plugins: the admission plugins, in their order.
        event_seconds: how long Events are stored, in seconds.
        manage_fields: whether every new object has ``metadata.managedFields``; otherwise only those
            whose request names a field manager, as all requests over HTTP do.
        compaction_seconds: the interval between compactions of etcd; 0 disables them.
        ring: the limits on the changes that watch caches store.
        watch: the timeouts of watches.
        service_cidr: the network of Service addresses, the same for all replicas. A dual-stack
            cluster has two, separated by a comma, the primary family first.
        node_ports: the first and the last node port for Services.
        advertise_address: the replica's own IP address, which becomes an endpoint of the Service
            ``kubernetes``; of the Services' primary family. Empty for a replica that is not an
            endpoint.
        advertise_port: the port of that endpoint.
        flow_control: the settings of priority and fairness, which has no limits by default.
        stands_for: pairs of a resource, and the number of objects that each of its objects costs
            in lists and in the cache; see `kactors.apiserver.meter`.
        audit: the configuration of the audit log; None disables it.
        audit_log: the settings of the audit log file.
        audit_webhook: the settings of a webhook that also receives audit events.
        limited_resources: resources that can be used only if a ResourceQuota covers them, as in the
            configuration of upstream's admission plugin ResourceQuota.
        admission_control_config_file: a file with an ``AdmissionConfiguration``; empty for none.
        service_hosts: whether a host named ``NAME.NAMESPACE.svc`` serves the webhooks of that
            Service. In the live world that name would be resolved by the machine's DNS.
        webhooks_fail_open: whether every admission webhook that cannot be called is skipped, as if
            its ``failurePolicy`` were ``Ignore``. Upstream has no such setting.
        api_services: whether to create APIServices for the apiserver's own groups.
        proxy_certificate: the files of the client certificate, and of its key, for requests to
            extension servers; upstream's ``--proxy-client-cert-file`` and
            ``--proxy-client-key-file``.
        fault_log: called with the traceback of an unexpected exception in a request handler; only
            that request fails. Without it, the exception ends the replica, so that tests detect it.
        is_down: returns whether a host is off. A replica that knows this does not wait for a dead
            member of etcd, like one of kubeadm, which speaks only to the member on its own host.
        grpc_backoff: whether each resource reconnects with gRPC's backoff after all members of
            etcd were down; otherwise all reconnect at once.

    Raises:
        BadServerConfig: no etcd member is configured, or a range or an address is malformed.
    """

    etcd: tuple[Address, ...] = attrs.field()
    authority: TokenAuthority
    minor: int = MINOR
    anonymous: bool = True
    plugins: Sequence[type[Plugin]] = PLUGINS
    event_seconds: int = EVENT_SECONDS
    manage_fields: bool = False
    compaction_seconds: float = COMPACTION_SECONDS
    ring: RingLimits = attrs.Factory(RingLimits)
    watch: WatchTimes = attrs.Factory(WatchTimes)
    service_cidr: str = attrs.field(default=SERVICE_CIDR)
    node_ports: tuple[int, int] = attrs.field(default=NODE_PORTS)
    advertise_address: str = attrs.field(default="")
    advertise_port: int = SECURE_PORT
    flow_control: FlowControlConfig = attrs.Factory(FlowControlConfig)
    stands_for: tuple[tuple[str, int], ...] = ()
    audit: AuditConfig | None = None
    limited_resources: Sequence[LimitedResource] = attrs.field(
        default=(), converter=limited_resources
    )
    admission_control_config_file: str = attrs.field(default="")
    service_hosts: bool = True
    api_services: bool = False
    proxy_certificate: tuple[str, str] | None = None
    fault_log: Callable[[str], None] | None = None
    audit_log: AuditLogConfig = attrs.Factory(AuditLogConfig)
    audit_webhook: AuditWebhookConfig = attrs.Factory(AuditWebhookConfig)
    webhooks_fail_open: bool = False
    is_down: Callable[[str], bool] | None = None
    grpc_backoff: bool = False

    @etcd.validator
    def _check_etcd(self, _: object, members: tuple[Address, ...]) -> None:
        if not members:
            raise BadServerConfig("an apiserver needs members of etcd: give at least one address")

    @service_cidr.validator
    def _check_cidr(self, _: object, cidr: str) -> None:
        remedy = f"give a network, such as {SERVICE_CIDR}, or one of each family"
        try:
            networks = [ipaddress.ip_network(part) for part in cidr.split(",")]
        except ValueError as problem:
            raise BadServerConfig(f"service_cidr is {cidr!r}: {remedy}") from problem
        if len({network.version for network in networks}) < len(networks):
            raise BadServerConfig(f"service_cidr is {cidr!r}: {remedy}")
        if min(network.num_addresses for network in networks) < SERVICES_MIN:
            raise BadServerConfig(
                f"service_cidr is {cidr!r}: give networks of {SERVICES_MIN} addresses or more"
            )

    @admission_control_config_file.validator
    def _check_admission(self, _: object, file: str) -> None:
        if file:
            load_admission_configuration(Path(file))

    @property
    def service_cidrs(self) -> tuple[str, ...]:
        """The network of Service addresses for each IP family, the primary one first."""
        return tuple(self.service_cidr.split(","))

    @node_ports.validator
    def _check_ports(self, _: object, ports: tuple[int, int]) -> None:
        first, last = ports
        if not 1 <= first <= last < 1 << 16:
            raise BadServerConfig(
                f"node_ports is {ports!r}: give the first and the last of some ports, such as "
                f"{NODE_PORTS}"
            )

    @advertise_address.validator
    def _check_address(self, _: object, address: str) -> None:
        try:
            parsed = ipaddress.ip_address(address) if address else None
        except ValueError as problem:
            raise BadServerConfig(
                f"advertise_address is {address!r}: give an IP address, or none"
            ) from problem
        main = ipaddress.ip_network(self.service_cidrs[0])
        if parsed is not None and parsed.version != main.version:
            raise BadServerConfig(
                f"advertise_address is {address!r}, and the Services' main range {main}: give both "
                "of one family"
            )
