"""Entities: an actor with a durable state for each id, on whichever host is up.

Users need `Entity`, `deploy_entities` and `EntityClient`. The modules, in the order of a request:

* `client` finds the host by `placement`, and repeats a request until it has an outcome;
* `region` is the actor on each host that activates entities, and removes them from memory;
* `activation` runs the user's `entity`, and commits its `record` before the answer is sent;
* `store` is the interface of the stores, `replicated_store` and `postgres`.

Safety depends neither on clocks nor on the placement: an answer leaves only after the store has
confirmed the version of the record from which it was computed. See ADR 49.
"""

from typing import TYPE_CHECKING

from kactors.exports import export_on_demand

if TYPE_CHECKING:
    from kactors.entities.client import EntityClient as EntityClient
    from kactors.entities.client import EntityRef as EntityRef
    from kactors.entities.entity import Entity as Entity
    from kactors.entities.messages import EntityConfigError as EntityConfigError
    from kactors.entities.messages import EntityFailed as EntityFailed
    from kactors.entities.postgres import PostgresStore as PostgresStore
    from kactors.entities.region import deploy_entities as deploy_entities
    from kactors.entities.store import EntityStore as EntityStore
    from kactors.entities.store import Row as Row
    from kactors.replication.errors import ClusterUnavailable as ClusterUnavailable
    from kactors.replication.errors import OutcomeUnknown as OutcomeUnknown
else:
    export_on_demand(__name__)
