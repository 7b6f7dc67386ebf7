"""The commands of simulated containers that use the cluster's network: curl, wget and nslookup.

They request the text that simulated HTTP servers return; see `behaviour`. Messages and exit
statuses are those of curl and of BusyBox.
"""

from collections.abc import Sequence
from itertools import pairwise
from typing import Final, Protocol
from urllib.parse import urlsplit

from kactors.node.errors import ConnectionRefused, ConnectionTimedOut, LookupFailed

WEB_COMMANDS: Final = ("curl", "nslookup", "wget")
#: Options of curl and wget whose value is the next word.
_WITH_VALUE: Final = (
    "-H", "-m", "-X", "-d", "-o", "-O", "-T", "-w", "-A", "-u", "-Y", "-t", "--connect-timeout",
    "--data", "--header", "--max-time", "--output", "--request", "--retry", "--timeout", "--tries",
)  # fmt: skip


class Web(Protocol):
    """The cluster's network for one container."""

    server: str

    async def fetch(self, name: str, port: int, path: str = "/") -> str:
        """Send an HTTP request to a name or address, and return the answer.

        Raises:
            LookupFailed: the name has no address.
            ConnectionFailed: no server answers there.
        """
        ...

    async def addresses(self, name: str) -> tuple[str, ...]:
        """Return the addresses of a name. Raises: `LookupFailed`."""
        ...


async def run_web_command(name: str, arguments: Sequence[str], web: Web) -> tuple[int, str, str]:
    """Run one of `WEB_COMMANDS`; return its exit status, output and error output."""
    operand = _operand(arguments)
    if not operand:
        return 2, "", f"{name}: give a {'name' if name == 'nslookup' else 'URL'}"
    if name == "nslookup":
        return await _run_nslookup(operand, web)
    try:
        url = urlsplit(operand if "://" in operand else f"http://{operand}")
        host, port = url.hostname or "", url.port or 80
    except ValueError:
        host = ""
    if not host:
        return 3, "", f"{name}: {operand} is no URL"
    if url.scheme != "http":
        return 1, "", f"{name}: simulated containers speak http alone, not {url.scheme}"
    try:
        path = (url.path or "/") + (f"?{url.query}" if url.query else "")
        return 0, f"{await web.fetch(host, port, path)}\n", ""
    except LookupFailed:
        if name == "wget":
            return 1, "", f"wget: bad address '{host}'"
        return 6, "", f"curl: (6) Could not resolve host: {host}"
    except ConnectionRefused:
        if name == "wget":
            return 1, "", f"wget: can't connect to remote host ({host}): Connection refused"
        return 7, "", f"curl: (7) Failed to connect to {host} port {port}: Connection refused"
    except ConnectionTimedOut:
        if name == "wget":
            return 1, "", "wget: download timed out"
        return 28, "", f"curl: (28) Failed to connect to {host} port {port}: Connection timed out"


async def _run_nslookup(name: str, web: Web) -> tuple[int, str, str]:
    head = f"Server:\t\t{web.server}\nAddress:\t{web.server}:53\n\n"
    try:
        addresses = await web.addresses(name)
    except LookupFailed as problem:
        return 1, head, f"** server can't find {name}: {problem}"
    return 0, head + "".join(f"Name:\t{name}\nAddress: {address}\n" for address in addresses), ""


def _operand(arguments: Sequence[str]) -> str:
    """Return the first URL, or else word, that is neither an option nor the value of one."""
    pairs = pairwise(("", *arguments))
    words = [word for before, word in pairs if word[:1] != "-" and before not in _WITH_VALUE]
    return max(words, key=lambda word: "://" in word, default="")
