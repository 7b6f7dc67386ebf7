"""Small immutable objects, of which one is created for every pod.

Type checkers treat `record` as `attrs.frozen`, so they report assignments to a field. At run time
the fields are not protected, because that would make the creation of an object two to three times
as slow, and each scheduled pod needs a dozen of them.
"""

from typing import TYPE_CHECKING, Any

from kactors.interpreter import classes

__all__ = ["record"]

if TYPE_CHECKING:
    from attrs import frozen as record
else:

    def record(cls: type | None = None, *, eq: bool = True, **more: Any) -> Any:
        """Define an immutable class with a fast constructor; the arguments are `attrs.frozen`'s."""
        return classes.define(cls, eq=eq, unsafe_hash=eq or None, **more)
