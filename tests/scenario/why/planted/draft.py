"""A random workload with its scenario, in which a cause is then planted."""

from collections.abc import Callable
from copy import deepcopy
from random import Random  # noqa: TID251 - the same cases for every release
from typing import Any

import attrs

from tests.scenario.why.planted.document import trigger

Fields = dict[str, Any]

DEPLOYMENT = ("Deployment",)
REPLICATED = ("Deployment", "Deployment", "StatefulSet")
ANY_KIND = (*REPLICATED, "DaemonSet")
NAMESPACES = ("default", "prod", "team-a", "staging")
HOSTNAME = "kubernetes.io/hostname"
ZONE = "topology.kubernetes.io/zone"
#: None of these words occurs in a message of kactors, so a text that has one names its object.
_NAMES = ("web", "shop", "cart", "ledger", "billing", "gallery")
_SUFFIXES = ("-api", "-admin", "-edge")
_WORDS = ("amber", "birch", "coral", "dune", "ember", "fjord", "garnet", "hazel", "indigo", "jade")


@attrs.frozen
class Cause:
    """A function that plants a cause, and the workloads and clusters that suit it."""

    name: str
    plant: Callable[["Draft"], None]
    kinds: tuple[str, ...] = ANY_KIND
    replicas: tuple[int, ...] = (1, 2, 3)
    workers: tuple[int, ...] = (2, 3)
    namespaces: tuple[str, ...] = NAMESPACES
    #: The seconds from the start of the trouble to the deadline of the goal.
    window_s: int = 35


class Half(dict[str, Cause]):
    """Causes by their names."""

    def cause(self, **needs: Any) -> Callable[[Callable[["Draft"], None]], Cause]:
        """Return a decorator that adds a cause with the name of its function."""

        def add(plant: Callable[["Draft"], None]) -> Cause:
            cause = Cause(plant.__name__.replace("_", "-"), plant, **needs)
            self[cause.name] = cause
            return cause

        return add


