"""The options, addresses and metadata that programs pass to grpcio.

Source: ``doc/naming.md`` and ``include/grpc/impl/channel_arg_names.h`` of grpc/grpc.
"""

from __future__ import annotations

import base64
import binascii
import re
from collections.abc import Iterable
from typing import Any, Final, NamedTuple, NoReturn

from kactors.programs.errors import NotSimulated, or_as_executable
from kactors.transport.http2.headers import HeaderBlock, Headers, encode_headers
lazy from kactors.programs.grpcio.engine import Engine
lazy from kactors.programs.processes.process import Process

_DEFAULTS: Final[dict[str, Any]] = {
    "grpc.max_receive_message_length": 4 * 2**20,
    "grpc.max_send_message_length": -1,
    "grpc.initial_reconnect_backoff_ms": 1000,
    "grpc.min_reconnect_backoff_ms": 20_000,
    "grpc.max_reconnect_backoff_ms": 120_000,
    "grpc.use_local_subchannel_pool": 0,
    "grpc.so_reuseport": 1,
    "grpc.default_authority": "",
    "grpc.primary_user_agent": "",
    "grpc.secondary_user_agent": "",
}
_AS_IT_IS: Final = {
    "grpc.enable_http_proxy": 0,
    "grpc.enable_retries": 0,
    "grpc.lb_policy_name": "pick_first",
}
"""Options with the only value that describes what happens here."""

_UNKNOWN_SCHEME: Final = re.compile(
    r"(unix|unix-abstract|vsock|xds|google-c2p):(?!\d+$)|dns://[^/]"
)
_SCHEME: Final = re.compile(r"(dns|ipv4|ipv6):(?!\d+$)/*")
_ADDRESS: Final = re.compile(r"(?:\[(.*)\]|([^:]*))(?::(.*))?")
_DEFAULT_PORT: Final = "443"

_KEY: Final = re.compile(r"[0-9a-z_.-]+")
_VALUE: Final = re.compile(r"[ -~]*")
_METADATA_BYTES_MAX, _ENTRY_BYTES = 8 * 1024, 32
_COMPRESSION_KEY: Final = "grpc-internal-encoding-request"
_RESERVED: Final = frozenset(
    {
        *("content-type", "te", "grpc-timeout", "grpc-encoding", "grpc-accept-encoding"),
        *("grpc-status", "grpc-message"),
    }
)


def refuse(process: Process, feature: str, instead: str) -> NoReturn:
    """Raise the error for a feature of gRPC that is not simulated."""
    raise NotSimulated(
        f"{process!r} uses {feature}, which is not simulated: {instead}{or_as_executable(process)}"
    )


def _text(value: Any) -> Any:
    return value.decode() if isinstance(value, bytes) else value


def read_options(engine: Engine, pairs: Iterable[tuple[Any, Any]] | None) -> dict[str, Any]:
    """Return the options of a channel or a server with their defaults; warn of unknown ones."""
    options: dict[str, Any] = {}
    for key, value in pairs or ():
        name = _text(key)
        if name in _DEFAULTS and not isinstance(_text(value), type(_DEFAULTS[name])):
            engine.warn(name, f"a value of the wrong type for the gRPC option {name}")
        elif name.endswith("_user_agent") and name in options:
            options[name] += f" {_text(value)}"
        else:
            options.setdefault(name, _text(value))
        if name not in _DEFAULTS and _AS_IT_IS.get(name) != _text(value):
            engine.warn(name, f"the gRPC option {name}")
    return _DEFAULTS | options


def read_target(engine: Engine, target: str) -> tuple[tuple[str, str], ...]:
    """Return the hosts and ports in the target of a channel or in the address of a server."""
    if _UNKNOWN_SCHEME.match(target):
        refuse(engine.process, f"the gRPC address {target!r}", "write HOST:PORT")
    scheme = _SCHEME.match(target)
    rest = target[scheme.end() :] if scheme else target
    addresses = []
    for part in rest.split(",") if scheme and scheme[1] != "dns" else (rest,):
        match = _ADDRESS.fullmatch(part) if part.startswith("[") or part.count(":") < 2 else None
        host, port = (match[1] or match[2] or "", match[3]) if match else (part, None)
        addresses.append((host, port or _DEFAULT_PORT))
    return tuple(addresses)


def address_text(address: tuple[Any, ...]) -> str:
    """Return the address of a socket as gRPC shows it, such as ``ipv4:10.0.0.1:80``."""
    host = address[0].removeprefix("::ffff:")
    return f"ipv6:%5B{host}%5D:{address[1]}" if ":" in host else f"ipv4:{host}:{address[1]}"


class Metadatum(NamedTuple):
    """An entry of received metadata; the value is bytes if the key ends in ``-bin``."""

    key: str
    value: str | bytes


def encode_metadata(engine: Engine, metadata: Iterable[tuple[Any, Any]] | None) -> bytes | None:
    """Return metadata as compressed headers; None if they have a character that is not allowed.

    Raises:
        TypeError: a key or a value has the wrong type.
    """
    if not metadata:
        return b""
    headers = []
    for given, value in metadata:
        key = _text(given)
        if not isinstance(key, str) or not isinstance(value, str | bytes | None):
            raise TypeError(f"Expected str or bytes in the metadata ({key!r}, {value!r})")
        if not key.endswith("-bin"):
            text = value.decode("latin-1") if isinstance(value, bytes) else value or ""
        elif isinstance(value, bytes):
            text = base64.b64encode(value).decode().rstrip("=")
        else:
            raise TypeError(f'Binary metadata key="{key}" expected bytes, got {type(value)}')
        if not (_KEY.fullmatch(key) and _VALUE.fullmatch(text)):
            return None
        if key == _COMPRESSION_KEY:
            engine.warn("grpc-compression", "gRPC's compression")
        elif key not in _RESERVED:
            headers.append((key, text))
    return encode_headers(headers)


def decode_metadata(engine: Engine, headers: Headers) -> tuple[Metadatum, ...]:
    """Return the metadata among the headers that a peer has sent."""
    assert isinstance(headers, HeaderBlock), "a connection has decoded them"
    size = sum(len(key) + len(value) + _ENTRY_BYTES for key, value in headers.pairs)
    if size > _METADATA_BYTES_MAX:
        engine.warn_of_missing(
            "grpc-metadata-limit",
            "receives more than 8 KiB of metadata and status details",
            "may fail the call",
        )
    return tuple(
        Metadatum(key, _binary(value) if key.endswith("-bin") else value)
        for key, value in headers.pairs
        if key[:1] != ":" and key not in _RESERVED
    )


def _binary(text: str) -> bytes:
    try:
        return base64.b64decode(f"{text}==")
    except binascii.Error, ValueError:
        return text.encode()
