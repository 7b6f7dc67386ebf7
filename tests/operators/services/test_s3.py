"""The small S3 server stores objects as the real one does."""

import asyncio
import re
from typing import Any

import aiohttp
import pytest

from kactors.operators.services import S3

Answers = list[tuple[int, str]]


async def send(*requests: tuple[str, str, str, dict[str, str]]) -> Answers:
    """Send requests one after the other; return statuses and bodies."""
    found = []
    async with aiohttp.ClientSession("http://server") as session:
        for method, path, body, headers in requests:
            async with session.request(method, path, data=body, headers=headers) as answer:
                found.append((answer.status, await answer.text()))
    return found


def codes(answers: Answers) -> list[Any]:
    """Return the statuses, each with the name of its error if there is one."""
    named = [(status, re.search("<Code>(.*)</Code>", text)) for status, text in answers]
    return [status if name is None else (status, name[1]) for status, name in named]


@pytest.mark.slow
def test_objects_are_written_under_conditions_and_read_in_parts(ask: Any) -> None:
    server = S3("backups")
    chunks = "5;chunk-signature=x\r\nhello\r\n3\r\n, S\r\n0\r\nx-amz-checksum-crc32:x\r\n\r\n"
    answers = ask(
        server,
        lambda: send(
            ("PUT", "/backups/a%20b", "first", {"If-None-Match": "*", "x-amz-meta-by": "me"}),
            ("PUT", "/backups/a%20b", "second", {"If-None-Match": "*"}),
            ("PUT", "/backups/c", chunks, {"Content-Encoding": "aws-chunked"}),
            ("GET", "/backups/c", "", {"Range": "bytes=-3"}),
            ("GET", "/backups/c", "", {"Range": "bytes=9-"}),
            ("HEAD", "/backups/c", "", {}),
            ("DELETE", "/backups/c", "", {}),
            ("GET", "/backups/c", "", {}),
            ("GET", "/other/c", "", {}),
            ("DELETE", "/backups", "", {}),
        ),
    )
    refused = [(416, "InvalidRange"), 200, 204, (404, "NoSuchKey"), (404, "NoSuchBucket")]
    expected = [200, (412, "PreconditionFailed"), 200, 206, *refused, (409, "BucketNotEmpty")]
    assert codes(answers) == expected
    assert answers[3][1] == ", S"
    assert {key: found.body for key, found in server.buckets["backups"].items()} == {
        "a b": b"first"
    }
    assert server.buckets["backups"]["a b"].headers["x-amz-meta-by"] == "me"


def test_long_lists_come_in_pages_and_folders_as_one(ask: Any) -> None:
    async def read() -> list[list[str]]:
        await send(*(("PUT", f"/all/{key}", "", {}) for key in ("x/1", "x/2", "a&b", "z")))
        pages, token = [], ""
        while True:
            query = f"/all?list-type=2&delimiter=/&max-keys=2&continuation-token={token}"
            ((_, text),) = await send(("GET", query, "", {}))
            pages.append(re.findall("<(?:Key|Prefix)>([^<]+)</", text))
            if "<IsTruncated>true" not in text:
                return pages
            token = re.findall("<NextContinuationToken>(.*?)<", text)[0]

    assert ask(S3("all"), read) == [["a&amp;b", "x/"], ["z"]]


def test_an_upload_in_parts_is_an_object_at_its_end(ask: Any) -> None:
    server = S3("backups")
    parts = "".join(f"<Part><PartNumber>{number}</PartNumber></Part>" for number in (1, 2))
    at = "/backups/big?uploadId=upload-1"
    answers = ask(
        server,
        lambda: send(
            ("POST", "/backups/big?uploads", "", {"x-amz-meta-by": "me"}),
            ("PUT", f"{at}&partNumber=2", "second", {}),
            ("PUT", f"{at}&partNumber=1", "first, ", {}),
            ("GET", "/backups/big", "", {}),
            ("POST", at, parts, {}),
            ("POST", at, parts, {}),
        ),
    )
    assert codes(answers) == [200, 200, 200, (404, "NoSuchKey"), 200, (404, "NoSuchUpload")]
    assert server.buckets["backups"]["big"].body == b"first, second"
    assert server.buckets["backups"]["big"].headers["x-amz-meta-by"] == "me"
    assert "<Bucket>backups</Bucket>" in answers[4][1]  # minio-go takes it for an error otherwise


