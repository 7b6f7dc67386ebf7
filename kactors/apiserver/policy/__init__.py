"""The bootstrap policy: the default roles and bindings of a cluster, as upstream defines them.

``roles.jsonl`` is upstream's table of the release before the newest, with one object on each line
after the first, which names the source. ``newest_roles.jsonl`` has the objects that the newest
release adds or replaces, and ``addon_roles.jsonl`` those of our add-ons.
"""

import json
from functools import cache
from importlib.resources import files
from typing import Final

from kactors.api.features import MINOR
from kactors.api.meta import key_of, name_of
from kactors.api.objects import Object

_CONTROLLER: Final = "system:controller:"


@cache
def default_objects(kind: str, minor: int = MINOR) -> tuple[Object, ...]:
    """Return the default objects of a kind, such as ``ClusterRole``; they must not be changed."""
    return tuple(obj for obj in _load_policy_objects(minor) if obj["kind"] == kind)


@cache
def _load_policy_objects(minor: int) -> list[Object]:
    newest = ("newest_roles.jsonl",) if minor == MINOR else ()
    objects = (
        json.loads(line)
        for table in ("roles.jsonl", *newest, "addon_roles.jsonl")
        for line in (files(__name__) / table).read_text(encoding="utf-8").splitlines()[1:]
    )
    return list({(obj["kind"], key_of(obj)): obj for obj in objects}.values())


def node_rules(minor: int) -> list[Object]:
    """Return the rules for kubelets; the node authorizer and NodeRestriction limit them."""
    (role,) = (
        role for role in default_objects("ClusterRole", minor) if name_of(role) == "system:node"
    )
    return list(role["rules"])


@cache
def controller_accounts() -> frozenset[str]:
    """Return the names of the controllers' service accounts in ``kube-system``."""
    names = map(name_of, (*default_objects("ClusterRole"), *default_objects("Role")))
    return frozenset(name.removeprefix(_CONTROLLER) for name in names if _CONTROLLER in name)
