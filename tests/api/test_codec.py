"""Objects and their bytes."""

import pytest

from kactors.api import codec
from kactors.api.codec import decode, decode_request, encode, hand_over, is_paranoid, paranoid
from kactors.api.errors import BadRequest
from kactors.wire import encode_value

POD = {"kind": "Pod", "metadata": {"name": "p", "resourceVersion": "3"}, "spec": {"a": [1, None]}}


def test_the_revision_travels_beside_the_bytes() -> None:
    """The resource version is left out of the bytes, and put in when they are decoded."""
    body = encode(POD)
    assert b"resourceVersion" not in body
    assert decode(body, 7)["metadata"] == {"name": "p", "resourceVersion": "7"}
    assert decode(body)["metadata"] == {"name": "p"}
    assert POD["metadata"] == {"name": "p", "resourceVersion": "3"}
    assert decode(encode({"kind": "List"}), 5) == {
        "kind": "List", "metadata": {"resourceVersion": "5"},
    }  # fmt: skip


def test_decoded_objects_are_shared() -> None:
    """The same bytes at the same revision are one object; at another, another."""
    body = encode(POD)
    assert decode(body, 7) is decode(bytes(bytearray(body)), 7)
    assert decode(body, 7) is not decode(body, 8)


def test_equal_specs_are_shared_by_all_versions_and_objects() -> None:
    """Equal to the byte: a number that is a truth value elsewhere is another one."""
    first, second, third = (
        decode(encode({"metadata": {"name": name}, "spec": {"a": [a]}, "status": {}}), 7)
        for name, a in (("p", 1), ("q", 1), ("q", True))
    )
    assert first["spec"] is second["spec"]
    assert third["spec"]["a"][0] is True
    with paranoid():
        assert decode(encode(first), 7)["spec"] is not first["spec"]


def test_an_object_that_was_handed_over_is_not_built_again() -> None:
    """The result is that of decoding, even in the order of keys, and the object stays as it is."""
    pod = {"metadata": {"resourceVersion": "3", "name": "handed"}, "spec": {"a": [1]}}
    body = encode(pod)
    hand_over(pod, body)

    assert decode(body, 7)["spec"] is pod["spec"]
    assert list(decode(body, 7)["metadata"].items()) == [
        ("name", "handed"), ("resourceVersion", "7"),
    ]  # fmt: skip
    assert pod["metadata"]["resourceVersion"] == "3"
    with paranoid():
        assert decode(body, 7) == {**pod, "metadata": {"name": "handed", "resourceVersion": "7"}}
        assert decode(body, 7)["spec"] is not pod["spec"]


def test_objects_that_are_handed_over_and_never_decoded_take_bounded_memory() -> None:
    for data in ("x" * 20_000, *range(1000)):
        obj = {"metadata": {}, "data": data}
        hand_over(obj, encode(obj))
        assert len(codec._Shared.handed) <= 256
        assert data != "x" * 20_000 or encode(obj) not in codec._Shared.handed


def test_in_paranoid_mode_nothing_is_shared() -> None:
    """Everyone gets an own copy while the mode is on, and shares again after."""
    body = encode(POD)
    with paranoid():
        assert is_paranoid()
        assert decode(body, 7) == decode(body, 7)
        assert decode(body, 7) is not decode(body, 7)
    assert not is_paranoid()
    assert decode(body, 7) is decode(body, 7)


@pytest.mark.parametrize("body", [b"", b"\xc1", encode_value([1]), encode_value("text"), b"\x93"])
def test_what_a_client_sends_must_be_an_object(body: bytes) -> None:
    with pytest.raises(BadRequest, match="the body of the request"):
        decode_request(body)


def test_a_request_belongs_to_who_decodes_it() -> None:
    body = encode(POD)
    assert decode_request(body) == decode(body)
    assert decode_request(body) is not decode_request(body)


def test_an_object_is_shared_as_long_as_something_holds_it() -> None:
    """Versions that nothing holds are forgotten; the number of the others has no limit."""
    held = decode(encode({"kind": "Pod", "metadata": {"name": "held"}}), 1)
    for number in range(20_000):
        decode(encode({"kind": "Pod", "metadata": {"name": f"p{number}"}}), 1)

    assert decode(encode({"kind": "Pod", "metadata": {"name": "held"}}), 1) is held
    assert len(codec._Shared.objects) < 10_000
