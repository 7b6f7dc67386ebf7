"""Errors of clients and of members' configurations, which etcd itself does not define."""

from typing import Final

from kactors.errors import KactorsError

#: The remedy for a member whose disk cannot be trusted.
REPLACE_MEMBER: Final = (
    "remove this member from the cluster, empty its disk, and add it as a new one (a copy of "
    "another member's directory, or an older one of its own, must not take the place of this one: "
    "it would forget votes and acknowledgements)"
)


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


class MemberFailed(KactorsError):
    """A member cannot continue with the data on its disk; the message contains the remedy."""
