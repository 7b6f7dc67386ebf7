"""The targets of faults, steps, goals and calls: turns each into the form that a run uses.

Zones are replaced afterwards (`kactors.scenario.zones`), and roles when their fault or step begins.
"""

import re
from collections.abc import Iterator
from difflib import get_close_matches
from functools import partial
from itertools import product
from typing import Any, Final

import attrs

from kactors.api.errors import MalformedSelector, UnknownKind
from kactors.api.objects import field
from kactors.cluster.addresses import (
    ADMIN_HOST,
    APISERVER,
    CONTROLLER_MANAGER,
    ETCD,
    KUBELET,
    SCHEDULER,
)
from kactors.cluster.pod_query import SLASH, PodQuery
from kactors.faults.checks import name_tuple
from kactors.faults.fault import PEER, SYMBOL, Fault
from kactors.faults.plan import FaultPlan
from kactors.faults.when import Messages
from kactors.scenario.assertions.absence import Gone
from kactors.scenario.assertions.client_predicates import FasterThan, Served
from kactors.scenario.assertions.cluster_predicates import Completed, Ready, RolloutFailed
from kactors.scenario.assertions.goals import Goal
from kactors.scenario.assertions.predicates import PodPredicate, Predicate, with_leaves
from kactors.scenario.clients import Calls, named_port_problem
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.runner.known_objects import WORKLOADS
from kactors.scenario.script.etcd_steps import AnyStep, EtcdStep
from kactors.scenario.script.steps import Delete, Exec, Patch, RollBack, Scale, SetImage, step_text
lazy from kactors.api.registry import REGISTRY
lazy from kactors.faults.message import Drop, Hold
lazy from kactors.scenario.scenario import Scenario

#: The roles of control plane nodes, each with the component that leads there.
LEADERS: Final = {"@controllers": CONTROLLER_MANAGER, "@leader": ETCD, "@scheduler": SCHEDULER}
#: Begins the name of the node of a pod, as ``@pod:default/app=web``.
POD: Final = "@pod:"
_ON_NODES: Final = (KUBELET, "kube-proxy")
#: The actor of each component, by its full and its short name.
COMPONENTS: Final = {"controllers": CONTROLLER_MANAGER} | {
    name: actor
    for actor in (ETCD, APISERVER, SCHEDULER, CONTROLLER_MANAGER, *_ON_NODES)
    for name in (actor, actor.removeprefix("kube-"))
}
_WORKLOADS: Final = ("deployment", "statefulset", "daemonset", "job")
_FORMS: Final = "NAME, KIND/NAME, NAMESPACE/NAME or NAMESPACE/KIND/NAME"
#: An object in one of these forms.
_REFERENCE: Final = re.compile(r"(?:([\w-]+)/)?(?:([\w-]+)/)?([\w.-]+)")
_WITH_PORT: Final = re.compile(r"([^:]+|\[.+\]):([1-9][0-9]{0,4})")
#: The steps and conditions that cannot take every kind of object.
_POSSIBLE_KINDS: Final[dict[type, tuple[str, ...]]] = {
    Ready: (*WORKLOADS, "replicationcontrollers"),
    RolloutFailed: ("deployments",),
    RollBack: ("deployments",),
    Completed: ("jobs",),
}
#: Labels that are not preceded by a namespace, which has no dot.
_LABELS: Final = re.compile(r"[^/?]*[=!(.]")


