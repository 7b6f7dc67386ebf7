"""Explains failed calls by the place of the failure and the active faults.

A call consists of a name, the address of a Service, a rule in the table of the caller's node, a way
to another node, and a container that listens there. `kactors.node.proxy.dataplane.Attempt` records
how far it came, and the records show what was wrong there at that time.
"""

from collections.abc import Iterator, Mapping
from typing import Final

from kactors.api.meta import is_being_deleted, is_true, labels_of, name_of, namespace_of, uid_of
from kactors.api.objects import Object, field
from kactors.cluster.simulated import ADMIN_HOST
from kactors.cluster.traffic import Call, CallOutcome, service_named
from kactors.faults.services import PacketFault
from kactors.node.proxy.dataplane import CONNECTION_RESET, POD_NETWORK_FAULT, Attempt
from kactors.node.proxy.routing import Destination, Verdict
from kactors.scenario.runner.ground_truth import Change
from kactors.scenario.why.nodes import host_down, silence
from kactors.scenario.why.objects import at_text, author_text, marks
from kactors.scenario.why.overload import overload_causes
from kactors.scenario.why.pods import explain
from kactors.scenario.why.records import Records
from kactors.scenario.why.unready import problem_of, state_of

_NAMED_MAX: Final = 3
#: In a healthy cluster, every proxy has heard of a deleted pod after this time.
_PROPAGATION_S: Final = 2.0


def call_problem(records: Records, call: Call) -> str:
    """Return where and why a call failed; only the outcome if that is unknown."""
    attempt, zero_s = call.attempt or Attempt(), records.seconds(0)
    begin_s, end_s = zero_s + call.began_s, zero_s + call.began_s + call.seconds
    if call.source == ADMIN_HOST and (service := service_named(call.name)):
        way: _CallRoute = _BalancedRoute(records, attempt.host, begin_s, end_s, service)
    else:
        way = _CallRoute(records, _node_of(records, call.source), begin_s, end_s)
    match call.outcome:
        case CallOutcome.NO_SUCH_HOST:
            return _no_such_name(records, call)
        case CallOutcome.MISROUTED:
            return (
                f"pod {_without_default_namespace(call.pod)} on {call.node} answered, which is "
                "not behind the Service:"
                f" {way.stale}"
            )
        case CallOutcome.FAILED:
            problem = attempt.problem or "the request failed"
            return (
                f"pod {_without_default_namespace(call.pod)} on {call.node} did not serve the "
                f"page: {problem}"
            )
        case CallOutcome.SERVED:
            return ""
    if attempt.problem == CONNECTION_RESET:
        return f"the fault Reset broke the connection to {attempt.host}"
    if not attempt.addresses and attempt.destination is not None:
        return f"the name {call.name} was not resolved: {way.problem(attempt, call.outcome)}"
    return _no_such_port(records, call, attempt) or way.problem(attempt, call.outcome)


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


def _without_default_namespace(name: str) -> str:
    return name.removeprefix("default/")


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


def _node_of(records: Records, source: str) -> str:
    """Return the node of a client, which is a node itself or a pod ``namespace/name``."""
    namespace, _, name = source.rpartition("/")
    history = records.history("pods", namespace, name) if namespace else ()
    pods = [change.after or change.before or {} for change in history]
    return str(field(pods[-1], "spec", "nodeName", default="")) if pods else source


def _no_such_name(records: Records, call: Call) -> str:
    name, _, rest = call.name.partition(".")
    namespace = rest.partition(".")[0] or "default"
    for change in reversed(records.history("services", namespace, name)):
        if marks(change):
            author, at = author_text(records.author(change)), records.seconds(change.at_ns)
            return f"no such name: {author} deleted Service {name} {at_text(at)}"
    if records.history("services", namespace, name):
        if call.source == ADMIN_HOST:
            return f"no such name: Service {name} had no load balancer"
        return f"no such name: the DNS servers did not know Service {name} yet"
    return f"no such name: there is no Service {name} in namespace {namespace}"


def _no_such_port(records: Records, call: Call, attempt: Attempt) -> str:
    """Describe a call to the address of a Service at a port that the Service does not have."""
    name, _, rest = call.name.partition(".")
    history = records.history("services", rest.partition(".")[0] or "default", name)
    spec = field(history[-1].after or {}, "spec", default={}) if history else {}
    ports = [port["port"] for port in spec.get("ports") or ()]
    destination = attempt.destination
    if destination is None or not ports or destination.port in ports:
        return ""
    if call.source != ADMIN_HOST and destination.ip != spec.get("clusterIP"):
        return ""
    return (
        f"Service {name} has no port {destination.port}, only {', '.join(map(str, ports))}: "
        "give Calls one of these as its port"
    )


