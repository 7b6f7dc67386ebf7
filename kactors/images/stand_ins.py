"""Stand-ins: Python classes that answer for the simulated containers of an image."""

import json
import traceback
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, ClassVar, Final, Self
from urllib.parse import parse_qsl, unquote

import attrs

from kactors.images.errors import ImageError
from kactors.images.names import invalid_reference
from kactors.runtime.user_modules import run_file
from kactors.transport.streams import ByteStream

_METHODS: Final = ("answer", "serve", "execute")


@attrs.frozen
class HttpCall:
    """An HTTP request to a `StandIn`, the stub for a container.

    Attributes:
        target: the path and the query, as they were sent.
    """

    method: str
    target: str
    port: int
    body: bytes = b""

    @property
    def path(self) -> str:
        """The path without the query."""
        return unquote(self.target.partition("?")[0])

    @property
    def query(self) -> dict[str, str]:
        """The parameters of the query."""
        return dict(parse_qsl(self.target.partition("?")[2]))

    def json(self) -> Any:
        """Return the body as JSON."""
        return json.loads(self.body)


class StandIn:
    """A stub that answers in place of a container; a subclass sets `image` and some methods.

    These are `answer` for HTTP, `serve` for other protocols, and `execute` for commands.

    Attributes:
        image: the name of the image; without a tag it stands for all tags.
        ports: the ports to answer at if the container declares none.
        pod: the pod as it was when the container started.
        ip: the address of the pod.
        environment: the environment variables of the container, also those from Secrets.
    """

    image: ClassVar[str] = ""
    ports: ClassVar[tuple[int, ...]] = ()

    def __init__(
        self,
        pod: dict[str, Any],
        ip: str,
        environment: Mapping[str, str],
        running: Callable[[], list[Any]],
    ) -> None:
        self.pod = pod
        self.ip = ip
        self.environment = environment
        self._running = running

    @property
    def peers(self) -> list[Self]:
        """The running instances of this class, including this one, the oldest first."""
        return self._running()

    def answer(self, call: HttpCall) -> Any:
        """Answer a request or an HTTP probe; this may be a coroutine function.

        Returns:
            A status, a text, a value to send as JSON, or a status with a text or value. None is
            the status 404.
        """
        raise NotImplementedError

    async def serve(self, stream: ByteStream) -> None:
        """Handle a connection in another protocol than HTTP; it is closed afterwards."""
        raise NotImplementedError

    def execute(self, command: Sequence[str]) -> Any:
        """Answer a command of ``exec`` or of an exec probe; this may be a coroutine function.

        Returns:
            An exit status, a text to print, or a status with a text. None leaves the command to
            the simulated container, whose probes succeed.
        """
        del command


def read_stand_ins(path: Path) -> list[type[StandIn]]:
    """Run a Python file, and return its stand-ins; each call has new classes and variables.

    Raises:
        ImageError: the file fails, or has no usable stand-in.
    """
    try:
        values = run_file("<run_path>", path).values()
    except (Exception, SystemExit) as problem:  # the status of an exit would pass for a verdict
        calls = traceback.extract_tb(problem.__traceback__)
        lines = [f" (line {call.lineno})" for call in calls if call.filename == str(path)]
        reason = f"{type(problem).__name__}: {problem}{lines[-1] if lines else ''}"
        raise ImageError(f"{path} fails with {reason}") from problem
    classes = (value for value in values if isinstance(value, type) and issubclass(value, StandIn))
    stand_ins = [stand_in for stand_in in classes if stand_in.image]
    if not stand_ins:
        raise ImageError(
            f"{path} has no subclass of kactors.images.StandIn with an image: define one, and set "
            "its attribute image to the name of the image that it replaces"
        )
    for stand_in in stand_ins:
        if reason := invalid_reference(str(stand_in.image)):
            raise ImageError(f"{stand_in.image!r} in {path} is not the name of an image: {reason}")
        if all(getattr(stand_in, name) is getattr(StandIn, name) for name in _METHODS):
            raise ImageError(
                f"{stand_in.__name__} in {path} has no method answer(self, call) "
                "or serve(self, stream) or execute(self, command): define one of them"
            )
    return stand_ins
