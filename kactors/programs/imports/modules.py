"""Global variables and modules of shared libraries that are separate for each process.

Programs that import uvloop get a replacement, which creates simulated event loops.
"""

import sys
from collections.abc import Callable, Coroutine, Mapping
from functools import cache
from importlib.util import find_spec
from types import ModuleType
from typing import Any, Final
lazy import asyncio

import attrs

lazy from kactors.programs.loops.loop import ProgramLoop, ProgramPolicy


@attrs.frozen(eq=False)
class Own:
    """A global variable with a separate value for each process.

    Attributes:
        module: the name of the module.
        name: the name of the variable, or ``Class.attribute``.
        value: returns the initial value in a process with an environment.
    """

    module: str
    name: str
    value: Callable[[Mapping[str, str]], Any]


def _kubeconfig_path(environment: Mapping[str, str]) -> str:
    return environment.get("KUBECONFIG", "~/.kube/config")


def _no_initial_value(_: Mapping[str, str]) -> None:
    """Return None, because the library creates the value on use."""


_OWN: Final = (
    Own("asyncpg.connection", "_uid", lambda _: 0),  # it numbers prepared statements
    Own("multiprocessing.context", "_default_context._actual_context", _no_initial_value),
    *(
        own
        for client in ("kubernetes", "kubernetes_asyncio")
        for own in (
            Own(f"{client}.config", "KUBE_CONFIG_DEFAULT_LOCATION", _kubeconfig_path),
            Own(f"{client}.config.kube_config", "KUBE_CONFIG_DEFAULT_LOCATION", _kubeconfig_path),
            Own(f"{client}.client.configuration", "Configuration._default", _no_initial_value),
        )
    ),
)
_MODULES: Final = {own: own.module for own in _OWN}

HIDDEN: Final = ("uvloop",)
"""Modules whose event loops ignore virtual time; programs get replacements."""

_ABSENT = sentinel("_ABSENT")


class ModuleGlobals:
    """The global variables of one process.

    Args:
        script: whether the program is a script, which has its own modules.
    """

    def __init__(self, environment: Mapping[str, str], *, script: bool) -> None:
        self._places: list[tuple[Any, str]] = []
        self._values: list[Any] = []
        self._environment = environment
        self._missing = dict(_MODULES)
        # Scripts have the stand-ins among their own modules.
        self._hidden: dict[str, Any] = {} if script else stand_ins()

    def _find_places(self) -> None:
        """Add the variables of the modules that have been imported meanwhile, by any process."""
        for own in tuple(self._missing):
            owner: Any = sys.modules.get(own.module)
            *path, name = own.name.split(".")
            for part in path:
                owner = getattr(owner, part, None)
            if owner is not None and name in vars(owner):
                del self._missing[own]
                self._places.append((owner, name))
                self._values.append(own.value(self._environment))

    def exchange(self) -> None:
        """Exchange the values of the process with those that are installed."""
        modules: Any = sys.modules
        if not modules.keys().isdisjoint(self._missing.values()):
            self._find_places()
        if self._places:
            for index, (owner, name) in enumerate(self._places):
                value = getattr(owner, name)
                setattr(owner, name, self._values[index])
                self._values[index] = value
        for name, module in self._hidden.items():
            self._hidden[name] = modules.get(name, _ABSENT)
            if module is _ABSENT:
                del modules[name]
            else:
                modules[name] = module


def stand_ins() -> dict[str, Any]:
    """Return the replacements for hidden modules, if these are installed."""
    return {name: uvloop() if _is_installed(name) else None for name in HIDDEN}


@cache
def _is_installed(name: str) -> bool:
    return name in sys.modules or find_spec(name) is not None


def _install() -> None:
    """Do nothing, because the program's policy already creates simulated loops."""


def uvloop() -> ModuleType:
    """Return a replacement for the module uvloop."""

    def run(main: Coroutine[Any, Any, Any], *, debug: bool | None = None, **_: Any) -> Any:
        return asyncio.run(main, debug=debug)

    module: Any = ModuleType("uvloop", "Event loops of simulated hosts.")
    module.Loop = ProgramLoop
    module.EventLoopPolicy = ProgramPolicy
    module.install, module.run, module.new_event_loop = _install, run, asyncio.new_event_loop
    module.__version__ = "0.0.0"
    return module  # type: ignore[no-any-return]
