"""The errors of etcd, with etcd's original messages and gRPC codes.

The text of each error is exactly etcd's, because clients compare it; what an error knows beyond
that is in its fields. All of them travel as messages.

Source: ``api/v3rpc/rpctypes/error.go`` of etcd.
"""

from enum import IntEnum
from typing import ClassVar

from kactors.errors import KactorsError
from kactors.wire import remote_error


class Code(IntEnum):
    """The gRPC status codes that etcd uses."""

    CANCELED = 1
    INVALID_ARGUMENT = 3
    DEADLINE_EXCEEDED = 4
    NOT_FOUND = 5
    PERMISSION_DENIED = 7
    RESOURCE_EXHAUSTED = 8
    FAILED_PRECONDITION = 9
    OUT_OF_RANGE = 11
    UNAVAILABLE = 14
    DATA_LOSS = 15
    UNAUTHENTICATED = 16


class EtcdError(KactorsError):
    """Base of the errors of etcd members; never raised itself.

    Attributes:
        code: the gRPC status code.
        text: etcd's message, without the prefix ``etcdserver: ``.
    """

    code: ClassVar[Code]
    text: ClassVar[str]

    def __str__(self) -> str:
        return f"etcdserver: {self.text}"


# Requests that can never succeed ------------------------------------------------------------


@remote_error("etcd.empty-key")
class EmptyKey(EtcdError):
    """The request has no key. The smallest valid key is a zero byte."""

    code = Code.INVALID_ARGUMENT
    text = "key is not provided"


@remote_error("etcd.key-not-found")
class KeyNotFound(EtcdError):
    """``ignore_value`` or ``ignore_lease`` was used for a key that does not exist."""

    code = Code.INVALID_ARGUMENT
    text = "key not found"


@remote_error("etcd.value-provided")
class ValueProvided(EtcdError):
    """``ignore_value`` cannot be combined with a value."""

    code = Code.INVALID_ARGUMENT
    text = "value is provided"


@remote_error("etcd.lease-provided")
class LeaseProvided(EtcdError):
    """``ignore_lease`` cannot be combined with a lease."""

    code = Code.INVALID_ARGUMENT
    text = "lease is provided"


@remote_error("etcd.too-many-ops")
class TooManyOps(EtcdError):
    """The transaction exceeds the maximum number of operations: split it."""

    code = Code.INVALID_ARGUMENT
    text = "too many operations in txn request"


@remote_error("etcd.duplicate-key")
class DuplicateKey(EtcdError):
    """The transaction writes a key more than once."""

    code = Code.INVALID_ARGUMENT
    text = "duplicate key given in txn request"


@remote_error("etcd.invalid-sort-option")
class InvalidSortOption(EtcdError):
    """The sort target or sort order is unknown."""

    code = Code.INVALID_ARGUMENT
    text = "invalid sort option"


@remote_error("etcd.request-too-large")
class RequestTooLarge(EtcdError):
    """The request exceeds the maximum size."""

    code = Code.INVALID_ARGUMENT
    text = "request is too large"


# Revisions ----------------------------------------------------------------------------------


@remote_error("etcd.compacted")
class Compacted(EtcdError):
    """The revision was compacted: use ``compact_revision`` or later, or list the keys again."""

    code = Code.OUT_OF_RANGE
    text = "mvcc: required revision has been compacted"

    compact_revision: int = 0


@remote_error("etcd.future-revision")
class FutureRevision(EtcdError):
    """The requested revision does not exist yet; the store's latest is ``revision``."""

    code = Code.OUT_OF_RANGE
    text = "mvcc: required revision is a future revision"

    revision: int = 0


# Limits -------------------------------------------------------------------------------------


@remote_error("etcd.no-space")
class NoSpace(EtcdError):
    """The storage quota is exhausted: delete keys, compact, and disarm the alarm."""

    code = Code.RESOURCE_EXHAUSTED
    text = "mvcc: database space exceeded"


@remote_error("etcd.too-many-requests")
class TooManyRequests(EtcdError):
    """The member is overloaded, and did not execute the request: retry later."""

    code = Code.RESOURCE_EXHAUSTED
    text = "too many requests"


# Leases -------------------------------------------------------------------------------------


@remote_error("etcd.lease-not-found")
class LeaseNotFound(EtcdError):
    """The lease does not exist: it was never granted, was revoked, or has expired."""

    code = Code.NOT_FOUND
    text = "requested lease not found"


@remote_error("etcd.lease-exists")
class LeaseExists(EtcdError):
    """A lease with this ID already exists; ID 0 lets the member choose one."""

    code = Code.FAILED_PRECONDITION
    text = "lease already exists"


@remote_error("etcd.lease-ttl-too-large")
class LeaseTtlTooLarge(EtcdError):
    """The time to live of a lease exceeds 9,000,000,000 seconds."""

    code = Code.OUT_OF_RANGE
    text = "too large lease TTL"


# Members ------------------------------------------------------------------------------------


@remote_error("etcd.member-exists")
class MemberExists(EtcdError):
    """A member with this ID already exists."""

    code = Code.FAILED_PRECONDITION
    text = "member ID already exist"


@remote_error("etcd.peer-url-exists")
class PeerUrlExists(EtcdError):
    """Another member has this peer URL."""

    code = Code.FAILED_PRECONDITION
    text = "Peer URLs already exists"


@remote_error("etcd.not-enough-started")
class NotEnoughStarted(EtcdError):
    """The change would leave the cluster without a quorum of started members."""

    code = Code.FAILED_PRECONDITION
    text = "re-configuration failed due to not enough started members"


