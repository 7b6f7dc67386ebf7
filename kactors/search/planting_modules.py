"""Import of the modules that define planted bugs, from a package beside the tests."""

import importlib
import pkgutil
from types import ModuleType

from kactors.errors import KactorsError


def planting_modules(
    package: str, constant: str, error: type[KactorsError]
) -> tuple[ModuleType, ...]:
    """Import the modules of a package, except its tests, sorted by name.

    Args:
        constant: the name of the constant that lists the bugs, such as ``MUTANTS``.
        error: the exception to raise if the package does not exist, or no module has the constant.
    """
    try:
        imported = importlib.import_module(package)
    except ModuleNotFoundError as problem:
        raise error(
            f"{package} cannot be imported ({problem}): run from the root of a checkout, where "
            "the tests are, or name another package"
        ) from None
    if not hasattr(imported, "__path__"):
        raise error(f"{package} is a module, not a package of modules with {constant}")
    names = sorted(module.name for module in pkgutil.iter_modules(imported.__path__))
    modules = tuple(
        importlib.import_module(f"{package}.{name}")
        for name in names
        if not name.startswith("test_")
    )
    if not any(getattr(module, constant, ()) for module in modules):
        raise error(f"no module of {package} has {constant}: there are no bugs to plant")
    return modules
