"""Explains one failed call, from the obstacle that was noted where it was stopped.

A call consists of a name, the address of a Service, a rule in the table of the caller's node, a way
to another node, and a container that listens there. An `Obstacle` says which of them has failed,
and for which pod, policy or link.
"""

import re
from collections.abc import Sequence
from functools import partial
from itertools import islice
from math import inf
from typing import Final

import attrs

from kactors.api.meta import is_being_deleted, name_of, namespace_of, uid_of
from kactors.api.objects import Object, field
from kactors.api.pods import all_containers
from kactors.api.service_addresses import family_of
from kactors.cluster.addresses import ADMIN_HOST, CONTROLLER_MANAGER
from kactors.cluster.simulated import OUTSIDE_IPS
from kactors.cluster.traffic import Call, CallOutcome, service_named
from kactors.console.plain_text import listed
from kactors.faults.when import matches, matches_address, may_cross
from kactors.node.proxy.dataplane import NETWORK_ACTOR, Attempt
from kactors.node.proxy.obstacle import Obstacle, Stop
from kactors.node.runtime.addresses import declares, ports_of
from kactors.scenario.clients import named_port_problem
from kactors.scenario.places import Keys
from kactors.scenario.why.containers import FIX_PROGRAM, container_end
from kactors.scenario.why.explanation import Cause, Explanation
from kactors.scenario.why.fault_periods import FaultPeriod
from kactors.scenario.why.lives import PodLife, life_of, lives_in, pod_deletion
from kactors.scenario.why.nodes import (
    actor_down,
    effect_of,
    host_down,
    lost_node,
    out_of_touch,
    pod_network_trouble,
    silence,
    slow_link,
    way_trouble,
)
from kactors.scenario.why.objects import (
    WORKLOAD_RESOURCES,
    absence,
    of_object,
    selects,
    workload_of,
)
from kactors.scenario.why.policies import deletion_of_permission
from kactors.scenario.why.readiness import is_ready
from kactors.scenario.why.records import MOMENT_S, Records
from kactors.scenario.why.settings import behaviour, by_field, container_path
from kactors.scenario.why.unready import states_of
from kactors.scenario.why.workloads import Shortage, loss_of, not_replaced, workloads_of
from kactors.transport.streams.sim.pod_links import LinkEnd
lazy from kactors.cluster.cloud import NOTICE_SECONDS

_UNKNOWN: Final = ", for an unknown reason"
#: In a healthy cluster, every proxy has heard of a deleted pod after this time.
_PROPAGATION_S: Final = 2.0
#: A client of the API may take this long to replace a connection that has died, and to catch up.
_RECONNECTION_S: Final = 60.0
_DNS: Final = ("kube-system", "kube-dns")
#: The components through which a change of a pod reaches the table of a node.
_MESSENGERS: Final = ("kube-proxy", CONTROLLER_MANAGER)


def _service_of(records: Records, name: str) -> tuple[str, str, str]:
    """Return the namespace and the Service in a DNS name, and the pod, as in ``db-0.db``."""
    match re.sub(r"\.svc(\..*)?$|\.$", "", name).split("."):
        case [pod, service, namespace]:
            return namespace, service, pod
        case [pod, service] if records.history(
            "services", "default", service
        ) and not records.history("services", service, pod):
            return "default", service, pod
        case labels:
            return ".".join(labels[1:]) or "default", labels[0], ""


def _port_text(port: int, protocol: str) -> str:
    return str(port) if protocol == "TCP" else f"{port}/{protocol}"


def _had_address(life: PodLife, ip: str) -> bool:
    states = (change.after or {} for change in life.changes)
    return any({"ip": ip} in field(pod, "status", "podIPs", default=()) for pod in states)


