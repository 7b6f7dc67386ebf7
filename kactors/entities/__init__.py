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

from kactors.interpreter.exports import declare_exports
lazy from kactors.entities.backup import BackupError as BackupError
lazy from kactors.entities.client import EntityClient as EntityClient
lazy from kactors.entities.client import EntityRef as EntityRef
lazy from kactors.entities.entity import Entity as Entity
lazy from kactors.entities.messages import BacklogFull as BacklogFull
lazy from kactors.entities.messages import DeleteEntity as DeleteEntity
lazy from kactors.entities.messages import EntityConfigError as EntityConfigError
lazy from kactors.entities.messages import EntityDeleted as EntityDeleted
lazy from kactors.entities.messages import EntityFailed as EntityFailed
lazy from kactors.entities.messages import EventsMissed as EventsMissed
lazy from kactors.entities.node import Node as Node
lazy from kactors.entities.node import open_node as open_node
lazy from kactors.entities.postgres import PostgresStore as PostgresStore
lazy from kactors.entities.posts import Undelivered as Undelivered
lazy from kactors.entities.region import deploy_entities as deploy_entities
lazy from kactors.entities.store import EntityStore as EntityStore
lazy from kactors.entities.store import ManagedStore as ManagedStore
lazy from kactors.entities.store import Row as Row
lazy from kactors.entities.subscription import Subscription as Subscription
lazy from kactors.replication.errors import ClusterUnavailable as ClusterUnavailable
lazy from kactors.replication.errors import OutcomeUnknown as OutcomeUnknown

declare_exports(globals())
