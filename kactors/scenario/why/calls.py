"""Explains failed calls by the place of the failure and the active faults.

A call consists of a name, the address of a Service, a rule in the table of the caller's node, a way
to another node, and a container that listens there. `kactors.node.proxy.dataplane.Attempt` records
how far it came, and the records show what was wrong there at that time.
"""

import re
from collections.abc import Iterator
from typing import Final

from kactors.api.meta import is_being_deleted, is_true, labels_of, name_of, namespace_of, uid_of
from kactors.api.objects import Object, field
from kactors.cluster.pod_query import PodQuery
from kactors.cluster.simulated import ADMIN_HOST, OUTSIDE_IPS
from kactors.cluster.traffic import Call, CallOutcome, service_named
from kactors.faults.services import PacketFault
from kactors.node.proxy.dataplane import CONNECTION_RESET, POD_NETWORK_FAULT, Attempt, NoAnswer
from kactors.node.proxy.routing import Verdict, is_in
from kactors.scenario.runner.ground_truth import Change
from kactors.scenario.why.nodes import host_down, silence
from kactors.scenario.why.objects import at_text, author_text, ended, marks
from kactors.scenario.why.overload import overload_causes
from kactors.scenario.why.pods import deletion_text
from kactors.scenario.why.records import Records
from kactors.scenario.why.unready import problem_of, state_of

_UNKNOWN: Final = ", for an unknown reason"
_NAMED_MAX: Final = 3
#: In a healthy cluster, every proxy has heard of a deleted pod after this time.
_PROPAGATION_S: Final = 2.0


def call_problem(records: Records, call: Call) -> str:
    """Return where and why a call failed, as far as that is known."""
    attempt, pod = call.attempt or Attempt(), call.pod.removeprefix("default/")
    is_outside = call.source == ADMIN_HOST and service_named(call.name)
    way = (_BalancedRoute if is_outside else _CallRoute)(records, call, attempt)
    match call.outcome:
        case CallOutcome.NO_SUCH_HOST:
            return f"no such name: {way.name_problem() or 'the DNS servers did not know it yet'}"
        case CallOutcome.LOOKUP_FAILED if problem := way.name_problem():
            # The servers refuse an unknown name with a dot, as it may be outside of the cluster.
            return f"no such name: {problem}"
        case CallOutcome.MISROUTED:
            return (
                f"pod {pod} on {call.node} answered, which is not behind the Service: {way.stale}"
            )
        case CallOutcome.FAILED:
            return f"pod {pod} on {call.node} did not serve the page: {attempt.problem}"
        case CallOutcome.SERVED:
            return ""
    if attempt.problem == CONNECTION_RESET:
        return f"the fault Reset broke the connection to {attempt.host}"
    if not attempt.addresses and attempt.destination is not None:
        return f"the name {call.name} was not resolved: {way.problem()}"
    return way.port_problem() or way.problem()


def api_problem(records: Records, begin_s: float, end_s: float) -> str:
    """Return the problems of masters, or between them, in a time span; empty if there were none."""
    texts: dict[str, None] = {}
    for master in records.masters:
        for cause in host_down(records, master, begin_s, end_s):
            if cause.source == "host":
                texts[cause.text] = None
    for fault in records.faults_between(begin_s, end_s):
        if any(fault.parts(master, records.masters) for master in records.masters):
            texts[f"the fault {fault.text} partitioned the masters"] = None
    for cause in reversed(overload_causes(records, begin_s, end_s)):
        texts[cause.text] = None
    return "; ".join([*texts][:_NAMED_MAX])


def way_problem(records: Records, source: str, host: str, begin_s: float, end_s: float) -> str:
    """Return why a host could not answer another one: it was down, or disconnected."""
    if not host:
        return ""
    down = host_down(records, host, begin_s, end_s)
    if down:
        return ", after ".join(cause.text for cause in reversed(down[:2]))
    for fault in records.faults_between(begin_s, end_s):
        if fault.parts(host, (source,)):
            return f"the fault {fault.text} cut the link between {source} and {host}"
    return ""


