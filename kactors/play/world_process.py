"""The simulation process, which keeps copies of itself as snapshots.

Theory of operation
===================

One loop reads messages of the server, runs the simulation for some milliseconds, and sends its
answers. A *snapshot* is a waiting copy of this process. To go back in time, the server wakes the
last snapshot before that time, and sends it the inputs since the snapshot. The copy first forks
another snapshot in its place, then runs up to the requested time, and is the simulation from then
on.

Each of these processes has its own connection to the server, and ends when that is closed.
"""

import gc
import os
import select
import sys
import traceback
from contextlib import suppress
from pathlib import Path
from time import monotonic  # noqa: TID251 - the pace of virtual time is set against real time
from typing import Any, Final

import attrs

from kactors.forks.forked_process import leave_signals_to_parent
from kactors.play.directory import connected
from kactors.play.errors import CannotPlay
from kactors.play.fault_text import parse_fault
from kactors.play.frames import Frame, Frames, pack, receive_frame, send_frame
from kactors.play.history import ChangeHistory
from kactors.play.incidents import AHEAD_S
from kactors.play.opening import Opening
from kactors.play.outside import Input
from kactors.play.pace import IDLE, Pace
from kactors.play.picture import Picture
from kactors.play.played_cluster import PlayedCluster
from kactors.play.questions import Questions
from kactors.runtime.clock import NANOSECONDS
from kactors.scenario.runner.run_environment import RunEnvironment

#: Real seconds of one turn of the loop, of which the next one takes as many virtual ones.
_TURN_S: Final = 0.012
_STEP_MIN_NS, _STEP_MAX_NS = 100_000, NANOSECONDS
_TICK_S: Final = 0.2
#: Real seconds that the simulation has run since the last snapshot, when the next one is made.
_SNAPSHOT_S: Final = 5.0
_CHANGE_MAX_NS: Final = 600 * NANOSECONDS


@attrs.frozen
class WorldSettings:
    """The settings of a simulated world.

    Attributes:
        opening: the cluster and what is planned.
        seed: decides all chance.
        speed: virtual seconds per real second; see `Pace`.
        stopped: whether time is stopped at first.
    """

    opening: Opening
    seed: int = 0
    speed: float = 1.0
    stopped: bool = False


def run_world(socket_path: Path, settings: WorldSettings) -> None:
    """Simulate a cluster for the server at a Unix socket, until the server ends."""
    leave_signals_to_parent()
    with suppress(BrokenPipeError, ConnectionError):
        _World(socket_path, settings).run()


