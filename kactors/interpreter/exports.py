"""The ``__all__`` of the public modules, which list their names as imports."""

from types import ModuleType
from typing import Any


def declare_exports(namespace: dict[str, Any], *, like: ModuleType | None = None) -> None:
    """Set a package's ``__all__`` to the names that it has imported, without resolving any.

    Without ``__all__``, ``import *`` would also bring the package's own modules, and these could
    replace a program's ``random`` or ``token``.

    Args:
        like: a package whose names are exported, too. ``lazy`` does not allow ``import *``.
    """
    if like is not None:
        namespace.update({name: vars(like)[name] for name in exported_names(like)})
    namespace["__all__"] = sorted(
        name
        for name, value in namespace.items()
        if not name.startswith("_")
        and not isinstance(value, ModuleType)
        and name not in {"TYPE_CHECKING", declare_exports.__name__}
    )


def exported_names(package: ModuleType) -> list[str]:
    """Return the ``__all__`` of a public module, which type checkers do not see."""
    names: list[str] = vars(package)["__all__"]
    return names
