"""Component failures: restarts of hosts, and exceptions that are reported as bugs."""

import sysconfig
import traceback
from collections.abc import Collection, Iterator
from pathlib import Path

import kactors
from kactors import classes
from kactors.actors import World
from kactors.actors.errors import HandlerError, leaves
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
    text: str


def bug_of(problem: Exception) -> Bug | None:
    """Return the bug that caused an exception of the simulated world; None if there is none.

    Returns None for other exceptions: errors of the runner or of the scenario are no findings.
    """
    for cause in leaves(problem):
        for error in _chain(cause):
            frames = [
                frame
                for frame in traceback.extract_tb(error.__traceback__)
                if _is_kactors_frame(frame)
            ]
            if frames and _in_world(error):
                last = frames[-1]
                location = f"{Path(last.filename).relative_to(_ROOT).as_posix()}:{last.name}"
                kind = type(error).__name__
                text = f"{kind}: {error} (in {location}, line {last.lineno})"
                # The innermost function of kactors may only have called a user's component, or be
                # a helper that many components call.
                place = place_of(error, _is_user_file) or place_of(error, _is_component_file)
                return Bug(refined(f"bug: {kind} in {location}", place), text)
    return None


def _chain(error: BaseException) -> Iterator[BaseException]:
    """Yield the causes of an error, innermost first, and finally the error itself."""
    if isinstance(error, HandlerError) and error.__cause__ is not None:
        yield from _chain(error.__cause__)
    yield error


def _is_kactors_frame(frame: traceback.FrameSummary) -> bool:
    return Path(frame.filename).is_relative_to(_ROOT)


def _is_user_file(name: str) -> bool:
    return not name.startswith(("<", *_LIBRARIES)) and not Path(name).is_relative_to(_ROOT)


def _is_component_file(name: str) -> bool:
    path = Path(name)
    return path.is_relative_to(_ROOT) and path.relative_to(_ROOT).parts[0] not in _SHARED_PACKAGES


def _in_world(error: BaseException) -> bool:
    """Return whether an error was raised within the simulation."""
    names = [frame.filename for frame in traceback.extract_tb(error.__traceback__)]
    return any(Path(name).parts[-2:] == ("sim", "kernel.py") for name in names) or isinstance(
        error, (AssertionError, HandlerError)
    )


#: The usual restart delay of kubelets and init systems.
_PAUSE_NS = 5 * 10**9


@classes.frozen
class _Due:
    host: str
    incarnation: int
    at_ns: int


class ProcessRestarter:
    """Restarts hosts some seconds after their components have failed too often.

    If a component fails for good, such as a member of etcd whose disk has failed, its host's
    process ends. No fault of the plan has caused that, so none would restart it.
    """

    def __init__(self, world: World) -> None:
        self._world = world
        self._seen = 0
        self._due: list[_Due] = []

    def look(self, among: Collection[str] | None = None) -> None:
        """Restart the hosts that were down for long enough.

        Args:
            among: the hosts to restart; all by default.
        """
        now_ns = self._world.simulation.kernel.now_ns
        given_up = self._world.given_up
        for host, _ in given_up[self._seen :]:
            incarnation = self._world.hosts[host].machine.incarnation
            self._due.append(_Due(host, incarnation, now_ns + _PAUSE_NS))
        self._seen = len(given_up)
        later = []
        for due in self._due:
            machine = self._world.hosts[due.host].machine
            if machine.up or machine.incarnation != due.incarnation:
                continue  # it was restarted already
            if due.at_ns > now_ns:
                later.append(due)
            elif among is None or due.host in among:
                machine.restart()
        self._due = later