@remote_error("etcd.bad-member-urls")
class BadMemberUrls(EtcdError):
    """A member's list of URLs is empty, or contains a malformed one."""

    code = Code.INVALID_ARGUMENT
    text = "given member URLs are invalid"


@remote_error("etcd.member-not-found")
class MemberNotFound(EtcdError):
    """No member has this ID, or it was removed; removed IDs are never used again."""

    code = Code.NOT_FOUND
    text = "member not found"


@remote_error("etcd.member-not-learner")
class MemberNotLearner(EtcdError):
    """The member cannot be promoted because it is not a learner."""

    code = Code.FAILED_PRECONDITION
    text = "can only promote a learner member"


@remote_error("etcd.learner-not-ready")
class LearnerNotReady(EtcdError):
    """The learner has not caught up with the leader: retry later."""

    code = Code.FAILED_PRECONDITION
    text = "can only promote a learner member which is in sync with leader"


@remote_error("etcd.too-many-learners")
class TooManyLearners(EtcdError):
    """The cluster has the maximum number of learners: promote or remove one first."""

    code = Code.FAILED_PRECONDITION
    text = "too many learner members in cluster"


# Not here, not now --------------------------------------------------------------------------


@remote_error("etcd.no-leader")
class NoLeader(EtcdError):
    """No leader is known; the request was not executed: retry after an election timeout."""

    code = Code.UNAVAILABLE
    text = "no leader"


@remote_error("etcd.not-leader")
class NotLeader(EtcdError):
    """Only the leader can execute the request; its ID is ``leader_hint``, 0 if unknown."""

    code = Code.FAILED_PRECONDITION
    text = "not leader"

    leader_hint: int = 0


@remote_error("etcd.leader-changed")
class LeaderChanged(EtcdError):
    """The leader has changed during the request, whose result is unknown."""

    code = Code.UNAVAILABLE
    text = "leader changed"


@remote_error("etcd.not-capable")
class NotCapable(EtcdError):
    """Some members do not support this feature yet."""

    code = Code.FAILED_PRECONDITION
    text = "not capable"


@remote_error("etcd.stopped")
class Stopped(EtcdError):
    """The member is stopping; the result of pending requests is unknown."""

    code = Code.UNAVAILABLE
    text = "server stopped"


@remote_error("etcd.timeout")
class RequestTimedOut(EtcdError):
    """The request has timed out; its result is unknown."""

    code = Code.UNAVAILABLE
    text = "request timed out"


@remote_error("etcd.timeout-leader-fail")
class TimedOutLeaderFailed(EtcdError):
    """The request has timed out, possibly because the leader failed; its result is unknown."""

    code = Code.UNAVAILABLE
    text = "request timed out, possibly due to previous leader failure"


@remote_error("etcd.timeout-connection-lost")
class TimedOutConnectionLost(EtcdError):
    """The request has timed out, possibly because of a lost connection; its result is unknown."""

    code = Code.UNAVAILABLE
    text = "request timed out, possibly due to connection lost"


@remote_error("etcd.timeout-applied-index")
class TimedOutApplying(EtcdError):
    """A read has timed out while the member was applying earlier entries: retry."""

    code = Code.UNAVAILABLE
    text = "request timed out, waiting for the applied index took too long"


@remote_error("etcd.unhealthy")
class UnhealthyCluster(EtcdError):
    """Too few members are connected to execute the change."""

    code = Code.UNAVAILABLE
    text = "unhealthy cluster"


@remote_error("etcd.learner-not-supported")
class NotSupportedForLearner(EtcdError):
    """Learners do not support this request: send it to a voting member."""

    code = Code.FAILED_PRECONDITION
    text = "rpc not supported for learner"


@remote_error("etcd.bad-leader-transferee")
class BadLeaderTransferee(EtcdError):
    """Leadership cannot be transferred to this member."""

    code = Code.FAILED_PRECONDITION
    text = "bad leader transferee"


@remote_error("etcd.cluster-id-mismatch")
class ClusterIdMismatch(EtcdError):
    """The request is meant for another cluster."""

    code = Code.FAILED_PRECONDITION
    text = "cluster ID mismatch"


@remote_error("etcd.corrupt")
class CorruptCluster(EtcdError):
    """Members have different data: restore a snapshot, then disarm the alarm."""

    code = Code.DATA_LOSS
    text = "corrupt cluster"


@remote_error("etcd.permission-denied")
class PermissionDenied(EtcdError):
    """The user lacks the right to execute the request."""

    code = Code.PERMISSION_DENIED
    text = "permission denied"


@remote_error("etcd.watch-canceled")
class WatchCanceled(EtcdError):
    """The watch was ended by its client or by the member."""

    code = Code.CANCELED
    text = "watch canceled"


# Watches, in mvcc's own words ---------------------------------------------------------------


@remote_error("etcd.empty-watch-range")
class EmptyWatchRange(EtcdError):
    """The range of a watch contains no keys."""

    code = Code.INVALID_ARGUMENT
    text = "mvcc: watcher range is empty"

    def __str__(self) -> str:
        return self.text


@remote_error("etcd.duplicate-watch-id")
class DuplicateWatchId(EtcdError):
    """The stream already has a watch with this ID; ID 0 lets the member choose one."""

    code = Code.INVALID_ARGUMENT
    text = "mvcc: duplicate watch ID provided on the WatchStream"

    def __str__(self) -> str:
        return self.text
