"""Faults, steps and objects that look guilty, but are harmless for the goal.

Each function adds one and returns the pattern of a text that blames it, or else returns None if it
could do harm in this draft, or could not be told from the cause.
"""

from tests.scenario.why.planted.document import Marked, distraction
from tests.scenario.why.planted.draft import ZONE, Draft, Fields


def _uses(entries: list[Marked], kind: str) -> bool:
    return any(kind in entry.value for entry in entries)


def _add_neighbour(draft: Draft) -> Fields:
    """Add a workload whose name begins as the other's does; return its container."""
    workload = draft.new_workload("Deployment", draft.neighbour, 1)
    (container,) = workload["spec"]["template"]["spec"]["containers"]
    # It is too small to take what the workload needs.
    container["resources"] = {"requests": {"cpu": "10m"}, "limits": {"memory": "64Mi"}}
    draft.after.insert(draft.random.choice((0, len(draft.after))), distraction(workload))
    return container


def _neighbour_pattern(draft: Draft) -> str:
    if draft.name.startswith(draft.neighbour):
        return rf"\b(?!{draft.name}\b){draft.neighbour}\b"
    return rf"\b{draft.neighbour}\b"


def troubled_neighbour(draft: Draft) -> str:
    container = _add_neighbour(draft)
    pods, namespace = draft.pods(draft.neighbour), draft.namespace
    offset_s = draft.random.randint(-2, 1)
    match draft.random.choice(("pending", "killed", "deleted", "cut off", "updated")):
        case "pending":
            container["resources"]["limits"]["example.com/fpga"] = 1
            pending = {"pending": f"deployment/{draft.neighbour}", "namespace": namespace}
            draft.goals.append(distraction({"always": pending, "name": "another one waits"}))
        case "killed":
            fault = {"killContainers": pods, **draft.at(offset_s), "for": "15s"}
            draft.faults.append(distraction(fault))
        case "deleted":
            draft.faults.append(distraction({"deletePods": pods, **draft.at(offset_s)}))
        case "cut off":
            draft.faults.append(distraction({"podPartition": pods, **draft.lasting(offset_s)}))
        case _:
            step = {"setImage": draft.neighbour, "namespace": namespace}
            image = f"{draft.neighbour}:2"
            draft.script.append(distraction({**step, "image": image, **draft.at(offset_s)}))
    return _neighbour_pattern(draft)


def fault_of_an_unused_node(draft: Draft) -> str | None:
    if draft.lacks_nodes:
        return None
    taints = [["reserved", "batch", "NoSchedule"]]
    draft.pools.append({"name": "spare", "count": 1, "labels": {ZONE: "zone-c"}, "taints": taints})
    node = f"n{len(draft.workers) + 1}"
    kind = draft.random.choice(("bounce", "isolate", "pause"))
    draft.faults.append(distraction({kind: node, **draft.lasting(draft.random.randint(-2, 1))}))
    return rf"\b{node}\b"


def delay_long_before(draft: Draft) -> str:
    link = {"source": draft.random.choice(draft.workers), "target": "*", "latency": "150ms"}
    draft.faults.append(distraction({"delay": link, "at": "2s", "for": "4s"}))
    return r"\bDelay\b"


def restart_long_before(draft: Draft) -> str | None:
    if _uses(draft.faults, "killContainers"):
        return None
    fault = {"killContainers": f"{draft.pods()}?count=1", "at": "1s", "for": "100ms"}
    draft.faults.append(distraction(fault))
    return r"\b[Kk]illContainers\b"


def duplicated_packets(draft: Draft) -> str:
    link = {"source": "n1", "target": "n2", "probability": 0.2}
    draft.faults.append(distraction({"duplicate": link, **draft.lasting(-1)}))
    return r"\bDuplicate\b"


def generous_quota(draft: Draft) -> str:
    name = draft.new_name("quota")
    quota = draft.manifest("v1", "ResourceQuota", name, spec={"hard": {"pods": "50"}})
    draft.before.append(distraction(quota))
    return name


def policy_for_other_pods(draft: Draft) -> str:
    name = draft.new_name("policy")
    spec = {"podSelector": {"matchLabels": draft.labels("vault")}, "policyTypes": ["Ingress"]}
    policy = draft.manifest("networking.k8s.io/v1", "NetworkPolicy", name, spec=spec)
    if draft.random.random() < 0.5:
        draft.before.append(distraction(policy))
    else:
        draft.script.append(distraction({"apply": [policy], **draft.at(-1)}))
    return name


def unused_object_deleted(draft: Draft) -> str:
    name = draft.new_name("notes")
    draft.before.append(distraction(draft.manifest("v1", "ConfigMap", name, data={"a": "b"})))
    step = {"delete": name, "kind": "configmaps", "namespace": draft.namespace, **draft.at(-1)}
    draft.script.append(distraction(step))
    return name


def annotated_workload(draft: Draft) -> str | None:
    if _uses(draft.script, "patch"):
        return None
    patch = {"metadata": {"annotations": {"example.com/ticket": "4711"}}}
    step = {"patch": {"name": draft.name, **draft.address(), "patch": patch}, **draft.at(-1)}
    draft.script.append(distraction(step))
    return r"\bPatch\b|example.com/ticket"


_DISTRACTIONS = {
    troubled_neighbour: 5,
    fault_of_an_unused_node: 3,
    delay_long_before: 1,
    restart_long_before: 1,
    duplicated_packets: 1,
    generous_quota: 1,
    policy_for_other_pods: 1,
    unused_object_deleted: 1,
    annotated_workload: 1,
}


def distract(draft: Draft) -> None:
    """Add one or two different distractions."""
    wanted = draft.random.randint(1, 2)
    weights = dict(_DISTRACTIONS)
    while len(draft.wrong_patterns) < wanted:
        (add,) = draft.random.choices(list(weights), list(weights.values()))
        del weights[add]
        if pattern := add(draft):
            draft.wrong_patterns.append(pattern)
    # The order of the file must not give the cause away.
    draft.random.shuffle(draft.faults)
    draft.script.sort(key=lambda step: int(step.value["at"].removesuffix("s")))
