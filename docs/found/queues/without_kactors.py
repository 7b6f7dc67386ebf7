"""Show a bug of a job queue with real processes, and without kactors.

    python without_kactors.py celery

This starts a Redis that syncs each write, and the library's own worker. They talk through a proxy
on the loopback interface, which causes one fault. The script sends a job, waits for two minutes,
and then sends a second job. With ``--no-fault``, both jobs run. The exit status is 1 if the first
job has not run in time.
"""

import argparse
import contextlib
import importlib
import os
import select
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path
from typing import NamedTuple


class Case(NamedTuple):
    """An application, and the fault that shows the bug of its library."""

    module_name: str
    #: The proxy resets a connection in place of the first "request" to Redis, or the first "answer"
    #: from it, that contains the job. With None, Redis loses power before the job is sent.
    reset_at: str | None


CASES = {
    "celery": Case("on_celery", reset_at="answer"),
    "celery-power-failure": Case("on_celery", reset_at=None),
    "dramatiq": Case("on_dramatiq", reset_at="answer"),
    "taskiq": Case("on_taskiq", reset_at="answer"),
    "arq": Case("on_arq", reset_at="request"),
}
JOB_NAME = b"slow_job"
#: The seconds that a job may take. Celery looks for unfinished tasks every 100 seconds.
PATIENCE = 120
STARTUP_SECONDS = 20


class Proxy:
    """A TCP proxy in front of Redis, which can reset a connection or imitate a rebooted host."""

    def __init__(self, redis_socket):
        """Listen at a free port, and forward to the Unix socket at this path."""
        self.redis_socket = redis_socket
        self.listener = socket.create_server(("127.0.0.1", 0))
        #: The `Case.reset_at` of a reset that is still to come.
        self.reset_at = None
        #: The number of power failures. A connection from before the latest one is dead.
        self.boots = 0
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self):
        while True:
            client, _ = self.listener.accept()
            threading.Thread(target=self._serve, args=(client,), daemon=True).start()

    def _serve(self, client):
        with client, socket.socket(socket.AF_UNIX) as server, contextlib.suppress(OSError):
            server.connect(self.redis_socket)
            if self._forward(client, server):
                # Closing a socket that lingers for no time sends a reset.
                client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))

    def _forward(self, client, server):
        """Pass data on until the connection ends, and return whether it must be reset."""
        boot = self.boots
        routes = {client: ("request", server), server: ("answer", client)}
        while True:
            source = select.select([client, server], [], [])[0][0]
            if self.boots != boot:
                # A rebooted host says nothing, and answers the next data with a reset.
                client.recv(1)
                return True
            data = source.recv(65536)
            if not data:
                return False
            direction, destination = routes[source]
            if direction == self.reset_at and JOB_NAME in data:
                self.reset_at = None
                print(f"The proxy resets a connection in place of the {direction} with the job.")
                return True
            destination.sendall(data)


class Process:
    """A command whose output goes to a file, and which can be killed with all its children."""

    def __init__(self, words, log):
        """Start the command."""
        self.words = words
        self.log = log
        self.start()

    def start(self):
        """Start the command again."""
        with self.log.open("a") as output:
            self.child = subprocess.Popen(  # noqa: S603 - the commands are those of this folder
                self.words,
                cwd=Path(__file__).parent,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )

    def kill(self):
        """Send SIGKILL to the command and its children."""
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.child.pid, signal.SIGKILL)
        self.child.wait()


def has_run(worker, number, seconds):
    """Wait until the worker has finished this job; restart it if it exits, as a supervisor does."""
    deadline = time.monotonic() + seconds
    while f"job {number} is done" not in worker.log.read_text():
        if time.monotonic() > deadline:
            return False
        if worker.child.poll() is not None:
            print("The worker has exited, and is started again.")
            worker.start()
        time.sleep(1)
    return True


def print_keys(redis_socket):
    """Show the keys that Redis has, without going through the proxy."""
    words = ["redis-cli", "-s", redis_socket, "keys", "*"]
    keys = subprocess.check_output(words, text=True)  # noqa: S603 - the command is fixed
    print("Keys in Redis:", *sorted(keys.split()))


def run_case(case, with_fault, folder, cleanup):
    """Send two jobs, the first with the fault of this case, and return whether that one ran."""
    redis_socket = str(folder / "redis.sock")
    options = ["--port", "0", "--unixsocket", redis_socket, "--dir", str(folder)]
    durability = ["--appendonly", "yes", "--appendfsync", "always"]
    redis = Process(["redis-server", *options, *durability], folder / "redis.log")
    cleanup.callback(redis.kill)
    proxy = Proxy(redis_socket)
    os.environ["REDIS_URL"] = f"redis://127.0.0.1:{proxy.listener.getsockname()[1]}"
    application = importlib.import_module(case.module_name)
    time.sleep(2)
    worker = Process(application.WORKER.split(), folder / "worker.log")
    cleanup.callback(worker.kill)
    time.sleep(STARTUP_SECONDS)

    if with_fault and case.reset_at:
        proxy.reset_at = case.reset_at
    elif with_fault:
        print("Redis loses power, and starts again.")
        proxy.boots += 1
        redis.kill()
        redis.start()
        time.sleep(2)
    application.send(1)
    print_keys(redis_socket)
    is_in_time = has_run(worker, 1, PATIENCE)
    print(f"Job 1 has run within {PATIENCE} seconds: {is_in_time}")
    print_keys(redis_socket)

    application.send(2)
    print(f"Job 2 has run: {has_run(worker, 2, PATIENCE)}")
    print(f"Job 1 has run after job 2: {has_run(worker, 1, 5)}")
    return is_in_time


def main():
    """Run the case that the command line names."""
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("case", choices=CASES)
    parser.add_argument("--no-fault", action="store_true", help="leave the fault out")
    arguments = parser.parse_args()
    case = CASES[arguments.case]
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as cleanup:
        is_in_time = run_case(case, not arguments.no_fault, Path(folder), cleanup)
    sys.exit(0 if is_in_time else 1)


if __name__ == "__main__":
    main()
