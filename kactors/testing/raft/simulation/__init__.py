"""The simulated world in which a schedule runs: members, network, clients and faults."""
