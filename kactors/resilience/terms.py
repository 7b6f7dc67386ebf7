"""The terms that all parts of a check share: cause, severity, diagnosis and fix."""

from collections.abc import Iterable
from enum import StrEnum
from typing import Final, NamedTuple

import attrs

from kactors.api.objects import Object
from kactors.resilience.patches import Change
from kactors.scenario.manifest_rendering import helm_major

#: The name of the phase before all events.
INSTALL: Final = "install"
#: The event in which all nodes are drained in turn.
DRAIN_ALL: Final = "drain-all"
#: The value of ``--fail-on`` with which only mistakes and regressions fail.
MISTAKE: Final = "mistake"


def as_field(names: Iterable[object]) -> str:
    """Return names as a field of a notice, whose id then does not accept a further name."""
    return " ".join(sorted(set(map(str, names))))


class Severity(StrEnum):
    """How sure and how bad a finding is, the worst first."""

    BROKEN = "broken"
    """The release does not install, upgrade, drain or recover."""
    OUTAGE = "outage"
    """An outage follows from the manifests alone."""
    ADVICE = "advice"
    """It depends on an assumption about the program."""

    @property
    def rank(self) -> int:
        """The position among the severities; 0 is the worst."""
        return list(Severity).index(self)


class Cause(StrEnum):
    """The causes of findings, in the order in which the patches of one workload are applied."""

    REFUSED = "refused"
    HOOK_ORDER = "hook-order"
    HOOK_FAILS = "hook-fails"
    NEVER_READY = "never-ready"
    IMMUTABLE = "immutable-field"
    DELETED = "deleted-object"
    LOST_DATA = "lost-data"
    REVOKED_TOKEN = "revoked-token"  # noqa: S105 - no password
    DUPLICATE_KEY = "duplicate-key"
    VERSION_LABEL = "version-label"
    NEW_SECRET = "new-secret"  # noqa: S105 - no password
    REPLICAS_RESET = "replicas-reset"
    NO_OVERLAP = "no-overlap"
    OLD_RELEASE = "old-release"
    SELECTOR = "service-selector"
    SERVICE_GONE = "service-gone"
    TARGET_PORT = "service-port"
    SELECTS_OTHERS = "service-selects-others"
    BACKEND = "missing-backend"
    SERVICE_NAME = "service-name"
    UNREADY = "unready-addresses"
    ADDRESS = "wrong-address"
    MISSING_OBJECT = "missing-object"
    PERMISSIONS = "permissions"
    POLICY_BLOCKS = "network-policy"
    PROBE_PORT = "probe-port"
    PROBE_SCHEME = "probe-scheme"
    LOOPBACK = "localhost"
    PORT_CONFLICT = "port-conflict"
    AFFINITY = "pod-affinity"
    GRACE_PERIOD = "grace-period"
    CONTAINER_CONFIG = "container-config"
    WEBHOOK_SERVICE = "webhook-service"
    WEBHOOK_BLOCKS_ITSELF = "webhook-blocks-itself"
    BUDGET_SELECTS_JOB = "budget-selects-job"
    TOLERATES_CORDON = "tolerates-cordon"
    AUTOSCALER_IDLE = "autoscaler-idle"
    KILLED_AT_START = "killed-at-start"
    DOES_NOT_START = "does-not-start"
    NO_CONTROLLER = "no-controller"
    BUDGET_BLOCKS = "budget-blocks"
    DISK_IN_ROLLOUT = "multi-attach"
    NO_ROOM_FOR_SURGE = "no-room-for-surge"
    NO_READINESS = "no-readiness-probe"
    STOPS_TOO_EARLY = "stops-too-early"
    STRATEGY = "update-strategy"
    PINNED = "pinned"
    NO_BUDGET = "no-budget"
    NOT_SPREAD = "not-spread"
    TOO_FEW_REPLICAS = "too-few-replicas"
    ONE_DISK = "one-disk"
    NO_RECOVERY = "no-recovery"
    DEPENDENCY = "dependency"
    LOST_NODE_CALLED = "lost-node-called"
    UNKNOWN = "unknown"


#: The causes that may be blamed for an outage in any rollout.
OF_ROLLOUTS: Final = (
    Cause.STRATEGY,
    Cause.NO_READINESS,
    Cause.TOO_FEW_REPLICAS,
    Cause.ONE_DISK,
    Cause.PINNED,
    Cause.DISK_IN_ROLLOUT,
    Cause.NO_ROOM_FOR_SURGE,
    Cause.UNKNOWN,
)


def severity_with_helm(major: int) -> Severity:
    """Return the severity of a failure in one major version of Helm, or with 0 in all."""
    return Severity.ADVICE if major and major != helm_major() else Severity.BROKEN


class Refusal(NamedTuple):
    """A reason for which Helm fails in an event, and which is known without a cluster.

    Attributes:
        version_advice: what to do about an API version that the cluster lacks; otherwise empty.
        helm: the only major version of Helm that fails; 0 if all do.
        detail: as in `Diagnosis`.
    """

    event: str
    subject: Object
    text: str
    version_advice: str = ""
    helm: int = 0
    detail: str = ""


@attrs.frozen
class Fix:
    """A change to the manifests.

    Attributes:
        summary: the change in words, in the imperative and without a full stop.
        caveat: the condition on the application under which it is right; may be empty.
    """

    summary: str
    changes: tuple[Change, ...]
    caveat: str = ""


@attrs.frozen(eq=False)
class Diagnosis:
    """A cause that was identified in one object and one event. It becomes part of a finding.

    Attributes:
        title: the cause as a sentence without a full stop.
        subject: the object that has to change; its file and line are those of the finding.
        workload: the label of the workload that suffers; by default the subject stands for it.
        detail: tells it from other mistakes with this cause in the subject, such as by a port.
        event: the event in which it shows. Diagnoses that differ only in this are one finding.
        effect: what it leads to, as a clause without a full stop; by default the measured impact.
        remedy: what to do where there is no fix, in the imperative and without a full stop.
        replaces: the causes that would otherwise be blamed for the workload's impact in the event.
    """

    severity: Severity
    cause: Cause
    title: str
    subject: Object
    workload: str = attrs.field(default="", kw_only=True)
    detail: str = attrs.field(default="", kw_only=True)
    event: str = attrs.field(default=INSTALL, kw_only=True)
    effect: str = attrs.field(default="", kw_only=True)
    fix: Fix | None = attrs.field(default=None, kw_only=True)
    remedy: str = attrs.field(default="", kw_only=True)
    replaces: tuple[Cause, ...] = attrs.field(default=(), kw_only=True)