class Targets:
    """The targets in one scenario; `InvalidScenario` says what to write instead of a wrong one.

    Attributes:
        calls: those of the scenario, with the names that programs call, and with separate ports.
    """

    def __init__(self, scenario: "Scenario") -> None:
        self._topology, self._hosts = scenario.topology, scenario.hosts
        self._places = {*self._hosts, *self._topology.zones, ADMIN_HOST}
        self._masters = {*LEADERS, *self._topology.master_names}
        self._controllers = {controller.name for controller in scenario.controllers}
        #: The kind of each workload and of each pod without one, by its namespace and name.
        self._kinds: dict[tuple[str, str], str] = {}
        self._namespaces = {"default", "kube-system"}
        #: Each object's namespace and ``KIND/NAME``, by which a condition names an owner of pods.
        self._owners: set[tuple[str, str]] = set()
        for obj in scenario.objects:
            kind, name = str(obj.get("kind")).lower(), str(field(obj, "metadata", "name"))
            namespace = str(field(obj, "metadata", "namespace") or "default")
            self._namespaces.add(name if kind == "namespace" else namespace)
            self._owners.add((namespace, f"{kind}/{name}"))
            if kind == "pod":
                self._kinds[namespace, name] = kind
            elif kind in _WORKLOADS:
                self._kinds.setdefault((namespace, name), kind)
        self.calls = tuple(map(self._full_calls, scenario.calls))

    def plan(self, plan: FaultPlan) -> FaultPlan:
        """Return a plan with full pod queries, and with the addresses of components."""
        faults: list[Fault] = []
        for fault in plan:
            try:
                faults += self._faults(fault)
            except InvalidScenario as problem:
                raise InvalidScenario(f"{fault!r} {problem}", literal=problem.literal) from None
        return FaultPlan(tuple(faults))

    def step(self, step: AnyStep) -> AnyStep:
        """Return a step with full pod queries, and with the kind and namespace of its object."""
        try:
            if isinstance(step, Exec) and not re.fullmatch(r"[\w.-]*", step.name):
                return attrs.evolve(step, name=self._query(step.name, step.namespace))
            name = str(getattr(step, "name", ""))
            if name.startswith(SYMBOL) and step.host_field != "name":
                raise _misplaced(name, "no object: give its name, or use the fault DeletePods")
            is_of_object = isinstance(step, Delete | Patch | RollBack | Scale | SetImage)
            if is_of_object and not step.host_field:
                step = self._of_object(step)
            hosts = getattr(step, step.host_field, "")
            if step.host_field != "nodes" and not isinstance(hosts, str):
                raise _misplaced(str(hosts), "a list: give a step for each, or a zone")
            return step.with_hosts(partial(self._host_of_step, step))
        except InvalidScenario as problem:
            raise InvalidScenario(f"{step_text(step)} {problem}", literal=problem.literal) from None

    def goal(self, goal: Goal) -> Goal:
        """Return a goal whose conditions have names, kinds and namespaces in separate fields."""
        try:
            predicate = with_leaves(goal.predicate, self._condition)
        except InvalidScenario as problem:
            text = f"the goal {goal.name!r} {problem}"
            raise InvalidScenario(text, literal=problem.literal) from None
        return goal if predicate == goal.predicate else attrs.evolve(goal, predicate=predicate)

    def _condition(self, part: Predicate) -> Any:
        if not type(part).__module__.startswith("kactors."):
            return part  # the fields of a user's own condition may mean anything
        name = str(getattr(part, "prefix", getattr(part, "name", "")))
        if re.search("^@|=", name):
            remedy = "a selector: give a name, or for pods a workload, such as 'deployment/web'"
            raise _misplaced(name, remedy)
        if isinstance(part, Served | FasterThan):
            return attrs.evolve(part, service=self._called_name(part.service))
        if isinstance(part, PodPredicate):
            return self._of_pods(part)
        if isinstance(part, Gone) and "/" in part.kind and not name:
            resource = self._reference(part.kind)[1]
            return self._of_object(
                attrs.evolve(part, kind=resource, name=part.kind) if resource else part
            )
        return self._of_object(part) if hasattr(part, "namespace") else part

    def _reference(self, text: str) -> tuple[str, str, str]:
        """Return the namespace, the resource and the name in a text; empty if it has none."""
        parts = _REFERENCE.fullmatch(text)
        if parts is None:
            return "", "", ""
        namespace, kind, name = parts.groups("")
        if kind:
            return (namespace, _plural(kind), name) if _plural(kind) else ("", "", "")
        # A namespace may have the name of a kind, and then it is meant.
        if namespace not in self._namespaces and _plural(namespace):
            return "", _plural(namespace), name
        return namespace, "", name

    def _of_object(self, part: Any) -> Any:
        """Return a step or a condition with the kind and namespace from the name of its object."""
        if "/" not in str(part.name):
            return part
        namespace, resource, name = self._reference(part.name)
        if not name:
            raise _misplaced(part.name, f"no object: give {_FORMS}")
        kinds = _POSSIBLE_KINDS.get(type(part))
        if resource and kinds and resource not in kinds:
            raise _misplaced(part.name, f"of the wrong kind: name one of the {' or '.join(kinds)}")
        if not hasattr(part, "kind") or _plural(part.kind) == resource:
            resource = ""
        return _filled(attrs.evolve(part, name=name), part.name, namespace=namespace, kind=resource)

    def _of_pods(self, part: Any) -> Any:
        """Return a condition with the namespace from its prefix, which keeps ``KIND/NAME``."""
        namespace, _, prefix = part.prefix.partition("/")
        is_owner = namespace in _WORKLOADS or (part.namespace, part.prefix) in self._owners
        is_namespace = namespace in self._namespaces and not is_owner
        if "/" not in part.prefix or not (is_namespace or "/" in prefix):
            namespace, prefix = "", part.prefix  # it may begin with the kind of a custom owner
        kind, _, name = prefix.partition("/")
        if name and (resource := _plural(kind)):
            prefix = name if resource == "pods" else f"{_singular(resource)}/{name}"
        return _filled(attrs.evolve(part, prefix=prefix), part.prefix, namespace=namespace)

    def _service(self, text: str) -> tuple[str, int | None]:
        """Return the name by which programs call a Service, and the port if the text has one."""
        host, port = text, None
        if parts := _WITH_PORT.fullmatch(text):
            host, port = parts[1], int(parts[2])
        if "/" not in host:
            return host, port
        if problem := named_port_problem(text):
            raise InvalidScenario(f"names {text!r}, but {problem}", literal=text)
        namespace, resource, name = self._reference(host)
        is_service = resource == "services" or (not resource and namespace in self._namespaces)
        if not is_service:
            remedy = "give NAME, NAME:PORT or NAMESPACE/NAME, and the path of a URL as 'path'"
            raise _misplaced(text, f"no Service in a namespace of the scenario: {remedy}")
        return name if namespace in {"", "default"} else f"{name}.{namespace}", port

    def _full_calls(self, calls: Calls) -> Calls:
        try:
            service, port = self._service(calls.service)
            with_port: Calls = _filled(calls, calls.service, port=port)
        except InvalidScenario as problem:
            raise InvalidScenario(f"calls {problem}", literal=problem.literal) from None
        return attrs.evolve(with_port, service=service)

    def _called_name(self, text: str) -> str:
        """Return the name under which the calls of a Service are recorded."""
        name, port = self._service(text)
        if port and any(calls.service == name and calls.port != port for calls in self.calls):
            raise _misplaced(text, f"one port, but all calls of a Service count: give {name!r}")
        return name

    def _host_of_step(self, step: AnyStep, name: str) -> str:
        if isinstance(step, EtcdStep):
            name = name.removesuffix(f"/{ETCD}")
            if name not in LEADERS and (name.startswith(SYMBOL) or self._split(name)[1]):
                raise _misplaced(name, "no member: give a control plane node, a zone or '@leader'")
        elif name.startswith(PEER) or (step.host_field != "host" and name in self._masters):
            raise _misplaced(name, "no worker node: give one, a zone, or '@pod:NAMESPACE/LABELS'")
        return self._host(name, "give a worker node, a zone, or '@pod:NAMESPACE/LABELS'")

    def _faults(self, fault: Any) -> Iterator[Fault]:
        if hasattr(fault, "address"):
            yield from (attrs.evolve(fault, address=one) for one in self._actors(fault.address))
            return
        is_cut = fault.kind in {"Cut", "Clog", "Isolate"}
        if is_cut and any(self._split(name)[1] for name in fault.hosts()):
            yield from self._between_components(fault)
            return
        changes: dict[str, Any] = {}
        if hasattr(fault, "pods"):
            changes["pods"] = self._query(fault.pods)
        if hasattr(fault, "peers"):
            changes["peers"] = tuple(map(self._query, fault.peers))
        if hasattr(fault, "writer"):
            changes["writer"] = self._pattern(fault.writer)
        if messages := getattr(fault, "messages", None):
            ends = {end: self._pattern(getattr(messages, end)) for end in ("source", "target")}
            changes["messages"] = attrs.evolve(messages, **ends)
        remedy = (
            "give a host, a zone or a role such as '@leader'. One component can be struck by "
            "KillActor, StopActor, Cut, Clog, Isolate, Drop and Hold"
        )
        yield attrs.evolve(fault, **changes).resolved(lambda name: self._host(name, remedy))

    def _between_components(self, fault: Any) -> Iterator[Fault]:
        """Yield faults of messages, because a rule of a link would strike the whole hosts."""
        if ADMIN_HOST in fault.hosts():
            raise _misplaced(ADMIN_HOST, "outside of the cluster: cut it off from whole hosts")
        if fault.kind == "Isolate":
            direction = fault.direction.value
            ends = ("*", fault.host) if direction == "in" else (fault.host, "*")
            is_one_way = direction != "both"
        else:
            ends, is_one_way = (fault.source, fault.target), fault.one_way
        pattern = partial(self._pattern, whole=True)
        pairs = list(product(*(map(pattern, name_tuple(end)) for end in ends)))
        if not is_one_way:
            pairs += [(target, source) for source, target in pairs]
        kind = Hold if fault.kind == "Clog" else Drop
        for source, target in dict.fromkeys(pairs):
            messages = Messages(source=source, target=target)
            yield kind(messages, start=fault.start, end=fault.end, forever=fault.forever)

    def _actors(self, address: str) -> list[str]:
        """Return the address of each actor that one address stands for."""
        host, actor = self._split(address)
        topology = self._topology
        if not actor or (host == "*" and actor not in COMPONENTS):
            raise _misplaced(address, "no component: add one to a host, as in 'n1/kubelet'")
        if actor not in COMPONENTS or host in self._hosts or host not in {"*", *topology.zones}:
            return [f"{host.replace('/', SLASH)}/{actor}"]
        hosts = topology.node_names if actor in _ON_NODES else topology.master_names
        inside = set(hosts if host == "*" else topology.hosts_in(host))
        if addresses := [f"{one}/{actor}" for one in hosts if one in inside]:
            return addresses
        raise _misplaced(address, f"a zone without any {actor}: give another one")

    def _pattern(self, text: str, *, whole: bool = False) -> str:
        """Return the pattern for a host or an actor; if ``whole``, for the actor's children too."""
        host, actor = self._split(text)
        if actor == CONTROLLER_MANAGER and (whole or "/" not in text):
            actor += "*"  # each controller has an address below it
        return "/".join(filter(None, (host.replace("/", SLASH), actor)))

    def _host(self, name: str, remedy: str) -> str:
        host, actor = self._split(name)
        if actor:
            raise _misplaced(name, f"a component: {remedy}")
        return host

    def _split(self, text: str) -> tuple[str, str]:
        """Return the host, zone, role or pattern in a target, and its actor if it has one."""
        if text in self._places:
            return text, ""
        if text in COMPONENTS:
            return "*", COMPONENTS[text]
        if text.startswith(POD):
            return self._node_of_pod(text)
        host, _, actor = text.partition("/")
        is_of_pods = "=" in text or host == "default" or self._workload_query(text, "default")
        if is_of_pods and host not in self._places:
            remedy = f"write '{POD}{text}' for the node of one, or use a fault such as PodPartition"
            raise _misplaced(text, f"a selector of pods: {remedy}")
        is_peer = host.startswith(PEER) and host.removeprefix(PEER) in self._hosts
        if host.startswith(SYMBOL) and host not in LEADERS and not is_peer:
            near = get_close_matches(host, LEADERS, n=1) or (*LEADERS, f"{POD}NAMESPACE/LABELS")
            remedy = f"and no host has that role: did you mean {' or '.join(map(repr, near))}?"
            raise InvalidScenario(f"is aimed at {host!r}, {remedy}", literal=text)
        # The user's own actors may have the short name of a component.
        is_users = actor == host or actor in self._controllers
        return host, actor if is_users else COMPONENTS.get(actor, actor)

    def _node_of_pod(self, text: str) -> tuple[str, str]:
        """Return the role in ``@pod:QUERY#NUMBER/ACTOR`` with a full query, and the actor."""
        query, _, actor = text.removeprefix(POD).rpartition("/")
        # The last word may as well name a pod or a workload, as in ``daemonset/kube-proxy``.
        last_word = re.split("[/=,]", query)[-1]
        if actor not in _ON_NODES or query in self._namespaces or last_word in _WORKLOADS:
            query, actor = text.removeprefix(POD), ""
        query, sign, number = query.partition("#")
        if sign and not number.isdecimal():
            raise _misplaced(text, "without a number after '#': count the nodes from '#0'")
        return f"{POD}{self._query(query)}{sign}{number}", actor

    def _workload_query(self, text: str, usual_namespace: str) -> str:
        """Return the query for the pods of a workload; empty if the text names something else."""
        namespace, resource, name = self._reference(text)
        # A namespace may have the name of a workload, and then it is meant.
        if not name or text in self._namespaces:
            return ""
        kind = resource and _singular(resource)
        if not (namespace or kind or (usual_namespace, name) in self._kinds):
            namespace = next((key[0] for key in self._kinds if key[1] == name), "")
        namespace = namespace or usual_namespace
        kind = kind or self._kinds.get((namespace, name), "")
        return f"{namespace}/?owners={kind}/{name}" if kind in _WORKLOADS else ""

    def _is_place_or_component(self, text: str) -> bool:
        """Return whether a text that should select pods names a role, a host or a component."""
        host, slash, actor = text.partition("/")
        if host in self._namespaces:
            return False
        if text.startswith(SYMBOL) or text in COMPONENTS:
            return True
        return host in self._places and (not slash or actor in COMPONENTS)

    def _query(self, text: str, namespace: str = "default") -> str:
        """Return a pod query with its namespace; it may be given as labels alone, or a workload."""
        query = text.removeprefix(POD).replace(SLASH, "/")
        pods, _, conditions = query.partition("?")
        if _LABELS.match(pods):
            query = f"{namespace}/{query}"
        elif of_workload := self._workload_query(pods, namespace):
            query = f"{of_workload}&{conditions}" if conditions else of_workload
        elif self._is_place_or_component(pods):
            remedy = "give labels, a workload, 'NAMESPACE/' or 'NAMESPACE/?nodes=NODE'"
            raise _misplaced(text, f"no selector of pods: {remedy}")
        try:
            PodQuery.parse(query)
        except MalformedSelector as problem:
            raise InvalidScenario(f"has a wrong query: {problem}", literal=text) from problem
        return query


def _plural(kind: str) -> str:
    """Return the resource that a word means for kubectl; empty if it is not built in."""
    try:
        return REGISTRY.by_name(kind.lower()).plural
    except UnknownKind:
        return ""


def _singular(resource: str) -> str:
    return REGISTRY.by_name(resource).kind.lower()


def _filled(part: Any, text: str, **values: Any) -> Any:
    """Return a value with the fields that a text has given; refuse one that contradicts it."""
    changes = {name: value for name, value in values.items() if value}
    for name, value in changes.items():
        if (own := getattr(part, name)) not in (value, attrs.fields_dict(type(part))[name].default):
            raise _misplaced(text, f"at odds with the {name} {own!r}: give only one of them")
    return attrs.evolve(part, **changes)


def _misplaced(name: str, remedy: str) -> InvalidScenario:
    return InvalidScenario(f"names {name!r}, which is {remedy}", literal=name)
