"""The configuration of a client: the apiservers, the user, and the timeouts."""

from collections.abc import Callable, Iterable
from typing import Any

import attrs

from kactors.actors.supervision import above, at_least
from kactors.api.features import MINOR
from kactors.api.requests import ApiRequest
from kactors.client.balancer import PING_SECONDS, is_never_down
from kactors.interpreter import classes
from kactors.transport.envelope import Address

TokenSource = Callable[[], str]
"""Returns the current bearer token; called before each request, so tokens may be renewed."""


WarningHandler = Callable[[str], None]
"""Takes a sentence that an apiserver adds to an answer for a person to read."""


def ignore_warning(_warning: str) -> None:
    """Ignore a warning of an apiserver: the default."""


def _ignore_request(_request: ApiRequest) -> None:
    pass


def _no_token() -> str:
    return ""


def _token_source(source: TokenSource | str) -> TokenSource:
    return (lambda: source) if isinstance(source, str) else source


def _address_tuple(addresses: Iterable[Address]) -> tuple[Address, ...]:
    return tuple(addresses)


def _require_replicas(config: object, attribute: object, replicas: tuple[Address, ...]) -> None:
    del config, attribute
    if not replicas:
        raise ValueError("a client needs at least one apiserver: give the replicas' addresses")


@classes.frozen(kw_only=True)
class ClientConfig:
    """The settings with which a client connects to the apiservers.

    Attributes:
        replicas: their addresses, at least one.
        token: the client's bearer token, or a source of tokens; by default the client is anonymous.
        timeout: the timeout of one call in seconds, including all retries.
        read_timeout: seconds that one replica may take to answer a read before another is tried.
            A replica may wait three seconds for the requested revision.
        write_timeout: seconds after which the outcome of a write counts as unknown; a write that
            calls admission webhooks has the apiserver's limit of 34 seconds instead.
        silence: seconds without a message from a replica with an unanswered request, after which
            further requests go to another; or after a ping, after which the watches at it are
            resumed at another.
        ping: seconds without a message from a replica, after which it is pinged if watches are open
            at it.
        page_size: objects per page of a list that is read whole.
        on_warning: called with each warning that an apiserver gives with an answer; upstream's
            ``WarningHandler``.
        qps: requests per second in the long run; further ones wait. No limit if it is 0.
        burst: the number of requests that may be sent in a burst.
        own_copies: whether calls return copies, which the caller may modify. Programs that never
            modify objects can turn this off to save time. Objects in informers' caches are always
            shared.
        divert_events: takes the Events that a component records, which are then not written.
        on_event: called with each Event that a component records, whether or not it gets stored.
        on_request: called with each request, before it is sent.
        client_go: whether to recover as slowly as client-go: stay with a silent replica for up to
            45 s, give up a call that all replicas refuse, and back off from a refused watch for up
            to a minute. Otherwise calls are retried until their timeout, and watches resume soon.
        is_down: returns whether a host is known to be off, so that connecting to it fails with "no
            route to host", or a load balancer avoids it.
        minor: the second number of the release whose client-go is followed.
    """

    replicas: tuple[Address, ...] = attrs.field(
        converter=_address_tuple, validator=_require_replicas
    )
    token: TokenSource = attrs.field(default=_no_token, converter=_token_source, repr=False)
    timeout: float = attrs.field(default=30.0, validator=above(0))
    read_timeout: float = attrs.field(default=5.0, validator=above(0))
    write_timeout: float = attrs.field(default=10.0, validator=above(0))
    silence: float = attrs.field(default=2.0, validator=above(0))
    ping: float = attrs.field(default=PING_SECONDS, validator=above(0))
    page_size: int = attrs.field(default=500, validator=at_least(1))
    on_warning: WarningHandler = attrs.field(default=ignore_warning, repr=False)
    qps: float = attrs.field(default=0.0, validator=at_least(0))
    burst: int = attrs.field(default=30, validator=at_least(1))
    own_copies: bool = True
    divert_events: Callable[[dict[str, Any]], None] | None = attrs.field(default=None, repr=False)
    on_event: Callable[[dict[str, Any]], None] | None = attrs.field(default=None, repr=False)
    on_request: Callable[[ApiRequest], None] = attrs.field(default=_ignore_request, repr=False)
    client_go: bool = False
    is_down: Callable[[str], bool] = attrs.field(default=is_never_down, repr=False)
    minor: int = MINOR
