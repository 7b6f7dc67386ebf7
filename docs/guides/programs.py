"""Test an operator as it is, in a simulated cluster, while its own host crashes."""

from pathlib import Path

import click

from kactors.client import Client
from kactors.cluster import NodePool, SimulatedCluster, Topology

OPERATOR = Path(__file__).with_name("site_operator.py")
SITE = {
    "apiVersion": "v1",
    "kind": "ConfigMap",
    "metadata": {"name": "shop", "namespace": "default", "labels": {"site": ""}},
}


def deployments_after(seed: int, crash_after: float | None = None) -> int:
    """Return how many Deployments one site gets if the operator's host crashes so soon."""
    with SimulatedCluster(Topology(masters=1, pools=(NodePool(count=1),)), seed) as cluster:
        world = cluster.world
        world.run_for(5.0)
        operator = cluster.run_program(f"kopf run -A {OPERATOR}")
        world.run_for(1.0)
        cluster.apply(SITE)
        if crash_after is not None:
            world.run_for(crash_after)
            world.crash(operator.host.name)
            world.run_for(1.0)
            operator.host.machine.restart()
        world.run_for(20.0)
        return cluster.call(count)


async def count(client: Client) -> int:
    """Ask as an administrator."""
    return len((await client.resource("deployments").list("default")).items)


@click.command()
@click.option("--seed", default=1, show_default=True)
def main(seed: int) -> None:
    """Crash the operator's host at several moments."""
    click.echo(f"no crash: {deployments_after(seed)}")
    for milliseconds in (1, 100, 1000):
        deployments = deployments_after(seed, milliseconds / 1000)
        click.echo(f"crash after {milliseconds} ms: {deployments}")


if __name__ == "__main__":
    main()