class _CallRoute:
    """The route of one call from its client's node, with the time span."""

    def __init__(self, records: Records, node: str, begin_s: float, end_s: float) -> None:
        self._records = records
        self._node = node
        self._begin_s, self._end_s = begin_s, end_s
        self._decided_s = end_s

    @property
    def stale(self) -> str:
        """Return a text if the proxy table of the node was outdated, with the responsible fault."""
        records, node = self._records, self._node
        for fault in records.faults_between(self._begin_s, self._end_s):
            if fault.parts(node, records.masters):
                return f"a stale rule of the proxy of {node} (cut off by {fault.text})"
        return f"a stale rule of the proxy of {node}"

    def problem(self, attempt: Attempt, outcome: CallOutcome) -> str:
        """Return the problem at the destination of the last packet."""
        destination = attempt.destination
        if destination is None:
            return f"{outcome.value}: it had not left {self._node}"
        if destination.verdict is Verdict.REJECT:
            return self._no_address(destination.service)
        pod = self._pod_at(destination)
        if pod is None:
            trouble = self._path_problem(attempt.host)
            target = f"{destination.ip}:{destination.port}" if destination.ip else self._node
            return trouble or attempt.problem or f"{target}: {outcome.value}"
        name, host = name_of(pod), field(pod, "spec", "nodeName", default=attempt.host)
        then = self._at_call_time("pods", namespace_of(pod), name) or {}
        exists = uid_of(then) == uid_of(pod)
        # Without a ready endpoint, a proxy uses the terminating ones on purpose.
        is_terminating = destination.endpoint is not None and destination.endpoint.terminating
        if not (is_terminating and exists) and (gone := self._gone(pod)):
            namespace, _, service = destination.service.rpartition("/")
            called = self._at_call_time("services", namespace, service)
            if called and not field(called, "spec", "selector"):
                return f"pod {name} {gone}, but Service {service} has no selector to update it"
            faults_then = self._records.faults_between(self._begin_s, self._end_s)
            hook = "" if faults_then else _instant_hook(pod)
            return f"pod {name} {gone}, and {self.stale} still led to it{hook}"
        if trouble := self._path_problem(host):
            return f"pod {name} on {host} did not answer: {trouble}"
        if outcome is CallOutcome.REFUSED:
            why = problem_of(self._records, then if exists else pod, self._end_s)
            why += _instant_hook(pod) if exists and is_being_deleted(then) else ""
            return f"pod {name} on {host} refused the connection" + (f": {why}" if why else "")
        if attempt.problem == POD_NETWORK_FAULT:
            periods = self._records.faults_between(self._begin_s, self._end_s)
            faults = [period.text for period in periods if isinstance(period.fault, PacketFault)]
            after = f", after the fault {' or '.join(faults[:_NAMED_MAX])} began" if faults else ""
            return f"pod {name} on {host} was not reached: {attempt.problem}{after}"
        if "does not answer" not in attempt.problem and attempt.problem:
            return f"pod {name} on {host} was not reached: {attempt.problem}"
        slow = self._slow_link(host)
        return f"pod {name} on {host} did not answer" + (f" in time, while {slow}" if slow else "")

    def _slow_link(self, *hosts: str) -> str:
        """Return the fault that has hindered packets to one of the hosts; empty without one."""
        for fault in self._records.faults_between(self._begin_s, self._end_s):
            if fault.slows(self._node, hosts):
                return f"the fault {fault.text} lost or delayed packets"
        return ""

    def _no_address(self, service: str) -> str:
        """Return why the proxy table had no endpoint for a Service."""
        namespace, _, name = service.rpartition("/")
        problem = f"no address behind Service {_without_default_namespace(service)}"
        pods = list(self._selected(namespace, name))
        ready = [name_of(pod) for pod in pods if _is_ready(pod)]
        if ready:
            return f"{problem} in {self.stale}; pod {ready[0]} was ready"
        if not pods:
            return f"{problem}: {self._last_selected(namespace, name) or 'it selects no pod'}"
        states = [state_of(self._records, pod, self._end_s) for pod in pods[:_NAMED_MAX]]
        return f"{problem}: no pod was ready: {'; '.join(states)}"

    def _service_selector(self, namespace: str, service: str) -> Mapping[str, str]:
        then = self._at_call_time("services", namespace, service) or {}
        selector: Mapping[str, str] = field(then, "spec", "selector", default={})
        return selector

    def _selected(self, namespace: str, service: str) -> Iterator[Object]:
        """Yield the pods of a Service at the time of the call."""
        selector = self._service_selector(namespace, service)
        for pod_namespace, name in self._records.names("pods"):
            if pod_namespace == namespace and selector:
                pod = self._at_call_time("pods", pod_namespace, name)
                if pod is not None and selector.items() <= labels_of(pod).items():
                    yield pod

    def _last_selected(self, namespace: str, service: str) -> str:
        """Return what happened to the last pod of a Service without pods; empty if unknown."""
        selector = self._service_selector(namespace, service)
        ends = [
            (change.at_ns, name)
            for pod_namespace, name in self._records.names("pods")
            if pod_namespace == namespace and selector
            for change in self._records.history("pods", pod_namespace, name)
            if marks(change) and selector.items() <= labels_of(change.before or {}).items()
        ]
        return explain(self._records, max(ends)[1], namespace)[-1].text if ends else ""

    def _at_call_time(self, resource: str, namespace: str, name: str) -> Object | None:
        obj = None
        for change in self._records.history(resource, namespace, name):
            if self._records.seconds(change.at_ns) <= self._decided_s:
                obj = change.after
        return obj

    def _pod_at(self, destination: Destination) -> Object | None:
        """Return the last known state of the pod at the destination."""
        uid = destination.endpoint.pod_uid if destination.endpoint is not None else ""
        for namespace, name in self._records.names("pods"):
            for change in reversed(self._records.history("pods", namespace, name)):
                pod = change.after or change.before or {}
                if uid and uid_of(pod) == uid:
                    return pod
        return None

    def _gone(self, pod: Object) -> str:
        """Return when a pod was deleted, if that was before the end of the call."""
        for change in self._records.history("pods", namespace_of(pod), name_of(pod)):
            at_s = self._records.seconds(change.at_ns)
            same = uid_of(change.before or change.after or {}) == uid_of(pod)
            if same and marks(change) and at_s <= self._end_s:
                return f"was deleted {at_text(at_s)}"
        return ""

    def _path_problem(self, host: str) -> str:
        return way_problem(self._records, self._node, host, self._begin_s, self._end_s)


