"""Deterministic simulation testing for Kubernetes, built on an actor framework."""

__version__ = "0.4.0"

#: The modules that programs import from. All others are internal.
PUBLIC_MODULES = (
    "kactors.actors",
    "kactors.runtime",
    "kactors.transport",
    "kactors.faults",
    "kactors.replication",
    "kactors.entities",
    "kactors.cluster",
    "kactors.client",
    "kactors.scenario",
    "kactors.operators",
    "kactors.bench",
    "kactors.whatif",
    "kactors.testing",
    "kactors.testing.raft",
)
