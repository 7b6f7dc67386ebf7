"""A class whose methods are generated at their first call behaves as any class of attrs."""

import attrs
import pytest

from kactors.interpreter import classes


def behaviour(decorator, options, own):
    @attrs.frozen
    class Frozen:
        pass

    def observe(base):
        fields = {
            "name": attrs.field(eq=str.lower, repr=str.upper),
            "note": attrs.field(default=0, eq=False, repr=False),
            "size": attrs.field(default=0, hash=False),
        }
        cls = decorator(**options)(type("Thing", (base,), fields | own))
        child = type("Child", (cls,), {})
        things = [child("a"), cls("a"), cls("A", 1), cls("a", 0, 1), cls("b")]
        return (
            [repr(thing).partition(" at ")[0] for thing in things],
            [(one == other, one != other) for one in things for other in things],
            cls.__hash__ and [hash(one) == hash(other) for one in things for other in things],
        )

    return [observe(base) for base in (object, Frozen, Exception)]


@pytest.mark.parametrize("name", ["define", "frozen"])
def test_comparison_hash_and_repr_are_those_of_attrs(name):
    methods = {"__repr__": lambda _: "own", "__eq__": lambda *_: True, "__hash__": lambda _: 1}
    cases = [({}, {key: method}) for key, method in methods.items()]
    cases += [(given, {}) for given in ({}, {"eq": False}, {"repr": False}, {"unsafe_hash": True})]
    for case in cases:
        assert behaviour(getattr(classes, name), *case) == behaviour(getattr(attrs, name), *case)


def test_only_the_method_that_is_called_is_generated():
    @classes.frozen
    class Point:
        x: int

    before = dict(vars(Point))

    assert Point(1) != Point(2)
    assert [name for name, value in vars(Point).items() if value is not before[name]] == ["__eq__"]
