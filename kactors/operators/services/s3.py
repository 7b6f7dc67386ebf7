"""An in-memory S3 server with conditional writes and multipart uploads."""

import re
import time  # noqa: TID251 - of the host on which it runs
from collections.abc import Coroutine, Mapping
from email.utils import formatdate
from hashlib import md5
from html import escape, unescape
from typing import Any, Final
from urllib.parse import unquote

import attrs

from kactors.operators.services.http import ServiceRequest, ServiceResponse, serve_requests

_SPACE: Final = 'xmlns="http://s3.amazonaws.com/doc/2006-03-01/"'
_LISTED_MAX: Final = 1000
_STORED_HEADERS: Final = re.compile(
    r"content-(type|encoding|disposition)|cache-control|x-amz-meta-.*"
)
#: Any other parameter without a value names a subresource that is missing here, as in ``?tagging``.
_MAY_BE_EMPTY: Final = frozenset((
    "continuation-token", "delete", "delimiter", "encoding-type", "location", "marker", "prefix",
    "start-after", "uploads", "versionId",
))  # fmt: skip


@attrs.frozen
class Stored:
    """A stored object.

    Attributes:
        body: its bytes.
        headers: the content type, and the metadata from its writer.
        tag: names the content.
        at: seconds since the epoch.
    """

    body: bytes
    headers: Mapping[str, str]
    tag: str
    at: float


class S3Error(Exception):
    """An error response."""

    def __init__(self, status: int, code: str) -> None:
        super().__init__(code)
        self.status = status
        self.code = code


