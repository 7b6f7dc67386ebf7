"""The errors of controllers, in addition to those of the client and the apiserver."""

from collections.abc import Iterable

from kactors.client.errors import ClientError
from kactors.errors import KactorsError


class ControllerError(KactorsError):
    """Base of the errors of controllers; never raised itself."""


class MalformedPercentage(ControllerError, ValueError):
    """A text is neither a number nor a percentage."""

    def __init__(self, value: object) -> None:
        super().__init__(
            f"{value!r} was given as a number or a percentage; write it as 3 or as '25%'"
        )


class NoKindMatch(ControllerError, ClientError):
    """No apiserver serves a kind at present."""

    def __init__(self, api_version: str, kind: str) -> None:
        super().__init__(f"no matches for kind {kind!r} in version {api_version!r}")


class NodeNotFound(ControllerError, ClientError):
    """The node of a pod does not exist at present."""


class ContentRemains(ControllerError, ClientError):
    """A namespace still contains objects; retry later."""

    def __init__(self, problems: Iterable[str]) -> None:
        super().__init__(", ".join(problems))
