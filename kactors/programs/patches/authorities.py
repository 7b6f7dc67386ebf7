"""The certificate authorities that programs trust, parsed only for contexts that are used.

Each ``httpx.AsyncClient()`` loads a bundle of all public authorities, which takes longer than a
small test, although most simulated connections are plain. So a bundle that OpenSSL has accepted
before is only noted, and loaded when the context is first asked for a connection or for its
certificates. All other files are loaded at once, so that their errors come at the usual place.
"""

import os
import ssl
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import wraps
from tempfile import NamedTemporaryFile, gettempdir
from typing import Any, Final
from weakref import WeakKeyDictionary, WeakSet

from kactors.programs.files.open_files import on_machine, read_bytes
from kactors.programs.patches.replacing import Replacement, replacements_in
lazy from kactors.programs.processes.thread import ProgramThread

VALID: Final[set[bytes]] = set()
"""The contents of the bundles that have been loaded without an error."""

_BUNDLE_BYTES: Final = 20_000
_TEMPORARY: Final = gettempdir()  # the machine's; a program may have another
_READING: Final = ("_wrap_bio", "_wrap_socket", "cert_store_stats", "get_ca_certs")
"""The methods of a context that need its authorities."""

_Context: Final = ssl.SSLContext  # truststore and gevent put another class under that name
_load: Final[Any] = _Context.load_verify_locations
_postponed: Final[WeakKeyDictionary[ssl.SSLContext, bytes]] = WeakKeyDictionary()
_in_use: Final[WeakSet[ssl.SSLContext]] = WeakSet()
"""The contexts that may have connections, whose handshakes need later authorities at once."""


def _load_defaults(_: "ProgramThread", context: ssl.SSLContext) -> None:
    """Load the CAs that the program's environment names, instead of the machine's.

    No server of the simulated world has a certificate of a public authority, and loading all of
    them takes a tenth of a second.
    """
    file, directory = os.environ.get("SSL_CERT_FILE"), os.environ.get("SSL_CERT_DIR")
    if file or directory:
        context.load_verify_locations(file, directory)


def _load_locations(
    _: "ProgramThread",
    context: ssl.SSLContext,
    cafile: Any = None,
    capath: Any = None,
    cadata: Any = None,
) -> None:
    """Load CAs, or note a known bundle for later."""
    _catch_up(context)  # which keeps the order of the certificates
    content = _bundle_at(cafile) if capath is cadata is None else b""
    if content in VALID and context not in _in_use:
        _postponed[context] = content
    else:
        _load(context, cafile, capath, cadata)
        VALID.update([content] if content else ())


@on_machine()
def _bundle_at(path: Any) -> bytes:
    """Return the content of a file that is worth postponing; else nothing."""
    with suppress(OSError, TypeError, ValueError):  # OpenSSL will report it
        if os.stat(file := os.fsdecode(path)).st_size >= _BUNDLE_BYTES:
            return read_bytes(file)
    return b""


def _catch_up(context: ssl.SSLContext) -> None:
    if content := _postponed.pop(context, None):
        # The file may have changed since, and `cadata` would skip its lists of revocations.
        with on_machine(), NamedTemporaryFile(buffering=0, dir=_TEMPORARY) as copy:
            copy.write(content)
            _load(context, copy.name)


def _use(context: object) -> None:
    if isinstance(context, _Context):
        _catch_up(context)
        _in_use.add(context)


def _reading(method: Callable[..., Any]) -> Callable[..., Any]:
    @wraps(method)
    def load_and_call(context: ssl.SSLContext, /, *arguments: Any, **options: Any) -> Any:
        _use(context)
        return method(context, *arguments, **options)

    return load_and_call


def _switching(attribute: Any) -> Any:
    """Return a replacement for the property by which a connection gets another context."""

    def load_and_set(connection: object, context: ssl.SSLContext) -> None:
        _use(context)
        attribute.fset(connection, context)

    return attribute.setter(load_and_set)


def replacements() -> Iterator[Replacement]:
    """Yield the replacements; those that read apply outside of programs, too."""
    loading: dict[str, Any] = {
        "set_default_verify_paths": _load_defaults,
        "load_verify_locations": _load_locations,
    }
    yield from replacements_in(ssl.SSLContext, loading)
    for name in _READING:
        yield ssl.SSLContext, name, _reading(getattr(ssl.SSLContext, name))
    for owner in (ssl.SSLObject, ssl.SSLSocket):
        yield owner, "context", _switching(owner.context)