class _BalancedRoute(_CallRoute):
    """The route of a call from outside, from the node that the load balancer has chosen.

    The client does not learn which pod that node has chosen, so all candidates are examined.
    """

    def __init__(
        self, records: Records, node: str, begin_s: float, end_s: float, service: str
    ) -> None:
        super().__init__(records, node, begin_s, end_s)
        self._service = service
        self._decided_s = begin_s  # a dropped call ends much later, with its timeout

    def problem(self, attempt: Attempt, outcome: CallOutcome) -> str:
        """Return the problem at the load balancer, at its node, or behind that."""
        node, (namespace, name) = self._node, self._service.split("/", 1)
        is_kept = attempt.destination is not None and attempt.destination.service
        sent = f"{'an open connection led' if is_kept else 'the load balancer sent it'} to {node}"
        if trouble := way_problem(self._records, ADMIN_HOST, node, self._begin_s, self._end_s):
            return f"{sent}, which did not answer: {trouble}"
        pods = list(self._selected(namespace, name))
        if not is_kept and not any(map(_is_ready, pods)):
            return self._no_address(self._service)
        if not node:
            return f"no node had passed the health checks of the load balancer of Service {name}"
        spec = field(self._at_call_time("services", namespace, name) or {}, "spec", default={})
        if is_kept or spec.get("externalTrafficPolicy") == "Local":
            pods = [pod for pod in pods if field(pod, "spec", "nodeName") == node]
            if not is_kept and not any(map(_is_ready, pods)):
                why = self._last_local_pod(namespace, name)
                return f"{sent}, which had no ready pod left (externalTrafficPolicy: Local){why}"
        suspects = [*filter(None, map(self._trouble_of, pods))][:_NAMED_MAX]
        if attempt.problem == POD_NETWORK_FAULT:
            suspects = [POD_NETWORK_FAULT]
        elif ranges := spec.get("loadBalancerSourceRanges"):
            suspects.append(f"the Service admitted only clients in {', '.join(ranges)}")
        hosts = [field(pod, "spec", "nodeName", default=node) for pod in pods]
        hosts = [host for host in hosts if not self._path_problem(host)]  # named above
        if outcome is not CallOutcome.REFUSED and (slow := self._slow_link(ADMIN_HOST, *hosts)):
            suspects.append(slow)
        result = "was refused" if outcome is CallOutcome.REFUSED else "got no answer"
        why = f"; at that time, {'; '.join(suspects)}" if suspects else ", for an unknown reason"
        return f"{sent}, where it {result}{why}"

    def _trouble_of(self, pod: Object) -> str:
        """Return what could have kept a pod from answering; empty if nothing is known."""
        host = field(pod, "spec", "nodeName", default="")
        if trouble := self._path_problem(host):
            return f"pod {name_of(pod)} on {host} could not answer: {trouble}"
        hook = _instant_hook(pod) if is_being_deleted(pod) else ""
        return "" if _is_ready(pod) else state_of(self._records, pod, self._end_s) + hook

    def _last_local_pod(self, namespace: str, service: str) -> str:
        """Return a clause about what became of the last ready pod on the node."""
        records, selector = self._records, self._service_selector(namespace, service)
        losses = [
            change
            for pod_namespace, name in records.names("pods")
            if pod_namespace == namespace
            for change in records.history("pods", namespace, name)
            if change.before
            and field(change.before, "spec", "nodeName") == self._node
            and selector.items() <= labels_of(change.before).items()
            and _is_ready(change.before)
            and not (change.after and _is_ready(change.after))
            and records.seconds(change.at_ns) <= self._decided_s
        ]
        if not losses:
            return ", for an unknown reason"
        last = max(losses, key=lambda change: change.at_ns)
        if last.after and not marks(last):
            pod = self._at_call_time("pods", namespace, last.name) or last.after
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
            why = during or ", for an unknown reason"
            return f", but stale endpoints let the node pass its health checks{why}"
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
            return ", and did not answer during its preStop hook, for an unknown reason"
        return notice + (_instant_hook(pod) or ", so the pod needs a longer preStop hook than that")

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
