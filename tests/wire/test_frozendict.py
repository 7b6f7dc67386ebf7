"""A frozendict is accepted wherever a dict is."""

from dataclasses import dataclass
from typing import Any

import pytest

from kactors.replication.canonical import Canonicalizer
from kactors.replication.values import COMMAND_LIMITS, pack, pack_snapshot, unpack
from kactors.wire import EncodeError, Registry, UnsupportedField, decode, encode, message
from kactors.wire.records import copy_mutable
from kactors.wire.sharing import decode_shared, encode_shared


@message("test.frozendict.frozen", shared=True)
class Frozen:
    """A message whose mappings cannot change."""

    labels: frozendict[str, str] = frozendict()
    counts: frozendict[int, frozendict[str, int]] | None = None
    selectors: frozenset[frozendict[str, str]] = frozenset()


@message("test.frozendict.loose")
class Loose:
    """A message with ordinary dicts."""

    labels: dict[str, str]
    anything: Any = None


@dataclass
class Shelf:
    """A record, such as the state of an entity."""

    stock: frozendict[str, list[int]] = frozendict()


LABELS = frozendict(tier="web", app="shop")


def test_a_field_keeps_its_type_and_its_order():
    sent = Frozen(LABELS, frozendict({2: frozendict(a=1)}), frozenset({LABELS}))

    assert repr(decode(encode(sent))) == repr(sent)


def test_receivers_share_a_message_with_frozendicts():
    sent = Frozen(LABELS)

    assert decode_shared(encode_shared(sent)) is sent


def test_a_dict_is_refused_where_a_frozendict_is_declared():
    with pytest.raises(EncodeError, match=r"labels must be frozendict\[str, str\], found dict"):
        encode(Frozen({"a": "b"}))


def test_a_field_may_change_from_dict_to_frozendict():
    @message("test.frozendict.loose", registry=(newer := Registry()))
    class Newer:
        labels: frozendict[str, str]

    assert repr(newer.decode(encode(Loose({"a": "b"}))).labels) == "frozendict({'a': 'b'})"


def test_a_frozendict_arrives_as_a_dict_where_that_is_declared():
    received = decode(encode(Loose(LABELS, [frozendict(a=LABELS)])))

    assert repr(received) == repr(Loose(dict(LABELS), [{"a": dict(LABELS)}]))


@pytest.mark.parametrize("state", [Loose(LABELS), Loose({}, [LABELS])])
def test_a_snapshot_refuses_a_frozendict_that_would_come_back_as_a_dict(state):
    with pytest.raises(EncodeError, match="found frozendict"):
        pack_snapshot(state)


@pytest.mark.parametrize(
    ("annotation", "advice"),
    [(frozendict, r"as in frozendict\[str, int\]"), (set[frozendict[str, list[int]]], "no hash")],
)
def test_an_unsupported_annotation_is_explained(annotation, advice):
    with pytest.raises(UnsupportedField, match=advice):
        message("wrong", registry=Registry())(
            type("Wrong", (), {"__annotations__": {"a": annotation}})
        )


@pytest.mark.parametrize(
    "value",
    [
        frozendict(),
        [{"a": (LABELS,)}],
        {LABELS: {LABELS}},
        frozendict({(1, 2): bytearray(b"x"), 2**70: [LABELS]}),
        Shelf(frozendict(tea=[1])),
        Frozen(LABELS),
    ],
    ids=repr,
)
def test_a_frozendict_in_a_plain_value_keeps_its_type(value):
    assert repr(unpack(pack(value, COMMAND_LIMITS), COMMAND_LIMITS)) == repr(value)


def test_replicas_agree_about_frozendicts_in_any_order():
    def form(value):
        return Canonicalizer(100).form(value)

    assert form(LABELS) == form(frozendict(reversed(LABELS.items()))) != form(frozendict())


def test_the_mutable_values_of_a_frozendict_are_copied():
    stock = frozendict(tea=[1])

    copy_mutable(stock)["tea"].append(2)

    assert stock == {"tea": [1]}