class S3:
    """A server for programs under test: ``cluster.run_service(S3("backups"), name="s3")``.

    Its address is ``http://s3``, with buckets in the path, as for MinIO. It accepts any signature.
    Its data survives restarts of the host, as if it were on a disk. It answers 501 to requests for
    what it lacks, such as tags, policies and versions.

    Args:
        buckets: the initial buckets.
        port: the port of the server.

    Attributes:
        buckets: the objects of each, by their keys.
    """

    def __init__(self, *buckets: str, port: int = 80) -> None:
        self.port = port
        self.buckets: dict[str, dict[str, Stored]] = {name: {} for name in buckets}
        self._uploads: dict[str, tuple[Mapping[str, str], dict[int, bytes]]] = {}
        self._begun = 0

    def __call__(self) -> Coroutine[Any, Any, None]:
        """Return the main coroutine."""
        return serve_requests(self.port, self._handle_request)

    def _handle_request(self, request: ServiceRequest) -> ServiceResponse:
        _, bucket, key = (*request.path.split("/", 2), "", "")[:3]
        try:
            _refuse_subresources(request.query)
            if not bucket:
                buckets = [{"Name": name, "CreationDate": _iso_time(0.0)} for name in self.buckets]
                return _xml_response("ListAllMyBucketsResult", {"Buckets": {"Bucket": buckets}})
            if not key:
                return self._handle_bucket(request, bucket)
            return self._handle_object(request, bucket, key)
        except S3Error as problem:
            error = {"Code": problem.code, "Message": problem.code, "Resource": request.path}
            return _xml_response("Error", error, status=problem.status)

    def _bucket_objects(self, bucket: str) -> dict[str, Stored]:
        if bucket not in self.buckets:
            raise S3Error(404, "NoSuchBucket")
        return self.buckets[bucket]

    # -- buckets -------------------------------------------------------------------------------

    def _handle_bucket(self, request: ServiceRequest, name: str) -> ServiceResponse:
        if request.method == "PUT":
            if name in self.buckets:
                raise S3Error(409, "BucketAlreadyOwnedByYou")
            self.buckets[name] = {}
            return ServiceResponse(headers={"Location": f"/{name}"})
        objects = self._bucket_objects(name)
        match request.method:
            case "HEAD":
                return ServiceResponse()
            case "DELETE":
                if objects:
                    raise S3Error(409, "BucketNotEmpty")
                del self.buckets[name]
                return ServiceResponse(204)
            case "GET" if "location" in request.query:
                return _xml_response("LocationConstraint", {})
            case "GET" if "uploads" not in request.query:
                return _list_objects(name, objects, request.query)
            case "POST" if "delete" in request.query:
                keys = list(map(unescape, re.findall(r"<Key>(.*?)</Key>", request.body.decode())))
                for key in keys:
                    objects.pop(key, None)
                return _xml_response("DeleteResult", {"Deleted": [{"Key": key} for key in keys]})
        raise S3Error(501, "NotImplemented")

    # -- objects -------------------------------------------------------------------------------

    def _handle_object(self, request: ServiceRequest, bucket: str, key: str) -> ServiceResponse:
        objects = self._bucket_objects(bucket)
        _check_preconditions(request, objects, key)
        if "uploads" in request.query or "uploadId" in request.query:
            return self._handle_multipart(request, bucket, key)
        match request.method:
            case "PUT" if "x-amz-copy-source" in request.headers:
                source = unquote(request.headers["x-amz-copy-source"]).lstrip("/")
                other, _, original = source.partition("/")
                copied = _require_object(self._bucket_objects(other), original)
                replaces = request.headers.get("x-amz-metadata-directive") == "REPLACE"
                headers = request.headers if replaces else copied.headers
                stored = _store_object(objects, key, copied.body, headers)
                return _xml_response("CopyObjectResult", {"ETag": stored.tag})
            case "PUT":
                stored = _store_object(objects, key, _body(request), request.headers)
                return ServiceResponse(headers={"ETag": stored.tag})
            case "GET" | "HEAD":
                return _get_object(_require_object(objects, key), request.headers.get("range", ""))
            case "DELETE":
                objects.pop(key, None)
                return ServiceResponse(204)
        raise S3Error(501, "NotImplemented")

    def _handle_multipart(self, request: ServiceRequest, bucket: str, key: str) -> ServiceResponse:
        """Handle a request of a multipart upload: start, part, completion or abortion."""
        if request.method in {"GET", "HEAD"} or "x-amz-copy-source" in request.headers:
            raise S3Error(501, "NotImplemented")
        place = {"Bucket": bucket, "Key": key}
        if request.method == "POST" and "uploads" in request.query:
            self._begun += 1
            name = f"upload-{self._begun}"
            self._uploads[name] = (request.headers, {})
            return _xml_response("InitiateMultipartUploadResult", {**place, "UploadId": name})
        name = request.query.get("uploadId", "")
        if name not in self._uploads:
            raise S3Error(404, "NoSuchUpload")
        headers, parts = self._uploads[name]
        if request.method == "PUT":
            body = parts[int(request.query["partNumber"])] = _body(request)
            return ServiceResponse(headers={"ETag": _etag(body)})
        if request.method == "DELETE":
            del self._uploads[name]
            return ServiceResponse(204)
        wanted = [int(digits) for digits in re.findall(rb"<PartNumber>(\d+)<", request.body)]
        if not wanted or any(number not in parts for number in wanted):
            raise S3Error(400, "InvalidPart")
        del self._uploads[name]
        body = b"".join(parts[number] for number in wanted)
        tag = _store_object(self.buckets[bucket], key, body, headers).tag
        return _xml_response("CompleteMultipartUploadResult", {**place, "ETag": tag})


def _refuse_subresources(query: Mapping[str, str]) -> None:
    if any(not value and name not in _MAY_BE_EMPTY for name, value in query.items()):
        raise S3Error(501, "NotImplemented")


def _etag(body: bytes) -> str:
    return f'"{md5(body, usedforsecurity=False).hexdigest()}"'


def _store_object(
    objects: dict[str, Stored], key: str, body: bytes, headers: Mapping[str, str]
) -> Stored:
    kept = {name: value for name, value in headers.items() if _STORED_HEADERS.fullmatch(name)}
    objects[key] = Stored(body, kept, _etag(body), time.time())
    return objects[key]


def _require_object(objects: dict[str, Stored], key: str) -> Stored:
    if key not in objects:
        raise S3Error(404, "NoSuchKey")
    return objects[key]


def _check_preconditions(request: ServiceRequest, objects: dict[str, Stored], key: str) -> None:
    """Raise an error unless the conditions of a request are met."""
    wanted = request.headers.get("if-match", "").strip('"')
    if wanted and wanted not in {"*", _require_object(objects, key).tag.strip('"')}:
        raise S3Error(412, "PreconditionFailed")
    is_write = request.method in {"PUT", "POST"}
    if is_write and key in objects and request.headers.get("if-none-match") == "*":
        raise S3Error(412, "PreconditionFailed")


