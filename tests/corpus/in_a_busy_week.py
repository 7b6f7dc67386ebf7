"""Bugs that a storm over a busy week shows, which was written for none of them."""

from pathlib import Path
from typing import Final

from kactors.scenario.corpus.planted_bugs import Planted
from kactors.testing.mutants import Edit, edited

BUSY_WEEK: Final = Path(__file__).parent / "scenarios" / "busy_week.py"
CONTROLLER: Final = "kactors.client.controller"
TRIED_AGAIN: Final = "if self.max_retries is None or queue.num_requeues(key) < self.max_retries:"
ATTACH_DETACH: Final = "kactors.controllers.persistentvolume.attach_detach"

PLANTED: Final = (
    Planted(
        id="k8s#105200",
        mechanism="The Job controller counts a pod again if it sees the Job's new status before "
        "the pod without its finalizer.",
        breaks="job completions: a Job counts what was not",
        scenario=BUSY_WEEK,
        apply=edited(
            Edit(
                "kactors.controllers.job.controller",
                "JobController._without_released",
                "released = self._released.get(key, {})",
                "released = {}",
            ),
        ),
    ),
    Planted(
        id="k8s#88505",
        mechanism="After a node's restart a pod has a new address, and every status of the "
        "kubelet is refused, because ``podIPs`` still has the old one.",
        breaks="liveness: did not settle, ",
        scenario=BUSY_WEEK,
        apply=edited(
            Edit(
                "kactors.node.status_manager",
                "said_of",
                'merged[name] = [{"$patch": "replace"}, *merged[name]]',
                "pass",
            ),
        ),
    ),
    Planted(
        id="k8s#116954",
        mechanism="A restarted kubelet does not stop the pods whose deletion had begun before.",
        breaks="liveness: did not settle, ",
        scenario=BUSY_WEEK,
        apply=edited(
            Edit(
                "kactors.node.kubelet",
                "Kubelet._on_pod_changed",
                "if worker is None:",
                "if worker is None and 'deletionTimestamp' in pod['metadata']:\n"
                "        return\n"
                "    if worker is None:",
            ),
        ),
    ),
    Planted(
        id="k8s#17980",
        mechanism="A kubelet does not repeat a status update of a pod that failed.",
        breaks="liveness: did not settle, ",
        scenario=BUSY_WEEK,
        apply=edited(
            Edit(
                "kactors.node.status_manager",
                "StatusManager._sync",
                "entry.retry_at = self._next_pass\n        return",
                "pass",
            ),
        ),
    ),
    Planted(
        id="etcd#4502",
        mechanism="A watch that has had no events resumes at the latest revision after its member "
        "was lost, and misses the events in between.",
        breaks="watch caches: a watch cache differs from what happened",
        scenario=BUSY_WEEK,
        apply=edited(
            Edit(
                "kactors.etcd.client.watch",
                "ClientWatch._open",
                "start_revision=self.next_revision",
                "start_revision=0 if self.resumed else self.next_revision",
            ),
        ),
    ),
    Planted(
        id="k8s#49956",
        mechanism="A watch that resumes at a revision begins at the latest one, and misses the "
        "events in between.",
        breaks="liveness: did not settle, ",
        scenario=BUSY_WEEK,
        apply=edited(
            Edit(
                "kactors.apiserver.handlers.watch",
                "begin",
                "after = backend.reflector.revision if state or not revision else revision",
                "after = backend.reflector.revision",
            ),
        ),
    ),
    Planted(
        id="k8s#25759",
        mechanism="A client repeats a watch whose revision is too old for ever, instead of "
        "listing again.",
        breaks="informers: an informer differs for good",
        scenario=BUSY_WEEK,
        apply=edited(
            Edit(
                "kactors.client.reflector",
                "Reflector._watch",
                "self._latest = self.revision == listed\n            return",
                "await sleep(self._backoff.next())\n            continue",
            ),
        ),
    ),
    Planted(
        id="linkerd2#12427",
        mechanism="The EndpointSlice controller keeps a pod's first address, though the pod got "
        "another one when its node restarted.",
        breaks="liveness: did not settle, endpoints",
        scenario=BUSY_WEEK,
        apply=edited(
            Edit(
                "kactors.controllers.endpointslice.slices",
                "_fill",
                "bodies.append(body)",
                "bodies.append({**body, 'addresses': endpoint['addresses']})",
            ),
        ),
    ),
    Planted(
        id="k8s#92145",
        mechanism="A volume that was attached before the last change of leaders is never "
        "detached, so its pod cannot start on another node.",
        breaks="liveness: did not settle, statefulsets",
        scenario=BUSY_WEEK,
        apply=edited(
            Edit(
                ATTACH_DETACH,
                "AttachDetachController.reconcile",
                "nodes[node] = new_attachment\n",
                "nodes[node] = new_attachment\n"
                "        vars(self).setdefault('made', {})[name_of(new_attachment)] = None\n",
            ),
            Edit(
                ATTACH_DETACH,
                "AttachDetachController._detach",
                "if node in wanted:",
                "if node in wanted or name not in vars(self).get('made', {}):",
            ),
        ),
    ),
    Planted(
        id="k8s#73216",
        mechanism="A pod that waits for its claim is not tried again when the claim is bound.",
        breaks="liveness: never came up, statefulsets",
        scenario=BUSY_WEEK,
        apply=edited(
            Edit(
                "kactors.scheduler.queue.events",
                "change_of_object",
                "if kind not in _KINDS:",
                "if kind not in _KINDS or kind.startswith('PersistentVolume'):",
            ),
        ),
    ),
    Planted(
        id="k8s#123072",
        mechanism="A resumed watch leaves out the deletions that happened while it was broken.",
        breaks="informers: an informer differs for good",
        scenario=BUSY_WEEK,
        apply=edited(
            Edit(
                "kactors.apiserver.cache.watchers",
                "Watcher.catch_up",
                "if event is not None:",
                "if event is not None and event.type != 'DELETED':",
            ),
        ),
    ),
    Planted(
        id="clickhouse-operator#2026",
        mechanism="A controller does not retry an object after a failed request until the object "
        "changes.",
        breaks="liveness: ",
        scenario=BUSY_WEEK,
        apply=edited(Edit(CONTROLLER, "Controller._reconcile", TRIED_AGAIN, "if False:")),
    ),
    Planted(
        id="azure-service-operator#2719",
        mechanism="A controller does not retry after a conflict, since it expects another event.",
        breaks="garbage collection: an orphan is left",
        scenario=BUSY_WEEK,
        apply=edited(
            Edit(
                CONTROLLER,
                "Controller._reconcile",
                TRIED_AGAIN,
                "if type(problem).__name__ != 'Conflict':",
            ),
        ),
    ),
    Planted(
        id="k8s#121362",
        mechanism="kube-proxy does not notice that a Service has other endpoints if their number "
        "is the same.",
        breaks="endpoints: a proxy is behind for good",
        scenario=BUSY_WEEK,
        apply=edited(
            Edit(
                "kactors.node.kube_proxy",
                "ServiceTracker.set_slice",
                "self._slices.setdefault(service, {})[key] = endpoint_slice\n"
                "        self._dirty[service] = None",
                "old = self._slices.setdefault(service, {}).get(key, {})\n"
                "        self._slices[service][key] = endpoint_slice\n"
                "        if len(old.get('endpoints') or ()) != len(endpoint_slice['endpoints']):\n"
                "            self._dirty[service] = None",
            ),
        ),
    ),
    Planted(
        id="k8s#14408",
        mechanism="A kubelet that failed to report its node's status once never reports it again "
        "until it restarts.",
        breaks="liveness: did not settle, ",
        scenario=BUSY_WEEK,
        apply=edited(
            Edit(
                "kactors.node.node_agent",
                "NodeAgent.keep_status",
                "self._in_doubt = True",
                "return",
            ),
        ),
    ),
    Planted(
        id="openshift/origin#700",
        mechanism="A kubelet that starts ignores the pods that ran before.",
        breaks="liveness: did not settle, ",
        scenario=BUSY_WEEK,
        apply=edited(
            Edit(
                "kactors.node.kubelet",
                "Kubelet._on_pod_changed",
                "if worker is None:\n        self",
                "if worker is None and pod['status'].get('phase') == 'Running':\n        return\n"
                "    if worker is None:\n        self",
            ),
        ),
    ),
)
