"""The oracle for pod identities, which must be unique at any time."""

from typing import ClassVar

from kactors.api.meta import owner_of_controller
from kactors.scenario.oracle import Oracle, Scene
from kactors.scenario.runner.ground_truth import Change


class OneIdentity(Oracle):
    """No two pods of a StatefulSet run with the same name at the same time.

    Running pods are read from the nodes themselves, including unreachable ones. Catches k8s#59848
    (a kubelet that trusts a stale apiserver) and k8s#61832 (a pod created again while its node is
    partitioned).
    """

    name: ClassVar[str] = "one identity"

    def __init__(self, scene: Scene) -> None:
        super().__init__(scene)
        #: namespace and name of every pod that ever belonged to a StatefulSet.
        self._stateful: dict[tuple[str, str], None] = {}
        scene.truth.on_change.append(self._on_change)

    def _on_change(self, change: Change) -> None:
        if change.resource == "pods" and change.before is None and change.after is not None:
            owner = owner_of_controller(change.after)
            if owner is not None and owner.get("kind") == "StatefulSet":
                self._stateful[change.namespace, change.name] = None

    def look(self) -> None:
        """Compare the running pods."""
        if not self._stateful:
            return
        seen: dict[tuple[str, str], tuple[str, str]] = {}
        for container in self.scene.cluster.observer.running():
            identity = (container.namespace, container.pod)
            if identity not in self._stateful:
                continue
            instance = (container.pod_uid, container.node)
            other = seen.setdefault(identity, instance)
            if other != instance:
                self.object_to(
                    "two pods of one identity",
                    f"Pod {container.pod} runs twice at the same time, on {other[1]} and on "
                    f"{container.node}: a StatefulSet may have only one pod of each name, or both "
                    "write to the same data",
                )
                return

    def finish(self, *, converged: bool) -> None:
        """Compare the running pods once more."""
        del converged
        self.look()
