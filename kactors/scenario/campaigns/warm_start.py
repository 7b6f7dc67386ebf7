"""Runs a small scenario on import, in the process of which the workers of a hunt are forks.

They then start with generated codecs, filled caches and specialized bytecode. It is a module
because a fork server, also that of a Dask worker, can only be told what to import.
"""

from kactors.interpreter.garbage import loading_modules

with loading_modules():
    from kactors.interpreter.preloading import preload
    from kactors.scenario import Calls, Scenario, Topology, deployment, service

    preload()
    Scenario(
        name="warm",
        topology=Topology.of(masters=1, nodes=1, dns_replicas=1),
        workload=(deployment("web"), service("web")),
        calls=[Calls("web")],
        chaos_s=1,
    ).run()
