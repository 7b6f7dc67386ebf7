"""Entities: an actor with a durable state for each id, on whichever host is up.

Users need `Entity` and `open_node`, or in a simulation `deploy_entities` and `EntityClient`. The
modules, in the order of a request:

* `client` has the references; its `calls` find the host by `placement` in the latest of the
  `views`, and are repeated until they have an outcome;
* `region` is the actor on each host that activates entities, and keeps the host's `membership`;
* `activation` gives each message a turn of the `instance` of the user's `entity`, and `commits` the
  `record` before the answer is sent;
* `posts` and `feeds` pass on the messages and events that a commit has stored;
* `store` is the interface of the stores, `replicated_store` and `postgres`.

Safety depends neither on clocks nor on the placement: an answer leaves only after the store has
confirmed the version of the record from which it was computed. See ADR 49 and ADR 54.
"""

from typing import TYPE_CHECKING

from kactors.interpreter.exports import export_on_demand

if TYPE_CHECKING:
    from kactors.entities.backup import BackupError as BackupError
    from kactors.entities.client import EntityClient as EntityClient
    from kactors.entities.client import EntityRef as EntityRef
    from kactors.entities.entity import Entity as Entity
    from kactors.entities.messages import BacklogFull as BacklogFull
    from kactors.entities.messages import DeleteEntity as DeleteEntity
    from kactors.entities.messages import EntityConfigError as EntityConfigError
    from kactors.entities.messages import EntityDeleted as EntityDeleted
    from kactors.entities.messages import EntityFailed as EntityFailed
    from kactors.entities.messages import EventsMissed as EventsMissed
    from kactors.entities.node import Node as Node
    from kactors.entities.node import open_node as open_node
    from kactors.entities.postgres import PostgresStore as PostgresStore
    from kactors.entities.posts import Undelivered as Undelivered
    from kactors.entities.region import deploy_entities as deploy_entities
    from kactors.entities.store import EntityStore as EntityStore
    from kactors.entities.store import ManagedStore as ManagedStore
    from kactors.entities.store import Row as Row
    from kactors.entities.subscription import Subscription as Subscription
    from kactors.replication.errors import ClusterUnavailable as ClusterUnavailable
    from kactors.replication.errors import OutcomeUnknown as OutcomeUnknown
else:
    export_on_demand(__name__)
