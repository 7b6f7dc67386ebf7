"""Checks that a simulation repeats, and finds the line at which it stops doing so.

The verdict rests on what a run shows: its messages, its duration and its results. The traces of the
runs only explain a difference, because a correct program may well visit a set in any order.
"""

import os
import pickle
import subprocess
import sys
import tempfile
from collections.abc import Callable
from importlib import import_module
from importlib.util import module_from_spec, spec_from_file_location
from itertools import takewhile
from pathlib import Path
from typing import Any, Final

from kactors.errors import KactorsError
from kactors.testing.line_trace import Step, TracedRun, trace_run

_LOADING: Final = "KACTORS_LOADING_SIMULATION"
"""An environment variable that is set while a fresh process imports the function's module."""

_ELSEWHERE: Final = (
    "in no traced line of your code: look at what it computes outside of the simulation, at "
    "libraries, and deep within large values"
)
_FURTHER_MAX: Final = 3
_SHOWN_MAX: Final = 200


class NotRepeatable(KactorsError, AssertionError):
    """Two runs of a simulation with the same arguments have differed."""


def check_repeatable(simulate: Callable[..., object], *args: Any, processes: int = 3) -> None:
    """Check that ``simulate(*args)`` does the same here, a second time, and in fresh processes.

    This finds what a simulation cannot prevent: the order of sets, `id` and `hash`, clocks and
    random numbers in C extensions, files, and variables that outlive a run. The messages and the
    duration of each `World` are compared, as well as the results of `World.call` and of
    ``simulate``. An exception of ``simulate`` is raised here if all runs agree.

    Args:
        simulate: a function at the top level of a module, which creates its worlds itself.
        args: its arguments, such as the seed; they must be picklable.
        processes: the number of fresh processes, each with another ``PYTHONHASHSEED``. A single
            one iterates over a set of two strings in the same order in half of the cases.

    Raises:
        NotRepeatable: the runs differ; the message names the first line of your code that does.
        ValueError: a fresh process cannot load the function, or it has created no world.
    """
    if _LOADING in os.environ:  # a script calls this at its top level
        return
    job = _job(simulate, args)
    first, error = trace_run(simulate, pickle.loads(job[-1]))  # noqa: S301 - our own bytes
    if error is None and not first.worlds:
        raise ValueError(f"{simulate.__name__} has created no World: create it in the function")
    second, _ = trace_run(simulate, pickle.loads(job[-1]))  # noqa: S301 - our own bytes
    _compare(first, second, "a second run in this process")
    hash_seeds = [str(number) for number in range(1, processes + 2)]
    for seed in [seed for seed in hash_seeds if seed != os.getenv("PYTHONHASHSEED")][:processes]:
        _compare(first, _run_elsewhere(job, seed), f"a fresh process with PYTHONHASHSEED={seed}")
    if error is not None:
        raise error


def _job(simulate: Any, args: tuple[Any, ...]) -> tuple[str, str, str, bytes]:
    """Return what a fresh process needs to know to call a function."""
    module = sys.modules.get(getattr(simulate, "__module__", ""))
    name, file = getattr(simulate, "__name__", ""), getattr(module, "__file__", None)
    if module is None or file is None or getattr(module, name, None) is not simulate:
        raise ValueError(
            f"a fresh process cannot load {simulate!r}: define a function at the top level of a "
            "file, and pass its arguments after it"
        )
    try:
        arguments = pickle.dumps(args)
    except (pickle.PicklingError, AttributeError, TypeError) as error:
        raise ValueError(
            f"the arguments of {name} cannot be sent to a fresh process ({error}): pass plain "
            "values, such as the seed"
        ) from None
    return module.__name__, file, name, arguments


def _run_elsewhere(job: tuple[Any, ...], hash_seed: str) -> TracedRun:
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder, "run")
        file.write_bytes(pickle.dumps(job))
        start = (  # the path comes first, since -c lets the user's files hide standard modules
            "import sys; sys.path[:], sys.argv[2:] = sys.argv[2:], []\n"
            "import pickle; job = pickle.load(open(sys.argv[1], 'rb'))\n"
            f"from {__name__} import run_job; run_job(sys.argv.pop(), *job)"
        )
        done = subprocess.run(  # noqa: S603 - this interpreter, and our own code
            [sys.executable, "-c", start, str(file), *sys.path],
            env=os.environ | {"PYTHONHASHSEED": hash_seed},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            errors="replace",
            check=False,
        )
        run = pickle.loads(file.read_bytes())  # noqa: S301 - written by our own process
    if not isinstance(run, TracedRun):
        raise ValueError(f"a fresh process could not run {job[2]}:\n{done.stderr[-2000:]}")  # noqa: TRY004 - not a wrong type
    return run


def run_job(result: str, module_name: str, file: str, name: str, arguments: bytes) -> None:
    """Load and trace a function in a fresh process, and write the run to a file."""
    os.environ[_LOADING] = "1"
    try:
        module = import_module(module_name)
    except ModuleNotFoundError:  # pytest can load a file that is not on the path
        module = None
    if module is None or getattr(module, "__file__", None) != file:
        # A script gets another name, so that it skips its main part.
        spec: Any = spec_from_file_location(module_name.replace("__main__", "__script__"), file)
        module = sys.modules[module_name] = sys.modules[spec.name] = module_from_spec(spec)
        spec.loader.exec_module(module)
    del os.environ[_LOADING]
    run, _ = trace_run(getattr(module, name), pickle.loads(arguments))  # noqa: S301 - the parent's
    Path(result).write_bytes(pickle.dumps(run))


def _compare(first: TracedRun, other: TracedRun, where: str) -> None:
    """Raise `NotRepeatable` if two runs have shown something different."""
    for subject in first.shown | other.shown:
        here, there = (run.shown.get(subject, "nothing") for run in (first, other))
        if here != there:
            lines = [f"the first run and {where} differ", *_explain(first.steps, other.steps)]
            raise NotRepeatable("\n".join([*lines, f"{subject}: {_both(here, there)}"]))


def _explain(first: list[Step], other: list[Step]) -> list[str]:
    """Describe the first lines at which two traces differ."""
    found: dict[str, str] = {}
    for index, (here, there) in enumerate(zip(first, other, strict=False)):
        if here.line != there.line:
            fork = first[max(0, index - 1)].place
            found.setdefault(
                fork, f"then one run is at {here.place}\n    the other at {there.place}"
            )
            break
        for name in here.values | there.values:
            mine, theirs = (step.values.get(name, "unchanged") for step in (here, there))
            if mine != theirs:
                found.setdefault(here.place, f"{name}: {_both(mine, theirs)}")
        if len(found) > _FURTHER_MAX:
            break
    else:
        shorter = min(first, other, key=len)
        if shorter and len(first) != len(other):
            found.setdefault(shorter[-1].place, "only one of the runs goes on from there")
    if not found:
        return [_ELSEWHERE]
    return [
        f"{'and at' if number else 'first at'} {place}\n    {how}"
        for number, (place, how) in enumerate(found.items())
    ]


def _both(here: str, there: str) -> str:
    """Return two texts, shortened around their first difference."""
    common = sum(takewhile(bool, map(str.__eq__, here, there, strict=False)))
    start = max(0, common - _SHOWN_MAX // 2)
    return " against ".join(
        f"{'...' if start else ''}{text[start : start + _SHOWN_MAX]}" for text in (here, there)
    )
