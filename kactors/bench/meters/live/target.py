"""The target of a live measurement: a cluster and its scheduler."""

from collections.abc import Callable

import attrs

from kactors.api.objects import Object
from kactors.bench.meters.external import DEFAULT_NAME, ExternalScheduler
from kactors.bench.meters.live.kubeconfig import Kubeconfig


@attrs.frozen(kw_only=True)
class LiveTarget:
    """A cluster and its scheduler.

    Attributes:
        kubeconfig: that of a running cluster; None to start a control plane of kactors.
        scheduler: an executable to start; None for the cluster's own scheduler.
        scheduler_name: the ``spec.schedulerName`` of the pods.
        manifests: objects to create first, unless they exist.
        pids: processes whose CPU time counts, besides those that the meter starts.
        say: receives messages about steps that take long.
    """

    kubeconfig: Kubeconfig | None = None
    scheduler: ExternalScheduler | None = None
    scheduler_name: str = DEFAULT_NAME
    manifests: tuple[Object, ...] = ()
    pids: tuple[int, ...] = ()
    say: Callable[[str], None] = lambda _text: None
