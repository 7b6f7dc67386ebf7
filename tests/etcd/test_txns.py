"""Transactions that come in one request."""

import pytest

from kactors.etcd.client import EtcdClient
from kactors.etcd.client.client import mod_revision
from kactors.etcd.client_errors import ClusterUnavailable, OutcomeUnknown
from kactors.etcd.errors import EmptyKey, LeaseNotFound
from kactors.etcd.messages import Put, Range, Txn, Txns
from kactors.faults import At, Bounce, For
from kactors.runtime import sleep
from kactors.wire import encode
from tests.etcd.cluster import Cluster


def creation(key: bytes, value: bytes) -> Txn:
    """Return a transaction that puts a key if it is not there."""
    return Txn((mod_revision(key).equals(0),), (Put(key, value),), (Range(key),))


def test_each_transaction_is_carried_out_for_itself() -> None:
    """Each has a revision of its own, sees those before it, and fails alone."""

    async def story(client: EtcdClient) -> None:
        first, again, other = await client.txns(
            [creation(b"a", b"1"), creation(b"a", b"2"), creation(b"b", b"3")]
        )

        assert [response.succeeded for response in (first, again, other)] == [True, False, True]
        assert again.responses[0].kvs[0].value == b"1"
        assert other.header.revision == first.header.revision + 1

    with Cluster(3) as cluster:
        cluster.run(story)


def test_a_refused_transaction_leaves_the_others_alone() -> None:
    """It has no answer, and alone it meets the reason; without any there is nothing to do."""

    async def story(client: EtcdClient) -> None:
        late = Txn(success=(Put(b"b", b"2", lease=7),))

        first, refused, last = await client.txns([creation(b"a", b"1"), late, creation(b"c", b"3")])

        assert first is not None
        assert refused is None
        assert last is not None
        assert last.header.revision == first.header.revision + 1
        with pytest.raises(LeaseNotFound):
            await client.txn(late)
        assert await client.txns([]) == ()

    with Cluster(1) as cluster:
        cluster.run(story)


def test_nothing_but_transactions_is_taken() -> None:
    """Other commands, bytes that are none, and wrong keys are refused; the member goes on."""

    async def story(client: EtcdClient) -> None:
        good = encode(creation(b"a", b"1"))
        for wrong in (b"\xc1", encode(Put(b"a", b"1"))):
            with pytest.raises(ClusterUnavailable, match="could not read the request"):
                await client.session.write(Txns((good, wrong)))
        with pytest.raises(EmptyKey):
            await client.session.write(Txns((good, encode(Txn(success=(Put(b""),))))))
        assert await client.get(b"a") is None

    with Cluster(1) as cluster:
        cluster.run(story)


@pytest.mark.slow
def test_what_was_acknowledged_is_there_when_leaders_crash() -> None:
    acknowledged: list[bytes] = []

    async def story(client: EtcdClient) -> None:
        for number in range(150):
            keys = [b"%d/%d" % (number, part) for part in range(4)]
            try:
                answers = await client.txns([creation(key, b"x") for key in keys])
            except ClusterUnavailable, OutcomeUnknown:
                continue
            assert all(answer.succeeded for answer in answers)
            acknowledged.extend(keys)
            await sleep(0.05)
        found = await client.range(Range(b"\0", b"\0", keys_only=True))
        assert set(acknowledged) <= {kv.key for kv in found.kvs}

    with Cluster(3, seed=3) as cluster:
        cluster.inject(
            Bounce("@leader", start=At(4), end=For(3)), Bounce("@leader", start=At(9), end=For(0.3))
        )
        cluster.run(story)
    assert len(acknowledged) > 200
