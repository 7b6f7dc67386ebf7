"""Component failures: restarts of hosts, and exceptions that are reported as bugs."""

import sysconfig
import traceback
from collections.abc import Collection, Iterator
from pathlib import Path

import kactors
from kactors.actors import World
from kactors.actors.errors import HandlerError, leaves
from kactors.evidence.notice import Notice
from kactors.interpreter import classes
from kactors.runtime.statements import exception_fields
from kactors.search.signatures import place_of, refined

_ROOT = Path(kactors.__file__).parent
_LIBRARIES = (sysconfig.get_path("stdlib"), sysconfig.get_path("purelib"))
_SHARED_PACKAGES = frozenset(("actors", "api", "client", "runtime", "wire"))


@classes.frozen
class Bug:
    """A bug in a component, found in a run.

    Attributes:
        signature: the kind of exception, the function that raised it, and the component's line.
        text: its message and its place.
    """

    signature: str
    text: Notice


def bug_of(problem: Exception) -> Bug | None:
    """Return the bug that caused an exception of the simulated world; None if there is none.

    Returns None for other exceptions: errors of the runner or of the scenario are no findings.
    """
    for cause in leaves(problem):
        for error in _chain(cause):
            stack = traceback.extract_tb(error.__traceback__)
            frames = [frame for frame in stack if Path(frame.filename).is_relative_to(_ROOT)]
            in_world = any(Path(frame.filename).match("sim/kernel.py") for frame in frames)
            if frames and (in_world or isinstance(error, (AssertionError, HandlerError))):
                last = frames[-1]
                location = f"{Path(last.filename).relative_to(_ROOT).as_posix()}:{last.name}"
                kind = type(error).__name__
                text = f"{kind}: {error} (in {location}, line {last.lineno})"
                # The innermost function of kactors may only have called a user's component, or be
                # a helper that many components call.
                place = place_of(error, _is_user_file) or place_of(error, _is_component_file)
                finding = Notice("exception", text, **exception_fields(error))
                return Bug(refined(f"bug: {kind} in {location}", place), finding)
    return None


def _chain(error: BaseException) -> Iterator[BaseException]:
    """Yield the causes of an error, innermost first, and finally the error itself."""
    if isinstance(error, HandlerError) and error.__cause__ is not None:
        yield from _chain(error.__cause__)
    yield error


def _is_user_file(name: str) -> bool:
    return not name.startswith(("<", *_LIBRARIES)) and not Path(name).is_relative_to(_ROOT)


def _is_component_file(name: str) -> bool:
    path = Path(name)
    return path.is_relative_to(_ROOT) and path.relative_to(_ROOT).parts[0] not in _SHARED_PACKAGES


#: The usual restart delay of kubelets and init systems.
_PAUSE_NS = 5 * 10**9


class ProcessRestarter:
    """Restarts hosts some seconds after their components have failed too often.

    If a component fails for good, such as a member of etcd whose disk has failed, its host's
    process ends. No fault of the plan has caused that, so none would restart it.
    """

    def __init__(self, world: World) -> None:
        self._world = world
        self._seen = 0
        self._due: dict[str, tuple[int, int]] = {}  # each host's failed incarnation and due time

    def look(self, among: Collection[str] | None = None) -> None:
        """Restart the hosts that were down for long enough.

        Args:
            among: the hosts to restart; all by default.
        """
        now_ns = self._world.simulation.kernel.now_ns
        given_up = self._world.given_up
        for host, _ in given_up[self._seen :]:
            self._due[host] = self._world.hosts[host].machine.incarnation, now_ns + _PAUSE_NS
        self._seen = len(given_up)
        for host, (incarnation, at_ns) in list(self._due.items()):
            machine = self._world.hosts[host].machine
            was_restarted = machine.up or machine.incarnation != incarnation
            if was_restarted or at_ns <= now_ns:
                del self._due[host]
                if not was_restarted and (among is None or host in among):
                    machine.restart()