def test_a_list_of_no_keys_has_no_next_page(ask: Any) -> None:
    answers = ask(S3("b"), lambda: send(("PUT", "/b/a", "", {}), ("GET", "/b?max-keys=0", "", {})))
    assert "<IsTruncated>false<" in answers[1][1]


def test_a_copy_gets_new_metadata_only_on_request(ask: Any) -> None:
    server, copy = S3("b"), {"x-amz-copy-source": "/b/a", "x-amz-meta-by": "you"}
    ask(
        server,
        lambda: send(
            ("PUT", "/b/a", "", {"x-amz-meta-by": "me"}),
            ("PUT", "/b/kept", "", copy),
            ("PUT", "/b/new", "", {**copy, "x-amz-metadata-directive": "REPLACE"}),
        ),
    )
    authors = {key: stored.headers["x-amz-meta-by"] for key, stored in server.buckets["b"].items()}
    assert authors == {"a": "me", "kept": "me", "new": "you"}


def test_a_missing_object_is_missing_for_a_conditional_request_too(ask: Any) -> None:
    answers = ask(S3("b"), lambda: send(("GET", "/b/none", "", {"If-Match": '"0"'})))
    assert codes(answers) == [(404, "NoSuchKey")]


OLD_TAG = "149603e6c03516362a8da23f624db945"
PART = "<Part><PartNumber>1</PartNumber></Part>"
UPLOAD = "/b/it's?uploadId=upload-1"
STREAMING = {"x-amz-content-sha256": "STREAMING-AWS4-HMAC-SHA256-PAYLOAD"}
COPY = {"x-amz-copy-source": "/b/other"}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("requests", "statuses", "body"),
    [
        ([("PUT", "/b/it's?tagging", "<Tagging/>", {})], [501], b"old"),
        ([("DELETE", "/b/it's?tagging=&x-id=DeleteObjectTagging", "", {})], [501], b"old"),
        ([("GET", "/b?versions", "", {}), ("GET", "/b?uploads", "", {})], [501, 501], b"old"),
        ([("GET", UPLOAD, "", {}), ("POST", UPLOAD, PART, {})], [501, 200], b"part"),
        ([("POST", UPLOAD, "", {}), ("POST", UPLOAD, PART, {})], [400, 200], b"part"),
        ([("PUT", f"{UPLOAD}&partNumber=1", "", COPY)], [501], b"old"),
        ([("POST", UPLOAD, PART, {"If-None-Match": "*"})], [412], b"old"),
        ([("PUT", "/b/it's", "", {**COPY, "If-None-Match": "*"})], [412], b"old"),
        ([("DELETE", "/b/it's", "", {"If-Match": '"0"'})], [412], b"old"),
        ([("GET", "/b/it's", "", {"If-Match": '"0"'})], [412], b"old"),
        ([("PUT", "/b/it's", "new", {"If-Match": OLD_TAG})], [200], b"new"),
        ([("PUT", "/b/it's", "3;chunk-signature=x\r\nnew\r\n0\r\n", STREAMING)], [200], b"new"),
        ([("POST", "/b?delete", "<Key>it&#39;s</Key>", {})], [200], None),
    ],
)
def test_a_request_changes_an_object_only_as_it_says(
    ask: Any, requests: Any, statuses: list[int], body: bytes | None
) -> None:
    server = S3("b")
    before = [
        ("PUT", "/b/it's", "old", {}),
        ("PUT", "/b/other", "", STREAMING),
        ("POST", "/b/it's?uploads", "", {}),
        ("PUT", f"{UPLOAD}&partNumber=1", "part", {}),
    ]
    answers = ask(server, lambda: send(*before, *requests))

    assert [status for status, _ in answers] == [200] * len(before) + statuses
    assert getattr(server.buckets["b"].get("it's"), "body", None) == body


def test_the_server_closes_a_connection_on_request(ask: Any) -> None:
    async def client() -> bytes:
        reader, writer = await asyncio.open_connection("server", 80)
        writer.write(b"GET / HTTP/1.1\r\nHost: server\r\nConnection: close\r\n\r\n")
        answer = await asyncio.wait_for(reader.read(), 5)
        writer.close()
        return answer

    assert ask(S3(port=80), client).startswith(b"HTTP/1.1 200")
