from attrs import evolve

from kactors.scenario import *

ENDPOINTS = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "node-exporter"}}
PROXIES = Watchers("proxy", "configmaps", namespace="default", count=200)
CHANGES = Writers("nodes", ENDPOINTS, padding_bytes=1_000_000, start_s=2)
SCENARIO = Scenario(
    name="endpoints",
    topology=Topology.of(1, 1, dns_replicas=0, master_machine=Machine(cores=0.4)),
    load=(PROXIES, CHANGES),
    api_clients=ApiClients(1),
    goals=(Always("the API is fast", ApiFasterThan(0.5), after=3),),
    chaos_s=10,
)
REMEDY = evolve(SCENARIO, load=(PROXIES, evolve(CHANGES, padding_bytes=15_000)))  # one slice
