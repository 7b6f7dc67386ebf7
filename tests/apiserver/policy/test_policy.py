"""The default roles of people and of the cloud; `tests.cluster.test_rbac` has all components."""

from collections.abc import Iterator

import pytest

from kactors.api.features import PATCHES
from kactors.api.meta import name_of
from kactors.api.objects import deep_copy
from kactors.api.registry import REGISTRY
from kactors.api.releases import OLDEST_MINOR, internal_registry
from kactors.api.rest import before_create
from kactors.api.schema import conform
from kactors.apiserver.authentication.user import (
    KUBE_SCHEDULER,
    User,
    component_user,
    service_account_user,
)
from kactors.apiserver.authorization.attributes import Attributes
from kactors.apiserver.policy import default_objects
from kactors.apiserver.policy.bootstrap import bootstrap_objects
from tests.apiserver.authorization.world import Objects
from tests.apiserver.policy.rules import cluster_role_binding, user_subject

#: who | group/resource | verbs that are allowed | verbs that are not
CLOUD = """
service-controller       | services/status           | patch update          | get
service-controller       | services                  | get list watch        | update
route-controller         | nodes/status              | patch                 | update
route-controller         | nodes                     | list watch            | get
"""

PEOPLE = """
view  | pods                               | get list watch          | create delete
view  | secrets                            |                         | get list
view  | apps/deployments                   | get                     | update
view  | pods/exec                          |                         | create get
view  | nodes                              |                         | get
edit  | pods                               | get create delete       |
edit  | secrets                            | get create              |
edit  | pods/exec                          | create                  |
edit  | pods/eviction                      | create                  | get
edit  | apps/deployments/scale             | get update              |
edit  | rbac.authorization.k8s.io/roles    |                         | get create
edit  | namespaces                         | get                     | create delete
admin | rbac.authorization.k8s.io/rolebindings | create delete       |
admin | pods                               | create                  |
admin | nodes                              |                         | get delete
admin | resourcequotas                     | get                     | create update
cluster-admin | nodes                      | delete                  |
"""

OBJECTS = Objects(bootstrap_objects())


def lines(table: str) -> Iterator[tuple[str, str, str, bool]]:
    """Yield what a table says, verb by verb: who, what, verb, allowed or not."""
    for line in table.strip().splitlines():
        who, what, allowed, refused = (part.strip() for part in line.split("|"))
        for verb in allowed.split():
            yield who, what, verb, True
        for verb in refused.split():
            yield who, what, verb, False


def question(user: User, what: str, verb: str) -> Attributes:
    """Return a question about some object in some namespace."""
    parts = what.split("/")
    group = parts.pop(0) if "." in parts[0] or parts[0] in {"apps", "batch", "policy"} else ""
    resource, subresource = (*parts, "")[:2]
    return Attributes(user, verb, group, resource, "team", "x", subresource)


def test_controllers_of_the_cloud_have_just_their_rights() -> None:
    for account, resource, verb, allowed in lines(CLOUD):
        asked = question(service_account_user("kube-system", account), resource, verb)
        assert OBJECTS.authorizer.allows(asked) is allowed, asked


def test_people_have_the_rights_of_their_role() -> None:
    """Each line of the table is so, aggregated roles included."""
    bindings = [
        cluster_role_binding(role, user_subject(f"kim-{role}"), name=f"kim-{role}")
        for role in ("view", "edit", "admin", "cluster-admin")
    ]
    authorizer = Objects([*bootstrap_objects(), *bindings]).authorizer

    for role, resource, verb, allowed in lines(PEOPLE):
        asked = question(component_user(f"kim-{role}"), resource, verb)
        assert authorizer.allows(asked) is allowed, asked


def test_leases_are_each_components_own() -> None:
    """The scheduler renews the scheduler's lease, and another one in kube-system alone."""
    for namespace, name, allowed in (
        ("default", "kube-scheduler", True),
        ("default", "kube-controller-manager", False),
        ("kube-system", "kube-controller-manager", True),
    ):
        asked = Attributes(
            component_user(KUBE_SCHEDULER),
            "update",
            "coordination.k8s.io",
            "leases",
            namespace,
            name,
        )
        assert OBJECTS.authorizer.allows(asked) is allowed


def test_every_object_has_the_structure_of_its_kind() -> None:
    """The tables hold no field that the API does not know."""
    for obj in bootstrap_objects():
        resource = REGISTRY.of_object(obj)
        assert conform(resource.schema, obj).unknown == (), name_of(obj)


def test_nothing_is_there_twice_and_every_binding_has_its_role() -> None:
    """Names are taken once, and what is bound exists."""
    objects = bootstrap_objects()
    names = [(obj["kind"], obj["metadata"].get("namespace"), name_of(obj)) for obj in objects]

    assert len(set(names)) == len(names)
    for obj in objects:
        if "roleRef" in obj:
            kind, where = obj["roleRef"]["kind"], obj["metadata"].get("namespace")
            assert (kind, where if kind == "Role" else None, obj["roleRef"]["name"]) in names


def test_no_component_may_do_everything() -> None:
    """A rule about all verbs on everything is cluster-admin's alone."""
    for role in default_objects("ClusterRole"):
        for rule in role["rules"] if name_of(role).startswith("system:") else ():
            assert rule["verbs"] != ["*"] or rule.get("resources") != ["*"], name_of(role)


@pytest.mark.parametrize("minor", [OLDEST_MINOR, *PATCHES])
def test_the_initial_objects_are_valid(minor):
    """An apiserver relies on this, and does not validate them."""
    for obj in map(deep_copy, bootstrap_objects(minor)):
        resource = internal_registry(minor).of_object(obj)
        resource.strategy.default(obj)
        assert before_create(resource, obj) == []
