"""Says what to do about a finding that has no verified fix."""

from typing import Final

from kactors.resilience.diagnosis.findings import Finding
from kactors.resilience.fixes.proposals import fix_for
from kactors.resilience.runs.installation import Installation
from kactors.resilience.terms import Cause

#: In the imperative and without a full stop, like the summary of a fix.
GENERAL_REMEDIES: Final = {
    Cause.REFUSED: "change the object or the template so that the API server accepts it",
    Cause.HOOK_ORDER: "create what is needed in an earlier hook or wave, or as an ordinary object",
    Cause.HOOK_FAILS: "let the hook end by itself, and give it a delete policy",
    Cause.NEVER_READY: "remove the object that never becomes ready, or let a pod use it",
    Cause.IMMUTABLE: "restore the old value, or give the object a new name",
    Cause.DELETED: "keep that object in the release, or remove its last use first",
    Cause.LOST_DATA: "keep the old name and volume, or move the data before the upgrade",
    Cause.REVOKED_TOKEN: "give running pods a ServiceAccount that is not a hook",
    Cause.DUPLICATE_KEY: "give each port and variable only once",
    Cause.VERSION_LABEL: "remove the version from the labels that select or cannot change",
    Cause.NEW_SECRET: "keep the generated value with lookup, or use an existing Secret",
    Cause.REPLICAS_RESET: "leave replicas to the autoscaler",
    Cause.NO_OVERLAP: "add the new workload in one release, and remove the old one in the next",
    Cause.OLD_RELEASE: "accept this for one upgrade, since it ends with the old release",
    Cause.SELECTOR: "make the selector and the labels of the pods agree",
    Cause.SERVICE_GONE: "keep the Service and its port until its clients have moved",
    Cause.TARGET_PORT: "send the calls to a port on which the container listens",
    Cause.SELECTS_OTHERS: "select a label that only the right pods have",
    Cause.BACKEND: "name a Service and a port that exist",
    Cause.SERVICE_NAME: "use the name of the headless Service",
    Cause.UNREADY: "set publishNotReadyAddresses only in Services for peers",
    Cause.ADDRESS: "make the address and the Service agree",
    Cause.MISSING_OBJECT: "correct the name, or add that object",
    Cause.PERMISSIONS: "bind an existing role to the ServiceAccount that the pods use",
    Cause.POLICY_BLOCKS: "admit these connections in a NetworkPolicy",
    Cause.PROBE_PORT: "probe a port on which the container listens",
    Cause.PROBE_SCHEME: "probe with the scheme that the port expects",
    Cause.LOOPBACK: "use the address of the pod in place of localhost",
    Cause.PORT_CONFLICT: "give one of them another port",
    Cause.AFFINITY: "let the rule select exactly the pods that it is meant for",
    Cause.GRACE_PERIOD: "lengthen the grace period",
    Cause.CONTAINER_CONFIG: "correct that setting of the container",
    Cause.WEBHOOK_SERVICE: "name a Service and a port that exist",
    Cause.WEBHOOK_BLOCKS_ITSELF: "exempt its own pods from the webhook",
    Cause.BUDGET_SELECTS_JOB: "leave the pods of Jobs out of its selector",
    Cause.TOLERATES_CORDON: "tolerate only certain taints, by their keys",
    Cause.AUTOSCALER_IDLE: "name an existing workload, and give its containers requests",
    Cause.KILLED_AT_START: "add a startup probe",
    Cause.DOES_NOT_START: "ask only for what the nodes and the namespace allow",
    Cause.NO_CONTROLLER: "run the pod in a Deployment",
    Cause.BUDGET_BLOCKS: "use one PodDisruptionBudget with maxUnavailable: 1",
    Cause.DISK_IN_ROLLOUT: "use the strategy Recreate, or a ReadWriteMany volume",
    Cause.NO_ROOM_FOR_SURGE: "let a rollout stop an old pod first",
    Cause.NO_READINESS: "add a readiness probe",
    Cause.STOPS_TOO_EARLY: "add a preStop delay",
    Cause.STRATEGY: "start a new pod before an old one stops, or accept the outage",
    Cause.PINNED: "allow further nodes and zones, or accept the outage",
    Cause.NO_BUDGET: "add a PodDisruptionBudget",
    Cause.NOT_SPREAD: "spread the pods over nodes and zones",
    Cause.TOO_FEW_REPLICAS: "run more replicas if the program supports that, or accept the outage",
    Cause.ONE_DISK: "keep the data outside of the pod and run more replicas, or accept the outage",
    Cause.NO_RECOVERY: "delete the pod by hand after a bad rollout, and accept this finding",
    Cause.DEPENDENCY: "make the workload that it needs more available, or accept the outage",
    Cause.LOST_NODE_CALLED: "let clients retry, and raise --max-lost",
    Cause.UNKNOWN: "look at the event in the HTML report, or repeat it with --write-events",
}


def remedy_for(finding: Finding, installation: Installation) -> str:
    """Return the change that a search for fixes would try first, or else general advice."""
    diagnosis, fix = finding.diagnosis, finding.fix
    if diagnosis and diagnosis.remedy:
        return diagnosis.remedy
    workloads = [w for w in installation.release.workloads if w.label == finding.workload]
    if fix is None and diagnosis:
        fix = diagnosis.fix
    elif fix is None and workloads and not finding.was_hidden:
        fix = fix_for(finding.cause, installation, workloads[0])
    return fix.summary if fix else GENERAL_REMEDIES[finding.cause]
