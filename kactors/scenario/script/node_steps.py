"""Steps that concern several nodes."""

from collections.abc import Container

import attrs

from kactors.faults.checks import name_tuple
from kactors.interpreter import classes
from kactors.scenario.script.steps import Cordon, Step, Uncordon, evict_pods
lazy from kactors.client.rest import Client
lazy from kactors.scenario.runner.view import View


@classes.frozen(repr=False)
class DrainInTurn(Step):
    """An upgrade of nodes: each is drained and uncordoned, and then the next one at once.

    Like the upgrades of cloud providers, it waits for PodDisruptionBudgets and for nothing else.

    Attributes:
        nodes: the nodes, in their order.
    """

    nodes: tuple[str, ...] = attrs.field(converter=name_tuple)
    host_field = "nodes"

    @property
    def summary(self) -> str:
        """The number of nodes."""
        return f"DrainInTurn {len(self.nodes)} nodes"

    def unmatched(self, view: View) -> str:
        """Describe the first node that has never existed."""
        missing = (Cordon(node, at_s=0).unmatched(view) for node in self.nodes)
        return next(filter(None, missing), "")

    async def perform(self, client: Client) -> None:
        """Drain and uncordon the nodes."""
        await drain_in_turn(client, list(self.nodes))


async def drain_in_turn(client: Client, nodes: list[str], spared: Container[str] = ()) -> None:
    """Drain and uncordon nodes; each one that is done is removed from the list."""
    while nodes:
        await Cordon(nodes[0], at_s=0).perform(client)
        await evict_pods(client, nodes[0], spared)
        await Uncordon(nodes[0], at_s=0).perform(client)
        del nodes[0]
