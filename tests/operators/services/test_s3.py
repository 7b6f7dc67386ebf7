"""The small S3 server stores objects as the real one does."""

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
            ("POST", "/backups/big?uploads", "", {}),
            ("PUT", f"{at}&partNumber=2", "second", {}),
            ("PUT", f"{at}&partNumber=1", "first, ", {}),
            ("GET", "/backups/big", "", {}),
            ("POST", at, parts, {}),
            ("POST", at, parts, {}),
        ),
    )
    assert codes(answers) == [200, 200, 200, (404, "NoSuchKey"), 200, (404, "NoSuchUpload")]
    assert server.buckets["backups"]["big"].body == b"first, second"
