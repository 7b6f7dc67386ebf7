"""Errors of clients and of members' configurations, which etcd itself does not define."""

from kactors.errors import KactorsError


class OutcomeUnknown(KactorsError):
    """The result of a write is unknown: it may have been applied, or may still be.

    Read the key to find out, or repeat the write if applying it twice is harmless.
    """


class ClusterUnavailable(KactorsError):
    """No member has served the request in time. It was certainly not executed: retry later."""


class BadUrl(KactorsError, ValueError):
    """The URL of a member is malformed."""


class BadMemberConfig(KactorsError, ValueError):
    """The configuration of a member contradicts itself or the content of its disk."""


class MemberRemoved(KactorsError):
    """The member was removed from the cluster: clear its disk and add it again."""
