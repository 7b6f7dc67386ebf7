"""The configuration of one extender.

Source: kubernetes pkg/scheduler/apis/config/types.go (``Extender``).
"""

from kactors.api.objects import Object
from kactors.interpreter import classes
lazy from kactors.scheduler.pod_info import PodInfo


@classes.frozen(kw_only=True)
class Extender:
    """One extender, as configured.

    Attributes:
        url_prefix: the URL to which a slash and the verb are added.
        filter_verb, preempt_verb, prioritize_verb, bind_verb: the paths of the supported
            operations; empty for unsupported ones.
        weight: the weight of its scores.
        timeout: the timeout of a request, in seconds.
        managed: the resources whose pods it handles; empty for all pods.
        ignored: the resources among these that the scheduler itself ignores.
        ignorable: whether pods are scheduled without it if it fails.
        tls: its ``tlsConfig``; None for connections in the clear.
    """

    url_prefix: str
    filter_verb: str = ""
    preempt_verb: str = ""
    prioritize_verb: str = ""
    bind_verb: str = ""
    weight: int = 1
    timeout: float = 5.0
    names_only: bool = False
    managed: tuple[str, ...] = ()
    ignored: tuple[str, ...] = ()
    ignorable: bool = False
    tls: Object | None = None

    def concerns(self, pod: "PodInfo") -> bool:
        """Return whether the extender is interested in a pod."""
        if not self.managed:
            return True
        spec = pod.pod["spec"]
        return any(
            name in (container.get("resources") or {}).get(kind, {})
            for container in (*(spec.get("containers") or ()), *(spec.get("initContainers") or ()))
            for kind in ("requests", "limits")
            for name in self.managed
        )
