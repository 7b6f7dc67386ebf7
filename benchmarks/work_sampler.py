"""Samples the stack of a live control plane node, and charges its CPU time to kinds of work.

`benchmarks.live_pod` installs a copy as ``sitecustomize``, which writes `RESULT` beside itself.
"""

import atexit
import gc
import json
import signal
import sys
import time  # noqa: TID251 - a benchmark measures the machine, not the simulated world
from collections import defaultdict
from functools import cache
from pathlib import Path
from types import FrameType
from typing import Final

RESULT: Final = "seconds.json"
_PERIOD_SECONDS: Final = 0.002

#: Each kind of work with the beginnings of its files' paths; the first that matches counts. Other
#: code, such as the encoding of values and the runtime, is charged to the work that has called it.
_WORK: Final = {
    "HTTP and TLS": ("transport/",),
    "JSON, and the translation of requests": ("apiserver/http/",),
    "authentication, authorization and flow control": ("apiserver/auth", "apiserver/flow_control/"),
    "the schema, defaults and validation": ("apiserver/handlers/bodies", "api/rest", "api/kinds/"),
    "admission": ("apiserver/admission/",),
    "managed fields": ("apiserver/registry/field_manager",),
    "watch caches": ("apiserver/cache/", "apiserver/handlers/watch"),
    "the rest of the API server's writes": ("apiserver/",),
    "etcd's store and its client": ("etcd/",),
    "Raft, its log, syncs and snapshots": ("raft/", "replication/", "storage/"),
    "messages between actors": ("actors/",),
    "the scheduler": ("scheduler/",),
    "the scheduler's informers, bindings and Events": ("client/",),
}


@cache
def _work_in(file: str) -> str | None:
    path = file.rpartition("/kactors/")[2]
    return next((work for work, beginnings in _WORK.items() if path.startswith(beginnings)), None)


def work_of(frame: FrameType | None) -> str:
    """Return the work of the innermost function that belongs to one."""
    while frame is not None:
        if frame.f_code is _after_collection.__code__:
            return "garbage collection"
        if work := _work_in(frame.f_code.co_filename):
            return work
        frame = frame.f_back
    return "the event loop"


def _after_collection(_phase: str, _details: object) -> None:
    """Do nothing: a sample that is due during a collection is taken here."""


def _start() -> None:
    seconds: defaultdict[str, float] = defaultdict(float)
    sampled_until = 0.0

    def sample(_signal: int, frame: FrameType | None) -> None:
        nonlocal sampled_until
        since, sampled_until = sampled_until, time.thread_time()
        if gc.isenabled():  # not during the imports, whose variation would drown small figures
            seconds[work_of(frame)] += sampled_until - since

    def write() -> None:
        signal.setitimer(signal.ITIMER_PROF, 0)
        sample(signal.SIGPROF, None)  # on a busy machine, the last signal may be long ago
        seconds["other threads: huge pages and syncs"] = time.process_time() - time.thread_time()
        Path(__file__).with_name(RESULT).write_text(json.dumps(seconds), encoding="utf-8")

    gc.callbacks.append(_after_collection)
    atexit.register(write)
    signal.signal(signal.SIGPROF, sample)
    signal.setitimer(signal.ITIMER_PROF, _PERIOD_SECONDS, _PERIOD_SECONDS)


if __name__ == "sitecustomize" and "kactors.cluster.live" in sys.orig_argv:
    _start()
