"""Runs jobs in worker processes; a killed worker only affects its own jobs."""

from __future__ import annotations

import multiprocessing
import os
import signal
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from contextlib import closing
from functools import partial
from multiprocessing.connection import Connection, wait
from multiprocessing.process import BaseProcess
from multiprocessing.util import register_after_fork
from typing import Any
lazy from multiprocessing import forkserver, resource_tracker

import attrs

from kactors.interpreter.preloading import import_all
from kactors.search.dask_workers import DaskWorkers, Workers
from kactors.system import platforms
from kactors.system.signals import uninterrupted
lazy from kactors.forks.forked_process import (
    Death,
    PipeClosed,
    death_of,
    end_with_parent,
    leave_signals_to_parent,
    receive,
    send,
)
lazy from kactors.forks.stack_probe import OnUnfinished, StackProbe


@attrs.frozen
class JobResult[T]:
    """The result of one job.

    Attributes:
        number: its place among all jobs.
        result: the result; ``None`` if the process died.
        death: why its process died, in words; empty if it did not.
    """

    number: int
    result: T | None
    death: str = ""


@attrs.define(eq=False)
class _Worker:
    """A worker process, with the numbers of its unfinished jobs.

    Its process ends at the latest when ``held`` is closed.
    """

    process: BaseProcess
    held: Connection
    numbers: range


def run_series[T](
    function: Callable[..., Iterable[T | Death]],
    series: Iterable[tuple[tuple[Any, ...], int]],
    processes: Workers,
    preload: Sequence[str] = (),
    on_unfinished: OnUnfinished = lambda _number, _place: None,
    forks: bool = False,
) -> Generator[JobResult[T]]:
    """Run series of jobs, each series in a process of its own; yield each result when it is known.

    If a process dies, its remaining jobs fail as well. When the caller stops asking (closes the
    iterator, or is interrupted), all that still run are ended; so they are when this process ends,
    even by SIGKILL.

    Args:
        function: yields a result for each job of a series, in order.
        series: the arguments and the number of jobs of each series.
        processes: the maximum number of processes, or other workers to use.
        preload: the modules to import in all workers; only the first call has an effect.
        on_unfinished: called for each job that runs on this machine when the caller stops asking.
        forks: whether local workers are forks of this process, so that only results are pickled.

    Raises:
        Exception: the exception of ``function``, with a note of its traceback.
    """
    if isinstance(processes, DaskWorkers):
        yield from _run_on_remote_workers(function, series, processes, preload)
        return
    context: Any = multiprocessing.get_context("fork" if forks else "forkserver")
    import_all(preload if forks else ())
    waiting, probe = iter(series), StackProbe()
    running: dict[Connection, _Worker] = {}
    begun = 0
    try:
        while True:
            while len(running) < processes and (following := next(waiting, None)) is not None:
                arguments, size = following
                parent_end, child_end = context.Pipe(duplex=False)
                silent, held = context.Pipe(duplex=False)
                process = context.Process(
                    target=_work, args=(child_end, silent, probe, function, arguments)
                )
                register_after_fork(held, Connection.close)  # only this process may hold it
                with uninterrupted(), child_end, silent, platforms.forking():
                    if not forks:
                        _ensure_fork_server(preload)
                    process.start()
                    running[parent_end] = _Worker(process, held, range(begun, begun + size))
                begun += size
            if not running:
                return
            for pipe in wait(list(running)):
                assert isinstance(pipe, Connection), f"{pipe} is not ours"
                worker = running[pipe]
                yield from _collect_results(pipe, worker)
                if not worker.numbers:
                    del running[pipe]
                    _kill_worker(pipe, worker)
    finally:
        try:
            for worker in running.values():
                for number in worker.numbers[:1]:
                    on_unfinished(number, partial(probe.place, worker.process.pid))
        finally:
            with uninterrupted(), closing(probe):
                for pipe, worker in running.items():
                    _kill_worker(pipe, worker)


def _ensure_fork_server(preload: Sequence[str]) -> None:
    """Start the server with Ctrl-C blocked, or it and new workers would print its traceback."""
    forkserver.set_forkserver_preload([*preload, "kactors.interpreter.preloaded"])
    resource_tracker.ensure_running()  # first, because its start unblocks the signal
    mask = signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGINT])
    try:
        forkserver.ensure_running()
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)


def _run_on_remote_workers[T](
    function: Callable[..., Iterable[T | Death]],
    series: Iterable[tuple[tuple[Any, ...], int]],
    workers: DaskWorkers,
    preload: Sequence[str],
) -> Iterator[JobResult[T]]:
    with closing(workers.run_series(function, series, preload)) as outcomes:
        for first, size, batch in outcomes:
            if isinstance(batch, str):
                yield from (JobResult(number, None, batch) for number in range(first, first + size))
            else:
                yield from (attrs.evolve(done, number=first + done.number) for done in batch)


def _work(
    pipe: Connection,
    silent: Connection,
    probe: StackProbe,
    function: Callable[..., Any],
    arguments: tuple[Any, ...],
) -> None:
    """Execute one series; runs in the worker."""
    os.setpgrp()  # with the copies that it makes of itself, so that they end with it
    end_with_parent(silent.fileno(), group=True)
    leave_signals_to_parent()
    probe.install()
    register_after_fork(pipe, Connection.close)  # or copies would hide this process's death
    send(pipe, partial(function, *arguments))


def _collect_results(pipe: Connection, worker: _Worker) -> Iterator[JobResult[Any]]:
    """Yield one result; if the worker has died, yield a `Death` for each remaining job."""
    numbers = worker.numbers
    try:
        result = receive(pipe)
    except PipeClosed:
        worker.numbers = range(0)
        worker.process.join()
        why = death_of(worker.process.exitcode)
        yield from (JobResult(number, None, why) for number in numbers)
        return
    worker.numbers = numbers[1:]
    if isinstance(result, Death):
        yield JobResult(numbers[0], None, result.why)
    else:
        yield JobResult(numbers[0], result)


def _kill_worker(pipe: Connection, worker: _Worker) -> None:
    """Kill a worker and its copies, if they are still running."""
    process = worker.process
    with worker.held:
        if worker.numbers:
            process.kill()  # first, or it could print the traceback of a broken pipe
        pipe.close()
        process.join()
    if process.exitcode and process.pid is not None:
        platforms.signal_group(process.pid, signal.SIGKILL)
