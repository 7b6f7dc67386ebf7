"""bbolt files, read back by other code than has written them."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kactors.etcd.bolt.file import BoltFile
from kactors.etcd.bolt.snapshots import etcd_file
from kactors.etcd.grpc.messages import MESSAGES, kv_of
from kactors.etcd.messages.kv import Compact, DeleteRange, KeyValue, Put, Txn
from kactors.etcd.messages.lease import LeaseGrant
from kactors.etcd.server.store import Command, Store
from tests.etcd.bolt.reader import buckets

contents = st.dictionaries(
    st.binary(min_size=1, max_size=300), st.binary(max_size=9000), max_size=60
)


def written(file: BoltFile) -> bytes:
    """Return the bytes of a file."""
    for _ in file.plan():
        pass
    data = b"".join(file.write())
    assert len(data) == file.size_bytes
    return data


@pytest.mark.slow
@given(st.dictionaries(st.binary(min_size=1, max_size=9), contents, min_size=1, max_size=4))
def test_what_is_written_is_read_back(expected: dict[bytes, dict[bytes, bytes]]) -> None:
    """Empty buckets and items larger than a page as well."""
    file = BoltFile({name: sorted(items.items()).copy for name, items in expected.items()})
    assert buckets(written(file)) == expected


def test_large_buckets_have_branches_above_branches() -> None:
    """Three levels, of which the reader checks every first key."""
    items = [(b"%0200d" % number, b"x" * 100) for number in range(3000)]
    assert buckets(written(BoltFile({b"a": lambda: items}))) == {b"a": dict(items)}


def test_every_version_of_every_key_is_there_under_its_revision() -> None:
    """With those of one transaction told apart, and deletions marked."""
    store = Store()
    commands: list[Command] = [
        LeaseGrant(60, 7),
        Put(b"a", b"1", lease=7),
        Put(b"a", b"2"),
        Txn(success=(Put(b"b", b"3"), DeleteRange(b"a"))),
        Put(b"c", b"4"),
        Compact(3),
    ]
    for index, command in enumerate(commands, 1):
        store.apply(index, 1, command)
    found = buckets(written(etcd_file(store)))
    names = {(2, 0): b"", (3, 0): b"", (4, 0): b"", (4, 1): b"t", (5, 0): b""}
    expected = {
        main.to_bytes(8, "big") + b"_" + sub.to_bytes(8, "big") + mark
        for (main, sub), mark in names.items()
        if main > 2  # nothing of it is left
    }
    assert set(found[b"key"]) == expected
    assert found[b"meta"][b"finishedCompactRev"][:8] == (3).to_bytes(8, "big")
    assert set(found[b"lease"]) == {(7).to_bytes(8, "big")}


@given(
    st.builds(
        KeyValue,
        st.binary(min_size=1),
        *[st.integers(1, 2**62)] * 3,
        st.binary(),
        st.integers(0, 2**63 - 1),
    )
)
def test_versions_are_written_as_protobuf_writes_them(kv: KeyValue) -> None:
    """Byte for byte, or at least so that it reads the same."""
    from kactors.etcd.bolt.snapshots import _encode_key_value

    assert MESSAGES["KeyValue"].FromString(_encode_key_value(kv)) == kv_of(kv)


@pytest.mark.parametrize(("key_bytes", "leaves"), [(17, 123), (17, 124), (17, 125), (3000, 5)])
def test_no_branch_has_a_single_child(key_bytes: int, leaves: int) -> None:
    """A page has room for 123 revisions; the reader checks the number of children."""
    items = [(number.to_bytes(key_bytes, "big"), bytes(3000)) for number in range(leaves)]
    assert buckets(written(BoltFile({b"a": lambda: items}))) == {b"a": dict(items)}


def test_leases_are_sorted_by_the_bytes_of_their_ids() -> None:
    store = Store()
    store.apply(1, 1, LeaseGrant(60, -7))
    store.apply(2, 1, LeaseGrant(60, 7))
    assert len(buckets(written(etcd_file(store)))[b"lease"]) == 2