def _is_ready(pod: Object) -> bool:
    return is_true(pod, "Ready") and not is_being_deleted(pod)


def _pre_stop_hooks(pod: Object) -> list[Object]:
    containers = field(pod, "spec", "containers", default=())
    return [field(container, "lifecycle", "preStop", default={}) for container in containers]


def _instant_hook(pod: Object) -> str:
    """Return a clause if a pod has a preStop hook that only its real program could prolong."""
    for hook in _pre_stop_hooks(pod):
        command = " ".join(field(hook, "exec", "command", default=()))
        if "httpGet" in hook or (command and "sleep" not in command):
            return (
                f"; its {'exec' if command else 'httpGet'} preStop hook ends at once except in "
                "a real image: simulate its duration with `preStop: {sleep: {seconds: N}}`"
            )
    return ""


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


class _CallRoute:
    """The route of one call from its client's node."""

    def __init__(self, records: Records, call: Call, attempt: Attempt) -> None:
        self._records, self._call, self._attempt = records, call, attempt
        self._begin_s = records.seconds(0) + call.began_s
        self._end_s = self._begin_s + call.seconds
        # A dropped call ends much later, with its timeout.
        self._decided_s = self._begin_s if call.outcome is CallOutcome.TIMED_OUT else self._end_s
        self._faults = records.faults_between(self._begin_s, self._end_s)
        self._namespace, self._name, self._named_pod = _service_of(records, call.name)
        namespace, _, name = call.source.rpartition("/")
        client = records.state("pods", namespace, name, self._begin_s)
        self._node: str = field(client, "spec", "nodeName", default=call.source)

    @property
    def stale(self) -> str:
        """Return that the proxy table of the node was outdated, with the likely cause."""
        trouble = self._update_problem(self._begin_s)
        return f"a stale rule of the proxy of {self._node}" + (
            f" (while {trouble})" if trouble else ""
        )

    def name_problem(self) -> str:
        """Return why the name did not exist at the time of the call; empty if it should have."""
        records, namespace, name = self._records, self._namespace, self._name
        spec = self._spec(namespace, name)
        if not spec and (end := ended(records, ("services", namespace, name), self._decided_s)):
            author, at_s = author_text(records.author(end)), records.seconds(end.at_ns)
            return f"{author} deleted Service {name} {at_text(at_s)}"
        if not spec and not records.history("namespaces", "", namespace):
            return (
                f"{self._call.name} is not the name of a Service in any existing namespace, and "
                "names outside of the cluster are not resolved"
            )
        if not spec:
            return f"there is no Service {name} in namespace {namespace}"
        if self._call.source == ADMIN_HOST:
            return f"Service {name} had no load balancer"
        if alias := spec.get("externalName"):
            return f"Service {name} is an alias of {alias}, which was not resolved"
        pod = records.state("pods", namespace, self._named_pod, self._decided_s)
        if pod and field(pod, "spec", "subdomain") != name:
            return f"pod {name_of(pod)} lacks the subdomain {name} (a StatefulSet's serviceName)"
        is_named_by_pods = self._named_pod or spec.get("clusterIP") == "None"
        if is_named_by_pods and (why := self._no_ready_pod(namespace, name, self._named_pod)):
            return f"{self._call.name} exists only with a ready pod: {why}"
        return ""

    def port_problem(self) -> str:
        """Describe a call to the address of a Service at a port that the Service does not have."""
        spec, destination = self._spec(self._namespace, self._name), self._attempt.destination
        ports = [port["port"] for port in spec.get("ports") or ()]
        if destination is None or not ports or destination.port in ports:
            return ""
        if self._call.source != ADMIN_HOST and destination.ip != spec.get("clusterIP"):
            return ""
        return (
            f"Service {self._name} has no port {destination.port}, only "
            f"{', '.join(map(str, ports))}: give Calls one of these as its port"
        )

    def problem(self) -> str:
        """Return the problem at the destination of the last packet."""
        attempt, destination, outcome = self._attempt, self._attempt.destination, self._call.outcome
        if destination is None:
            return f"{outcome.value}: it had not left {self._node}"
        namespace, _, service = destination.service.rpartition("/")
        if destination.verdict is Verdict.REJECT:
            return self._no_address(namespace, service)
        endpoint = destination.endpoint
        pod = self._records.pod(endpoint.pod_uid) if endpoint else {}
        if not (pod and endpoint):
            trouble = self._path_problem(attempt.host) or attempt.problem
            slow = outcome is not CallOutcome.REFUSED and self._slow_link(attempt.host)
            return (
                trouble or slow or f"{destination.ip}:{destination.port}: {outcome.value}{_UNKNOWN}"
            )
        name, host = name_of(pod), field(pod, "spec", "nodeName", default=attempt.host)
        key = ("pods", namespace_of(pod), name)
        then = self._records.state(*key, self._decided_s)
        exists = uid_of(then) == uid_of(pod)
        end = ended(self._records, key, self._decided_s, uid_of(pod))
        # Without a ready endpoint, a proxy uses the terminating ones on purpose.
        if end and not (endpoint.terminating and exists):
            gone = f"pod {name} was deleted {at_text(self._records.seconds(end.at_ns))}"
            if (spec := self._spec(namespace, service)) and not spec.get("selector"):
                return f"{gone}, but Service {service} has no selector to update it"
            hook = "" if self._faults else _instant_hook(pod)
            return f"{gone}, and {self.stale} still led to it{hook}"
        return (
            f"pod {name} on {host} {self._failure(then if exists else pod, host, destination.port)}"
        )

    def _failure(self, pod: Object, host: str, port: int) -> str:
        """Return how and why the pod at the destination failed to serve the call."""
        problem = self._attempt.problem
        if trouble := self._path_problem(host):
            return f"did not answer: {trouble}"
        if self._call.outcome is CallOutcome.REFUSED:
            why = "" if _is_ready(pod) else problem_of(self._records, pod, self._end_s)
            hook = _instant_hook(pod) if is_being_deleted(pod) else ""
            return f"refused the connection: {why or f'nothing listened on port {port}'}{hook}"
        if problem == POD_NETWORK_FAULT:
            faults = [
                period.text
                for period in self._faults
                if isinstance(period.fault, PacketFault)
                and PodQuery.parse(getattr(period.fault, "pods", "*")).matches(pod)
            ]
            problem += f", after the fault {' or '.join(faults[:_NAMED_MAX])} began" * bool(faults)
        if problem and not isinstance(problem, NoAnswer):
            return f"was not reached: {problem}"
        slow = self._slow_link(host)
        return "did not answer" + (f" in time, while {slow}" if slow else _UNKNOWN)

    def _slow_link(self, *hosts: str) -> str:
        """Return the fault that has hindered packets to one of the hosts; empty without one."""
        for fault in self._faults:
            if fault.slows(self._node, hosts):
                return f"the fault {fault.text} lost or delayed packets"
        return ""

    def _no_address(self, namespace: str, name: str) -> str:
        """Return why the proxy table had no endpoint for a Service."""
        problem = f"no address behind Service {f'{namespace}/{name}'.removeprefix('default/')}"
        if why := self._no_ready_pod(namespace, name):
            return f"{problem}: {why}"
        pod = next(filter(_is_ready, self._selected(namespace, name)))
        containers = pod["spec"]["containers"]
        ports = [port.get("name") for one in containers for port in one.get("ports") or ()]
        for port in self._spec(namespace, name).get("ports") or ():
            if isinstance(target := port.get("targetPort"), str) and target not in ports:
                return f"{problem}: pod {name_of(pod)} has no port named {target}"
        return f"{problem} in {self.stale}; pod {name_of(pod)} was ready"

    def _no_ready_pod(self, namespace: str, service: str, only: str = "") -> str:
        """Return why a Service had no ready pod, or none with a name; empty if it had one."""
        records = self._records
        pods = [pod for pod in self._selected(namespace, service) if only in {"", name_of(pod)}]
        if any(map(_is_ready, pods)):
            return ""
        if pods:
            states = [state_of(records, pod, self._end_s) for pod in pods[:_NAMED_MAX]]
            return f"no pod was ready: {'; '.join(states)}"
        changes = self._pod_changes(namespace, service)
        ends = [change for change in changes if marks(change) and only in {"", change.name}]
        return deletion_text(records, ends[-1]) if ends else f"it selects no pod {only}".rstrip()

    def _spec(self, namespace: str, service: str) -> Object:
        """Return the spec of a Service at the time of the call; empty if it did not exist."""
        then = self._records.state("services", namespace, service, self._decided_s)
        return then.get("spec") or {}

    def _selected(self, namespace: str, service: str) -> Iterator[Object]:
        """Yield the pods of a Service at the time of the call."""
        selector = self._spec(namespace, service).get("selector")
        for key in self._records.names("pods"):
            pod = self._records.state("pods", *key, self._decided_s) if key[0] == namespace else {}
            if selector and selector.items() <= labels_of(pod).items():
                yield pod

    def _pod_changes(self, namespace: str, service: str) -> list[Change]:
        """Return the changes of a Service's pods before the call, the latest last."""
        selector = self._spec(namespace, service).get("selector")
        changes = [
            change
            for key in self._records.names("pods")
            if key[0] == namespace and selector
            for change in self._records.past("pods", *key, self._decided_s)
            if selector.items() <= labels_of(change.before or {}).items()
        ]
        return sorted(changes, key=lambda change: change.at_ns)

    def _path_problem(self, host: str) -> str:
        return way_problem(self._records, self._node, host, self._begin_s, self._end_s)

    def _update_problem(self, since_s: float) -> str:
        """Return what could have kept new endpoints from the node; empty if nothing is known."""
        records = self._records
        for period in records.faults_between(since_s, self._begin_s):
            host, _, actor = getattr(period.fault, "address", "").partition("/")
            if actor in {"etcd", "kube-apiserver", "kube-controller-manager"} or (
                (host, actor) == (self._node, "kube-proxy")
            ):
                return f"the fault {period.text} was active"
        causes = silence(records, self._node, since_s, self._begin_s)
        return causes[-1].text if causes else ""


