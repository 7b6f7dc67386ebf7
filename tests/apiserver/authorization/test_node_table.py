"""The rights of nodes, by the rows of upstream's own test (Apache License 2.0)."""

from pathlib import Path

from kactors.api.fields import EVERY_FIELD, FieldSelector
from kactors.apiserver.authentication.user import User
from kactors.apiserver.authorization.attributes import Attributes
from kactors.apiserver.authorization.node import NodeAuthorizer, NodeCaches
from tests.apiserver.authorization.world import Objects
from tests.tables import rows

TABLE = Path(__file__).parent / "tables" / "node.jsonl"


def test_nodes_may_do_what_upstream_lets_them_do() -> None:
    """The reason of a refusal is upstream's, too."""
    table = list(rows(TABLE))
    world = Objects(obj for kind, obj, *_ in table if kind == "object")
    authorizer = NodeAuthorizer(NodeCaches.of(world.caches), 36)  # the release of the rows
    wrong = []
    asked = [row for kind, *row in table if kind == "asked"]
    for name, verb, group, resource, part, namespace, obj, fields, allowed, reason in asked:
        user = User(name, groups=("system:nodes",))
        selector = FieldSelector.parse(fields) if fields else EVERY_FIELD
        right = Attributes(user, verb, group, resource, namespace, obj, part, selector)
        found = authorizer.decide(right)
        if found != (allowed, reason):
            wrong.append((right, found, (allowed, reason)))
    assert not wrong
    assert len(asked) > 80
