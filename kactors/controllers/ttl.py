"""The TTL controller: annotates nodes with the time for which kubelets may cache Secrets.

The larger the cluster, the longer the time, which limits the requests of all kubelets together.

Source: kubernetes pkg/controller/ttl/ttl_controller.go.
"""

from typing import Final, NamedTuple

from kactors.api.errors import NotFound
from kactors.api.meta import annotations_of, name_of
from kactors.api.objects import Object
from kactors.client.informer import ResourceEventHandlerFuncs
from kactors.controllers.object_controller import ObjectController

TTL: Final = "node.alpha.kubernetes.io/ttl"


class Step(NamedTuple):
    """The TTL for a range of cluster sizes."""

    nodes_min: int
    nodes_max: int
    seconds: int


STEPS: Final = (
    Step(0, 100, 0),
    Step(90, 500, 15),
    Step(450, 1000, 30),
    Step(900, 2000, 60),
    Step(1800, 2**31 - 1, 300),
)
"""The ranges overlap, so that one node more or less changes little."""


def next_step(step: int, nodes: int) -> int:
    """Return the new index in `STEPS` for a number of nodes, given the previous index.

    Example:
        >>> next_step(0, 100), next_step(0, 101), next_step(1, 95), next_step(1, 89)
        (0, 1, 1, 0)
    """
    while nodes > STEPS[step].nodes_max:
        step += 1
    while nodes < STEPS[step].nodes_min:
        step -= 1
    return step


class TTLController(ObjectController):
    """Annotates nodes with a TTL that grows with the size of the cluster."""

    def setup(self) -> None:
        """Watch nodes."""
        self._step = 0
        nodes = self.observes("nodes", self._keys_if_outdated)
        self.nodes = nodes.lister
        self.listen(
            nodes,
            ResourceEventHandlerFuncs(
                add=self._on_node_count_changed, delete=self._on_node_count_changed
            ),
        )

    def _on_node_count_changed(self, _: Object) -> None:
        self._step = next_step(self._step, len(self.nodes.indexer))

    def _keys_if_outdated(self, node: Object) -> tuple[str, ...]:
        return () if annotations_of(node).get(TTL) == self._wanted_ttl else (name_of(node),)

    @property
    def _wanted_ttl(self) -> str:
        return str(STEPS[self._step].seconds)

    async def reconcile(self, key: str) -> float | None:
        """Update the annotation of one node."""
        node = self.nodes.get(key)
        if node is None or annotations_of(node).get(TTL) == self._wanted_ttl:
            return None
        patch = {"metadata": {"annotations": {TTL: self._wanted_ttl}}}
        try:
            await self.client.resource("nodes").patch(key, patch)
        except NotFound:
            return None
        return None
