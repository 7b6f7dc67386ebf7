"""Errors of the scheduler; each is a `SchedulerError`."""

from kactors.errors import KactorsError


class SchedulerError(KactorsError):
    """The base class of the scheduler's errors."""


class ConfigurationError(SchedulerError):
    """A scheduler configuration is invalid."""


class UnknownPluginError(ConfigurationError):
    """A profile names a plugin that the registry does not have."""

    def __init__(self, name: str, known: list[str]) -> None:
        super().__init__(
            f"plugin {name!r} was enabled, the registry has {', '.join(known)}: "
            f"register it or leave it out"
        )
        self.name = name


class CycleError(SchedulerError):
    """A plugin returned an error; the attempt is aborted and retried later."""


class NoSuchStateError(CycleError):
    """A plugin read state that no earlier extension point of this cycle has written."""

    def __init__(self, key: str) -> None:
        super().__init__(f"state {key!r} was read, nothing wrote it in this cycle")


class UnknownPodError(SchedulerError):
    """A pod is not in the cache, or not in the state that the call requires."""

    def __init__(self, key: str, wanted: str) -> None:
        super().__init__(f"pod {key!r} is not {wanted}: assume it before it is forgotten or bound")
        self.key = key


class NotReady(SchedulerError):
    """Something that a pod waits for before its binding has failed, or has taken too long."""


class VolumesNotBound(NotReady):
    """The volumes of a pod were not bound for its node; the pod is scheduled again."""
