"""The differences that do not count. Reports say in how many stories each has occurred."""

import re
from typing import Final

#: For each reason, a pattern for the start of ``KEY PATH: REAL | KACTORS``.
ACCEPTED: Final = {
    "This generation counts how many writes a controller happened to need.": (
        r"(replicasets|endpointslices)/\S+ metadata.generation: \d+ \| \d+"
    ),
    "The trigger time of endpoints is dropped if a controller happens to write twice.": (
        r"endpoint\S+ metadata.annotations.\S+/last-change-trigger-time"
    ),
    "A node's TTL depends on how many nodes all stories have together.": (
        r'nodes/\S+ metadata.annotations.node.alpha.kubernetes.io/ttl: "\d+" \| "0"'
    ),
    "A budget may happen to look between the end of its last pod and the start of the next.": (
        r"events/ PodDisruptionBudget.NoPods"
    ),
    "The real binder and autoscaler sync ten times as often, and use up their limits of Events.": (
        r"events/ (PersistentVolumeClaim.(FailedBinding|VolumeMismatch)"
        r"|HorizontalPodAutoscaler.Failed\w+Metric\w*): null"
    ),
    "A CronJob may see that a Job has gone before it sees that it has deleted the Job itself.": (
        r'events/ CronJob.MissingJob: "Normal"'
    ),
    "New nodes are noticed every five seconds, which is longer than a step.": (
        r"events/ Node.RegisteredNode"
    ),
    "What built-in controllers create has no managed fields; see docs/reference/apiserver.md.": (
        r"(pods/\S+-(\*|\d+)|replicasets/\S+-#\d+|persistentvolumeclaims/\S+-(data|\d+))/\d+ "
        r"metadata.managedFields.user:Update.*: {} \| null"
    ),
    "The real binder syncs ten times as often here, so it sees other moments of a claim.": (
        r"events/ PersistentVolumeClaim.WaitForPodScheduled"
    ),
    "An apply is checked in the order of a Go map, up to its first undeclared field.": (
        r'answer:widgets/\d+ refusal.message: ("failed to create typed patch)'
        r'.*not declared in schema" \| \1.*not declared in schema"'
    ),
    "From 1.35 on, a quota whose requests exceed its limits gets a warning.": (
        r"\S+:resourcequotas/\d+ warnings.\d: null \| .* should be less than limits"
    ),
    "In 1.36, zero as an autoscaler's maximum counts as missing.": (
        r"\S+autoscalers/\d+ refusal.*"
        r'(0: must be greater than 0" \||\| .*set and greater than 0|\| "FieldValueRequired)'
    ),
    "1.34 validates updates of these kinds twice, and repeats the causes but not the message.": (
        r"\S+:(replicationcontrollers|networkpolicies|persistentvolumeclaims)/\d+ "
        r"refusal.details.causes.[1-9]"
    ),
    "From 1.35 on, PreferClose is deprecated, and from 1.36 on externalIPs.": (
        r"\S+:services/\d+ warnings.\d: null \| .*(PreferClose|externalIPs).* is deprecated"
    ),
}
_PATTERNS: Final = {reason: re.compile(pattern) for reason, pattern in ACCEPTED.items()}


def reason_to_accept(difference: str) -> str | None:
    """Return why a difference does not count; None if it does."""
    return next(
        (reason for reason, pattern in _PATTERNS.items() if pattern.match(difference)), None
    )