class _World:
    def __init__(self, socket_path: Path, settings: WorldSettings) -> None:
        self._socket_path = socket_path
        self._settings = settings
        self._link = connected(socket_path)
        self._frames, self._waiting = Frames(), list[Frame]()
        self._out = bytearray()
        self._pace = Pace(speed=settings.speed, stopped=settings.stopped)
        self._taken = 0  # inputs so far
        self._step_ns = _STEP_MIN_NS
        self._ran_s = self._tick_s = 0.0
        self._ratio = (0.0, 0, 0.0)  # since when, from which instant; the speed that was reached
        self._emitted = False
        self._followed = (0, 0)  # how many writes, and up to which revision, steps have shown
        self._copies: list[int] = []
        self._forwards: list[tuple[int, int]] = []  # an instant, and the question to answer there
        self.played = PlayedCluster(
            settings.opening.scenario, settings.seed, self._emit, self._second_of_start
        )
        self.picture = Picture(self.played)
        environment = self.played.environment
        self.history = ChangeHistory(environment.clock, environment.records)
        self.played.environment.truth.on_change.append(self.history.add)
        self.questions = Questions(self.played, self.history, settings.opening)

    def run(self) -> None:
        """Start the cluster, and carry out the server's commands until it ends."""
        send_frame(self._link, {"kind": "world", "pid": os.getpid()})
        ahead_s = self._settings.opening.ahead_s
        with self.played:
            try:
                self.played.come_up()
                self.played.run_to(self.played.now_ns + round(ahead_s * NANOSECONDS))
            except Exception as problem:  # noqa: BLE001 - the server shows it
                text = str(problem) if isinstance(problem, CannotPlay) else traceback.format_exc()
                send_frame(self._link, {"kind": "failed", "text": text})
                return
            problems = [
                line
                for violation in self.played.environment.violations
                for line in (violation.text, *violation.details())
            ]
            picture = self.picture.whole() | self._pace_state()
            self._queue_frame({"kind": "ready", "picture": picture, "problems": problems})
            self._pace.anchor(monotonic(), self.played.now_ns)
            self._start_recording_changes()
            gc.collect()
            self._keep_snapshot()
            if (incident := self._settings.opening.incident) is not None and not self._taken:
                self._rehearse(incident.name)
            while self._turn():
                pass
            os._exit(0)  # to end a large cluster in order takes long, and nobody looks

    def _second_of_start(self, environment: RunEnvironment) -> bool:
        """Report the progress of the start."""
        if not environment.is_up:
            view = environment.timeline.samples[-1]
            pods = sum(view.pods.values()) - view.pods.get("Ready", 0)
            text = f"{view.nodes_ready} nodes and {view.pods.get('Ready', 0)} of {pods} pods ready"
            send_frame(self._link, {"kind": "starting", "text": text})
        return False

    # -- the loop ------------------------------------------------------------------------

    def _turn(self) -> bool:
        """Execute commands, simulate a moment, and send messages; return False at the end."""
        played, pace = self.played, self._pace
        now_s = monotonic()
        goal = pace.goal_ns(
            now_s, played.now_ns, waits=played.waits(), connections=played.connections
        )
        runs = goal > played.now_ns and not played.ended
        if not self._receive_commands(0.0 if runs else 0.1 if pace.stopped else 0.01):
            return False
        if runs:
            self._advance_towards(goal)
        self._end_forwards()
        if now_s - self._tick_s >= _TICK_S:
            self._report_progress(now_s)
        self._flush_frames()
        if self._ran_s >= _SNAPSHOT_S:
            self._keep_snapshot()
        return True

    def _advance_towards(self, goal: int) -> None:
        played = self.played
        begun_s = monotonic()
        until = min(goal, played.now_ns + self._step_ns)
        if self._pace.speed == IDLE and played.now_ns >= self._pace.until_ns:
            self._emitted = False
            played.run_until(lambda: self._emitted, until)
            if self._emitted:
                self._pace.heard(monotonic())
        else:
            played.run_to(until)
        took_s = monotonic() - begun_s
        self._ran_s += took_s
        wanted = self._step_ns * min(max(_TURN_S / max(took_s, 1e-6), 0.25), 2.0)
        self._step_ns = round(min(max(wanted, _STEP_MIN_NS), _STEP_MAX_NS))

    def _end_forwards(self) -> None:
        """Answer commands that wait for the present virtual time."""
        now_ns = self.played.now_ns
        for until_ns, number in list(self._forwards):
            if now_ns >= until_ns or self.played.ended:
                self._forwards.remove((until_ns, number))
                self._queue_answer(number, self.status())

    def _report_progress(self, now_s: float) -> None:
        since_s, from_ns, _ = self._ratio
        if now_s - since_s >= 1.0:
            reached = (self.played.now_ns - from_ns) / 1e9 / (now_s - since_s) if since_s else 0.0
            self._ratio = (now_s, self.played.now_ns, reached)
        self._tick_s = now_s
        self._queue_frame({"kind": "tick", "picture": self.picture.changes() | self._pace_state()})
        for pid in list(self._copies):
            with suppress(ChildProcessError):
                if os.waitpid(pid, os.WNOHANG) == (0, 0):
                    continue
            self._copies.remove(pid)

    def _pace_state(self) -> dict[str, Any]:
        pace = self._pace
        return {
            "speed": pace.speed,
            "stopped": pace.stopped and self.played.now_ns >= pace.until_ns,
            "reached": round(self._ratio[2], 2),
        }

    # -- what comes and goes -------------------------------------------------------------

    def _emit(self, connection: int, data: bytes | None) -> None:
        """Send an apiserver's data to an external client."""
        self._emitted = True
        if data is None:
            self._queue_frame({"kind": "end", "connection": connection})
        else:
            self._queue_frame({"kind": "data", "connection": connection, "data": data})

    def _queue_frame(self, frame: Frame) -> None:
        self._out += pack(frame)

    def _flush_frames(self) -> None:
        if self._out:
            self._link.sendall(self._out)
            self._out.clear()

    def _receive_commands(self, seconds: float) -> bool:
        """Execute commands, and wait up to ``seconds`` for them; return False at the end."""
        if not self._waiting and select.select([self._link], [], [], seconds)[0]:
            data = self._link.recv(1 << 18)
            if not data:
                return False
            self._waiting += self._frames.feed(data)
        frames, self._waiting = self._waiting, []
        for frame in frames:
            self._handle_frame(frame)
        return True

    def _handle_frame(self, frame: Frame) -> None:
        kind = frame["kind"]
        if kind == "busy":
            self._pace.busy = frame["busy"]
        elif kind in {"open", "data", "end"}:
            self._pace.heard(monotonic())
            self._record_input(kind, frame["connection"], frame.get("data", b""))
        elif kind == "ask":
            try:
                self._execute_command(frame["number"], frame["name"], frame["arguments"])
            except CannotPlay as problem:
                self._queue_answer(frame["number"], error=str(problem))
            except Exception as problem:  # noqa: BLE001 - a question must not end the cluster
                traceback.print_exc()
                self._queue_answer(frame["number"], error=f"{type(problem).__name__}: {problem}")

    def _record_input(
        self, kind: Any, connection: int = 0, data: bytes = b"", text: str = ""
    ) -> None:
        new_input = self.played.take(kind, connection, data, text)
        self._taken += 1
        self._queue_frame({"kind": "input", "input": attrs.astuple(new_input)})

    def _queue_answer(self, number: int, value: Any = None, error: str = "") -> None:
        self._queue_frame({"kind": "answer", "number": number, "value": value, "error": error})

    # -- commands ------------------------------------------------------------------------

    def status(self) -> dict[str, Any]:
        """Return the time, the speed and the leaders."""
        return self.picture.now() | self._pace_state() | {"digest": self.played.digest}

    def _execute_command(self, number: int, name: str, arguments: dict[str, Any]) -> None:
        """Execute a command or query."""
        pace, played = self._pace, self.played
        if played.ended and name in {"forward", "step", "fault"}:
            raise CannotPlay(f"the simulation has ended: {played.ended}: go back in time")
        if name in self.questions:
            self._queue_answer(number, self.questions.answer(name, arguments))
            return
        match name:
            case "forward":
                until_ns = played.now_ns + round(arguments["seconds"] * NANOSECONDS)
                pace.until_ns = max(pace.until_ns, until_ns)
                self._forwards.append((until_ns, number))
                return
            case "step":
                self._queue_answer(number, self._step())
                return
            case "picture":
                self._queue_answer(number, self.picture.whole() | self._pace_state())
                return
        note = self._change_state(name, arguments)
        pace.anchor(monotonic(), played.now_ns)
        self._queue_answer(number, self.status() | ({"note": note} if note else {}))

    def _change_state(self, name: str, arguments: dict[str, Any]) -> str:
        """Change the speed or the state of the cluster; return a note about ignored input."""
        pace, played = self._pace, self.played
        match name:
            case "stop":
                pace.stopped, pace.until_ns = True, 0
                self._forwards = [(0, number) for _, number in self._forwards]  # they end here
                self._start_recording_changes()
            case "go":
                pace.stopped = False
            case "speed":
                pace.speed, pace.stopped = float(arguments["speed"]), False
            case "fault":
                fault = parse_fault(arguments["text"], arguments.get("seconds"))
                self._record_input("fault", text=repr(fault))
                played.run_to(played.now_ns + 1)
                if arguments.get("seconds") is not None and not fault.lasting:
                    return f"--for is ignored, because {fault.kind} has no duration"
            case "rehearse":
                self._rehearse(arguments["name"])
            case "heal":
                self._record_input("heal")
                played.run_to(played.now_ns + 1)
            case "status":
                pass
            case _:
                raise CannotPlay(f"there is no command {name!r}")
        return ""

    def _rehearse(self, name: str) -> None:
        """Start an incident, and run until clients notice it."""
        if self._settings.opening.incident is None:
            raise CannotPlay("this session has no incident: start with `kactors play --incident`")
        self._record_input("incident", text=name)
        self._pace.until_ns = self.played.now_ns + round(AHEAD_S * NANOSECONDS)

    def _step(self) -> dict[str, Any]:
        """Return the changes since the last step, or else run until an object changes.

        Requests to a stopped cluster advance its time, which may cause further changes.
        """
        truth = self.played.environment.truth
        if not self._pace.stopped:
            self._pace.stopped = True
            self._start_recording_changes()
        writes, revision = self._followed
        until_ns = self.played.now_ns + _CHANGE_MAX_NS
        changed = self.played.run_until(lambda: truth.writes > writes, until_ns)
        self._start_recording_changes()
        return self.status() | {"changes": self.history.since(revision) if changed else []}

    def _start_recording_changes(self) -> None:
        """Start to record changes for the next step."""
        truth = self.played.environment.truth
        self._followed = truth.writes, truth.revision

    # -- snapshots --------------------------------------------------------------------------

    def _keep_snapshot(self) -> None:
        """Fork this process as a snapshot."""
        self._ran_s = 0.0
        self._flush_frames()
        sys.stdout.flush()
        sys.stderr.flush()
        gc.freeze()  # a search for garbage would write to every object, and copy all memory
        pid = os.fork()
        if pid:
            self._copies.append(pid)
            return
        try:
            self._wait_as_snapshot()
        except (ConnectionError, FileNotFoundError):
            os._exit(0)

    def _wait_as_snapshot(self) -> None:
        """Wait until the server resumes this snapshot, then return."""
        while True:
            self._link.close()
            self._link = connected(self._socket_path)
            self._frames, self._waiting, self._copies = Frames(), [], []
            now = {"at_ns": self.played.now_ns, "at_s": self.played.now_s, "inputs": self._taken}
            send_frame(self._link, {"kind": "point", "pid": os.getpid(), **now})
            frame = receive_frame(self._link, self._frames, self._waiting)
            if frame is None:
                os._exit(0)
            pid = os.fork()
            if pid:
                self._copies.append(pid)
                self._replay_inputs(frame)
                return

    def _replay_inputs(self, frame: Frame) -> None:
        """Run to the requested time, applying the recorded inputs."""
        self._forwards.clear()
        self._out.clear()
        inputs = [Input(*fields) for fields in frame["inputs"]]
        self.played.replay(inputs, frame["to_ns"])
        self._taken += len(inputs)
        self._out.clear()  # what was answered then was answered
        digest = self.played.digest
        self._record_input("rewind", frame["revision"])
        self._pace = Pace(speed=frame["speed"], stopped=frame["stopped"])
        self._pace.anchor(monotonic(), self.played.now_ns)
        self._start_recording_changes()
        picture = self.picture.whole() | self._pace_state() | {"digest": digest}
        self._queue_frame({"kind": "ready", "picture": picture})
        self._flush_frames()
