"""The process of ``kactors play`` that simulates the cluster, and forks snapshots of itself.

Theory of operation
===================

A session has two main processes. The server (`kactors.play.server`) talks to kubectl, the web page
and commands. This one runs the `PlayedCluster`. They exchange *frames* over a Unix socket: dicts
with a ``kind``.

- The server sends ``open``, ``data`` and ``end`` for the connections of clients, ``ask`` for a
  command, and ``busy`` to say whether a client is computing.
- This process sends ``data`` and ``end`` for clients, an ``answer`` for each ``ask``, and a regular
  ``tick`` with the changes of the *picture*, which is the state that the web page shows. It reports
  each *input* that changes the simulation (client data, a fault) as ``input``, for the server to
  keep. ``world``, ``starting``, ``ready`` and ``failed`` report its start.

One loop handles the server's frames, runs the simulation for some milliseconds, and sends frames.
`Pace` decides how far virtual time may advance, given the real time and the user's speed.

A *snapshot* is a waiting fork of this process, which announces itself with a ``point`` frame. To go
back in time, the server kills the simulation, wakes the last snapshot before that time, and sends
it the inputs since then. The snapshot first forks another one in its place, then replays the inputs
up to the requested time, and is the simulation from then on.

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

from kactors.apiserver.authentication.tokens import TokenAuthority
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

#: The real seconds that one turn of the loop should take, so that clients get quick answers.
_TURN_S: Final = 0.012
#: The bounds of the virtual time that one turn simulates.
_STEP_MIN_NS: Final = 100_000
_STEP_MAX_NS: Final = NANOSECONDS
#: The real seconds between two ``tick`` frames.
_TICK_S: Final = 0.2
#: The real seconds to wait for frames while time is stopped, and while it is ahead of its pace.
_STOPPED_WAIT_S: Final = 0.1
_AHEAD_WAIT_S: Final = 0.01
#: A snapshot is made after this many real seconds of simulating, which bounds the work of a replay.
_SNAPSHOT_S: Final = 5.0
#: The command ``step`` waits at most this virtual time for an object to change.
_CHANGE_MAX_NS: Final = 600 * NANOSECONDS
_READ_BYTES: Final = 1 << 18


@attrs.frozen
class WorldSettings:
    """The settings with which the simulation starts.

    Attributes:
        opening: the scenario to play, with its training incident if there is one.
        seed: the seed of all random choices.
        speed: virtual seconds per real second, or `IDLE`, with which time advances only while all
            clients wait.
        stopped: whether time is stopped at first.
        authority: signs the cluster's tokens. They open a real port, so its key is new in each
            session. It exists only in the memory of the server, the simulation and its snapshots.
    """

    opening: Opening
    seed: int = 0
    speed: float = 1.0
    stopped: bool = False
    authority: TokenAuthority = attrs.field(factory=TokenAuthority.generate, init=False)


def run_world(socket_path: Path, settings: WorldSettings) -> None:
    """Simulate a cluster for the server at a Unix socket, until the server ends."""
    leave_signals_to_parent()
    with suppress(BrokenPipeError, ConnectionError):
        _World(socket_path, settings).run()


class _World:
    """The main loop of the simulation process."""

    def __init__(self, socket_path: Path, settings: WorldSettings) -> None:
        self._socket_path = socket_path
        self._settings = settings
        self._link = connected(socket_path)
        self._frames = Frames()  # decodes the bytes from the server
        self._waiting: list[Frame] = []  # frames that were received, but not handled yet
        self._out = bytearray()  # encoded frames that were not sent yet
        self._pace = Pace(speed=settings.speed, stopped=settings.stopped)
        self._input_count = 0  # the number of inputs so far
        self._step_ns = _STEP_MIN_NS  # the virtual time that the next turn simulates
        self._ran_s = 0.0  # the real time spent on simulating since the last snapshot
        self._tick_s = 0.0  # the real time of the last tick
        # The speed that is really reached, and the real and the virtual time since which the next
        # value is being measured.
        self._reached_speed = 0.0
        self._measured_since_s = 0.0
        self._measured_since_ns = 0
        self._emitted = False  # whether a client has been sent anything in this turn
        # The number of writes to etcd, and its revision, up to which ``step`` has shown changes.
        self._shown_writes = 0
        self._shown_revision = 0
        self._snapshot_pids: list[int] = []  # the snapshots that this process has forked
        # The unanswered ``forward`` commands: the virtual time to reach, and the command's number.
        self._forwards: list[tuple[int, int]] = []
        self.played = PlayedCluster(
            settings.opening.scenario,
            settings.seed,
            self._emit,
            self._report_start,
            settings.authority,
        )
        self.picture = Picture(self.played)
        environment = self.played.environment
        self.history = ChangeHistory(environment.clock, environment.records)
        self.played.environment.truth.on_change.append(self.history.add)
        self.questions = Questions(self.played, self.history, settings.opening)

    def run(self) -> None:
        """Start the cluster, and carry out the server's commands until it ends."""
        send_frame(self._link, {"kind": "world", "pid": os.getpid()})
        ahead_s = self._settings.opening.ahead_s  # virtual time to run before the session opens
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
            self._mark_changes_shown()
            gc.collect()
            # A snapshot that is woken returns from this call, too. It has inputs by then, and so
            # does not start the incident again.
            self._keep_snapshot()
            if (incident := self._settings.opening.incident) is not None and not self._input_count:
                self._rehearse(incident.name)
            while self._turn():
                pass
            os._exit(0)  # an orderly shutdown of a large cluster is slow, and nothing needs it

    def _report_start(self, environment: RunEnvironment) -> bool:
        """Report the progress of the start; return False, so that it is not aborted."""
        if not environment.is_up:
            view = environment.timeline.samples[-1]
            # The pods are counted by phase, and those that are ready once more.
            ready = view.pods.get("Ready", 0)
            pods = sum(view.pods.values()) - ready
            text = f"{view.nodes_ready} nodes and {ready} of {pods} pods ready"
            send_frame(self._link, {"kind": "starting", "text": text})
        return False

    # -- the loop ------------------------------------------------------------------------

    def _turn(self) -> bool:
        """Execute commands, simulate a moment, and send messages; return False at the end."""
        played, pace = self.played, self._pace
        now_s = monotonic()
        goal_ns = pace.goal_ns(
            now_s, played.now_ns, waits=played.waits(), connections=played.connections
        )
        should_advance = goal_ns > played.now_ns and not played.ended
        if should_advance:
            wait_s = 0.0
        elif pace.stopped:
            wait_s = _STOPPED_WAIT_S
        else:
            wait_s = _AHEAD_WAIT_S
        if not self._receive_commands(wait_s):
            return False
        if should_advance:
            self._advance_towards(goal_ns)
        self._end_forwards()
        if now_s - self._tick_s >= _TICK_S:
            self._report_progress(now_s)
        self._flush_frames()
        if self._ran_s >= _SNAPSHOT_S:
            self._keep_snapshot()
        return True

    def _advance_towards(self, goal_ns: int) -> None:
        """Simulate one step towards a virtual time, and adapt the size of the next step."""
        played = self.played
        begun_s = monotonic()
        until = min(goal_ns, played.now_ns + self._step_ns)
        if self._pace.speed == IDLE and played.now_ns >= self._pace.until_ns:
            # Time passes only while all clients wait, so it stops as soon as one gets data.
            self._emitted = False
            played.run_until(lambda: self._emitted, until)
            if self._emitted:
                self._pace.heard(monotonic())
        else:
            played.run_to(until)
        took_s = monotonic() - begun_s
        self._ran_s += took_s
        # The next step should take `_TURN_S`. One unusual turn must not change its size too much.
        factor = _TURN_S / max(took_s, 1e-6)
        factor = min(max(factor, 0.25), 2.0)
        self._step_ns = round(min(max(self._step_ns * factor, _STEP_MIN_NS), _STEP_MAX_NS))

    def _end_forwards(self) -> None:
        """Answer the ``forward`` commands whose virtual time has been reached."""
        now_ns = self.played.now_ns
        for until_ns, number in list(self._forwards):
            if now_ns >= until_ns or self.played.ended:
                self._forwards.remove((until_ns, number))
                self._queue_answer(number, self.status())

    def _report_progress(self, now_s: float) -> None:
        """Send a tick, and measure the speed about once a second."""
        elapsed_s = now_s - self._measured_since_s
        if elapsed_s >= 1.0:
            if self._measured_since_s:  # otherwise this is the first tick
                virtual_s = (self.played.now_ns - self._measured_since_ns) / NANOSECONDS
                self._reached_speed = virtual_s / elapsed_s
            self._measured_since_s, self._measured_since_ns = now_s, self.played.now_ns
        self._tick_s = now_s
        self._queue_frame({"kind": "tick", "picture": self.picture.changes() | self._pace_state()})
        self._reap_snapshots()

    def _reap_snapshots(self) -> None:
        """Collect the snapshots that have exited, which would otherwise stay as zombies."""
        for pid in list(self._snapshot_pids):
            with suppress(ChildProcessError):
                if os.waitpid(pid, os.WNOHANG) == (0, 0):
                    continue  # it is still alive
            self._snapshot_pids.remove(pid)

    def _pace_state(self) -> dict[str, Any]:
        pace = self._pace
        return {
            "speed": pace.speed,
            "stopped": pace.stopped and self.played.now_ns >= pace.until_ns,
            "reached": round(self._reached_speed, 2),
        }

    # -- what comes and goes -------------------------------------------------------------

    def _emit(self, connection: int, data: bytes | None) -> None:
        """Send an API server's data to an external client; None closes the connection."""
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
            data = self._link.recv(_READ_BYTES)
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
        """Apply an input to the cluster, and send it to the server, which keeps it for replays."""
        new_input = self.played.take(kind, connection, data, text)
        self._input_count += 1
        self._queue_frame({"kind": "input", "input": attrs.astuple(new_input)})

    def _queue_answer(self, number: int, value: Any = None, error: str = "") -> None:
        self._queue_frame({"kind": "answer", "number": number, "value": value, "error": error})

    # -- commands ------------------------------------------------------------------------

    def status(self) -> dict[str, Any]:
        """Return the time, the speed and the leaders."""
        return self.picture.now() | self._pace_state() | {"digest": self.played.digest}

    def _execute_command(self, number: int, name: str, arguments: dict[str, Any]) -> None:
        """Execute a command or a query, and answer it under its number."""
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
                self._forwards.append((until_ns, number))  # `_end_forwards` answers it later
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
                # With the time 0, the ``forward`` commands are answered in this turn.
                self._forwards = [(0, number) for _, number in self._forwards]
                self._mark_changes_shown()
            case "go":
                pace.stopped = False
            case "speed":
                pace.speed, pace.stopped = float(arguments["speed"]), False
            case "fault":
                fault = parse_fault(arguments["text"], arguments.get("seconds"))
                self._record_input("fault", text=repr(fault))
                played.run_to(played.now_ns + 1)  # so that the answer shows the fault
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
                raise CannotPlay(f"there is no command {name!r}: see `kactors play --help`")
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
            self._mark_changes_shown()
        writes, revision = self._shown_writes, self._shown_revision
        until_ns = self.played.now_ns + _CHANGE_MAX_NS
        changed = self.played.run_until(lambda: truth.writes > writes, until_ns)
        self._mark_changes_shown()
        return self.status() | {"changes": self.history.since(revision) if changed else []}

    def _mark_changes_shown(self) -> None:
        """Let the next ``step`` show only the changes from now on."""
        truth = self.played.environment.truth
        self._shown_writes, self._shown_revision = truth.writes, truth.revision

    # -- snapshots --------------------------------------------------------------------------

    def _keep_snapshot(self) -> None:
        """Fork a snapshot; return at once in the parent, and in the fork when that is woken."""
        self._ran_s = 0.0
        # The fork would inherit buffered output, and send it a second time.
        self._flush_frames()
        sys.stdout.flush()
        sys.stderr.flush()
        # A garbage collection writes to every object, so the processes would share no memory.
        gc.freeze()
        pid = os.fork()
        if pid:
            self._snapshot_pids.append(pid)
            return
        try:
            self._wait_as_snapshot()
        except ConnectionError, FileNotFoundError:
            os._exit(0)

    def _wait_as_snapshot(self) -> None:
        """Wait until the server resumes this snapshot, then return."""
        while True:
            self._link.close()
            self._link = connected(self._socket_path)
            self._frames, self._waiting, self._snapshot_pids = Frames(), [], []
            now = {
                "at_ns": self.played.now_ns,
                "at_s": self.played.now_s,
                "inputs": self._input_count,
            }
            send_frame(self._link, {"kind": "point", "pid": os.getpid(), **now})
            frame = receive_frame(self._link, self._frames, self._waiting)
            if frame is None:
                os._exit(0)
            # The parent becomes the simulation, since the server knows its process id. The child
            # goes round the loop, and takes its place as the snapshot.
            pid = os.fork()
            if pid:
                self._snapshot_pids.append(pid)
                self._replay_inputs(frame)
                return

    def _replay_inputs(self, frame: Frame) -> None:
        """Run to the requested time, applying the recorded inputs."""
        self._forwards.clear()
        self._out.clear()
        inputs = [Input(*fields) for fields in frame["inputs"]]
        self.played.replay(inputs, frame["to_ns"])
        self._input_count += len(inputs)
        self._out.clear()  # clients got these responses the first time
        digest = self.played.digest
        # This input uses its field for a connection to carry the last revision of the abandoned
        # future, which etcd then skips.
        self._record_input("rewind", frame["revision"])
        self._pace = Pace(speed=frame["speed"], stopped=frame["stopped"])
        self._pace.anchor(monotonic(), self.played.now_ns)
        self._mark_changes_shown()
        picture = self.picture.whole() | self._pace_state() | {"digest": digest}
        self._queue_frame({"kind": "ready", "picture": picture})
        self._flush_frames()