class Route:
    """The route of one call, up to its obstacle.

    Attributes:
        service: the namespace and the name of the Service whose rule was applied last.
        shortages: set by `cause` if the Service had no ready pod: those of its workloads.
        further: set by `cause`: further causes, such as why calls go on taking the same way.
    """

    def __init__(self, records: Records, call: Call) -> None:
        self._records, self._call, self._attempt = records, call, call.attempt or Attempt()
        self.begin_s = records.seconds(0) + call.began_s
        self._span = self.begin_s, self.begin_s + call.seconds
        # A dropped call ends much later, with its timeout.
        self._at_s = self.begin_s if call.outcome is CallOutcome.TIMED_OUT else self._span[1]
        namespace, _, name = call.source.rpartition("/")
        client = records.state("pods", namespace, name, self.begin_s)
        self._node: str = field(client, "spec", "nodeName", default=call.source)
        self._obstacle = self._attempt.obstacle or Obstacle(Stop.NO_ANSWER, self._node)
        namespace, name, self._named_pod = _service_of(records, call.name)
        self.service = namespace, name
        self.shortages: list[Shortage] = []
        self.further = Explanation()

    def _link(self, text: str, cause: Cause | None = None) -> Cause:
        return Cause(self.begin_s, text, "call", cause)

    @property
    def _stored(self) -> Object:
        """The Service at the time of the call; empty if it did not exist."""
        return self._records.state("services", *self.service, self._at_s)

    @property
    def _is_headless(self) -> bool:
        return bool(field(self._stored, "spec", "clusterIP") == "None")

    @property
    def _proxy_node(self) -> str:
        """The node whose rules apply; a client outside has none of its own."""
        obstacle = self._obstacle
        return obstacle.host if obstacle.node == ADMIN_HOST and obstacle.host else obstacle.node

    @property
    def is_in_lookup(self) -> bool:
        """True if the call has ended without an answer from the DNS."""
        has_asked = self._attempt.destination is not None
        return has_asked and not (self._attempt.addresses or self._is_name_unknown)

    @property
    def _is_name_unknown(self) -> bool:
        return self._call.outcome is CallOutcome.NO_SUCH_HOST or self._obstacle.stop is Stop.NO_NAME

    @property
    def _router(self) -> str:
        """The component that chooses a pod of the Service."""
        return "the DNS" if self._is_headless else f"the proxy of {self._proxy_node}"

    def _by_service(self, cause: Cause, path: Keys, advice: str) -> Cause:
        return by_field(self._records, cause, self._stored, ("spec", *path), self._at_s, advice)

    def cause(self) -> Cause:
        """Return the failure of the call, with its causes."""
        call, pod = self._call, self._call.pod.removeprefix("default/")
        if self._is_name_unknown:
            return self._name_problem() or self._stale_name()
        self._follow_address()
        match call.outcome:
            case CallOutcome.MISROUTED:
                text = f"pod {pod} on {call.node} answered, which is not behind"
                if (meant := self._target()) is not None and uid_of(meant.last) != call.pod_uid:
                    return self._link(f"{text} Service {self.service[1]}", self._no_pod(meant))
                return self._stale_rule(f"{text} it")
            case CallOutcome.FAILED:
                error = self._attempt.problem
                return self._link(f"pod {pod} on {call.node} did not serve the page: {error}")
            case CallOutcome.SERVED:
                hosts = filter(None, (self._node, call.node, self._attempt.dns_host))
                pauses = (host_down(self._records, host, *self._span) for host in hosts)
                slow = next(filter(None, pauses), None) or self._delay(call.pod_uid, call.node)
                return self._link(
                    f"pod {pod} on {call.node} answered after {call.seconds:.2g} s", slow
                )
        cause = self._obstacle_cause()
        if self.is_in_lookup:
            return self._link(f"the name {call.name} was not resolved", cause)
        return cause

    def cause_behind_lookup(self) -> Cause | None:
        """Return why the called Service would have lost a call that has not got past the DNS.

        This is asked instead of `cause`. Only a lack of pods and hosts that are down are known.
        """
        records, at_s = self._records, self._at_s
        if not field(self._stored, "spec", "selector"):
            return None
        if not (ready := [*filter(is_ready, self._selected())]):
            return self._no_endpoint(f"no address behind Service {self.service[1]} either")
        for life in (life_of(records, pod, at_s) for pod in ready):
            if life.mark is None and (down := host_down(records, life.node, at_s, at_s)):
                self._note_stranded(life, life.node)
                text = f"pod {life.called} on {life.node} would not have answered either"
                return self._link(text, down)
        return None

    def _follow_address(self) -> None:
        """Go on with the Service to which the last packet was sent, such as that of the DNS."""
        records, obstacle = self._records, self._obstacle
        namespace, _, name = obstacle.service.partition("/")
        services = (
            (key, records.state("services", *key, self._at_s)) for key in records.names("services")
        )
        owners = (
            key
            for key, one in services
            if obstacle.ip in field(one, "spec", "clusterIPs", default=())
        )
        service = (
            (namespace, name) if name else next(owners, _DNS if self.is_in_lookup else self.service)
        )
        if service != self.service:
            self.service, self._named_pod = service, ""

    def _target(self) -> PodLife | None:
        """Return the pod for which the last packet was meant, if it was meant for one."""
        records, obstacle, end_s = self._records, self._obstacle, self._span[1]
        pod = records.pod(obstacle.pod_uid) if obstacle.pod_uid else {}
        if not obstacle.service and self._is_headless and not selects(self._stored, pod):
            holders = [
                life
                for life in lives_in(records, self.service[0], end_s)
                if selects(self._stored, life.last) and _had_address(life, obstacle.ip)
            ]
            if holders:
                return max(holders, key=lambda life: life.changes[0].at_ns)
        return life_of(records, pod, end_s) if pod else None

    def _obstacle_cause(self) -> Cause:
        records, obstacle, name = self._records, self._obstacle, self.service[1]
        life = self._target()
        match obstacle.stop:
            case Stop.NO_ENDPOINT:
                return self._no_endpoint(f"no address behind Service {name}")
            case Stop.NO_LOCAL_ENDPOINT:
                return self._no_local_endpoint()
            case Stop.SOURCE_RANGES:
                cause = self._link(f"Service {name} does not admit the address of the client")
                return self._by_service(cause, ("loadBalancerSourceRanges",), "add the client's")
            case Stop.INGRESS_POLICY | Stop.EGRESS_POLICY:
                return self._policy(life)
            case Stop.RESET:
                text = f"the connection to {obstacle.host} was reset"
                resets = partial(FaultPeriod.resets, host=obstacle.node, other=obstacle.host)
                return effect_of(records, self._span, resets, text) or self._link(text)
            case Stop.POD_NETWORK:
                text = f"pod {life.called} was not reached" if life else "no answer came"
                return self._link(text, self._delay(obstacle.pod_uid, obstacle.host))
            case Stop.DNS_NOT_SYNCED:
                if life and (restart := loss_of(records, life, self._at_s)):
                    self.further = Explanation(triggers=(restart,))
                lag = silence(records, obstacle.host, *self._span)
                return self._link(
                    f"the DNS server on {obstacle.host} had not read the API yet", lag
                )
            case Stop.NO_LISTENER | Stop.HANGS if life and uid_of(life.last) == obstacle.pod_uid:
                return self._no_listener(life)
            case Stop.NO_ANSWER:
                return self._no_answer(life)
        return self._no_pod(life)

    # -- names and Services ----------------------------------------------------------------

    def _name_problem(self) -> Cause | None:
        """Return why the name did not exist at the time of the call; None if it should have."""
        records, (namespace, name), service = self._records, self.service, self._stored
        if not service:
            if problem := named_port_problem(self._call.name):
                return self._link(problem)
            gone = absence(records, ("services", namespace, name), self._at_s)
            if records.history("namespaces", "", namespace):
                text = f"there is no Service {name} in namespace {namespace}"
                namespaces = [place for place, other in records.names("services") if other == name]
                if namespaces and namespace not in namespaces:
                    text += f"; did you mean namespace {min(namespaces)}?"
                return self._link(text, gone)
            return self._link(
                f"{self._call.name} is not the name of a Service in any existing namespace, and "
                "names outside of the cluster are not resolved"
            )
        if self._call.source == ADMIN_HOST:
            cause = self._link(f"Service {name} had no load balancer")
            if service["spec"].get("type") != "LoadBalancer":
                return self._by_service(cause, ("type",), "use LoadBalancer")
            outage = effect_of(
                records, self._span, lambda one: one.fault.kind == "CloudOutage", "the cloud failed"
            )
            stops = (
                actor_down(records, one, ["cloud-controller-manager"], *self._span)
                for one in records.masters
            )
            return attrs.evolve(cause, cause=outage or next(filter(None, stops), None))
        if alias := service["spec"].get("externalName"):
            cause = self._link(f"Service {name} is an alias of {alias}, which was not resolved")
            return self._by_service(cause, ("externalName",), "name a Service that exists")
        pod = records.state("pods", namespace, self._named_pod, self._at_s)
        if pod and field(pod, "spec", "subdomain") != name:
            text = f"pod {name_of(pod)} lacks the subdomain {name} (a StatefulSet's serviceName)"
            return self._link(text)
        is_named_by_pods = self._named_pod or self._is_headless
        if is_named_by_pods and not any(map(is_ready, self._selected())):
            return self._no_endpoint(f"the name {self._call.name} exists only with a ready pod")
        return None

    def _stale_name(self) -> Cause:
        """Return that the DNS servers lacked a name that should have existed."""
        text = f"the DNS servers did not know the name {self._call.name} yet"
        messengers = [CONTROLLER_MANAGER] if self._is_headless else []
        since_s = self._changed_s(with_pods=self._is_headless)
        return self._link(text, self._lag_of(self._attempt.dns_host, since_s, messengers))

    def _selected(self) -> list[Object]:
        """Return the pods of the Service at the time of the call, or the one that was named."""
        service, pods = self._stored, self._records.objects("pods", self.service[0], self._at_s)
        named = (pod for pod in pods if self._named_pod in {"", name_of(pod)})
        return [pod for pod in named if selects(service, pod)]

    def _no_endpoint(self, text: str) -> Cause:
        """Return why the table had no endpoint for a Service."""
        records, at_s, service = self._records, self._at_s, self._stored
        if not service:
            return self._link(text, absence(records, ("services", *self.service), at_s))
        if ready := next(filter(is_ready, self._selected()), None):
            ports = [
                port.get("name") for one in all_containers(ready) for port in one.get("ports") or ()
            ]
            for index, port in enumerate(service["spec"].get("ports") or ()):
                if isinstance(target := port.get("targetPort"), str) and target not in ports:
                    cause = self._link(f"{text}: pod {name_of(ready)} has no port named {target}")
                    path = ("ports", index, "targetPort")
                    return self._by_service(cause, path, "name a port of the pods")
            stale = self._stale_rule(f"pod {name_of(ready)} was ready, but had no rule yet")
            ready_s = records.seconds(life_of(records, ready, at_s).changes[-1].at_ns)
            if stale.cause is not None or at_s - ready_s > _PROPAGATION_S:
                return stale
            self._at_s = ready_s - MOMENT_S  # the call has met the very end of an outage
            return self._no_endpoint(text)
        had = [
            life.last
            for life in lives_in(records, self.service[0], at_s)
            if any(selects(service, change.after or {}) for change in life.changes)
        ]
        templates = [
            workload
            for resource in WORKLOAD_RESOURCES
            for workload in records.objects(resource, self.service[0], at_s)
            if selects(service, field(workload, "spec", "template", default={}))
        ]
        workloads = workloads_of(records, (*had, *templates), at_s)
        if not workloads:
            cause = self._link(f"{text}: it selects no pod {self._named_pod}".rstrip())
            return self._by_service(cause, ("selector",), "give it the labels of the pods")
        shortages = [Shortage(records, one, at_s, is_outage=True) for one in workloads]
        for life in (life for shortage in shortages for life in shortage.lives):
            if life.exists and is_ready(life.last) and not selects(service, life.last):
                cause = self._link(f"{text}: pod {life.called} lacks the labels that it selects")
                advice = f"keep those that {of_object(service)} selects"
                return by_field(records, cause, life.last, ("metadata", "labels"), at_s, advice)
        explanation = Explanation.merged(shortage.explanation() for shortage in shortages)
        if not explanation:
            return self._link(f"{text}: it selects no pod {self._named_pod}".rstrip())
        self.shortages = shortages
        lasting = [cause for cause in explanation.blockers if cause.source != "field"]
        return self._link(
            text, next(iter((*lasting, *explanation.triggers, *explanation.blockers)))
        )

    def _no_local_endpoint(self) -> Cause:
        """Return why a call went to a node without a pod, although it may not leave that."""
        records, node = self._records, self._obstacle.node
        policy = "externalTrafficPolicy" if self._obstacle.is_external else "internalTrafficPolicy"
        text = f"Service {self.service[1]} had no ready pod on {node}, and has {policy}: Local"
        lives = [
            life
            for life in lives_in(records, self.service[0], self._at_s)
            if life.node == node and selects(self._stored, life.last)
        ]
        life = max(lives, key=lambda life: life.changes[-1].at_ns, default=None)
        if life is not None and life.exists and is_ready(life.last):
            return self._stale_rule(f"pod {life.called} was ready, but had no rule yet")
        if self._obstacle.is_external and life is not None and life.mark is not None:
            text += f"; the load balancer takes up to {NOTICE_SECONDS:g} s to notice that"
            return self._too_early(life, text, NOTICE_SECONDS)
        if life is not None and life.exists and life.mark is None:
            return self._link(text, states_of(records, life.last, self._at_s)[0])
        cause = self._link(text, loss_of(records, life, self._at_s) if life else None)
        return self._by_service(cause, (policy,), "use Cluster, or run a pod on each node")

    def _policy(self, life: PodLife | None) -> Cause:
        obstacle, records = self._obstacle, self._records
        part = "ingress" if obstacle.stop is Stop.INGRESS_POLICY else "egress"
        names = listed(name.removeprefix("default/") for name in obstacle.policies)
        target = f"pod {life.called}" if life else obstacle.ip
        keys = [name.partition("/")[::2] for name in obstacle.policies]
        # The policy may have come or gone while the call was under way.
        states = (
            records.state("networkpolicies", *key, self._span[1])
            or records.state("networkpolicies", *key, self.begin_s)
            for key in keys
        )
        if not (policies := [*filter(None, states)]):
            lasts = (next(records.past("networkpolicies", *key, self._at_s), None) for key in keys)
            deleted_s = max((records.seconds(last.at_ns) for last in lasts if last), default=-inf)
            lag = self._lag_of(obstacle.host or obstacle.node, deleted_s, [])
            return self._link(f"the deleted NetworkPolicy {names} still forbade the call", lag)
        if len(keys) == 1:
            cause = self._link(f"NetworkPolicy {names} forbids the call to {target}")
        else:
            cause = self._link(f"the NetworkPolicies {names} forbid the call to {target}")
        source_ip, server = self._source_ip(), life.last if life else {}
        if loss := deletion_of_permission(records, obstacle, self._span, source_ip, server):
            return attrs.evolve(cause, cause=loss)
        # One policy that allows the call is enough, and a default that denies all should stay so.
        with_rules = [policy for policy in policies if policy["spec"].get(part)]
        advice = f"allow this client and port {obstacle.port}"
        for policy in with_rules or policies:
            cause = by_field(records, cause, policy, ("spec", part), self._span[1], advice)
        return cause

    def _source_ip(self) -> str:
        """Return the address from which the call came, as the node of its pod has seen it."""
        client, family = self._records.pod(self._obstacle.client_uid), family_of(self._obstacle.ip)
        addresses = [one["ip"] for one in field(client, "status", "podIPs", default=())]
        keeps_source = field(self._stored, "spec", "externalTrafficPolicy") == "Local"
        if not (self._call.source == ADMIN_HOST and keeps_source):
            node = self._records.last_state(("nodes", "", self._obstacle.node), self._span[1])
            own = field(node, "status", "addresses", default=())
            addresses += [one["address"] for one in own if one["type"] == "InternalIP"]
        return next((ip for ip in addresses if family_of(ip) == family), OUTSIDE_IPS[family])

    # -- stale rules -----------------------------------------------------------------------

    def _lag(self, since_s: float) -> Cause | None:
        """Return what has kept the changes of pods since a time from the `_router`."""
        if self._is_headless:
            return self._lag_of(self._attempt.dns_host, since_s, [CONTROLLER_MANAGER])
        return self._lag_of(self._proxy_node, since_s, _MESSENGERS)

    def _lag_of(self, host: str, since_s: float, messengers: Sequence[str]) -> Cause | None:
        """Return what has kept the changes since a time from a host, if anything has.

        A trouble that need not hold a change up, such as that of one master in three, counts only
        if the change is overdue.
        """
        records, begin_s = self._records, self.begin_s
        if certain := out_of_touch(records, host, begin_s, *messengers):
            return certain
        if begin_s - since_s <= _PROPAGATION_S:
            return out_of_touch(records, host, since_s, *messengers) or slow_link(
                records, host, records.masters, since_s, begin_s
            )
        return silence(records, host, since_s, begin_s, *messengers) or silence(
            records, host, since_s - _RECONNECTION_S, since_s, *messengers
        )

    def _changed_s(self, *, with_pods: bool) -> float:
        """Return the time of the latest change of the Service, or also of its pods."""
        records, at_s = self._records, self._at_s
        changes = [*islice(records.past("services", *self.service, at_s), 1)]
        if with_pods:
            lives = lives_in(records, self.service[0], at_s)
            changes += [life.changes[-1] for life in lives if selects(self._stored, life.last)]
        return max((records.seconds(change.at_ns) for change in changes), default=self.begin_s)

    def _stale_rule(self, text: str, *, of_pods: bool = True) -> Cause:
        """Return that the `_router` lacked the latest change of the Service, or of its pods."""
        stale = f"{self._router} was behind on Service {self.service[1]}: {text}"
        return self._link(stale, self._lag(self._changed_s(with_pods=of_pods)))

    def _too_early(self, life: PodLife, text: str, needed_s: float) -> Cause:
        """Return that a deleted pod has stopped before its calls did, given how long they go on."""
        assert life.mark is not None, "the pod was deleted"
        records, pod = self._records, life.last
        removal, deleted_s = (
            pod_deletion(records, life, life.mark),
            records.seconds(life.mark.at_ns),
        )
        if self._stored and not self._stored["spec"].get("selector"):
            cause = self._link(f"{text}, as Service {self.service[1]} has no selector")
            return self._by_service(cause, ("selector",), "give it the labels of the pods")
        if not any(map(is_ready, self._selected())):  # so the call would have failed anyway
            has_choice = self._stored and not self._named_pod
            return self._no_endpoint(f"{text}, and no other pod was ready" if has_choice else text)
        if lag := self._lag(deleted_s):
            self.further = Explanation((removal,))
            return self._link(text, lag)
        cause = self._link(text, removal)
        if self.begin_s - deleted_s > needed_s + _PROPAGATION_S:
            return cause
        if (
            field(life.mark.after or {}, "metadata", "deletionGracePeriodSeconds", default=0)
            < needed_s
        ):
            path: Keys = ("spec", "terminationGracePeriodSeconds")
            is_own = pod["spec"].get(path[-1], inf) < needed_s
            return by_field(records, cause, pod, path, self._at_s, "raise it" if is_own else "")
        advice = f"let the pod serve on, with `sleep: {{seconds: {needed_s + 3:g}}}`"
        hook = field(pod["spec"]["containers"][0], "lifecycle", "preStop", default={})
        command = " ".join(field(hook, "exec", "command", default=()))
        if "httpGet" in hook or (command and "sleep" not in command):
            advice += "; a command or a request ends at once except in a real image"
        hook_path = ("spec", "containers", 0, "lifecycle", "preStop")
        return by_field(records, cause, pod, hook_path, self._at_s, advice)

    # -- pods and hosts --------------------------------------------------------------------

    def _no_pod(self, life: PodLife | None) -> Cause:
        """Return why nothing was at the address to which the packet was sent."""
        records, obstacle, service = self._records, self._obstacle, self._stored
        if life is not None and life.mark is not None:
            text = f"{self._router} still sent calls to the deleted pod {life.called}"
            return self._too_early(life, text, _PROPAGATION_S)
        if life is not None:
            down = host_down(records, life.node, self.begin_s - _RECONNECTION_S, self._span[1])
            gone = loss_of(records, life, self._span[1]) or down
            return self._link(f"pod {life.called} no longer had its address on {life.node}", gone)
        if not service:
            problem = self._name_problem() if service_named(self._call.name) else None
            return problem or self._link(f"nothing has the address {obstacle.ip}")
        ports = [
            _port_text(one["port"], one["protocol"]) for one in service["spec"].get("ports") or ()
        ]
        called = _port_text(obstacle.port, obstacle.protocol)
        if self._is_headless:
            return self._stale_rule(f"no pod had the address {obstacle.ip}")
        if ports and called not in ports:
            text = f"Service {self.service[1]} has no port {called}, only {listed(ports)}"
            return self._by_service(self._link(text), ("ports",), "add the port that is called")
        if self._call.source == ADMIN_HOST and not obstacle.host:
            text = (
                f"no node had passed the health checks of the load balancer of {of_object(service)}"
            )
            if not any(map(is_ready, self._selected())):
                return self._no_endpoint(text)
            lags = (
                silence(records, name, *self._span, *_MESSENGERS)
                for _, name in records.names("nodes")
            )
            return self._link(text, next(filter(None, lags), None))
        return self._stale_rule(f"it had no rule for {obstacle.ip}", of_pods=False)

    def _no_listener(self, life: PodLife) -> Cause:
        """Return why the pod that a packet has reached did not accept it."""
        records, obstacle, pod, at_s = self._records, self._obstacle, life.last, self._at_s
        subject, port = f"pod {life.called} on {life.node}", obstacle.port
        containers = [
            one
            for one in all_containers(pod)
            if one in pod["spec"]["containers"] or "restartPolicy" in one
        ]
        holders = [one for one in containers if declares(ports_of(one), port, obstacle.protocol)]
        if not holders:
            cause = self._link(
                f"{subject} does not listen on port {_port_text(port, obstacle.protocol)}"
            )
            for index, entry in enumerate(field(self._stored, "spec", "ports", default=())):
                if obstacle.service and entry.get("targetPort") == port:
                    return self._mismatch(cause, pod, ("ports", index, "targetPort"))
            return cause
        holder = max(holders, key=lambda one: bool(one.get("ports")))
        name = holder["name"]
        if obstacle.stop is Stop.HANGS:
            hang = behaviour(records, pod, name, "hang-seconds", at_s, FIX_PROGRAM)
            return self._link(f"{subject} hangs, and still gets calls", hang)
        if life.mark is not None:
            text = f"{subject} had stopped, but {self._router} still sent calls to it"
            return self._too_early(life, text, _PROPAGATION_S)
        attempt, is_running = next(
            (rest for one, *rest in obstacle.containers if one == name), (0, False)
        )
        whole = life_of(records, pod)
        if not is_running and obstacle.containers:
            return self._link(
                f"{subject} refused the call", container_end(records, whole, name, attempt)
            )
        earlier = container_end(records, whole, name, attempt - 1) if attempt else None
        if not is_running:
            earlier = host_down(records, life.node, self.begin_s - _RECONNECTION_S, self._span[1])
        slow = behaviour(records, pod, name, "up-seconds", at_s)
        cause = self._link(
            f"{subject} got calls before it listened on port {port}", earlier or slow
        )
        path = (*container_path(pod, name), "readinessProbe")
        # A probe helps if another pod serves meanwhile, or would not have been deleted yet.
        created_ns = life.changes[0].at_ns
        has_relief = any(
            is_ready(other.last) if other.mark is None else other.mark.at_ns > created_ns
            for other in lives_in(records, namespace_of(pod), at_s)
            if selects(self._stored, other.last) and uid_of(other.last) != uid_of(pod)
        )
        if not has_relief and not attempt:  # what has made it necessary to start a pod
            workload = workload_of(records, pod, at_s)
            lack = Shortage(records, workload, records.seconds(created_ns), is_outage=True)
            shortage = lack.explanation()
            lasting = tuple(one for one in shortage.blockers if one.source == "field")
            self.further = Explanation(shortage.triggers, lasting)
        if "readinessProbe" in holder or not has_relief:
            return cause
        return by_field(records, cause, pod, path, at_s, "add one")

    def _mismatch(self, cause: Cause, pod: Object, path: Keys) -> Cause:
        """Return that the ports of a Service and a pod differ, with the side changed last."""
        ports = ("spec", "containers", 0, "ports")
        of_pod = by_field(
            self._records, cause, pod, ports, self._at_s, "declare the Service's targetPort"
        )
        of_service = self._by_service(cause, path, "name a port of the pods")
        times = [one.origin.at_s if one.origin else -inf for one in (of_pod, of_service)]
        return of_pod if (times[0] or 0) > (times[1] or 0) else of_service

    def _no_answer(self, life: PodLife | None) -> Cause:
        """Return why the host to which a packet was sent has not answered in time."""
        records, node, host = self._records, self._obstacle.node, self._obstacle.host
        target = f"pod {life.called} on {host}" if life else host
        if node == ADMIN_HOST and service_named(self._call.name):
            target = f"{host}, to which the load balancer sent the call,"

        def is_stopped(period: FaultPeriod) -> bool:
            return period.stops(f"{host}/{NETWORK_ACTOR}")

        def is_withheld(period: FaultPeriod) -> bool:
            pattern = getattr(period.fault, "messages", None)
            if pattern is None or not matches(pattern.tag, "node.connect"):
                return False
            return any(
                may_cross(pattern, source, target) and matches_address(end, host, NETWORK_ACTOR)
                for source, target, end in (
                    (node, host, pattern.target),
                    (host, node, pattern.source),
                )
            )

        cause = (
            # A brief trouble in the middle of the call is not why its first packet was lost.
            way_trouble(records, node, host, self.begin_s, self.begin_s)
            or host_down(records, self._node, *self._span)
            or way_trouble(records, node, host, *self._span)
            or effect_of(records, self._span, is_stopped, f"the network of {host} was stopped")
            or self._delay(self._obstacle.pod_uid, host)
            or effect_of(records, self._span, is_withheld, "messages were withheld")
        )
        if life is not None:
            self._note_stranded(life, host)
        if not host:
            return self._link(f"the call did not leave {node}{'' if cause else _UNKNOWN}", cause)
        return self._link(f"{target} did not answer{'' if cause else _UNKNOWN}", cause)

    def _note_stranded(self, life: PodLife, host: str) -> None:
        """Note why a pod is not replaced, if its host is lost."""
        if not is_being_deleted(life.last) and lost_node(self._records, host, self._at_s):
            self.further = Explanation(blockers=(not_replaced(self._records, life, self._at_s),))

    def _delay(self, pod_uid: str, host: str) -> Cause | None:
        """Return the fault that has lost or delayed packets on a hop of the call, if one has."""
        records, obstacle, span = self._records, self._obstacle, self._span
        client, dns_host = LinkEnd(obstacle.node, obstacle.client_uid), self._attempt.dns_host

        def is_server(end: LinkEnd) -> bool:  # which is on another host if the call was forwarded
            return end.pod_uid == pod_uid and (bool(pod_uid) or end.host == host)

        return (
            pod_network_trouble(records, client, is_server, *span)
            or slow_link(records, obstacle.node, [host], *span)
            or slow_link(records, self._node, filter(None, (obstacle.node, dns_host)), *span)
            or pod_network_trouble(records, client, lambda end: end.host == dns_host, *span)
        )
