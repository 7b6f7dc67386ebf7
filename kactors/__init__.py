"""Deterministic simulation testing for Kubernetes, built on an actor framework."""

from kactors import deprecated_names

__version__ = "0.4.0"

#: The modules that programs import from. All others are internal, but names that a release has
#: shown keep working wherever they were.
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

deprecated_names.install()