class _BalancedRoute(_CallRoute):
    """The route of a call from outside, from the node that the load balancer has chosen.

    The client does not learn which pod that node has chosen, so all candidates are examined.
    """

    def __init__(self, records: Records, call: Call, attempt: Attempt) -> None:
        super().__init__(records, call, attempt)
        self._node, self._decided_s = attempt.host, self._begin_s
        self._namespace, _, self._name = service_named(call.name).partition("/")

    def problem(self) -> str:
        """Return the problem at the load balancer, at its node, or behind that."""
        node, namespace, name, attempt = self._node, self._namespace, self._name, self._attempt
        is_kept = attempt.destination is not None and attempt.destination.service
        sent = f"{'an open connection led' if is_kept else 'the load balancer sent it'} to {node}"
        if trouble := way_problem(self._records, ADMIN_HOST, node, self._begin_s, self._end_s):
            return f"{sent}, which did not answer: {trouble}"
        pods, spec = list(self._selected(namespace, name)), self._spec(namespace, name)
        if not is_kept and not any(map(_is_ready, pods)):
            return self._no_address(namespace, name)
        if not node:
            return f"no node had passed the health checks of the load balancer of Service {name}"
        if is_kept or spec.get("externalTrafficPolicy") == "Local":
            pods = [pod for pod in pods if field(pod, "spec", "nodeName") == node]
            if not is_kept and not any(map(_is_ready, pods)):
                why = self._last_local_pod()
                return f"{sent}, which had no ready pod left (externalTrafficPolicy: Local){why}"
        suspects = [*filter(None, map(self._trouble_of, pods))][:_NAMED_MAX]
        ranges = spec.get("loadBalancerSourceRanges")
        if attempt.problem == POD_NETWORK_FAULT:
            suspects = [POD_NETWORK_FAULT]
        elif ranges and not any(is_in(ip, map(str.strip, ranges)) for ip in OUTSIDE_IPS.values()):
            suspects.append(f"the Service admitted only clients in {', '.join(ranges)}")
        hosts = [field(pod, "spec", "nodeName", default=node) for pod in pods]
        hosts = [host for host in hosts if not self._path_problem(host)]  # named above
        is_refused = self._call.outcome is CallOutcome.REFUSED
        if not is_refused and (slow := self._slow_link(ADMIN_HOST, *hosts)):
            suspects.append(slow)
        why = f"; at that time, {'; '.join(suspects)}" if suspects else _UNKNOWN
        return f"{sent}, where it {'was refused' if is_refused else 'got no answer'}{why}"

    def _trouble_of(self, pod: Object) -> str:
        """Return what could have kept a pod from answering; empty if nothing is known."""
        host = field(pod, "spec", "nodeName", default="")
        if trouble := self._path_problem(host):
            return f"pod {name_of(pod)} on {host} could not answer: {trouble}"
        hook = _instant_hook(pod) if is_being_deleted(pod) else ""
        return "" if _is_ready(pod) else state_of(self._records, pod, self._end_s) + hook

    def _last_local_pod(self) -> str:
        """Return a clause about what became of the last ready pod on the node."""
        losses = [
            change
            for change in self._pod_changes(self._namespace, self._name)
            if field(change.before or {}, "spec", "nodeName") == self._node
            and _is_ready(change.before or {})
            and not _is_ready(change.after or {})
        ]
        if not losses:
            return _UNKNOWN
        records, last = self._records, losses[-1]
        if last.after and not marks(last):
            pod = records.state("pods", last.namespace, last.name, self._decided_s) or last.after
            return f": {state_of(records, pod, self._end_s)}"
        at = at_text(records.seconds(last.at_ns))
        return f": pod {last.name} was deleted {at}{self._after_deletion(last)}"

    def _after_deletion(self, deletion: Change) -> str:
        """Return a clause about why the node was still used; with advice only if that can help."""
        from kactors.cluster.cloud import NOTICE_SECONDS  # few runs have a cloud

        pod, at_s = deletion.after or {}, self._records.seconds(deletion.at_ns)
        trouble = self._update_problem(at_s)
        during = f"; since then, {trouble}" if trouble else ""
        if self._begin_s - at_s > NOTICE_SECONDS + _PROPAGATION_S:
            return f", but stale endpoints let the node pass its health checks{during or _UNKNOWN}"
        notice = f"; health checks take up to {NOTICE_SECONDS:g} s to notice that"
        if trouble:
            return notice + during
        grace_s = field(pod, "metadata", "deletionGracePeriodSeconds", default=0)
        if grace_s < NOTICE_SECONDS:
            return f"{notice}, and its grace period was only {grace_s} s"
        if slow := self._slow_link(ADMIN_HOST):
            return f"{notice}, and {slow}"
        sleeps = [field(hook, "sleep", "seconds", default=0) for hook in _pre_stop_hooks(pod)]
        if min(sleeps, default=0) > NOTICE_SECONDS:
            return f", and did not answer during its preStop hook{_UNKNOWN}"
        return notice + (_instant_hook(pod) or ", so the pod needs a longer preStop hook than that")
