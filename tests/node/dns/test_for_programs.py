"""The answers that real programs get."""

import struct

import pytest

from kactors.api.objects import Object
from kactors.node.dns.for_programs import StoredNames
from kactors.node.dns.records import DnsAnswer, DnsQuery, DnsRecord
from kactors.node.dns.wire import answer_packet, read_question
from tests.node.proxy.services import service


@pytest.mark.parametrize("name", ["alias.other.svc", "10-96-0-7.default.pod"])
def test_stored_objects_answer_for_pods_and_for_aliases_of_other_namespaces(name: str) -> None:
    alias = service("alias", type="ExternalName", externalName="web.default.svc.cluster.local")
    alias["metadata"]["namespace"] = "other"
    services = {"other": alias, "default": service("web", clusterIP="10.96.0.7")}

    def objects(resource: str, namespace: str) -> list[Object]:
        return [services[namespace]] if resource == "services" else []

    answer = StoredNames(objects).answer(DnsQuery(f"{name}.cluster.local.", "A"))
    assert [record.value for record in answer.records][-1:] == ["10.96.0.7"]


@pytest.mark.parametrize(("count", "is_cut"), [(29, False), (30, True)])
def test_a_datagram_holds_as_many_addresses_as_fit_with_compression(
    count: int, is_cut: bool
) -> None:
    name = b"\x03web\x07default\x03svc\x07cluster\x05local\x00"
    question = read_question(struct.pack(">6H", 7, 0, 1, 0, 0, 0) + name + b"\0\1\0\1")
    records = tuple(DnsRecord(question.name, "A", f"10.0.0.{last}", 0, 30) for last in range(count))
    packet = answer_packet(question, DnsAnswer("NOERROR", records), "cluster.local", datagram=True)
    _, flags, _, answers = struct.unpack_from(">4H", packet)
    assert (answers, bool(flags & 0x0200)) == (29, is_cut)


def test_a_missing_name_may_be_cached_for_as_long_as_a_record() -> None:
    question = read_question(struct.pack(">6H", 7, 0, 1, 0, 0, 0) + b"\x01a\0\0\1\0\1")
    packet = answer_packet(question, DnsAnswer("NXDOMAIN"), "cluster.local", datagram=True)
    assert int.from_bytes(packet[-4:]) == 30
