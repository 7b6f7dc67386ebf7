"""Custom controllers in a simulated cluster."""

import re
from collections.abc import Callable, Iterable
from functools import partial
from typing import Any

import attrs

from kactors.cluster.errors import InvalidTopology
from kactors.interpreter import classes
lazy from kactors.apiserver.authentication.user import admin_user, service_account_user
lazy from kactors.client.controller import Controller, ControllerContext
lazy from kactors.cluster.plan import ActorPlan, Blueprint, HostPlan

_WORD = re.compile(r"(?<=[a-z0-9])(?=[A-Z])|(?<=[A-Z])(?=[A-Z][a-z])|_")


def _name_of(factory: Callable[..., object]) -> str:
    named = getattr(factory, "__name__", "") or type(factory).__name__
    return _WORD.sub("-", named).strip("-<>").lower()


def _source_of(factory: Callable[..., object]) -> str:
    """Return the name of a factory in the source code."""
    return getattr(factory, "__qualname__", "") or type(factory).__name__


def _check_account(instance: object, attribute: object, value: str) -> None:
    """Require the form ``NAMESPACE/NAME`` for a service account."""
    del instance, attribute
    namespace, slash, name = value.partition("/")
    if value and not (namespace and slash and name):
        raise InvalidTopology(f"service_account is {value!r}: give NAMESPACE/NAME")


@classes.frozen(repr=False)
class CustomController:
    """A custom controller, with its own hosts.

    Attributes:
        factory: creates the controller from a `ControllerContext`; usually its class.
        name: the name of the actor and, unless there are several replicas, of its host; by default
            the name of the class, in lowercase with dashes.
        replicas: the number of replicas; several ones run on hosts NAME-1, NAME-2, ..., and elect a
            leader.
        service_account: ``namespace/name`` of the service account whose permissions it has. By
            default it is an administrator.
    """

    factory: "Callable[[ControllerContext], Controller]"
    name: str = attrs.field(kw_only=True)
    replicas: int = attrs.field(default=1, kw_only=True)
    service_account: str = attrs.field(default="", kw_only=True, validator=_check_account)

    @name.default
    def _default_name(self) -> str:
        return _name_of(self.factory)

    def __attrs_post_init__(self) -> None:
        if not callable(self.factory):
            raise InvalidTopology(
                f"{self.factory!r} is not a controller: give a subclass of "
                "kactors.client.Controller"
            )
        if self.replicas < 1:
            raise InvalidTopology(f"replicas of {self.name} is {self.replicas!r}: give at least 1")

    def __repr__(self) -> str:
        more = [
            f", {field.name}={getattr(self, field.name)!r}"
            for field in attrs.fields(type(self))[1:]
            if getattr(self, field.name) != getattr(CustomController(self.factory), field.name)
        ]
        return f"CustomController({_source_of(self.factory)}{''.join(more)})"

    @property
    def hosts(self) -> tuple[str, ...]:
        """The hosts on which the controller runs."""
        if self.replicas == 1:
            return (self.name,)
        return tuple(f"{self.name}-{number}" for number in range(1, self.replicas + 1))

    def plans(self, blueprint: Blueprint) -> tuple[HostPlan, ...]:
        """Return the plans of its hosts."""
        namespace, _, account = self.service_account.partition("/")
        user = service_account_user(namespace, account) if account else admin_user(self.name)
        context = ControllerContext(
            config=blueprint.client_of(user),
            election=blueprint.election(self.name) if self.replicas > 1 else None,
        )
        actor = ActorPlan(self.name, partial(self.factory, context))
        zone = blueprint.topology.zone
        return tuple(
            HostPlan(host, zone(number), (actor,)) for number, host in enumerate(self.hosts, 1)
        )


def custom_controllers(definitions: Iterable[Any]) -> tuple[CustomController, ...]:
    """Convert controller classes to `CustomController` objects; return others unchanged.

    Raises:
        InvalidTopology: two have one name, or one is no controller.
    """
    controllers = tuple(
        controller if isinstance(controller, CustomController) else CustomController(controller)
        for controller in definitions
    )
    hosts = controller_hosts(controllers)
    twice = next((name for name in hosts if hosts.count(name) > 1), None)
    if twice is not None:
        raise InvalidTopology(
            f"two controllers would run on {twice!r}: give one of them a different name="
        )
    return controllers


def controller_hosts(controllers: Iterable[CustomController]) -> tuple[str, ...]:
    """Return the hosts of several controllers."""
    return tuple(host for controller in controllers for host in controller.hosts)
