"""A snapshot undoes what a process has changed in a library, or else says that it cannot."""

import gc
import mimetypes
from types import ModuleType

import pytest

from kactors.programs.imports.snapshots import Snapshot
from kactors.programs.patches import install

LIBRARY = """
import abc, collections, functools, io, itertools, random, threading, weakref
from mimetypes import suffix_map

number, empty, items, names, nested = 1, {}, [1], {"a", "b"}, ({"deep": [[]]},)
ordered, queue = collections.OrderedDict(a=1, b=2), collections.deque([1])
colliding = {7, 15}  # filling a set in its own order reverses these
pair, flags = ([], [1]), {"a": True}
known, local = weakref.WeakValueDictionary(), threading.local()
counter, generator, lock = itertools.count(), random.Random(1), threading.Lock()
buffer, text, letters = bytearray(1), io.StringIO(), iter("abc")

class Base(abc.ABC):
    limit = 1

class Slots:
    __slots__ = "given", "missing"

class Finalized:
    def __del__(self):
        items.append("finalized")

plain, slots = Base(), Slots()
plain.value = slots.given = 1

def function(default=[]):
    return default

def closure():
    calls = 0
    def count():
        nonlocal calls
        calls += 1
        return calls
    return count

count, cached, bounded = closure(), functools.cache(list), functools.lru_cache(4)(list)
filled = functools.lru_cache(4)(list)
filled("a")

def two_steps():
    yield
    yield

next(steps := two_steps())
"""


@pytest.fixture
def library():
    """Return the variables of a new library, and its snapshot."""
    install()  # as in a simulation, whichever test has run before
    gc.freeze()  # as for programs, so that collections are quick
    older, module = gc.get_objects(), ModuleType("library")
    exec(LIBRARY, vars(module))
    yield vars(module), Snapshot([module], [], older)
    gc.unfreeze()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("change", "fact"),
    [
        ("colliding.add(1)", "colliding == {7, 15}"),
        ("number = True", "number is not True"),
        ("del number; added = 1", "number == 1 and 'added' not in globals()"),
        ("first = empty; empty = {}; del first; empty[1] = 2", "not empty"),
        ("items.append(2); names.add('c')", "items == [1] and names == {'a', 'b'}"),
        ("nested[0]['deep'][0].append(1)", "nested == ({'deep': [[]]},)"),
        ("ordered.move_to_end('a'); queue.pop()", "[*ordered, *queue] == ['a', 'b', 1]"),
        ("known['a'] = plain; local.value = 1", "not known and not hasattr(local, 'value')"),
        ("Base.limit = Base.added = 2; plain.limit", "plain.limit == 1 != hasattr(Base, 'added')"),
        ("pair[0].append(pair[1].pop())", "pair == ([], [1])"),
        ("plain.value = 2", "plain.value == 1"),
        ("plain.__dict__ = {}", "plain.value == 1"),
        ("del slots.given; slots.missing = 2", "slots.given and not hasattr(slots, 'missing')"),
        ("function().append(1); function.mark = 1", "not function() and not vars(function)"),
        ("function.__defaults__ = (1,)", "function() == []"),
        ("count()", "count() == 1"),
        ("cached('a').pop(); bounded('a').pop()", "cached('a') == bounded('a') == ['a']"),
        ("filled('a').pop()", "filled('a') == ['a']"),
        ("class Derived(Base): pass", "not Base.__subclasses__()"),
        ("empty[1] = cycle = Finalized(); cycle.own = cycle", "items == [1]"),
    ],
)
def test_a_change_is_undone_every_time(library, change, fact):
    variables, snapshot = library

    for _ in range(2):
        exec(change, variables)
        snapshot.collect_and_restore()

        assert not snapshot.is_spoiled
        assert eval(fact, variables)
        snapshot.collect_and_restore()


@pytest.mark.slow
@pytest.mark.parametrize(
    "change",
    [
        "next(counter)",
        "next(letters)",
        "next(steps)",
        "generator.random()",
        "lock.acquire()",
        "buffer[0] = 1",
        "text.write('a')",
        "Base.register(dict)",
        "filled('b')",
        "del slots.given; slots.missing = 1",
        "flags['b'] = flags.pop('a')",
    ],
)
def test_a_change_that_cannot_be_undone_spoils_the_snapshot(library, change):
    variables, snapshot = library

    exec(change, variables)
    snapshot.collect_and_restore()

    assert snapshot.is_spoiled


@pytest.mark.slow
def test_a_snapshot_is_spoiled_for_as_long_as_a_new_subclass_is_alive(library):
    variables, snapshot = library
    kept = [type("Derived", (variables["Base"],), {})]

    snapshot.collect_and_restore()
    assert snapshot.is_spoiled

    kept.clear()
    snapshot.collect_and_restore()
    assert not snapshot.is_spoiled


def test_the_objects_of_other_modules_are_left_alone(library, monkeypatch):
    variables, snapshot = library
    assert variables["suffix_map"] is mimetypes.suffix_map

    monkeypatch.setitem(mimetypes.suffix_map, ".new", ".tar")
    snapshot.collect_and_restore()

    assert ".new" in mimetypes.suffix_map
