"""Errors of clients and of members' configurations, which etcd itself does not define."""

from kactors.errors import KactorsError
from kactors.replication.errors import ClusterUnavailable, OutcomeUnknown

__all__ = ["BadMemberConfig", "BadUrl", "ClusterUnavailable", "MemberRemoved", "OutcomeUnknown"]


class BadUrl(KactorsError, ValueError):
    """The URL of a member is malformed."""


class BadMemberConfig(KactorsError, ValueError):
    """The configuration of a member contradicts itself or the content of its disk."""


class MemberRemoved(KactorsError):
    """The member was removed from the cluster: clear its disk and add it again."""