def _body(request: ServiceRequest) -> bytes:
    """Return the object in a request, without the chunk signatures of clients."""
    # minio-go sends chunks without naming that encoding, and none at all for an empty object.
    is_streamed = request.headers.get("x-amz-content-sha256", "").startswith("STREAMING-")
    is_chunked = is_streamed or "aws-chunked" in request.headers.get("content-encoding", "")
    if not (is_chunked and request.body):
        return request.body
    body, rest = bytearray(), request.body
    while rest:
        line, _, rest = rest.partition(b"\r\n")
        size = int(line.partition(b";")[0], 16)
        if not size:
            return bytes(body)
        body += rest[:size]
        rest = rest[size + 2 :]
    raise S3Error(400, "IncompleteBody")


def _get_object(stored: Stored, wanted: str) -> ServiceResponse:
    """Return an object, or the requested range of it."""
    headers = {
        **stored.headers,
        "ETag": stored.tag,
        "Last-Modified": formatdate(stored.at, usegmt=True),
        "Accept-Ranges": "bytes",
    }
    match = re.fullmatch(r"bytes=(\d*)-(\d*)", wanted)
    size = len(stored.body)
    if match is None or match.group(1) == match.group(2) == "":
        return ServiceResponse(200, stored.body, headers)
    first, last = match.groups()
    begin = int(first) if first else max(0, size - int(last))
    end = min(size, int(last) + 1) if first and last else size
    if begin >= end:
        raise S3Error(416, "InvalidRange")
    headers["Content-Range"] = f"bytes {begin}-{end - 1}/{size}"
    return ServiceResponse(206, stored.body[begin:end], headers)


# -- XML -----------------------------------------------------------------------------------------


def _xml_response(name: str, content: Mapping[str, Any], *, status: int = 200) -> ServiceResponse:
    space = "" if name == "Error" else f" {_SPACE}"
    text = f'<?xml version="1.0" encoding="UTF-8"?><{name}{space}>{_xml(content)}</{name}>'
    return ServiceResponse(status, text.encode(), {"Content-Type": "application/xml"})


def _xml(content: Any) -> str:
    """Return a text, or an element for each key of a mapping; a list repeats its element."""
    if not isinstance(content, Mapping):
        return escape(str(content))
    return "".join(
        f"<{name}>{_xml(member)}</{name}>"
        for name, value in content.items()
        for member in (value if isinstance(value, list) else [value])
    )


def _iso_time(at: float) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%S.000Z", time.gmtime(at))


def _list_objects(
    bucket: str, objects: Mapping[str, Stored], query: Mapping[str, str]
) -> ServiceResponse:
    """Return the sorted keys of a bucket, grouped by a delimiter."""
    prefix, delimiter = query.get("prefix", ""), query.get("delimiter", "")
    after = query.get("continuation-token") or query.get("start-after") or query.get("marker", "")
    limit = min(_LISTED_MAX, int(query.get("max-keys", _LISTED_MAX)))
    last_keys: dict[str, str] = {}  # of each entry, which is a key or a common prefix
    folders: set[str] = set()
    for key in sorted(key for key in objects if key.startswith(prefix) and key > after):
        end = key.find(delimiter, len(prefix)) if delimiter else -1
        name = key if end < 0 else key[: end + len(delimiter)]
        last_keys[name] = key
        if end >= 0:
            folders.add(name)
    names = list(last_keys)[:limit]
    more = 0 < len(names) < len(last_keys)
    result: dict[str, Any] = {"Name": bucket, "Prefix": prefix, "KeyCount": len(names)}
    result |= {"MaxKeys": limit, "IsTruncated": str(more).lower()}
    if more:
        result["NextContinuationToken"] = result["NextMarker"] = last_keys[names[-1]]
    result["Contents"] = [_entry(name, objects[name]) for name in names if name not in folders]
    result["CommonPrefixes"] = [{"Prefix": name} for name in names if name in folders]
    return _xml_response("ListBucketResult", result)


def _entry(key: str, stored: Stored) -> dict[str, Any]:
    entry = {"Key": key, "LastModified": _iso_time(stored.at), "ETag": stored.tag}
    return {**entry, "Size": len(stored.body), "StorageClass": "STANDARD"}