class Draft:
    """A scenario that passes, until a cause changes it."""

    def __init__(self, cause: Cause, seed: int) -> None:
        self.seed = seed
        self.random = random = Random(f"{cause.name} {seed}")
        short = random.choice(_NAMES)
        self.name, self.neighbour = random.sample([short, short + random.choice(_SUFFIXES)], 2)
        self.namespace = random.choice(cause.namespaces)
        self.kind = random.choice(cause.kinds)
        self.workers = [f"n{number + 1}" for number in range(random.choice(cause.workers))]
        self.replicas = random.choice(cause.replicas)
        if self.kind == "DaemonSet":
            self.replicas = len(self.workers)
        self.port = random.choice((3000, 5000, 8080, 8443, 9090))
        self.label = random.choice(("app", "app.kubernetes.io/name", "component"))
        self.at_s = random.randint(20, 26)
        self.window_s = cause.window_s
        self._words = random.sample(_WORDS, len(_WORDS))

        self.pools: list[Fields] = [{"name": "main", "count": len(self.workers)}]
        self.namespace_labels: Fields = {"owner": random.choice(("sales", "platform"))}
        self.workload = self.new_workload(self.kind, self.name, self.replicas)
        port = {
            "port": random.choice((80, self.port)),
            "targetPort": random.choice(("http", self.port)),
        }
        self.service = self.manifest(
            "v1", "Service", self.name, spec={"selector": self.labels(), "ports": [port]}
        )
        self.target = f"{self.name}.{self.namespace}"
        self.calls = {"service": self.target, "port": port["port"], "hosts": self.workers}
        #: Manifests that are applied before the workload, and after it.
        self.before: list[Any] = []
        self.after: list[Any] = [self.workload, self.service]
        self.faults: list[Any] = []
        self.script: list[Any] = []
        self.goals: list[Any] = []

        #: Patterns that the text of a right explanation matches, and that of a wrong one.
        self.patterns: list[str] = []
        self.wrong_patterns: list[str] = []
        #: Other edits that make the run pass, as patterns for an object and its field.
        self.remedies: list[tuple[str, str]] = []
        #: False if the workload never comes up.
        self.comes_up = True
        #: True if a further node could take pods that the cause leaves pending.
        self.lacks_nodes = False

    # The parts of the workload's latest version

    @property
    def spec(self) -> Fields:
        return self.workload["spec"]

    @property
    def pod(self) -> Fields:
        return self.spec["template"]["spec"]

    @property
    def container(self) -> Fields:
        return self.pod["containers"][0]

    def behave(self, key: str, value: Any) -> None:
        """Set a behaviour of the simulated containers."""
        annotations = self.spec["template"]["metadata"].setdefault("annotations", {})
        annotations[f"behaviour.kactors.dev/{key}"] = value

    # Builders

    def new_name(self, noun: str) -> str:
        """Return a name that nothing else in the scenario has."""
        return f"{self._words.pop()}-{noun}"

    def labels(self, name: str = "") -> Fields:
        return {self.label: name or self.name}

    def pods(self, name: str = "") -> str:
        """Return the query for the pods of a workload."""
        return f"{self.namespace}/{self.label}={name or self.name}"

    def manifest(self, version: str, kind: str, name: str, **fields: Any) -> Fields:
        metadata = {"name": name, "namespace": self.namespace}
        return {"apiVersion": version, "kind": kind, "metadata": metadata, **fields}

    def new_workload(self, kind: str, name: str, replicas: int) -> Fields:
        container = {
            "name": self.random.choice(("main", "server", name)),
            "image": f"{name}:1",
            "ports": [{"name": "http", "containerPort": self.port}],
            "resources": {
                "requests": {"cpu": "200m", "memory": "64Mi"},
                "limits": {"memory": "256Mi"},
            },
            "readinessProbe": {
                "httpGet": {"path": "/ready", "port": self.port},
                "periodSeconds": 2,
            },
        }
        spec: Fields = {} if kind == "DaemonSet" else {"replicas": replicas}
        if kind == "StatefulSet":
            spec["serviceName"] = name
        spec["selector"] = {"matchLabels": self.labels(name)}
        spec["template"] = {
            "metadata": {"labels": self.labels(name)},
            "spec": {"containers": [container]},
        }
        return self.manifest("apps/v1", kind, name, spec=spec)

    def at(self, offset_s: int = 0) -> Fields:
        """Return the time of a step or a fault, relative to the start of the trouble."""
        return {"at": f"{self.at_s + offset_s}s"}

    def lasting(self, offset_s: int = 0) -> Fields:
        """Return the times of a fault that outlasts the goal."""
        return {**self.at(offset_s), "for": f"{self.window_s + 3 - offset_s}s"}

    def address(self) -> Fields:
        """Return the fields with which a step or a goal finds the workload by its name."""
        return {"kind": f"{self.kind.lower()}s", "namespace": self.namespace}

    # Harmless triggers

    def delete_pods(self) -> None:
        self.faults.append(trigger({"deletePods": self.pods(), **self.at()}))

    def scale_up(self, more: int) -> None:
        """Add replicas, and expect them."""
        replicas = self.replicas + more
        step = {"scale": self.name, **self.address(), "replicas": replicas, **self.at()}
        self.script.append(trigger(step))
        self.expect_eventually({"ready": self.name, **self.address(), "replicas": replicas})

    def set_image(self) -> None:
        step = {"setImage": self.name, **self.address(), "image": f"{self.name}:2", **self.at()}
        self.script.append(trigger(step))

    def release(self) -> list[Any]:
        """Begin the version of the workload that the cause spoils, and expect it to run.

        That is the first version, or one that a step applies. Returns the list of the
        manifests that are applied with it.
        """
        if self.random.random() < 0.2:
            self.comes_up = False
            self.expect_recovery()
            return self.before
        # Pods that are replaced all at once leave clients without an answer.
        outage = self.kind == "Deployment" and self.random.random() < 0.5
        if outage:
            self.spec["strategy"] = {"type": "Recreate"}
            self.allow("strategy")
        self.workload = deepcopy(self.workload)
        self.container["image"] = f"{self.name}:2"
        manifests = [self.workload]
        self.script.append(trigger({"apply": manifests, **self.at()}))
        if outage:
            self.expect_recovery()
        else:
            self.expect_new_version()
        return manifests

    # Goals

    def served(self) -> Fields:
        return {"served": self.target}

    def ready(self) -> Fields:
        return {"ready": self.name, **self.address(), "replicas": self.replicas}

    def running(self) -> Fields:
        owner = f"{self.kind.lower()}/{self.name}"
        return {"running": owner, "pods": self.replicas, "namespace": self.namespace}

    def expect_eventually(self, *conditions: Fields, after_s: int = 10) -> None:
        """Add the goal that one of the conditions, drawn by lot, holds before the deadline."""
        self.goals.append(
            {
                "eventually": self.random.choice(conditions),
                "name": "all is well in time",
                "after": f"{self.at_s + after_s}s",
                "within": f"{self.window_s - after_s}s",
            }
        )

    def expect_always(self, *conditions: Fields, after_s: int = -1) -> None:
        """Add the goal that one of the conditions, drawn by lot, holds until the deadline."""
        self.goals.append(
            {
                "always": self.random.choice(conditions),
                "name": "all stays well",
                "after": f"{self.at_s + after_s}s",
                "until": f"{self.at_s + self.window_s}s",
            }
        )

    def expect_recovery(self) -> None:
        self.expect_eventually(self.served(), self.served(), self.ready())

    def expect_new_version(self) -> None:
        if self.kind != "Deployment":
            self.window_s += 15  # each pod ends before its successor starts
        self.expect_eventually({**self.ready(), "image": f"{self.name}:2"})

    # The right answer

    def named_by(self, *patterns: str) -> None:
        """Set the patterns that a text must all match to name the cause, whatever their case."""
        self.patterns = list(patterns)

    def allow(self, *fields: str, of: str = "") -> None:
        """Accept edits of other fields, by default of the workload, as they make the run pass."""
        self.remedies += [(of or f"{self.kind} {self.name}", field) for field in fields]

    def allow_more_nodes(self) -> None:
        self.lacks_nodes = True
        self.allow("topology(?!Spread|Key)|pools|nodes$|capacity", of=".*")

    def scenario(self) -> Fields:
        metadata = {"name": self.namespace, "labels": self.namespace_labels}
        namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}
        namespaces = [] if self.namespace == "default" else [namespace]
        return {
            "apiVersion": "kactors.dev/v1",
            "kind": "Scenario",
            "name": f"case-{self.seed}",
            "topology": {"masters": 1, "pools": self.pools},
            "workload": [*namespaces, *self.before, *self.after],
            "calls": [self.calls],
            "faults": self.faults,
            "script": self.script,
            "goals": self.goals,
            "comeUp": "70s",
            "chaos": f"{self.at_s + self.window_s + 4}s",
        }
