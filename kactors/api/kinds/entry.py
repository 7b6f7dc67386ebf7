"""Entries of the registry, from upstream's table of resources and additional properties.

The table (`kactors.api.resources`, see ``NOTICE``) contains kind, scope, verbs and
subresources. The module of a kind adds its strategy, and what is not in the table.
"""

from collections.abc import Callable, Mapping
from typing import Any, cast

from kactors.api.fields import Getter
from kactors.api.resource import VERBS, Conversion, Resource, Subresource
from kactors.api.resources import SERVED
from kactors.api.strategy import Strategy


class _UnloadedStrategy:
    """Knows what lists and watches ask of a strategy, and becomes that strategy when asked more."""

    minor = Strategy.minor
    deprecation = ""

    def __init__(self, find_class: Callable[[], type[Strategy]], *, namespaced: bool) -> None:
        self._find_class = find_class
        self.namespaced = namespaced

    def __getattr__(self, name: str) -> Any:
        if name.startswith("__"):  # `copy` asks before it has set any attribute
            raise AttributeError(name)
        cls: Any = self._find_class()
        assert (cls.namespaced, cls.deprecation) == (self.namespaced, ""), cls
        self.__class__ = cls
        return getattr(self, name)


def served(
    path: str,
    strategy: Strategy | Callable[[], type[Strategy]],
    *,
    short_names: tuple[str, ...] = (),
    categories: tuple[str, ...] = (),
    connects: tuple[Subresource, ...] = (),
    field_labels: Mapping[str, Getter] | None = None,
    storage_prefix: str | None = None,
    verbs: tuple[str, ...] = VERBS,
    conversion: Conversion | None = None,
) -> Resource:
    """Return the entry of a resource.

    Args:
        path: the API version and the plural, such as ``apps/v1 deployments``.
        strategy: the rules of the kind; or a function for their class, to load it on demand.
        short_names: further names of the resource.
        categories: the categories of the resource, such as ``all``.
        field_labels: the field labels for field selectors.
        connects: subresources that are connections, which upstream's table lacks.
        storage_prefix: the storage directory, if not the plural; empty if nothing is stored.
        verbs: the verbs, if they differ from those in upstream's table.
        conversion: the conversion from and to the stored version, if that is another one.
    """
    facts = SERVED[path]
    if callable(strategy):
        strategy = cast("Strategy", _UnloadedStrategy(strategy, namespaced=facts["namespaced"]))
    assert facts["namespaced"] == strategy.namespaced, f"the strategy of {path} has another scope"
    api_version, _, plural = path.partition(" ")
    group, _, version = api_version.rpartition("/")
    parts = (
        _build_subresource(name, described, (group, version, facts["kind"]))
        for name, described in facts.get("subresources", {}).items()
    )
    return Resource(
        facts["kind"],
        group,
        version,
        plural,
        strategy,
        short_names=short_names,
        categories=categories,
        subresources=tuple(sorted((*parts, *connects), key=lambda subresource: subresource.name)),
        field_labels=field_labels or {},
        storage_prefix=plural if storage_prefix is None else storage_prefix,
        verbs=verbs if verbs != VERBS else tuple(facts.get("verbs", VERBS)),
        conversion=conversion,
    )


def _build_subresource(name: str, described: list[str], own: tuple[str, str, str]) -> Subresource:
    group, version, kind, *verbs = described
    if (group, version, kind) == own:
        return Subresource(name, verbs=tuple(verbs))
    if (group, version) == own[:2]:
        group = version = ""
    return Subresource(name, kind, group, version, tuple(verbs))
