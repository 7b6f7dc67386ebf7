"""Imitations and patches have the members and parameters of this Python's originals.

On a new version of Python, these tests list what has to be added.
"""

import asyncio
import inspect
import os
import queue
import threading
import time
import uuid
from inspect import Parameter

import pytest

from kactors.programs import patches
from kactors.programs.loops.host_loop import _HostLoop
from kactors.programs.loops.loop import ProgramLoop
from kactors.programs.network.network_loop import _Selector
from kactors.programs.patches import files, locks, replacing
from kactors.runtime.mocks import without_mocks


def public(owner):
    return [name for name in dir(owner) if not name.startswith("_")]


def parameters(function):
    """Return the parameters; None for those functions in C that do not tell."""
    try:
        return list(inspect.signature(function).parameters.values())
    except TypeError, ValueError:
        return None


def refused_call(original, imitation, *first):
    """Return why the imitation refuses the shortest or the longest call that the original takes."""
    if (declared := parameters(original)) is None:
        return None
    named = [one for one in declared if one.kind not in (one.VAR_POSITIONAL, one.VAR_KEYWORD)]
    required = [one for one in named if one.default is one.empty]
    for given in (required, named):
        for last in (Parameter.POSITIONAL_ONLY, Parameter.POSITIONAL_OR_KEYWORD):
            by_position = [one for one in given if one.kind <= last or one.name == "self"]
            by_name = {one.name: one for one in given if one not in by_position}
            try:
                inspect.signature(imitation).bind(*first, *by_position, **by_name)
            except TypeError as error:
                return f"{original.__qualname__}{inspect.signature(original)}: {error}"
    return None


@pytest.mark.parametrize(
    "imitation", [lambda a: a, lambda a, b: a - b, lambda a, c=0: a - c, lambda a, *, b=0: a - b]
)
def test_a_missing_or_required_or_renamed_parameter_is_found(imitation):
    assert refused_call(lambda a, b=0: a - b, imitation)


@pytest.mark.parametrize(
    ("imitation", "original", "left_out"),
    [
        (ProgramLoop, asyncio.SelectorEventLoop, ""),
        (_HostLoop, asyncio.SelectorEventLoop, ""),
        (_Selector, _Selector.__base__, ""),
        (locks.ProgramLock, type(threading.Lock()), "acquire_lock locked_lock release_lock"),
        (locks._ProgramRLock, type(threading.RLock()), ""),
        (locks._SimpleQueue, type(queue.SimpleQueue()), ""),
    ],
)
def test_a_class_has_the_methods_of_its_original(imitation, original, left_out):
    overridden = [name for name in vars(imitation) if hasattr(original, name) and "__" not in name]
    problems = []
    for name in sorted({*public(original), *overridden} - {*left_out.split()}):
        ours, theirs = getattr(imitation, name, None), getattr(original, name)
        is_abstract = inspect.isfunction(ours) and ours.__code__.co_names == (
            "NotImplementedError",
        )
        if ours is None or is_abstract:
            problems.append(f"{name} is missing")
        elif problem := refused_call(theirs, ours):
            problems.append(problem)
    assert not problems, "\n".join(problems)


@pytest.fixture
def replacements():
    patches.install()
    with without_mocks():
        return [*replacing._basics, *replacing._installed, *files.replacements()]


def test_a_patch_takes_the_arguments_of_its_original(replacements):
    closures = [
        inspect.getclosurevars(function).nonlocals
        for _, name, function in replacements
        if inspect.isfunction(function) and not name.startswith("_")
    ]
    pairs = [(one["original"], one["simulated"]) for one in closures if "simulated" in one]
    assert len(pairs) > 150
    problems = [problem for pair in pairs if (problem := refused_call(*pair, "thread"))]
    assert not problems, "\n".join(problems)


def takes_a_path(name):
    return any(one.name in ("path", "src") for one in parameters(getattr(os, name)) or ())


@pytest.mark.parametrize(
    ("module", "matters", "left_alone"),
    [
        (
            time,
            lambda name: inspect.isroutine(getattr(time, name)),
            "clock_getres get_clock_info pthread_getcpuclockid strptime tzset",
        ),
        # These keep no state, and their random numbers come from patched functions.
        (uuid, lambda name: name.startswith("uuid"), "uuid3 uuid4 uuid5 uuid8"),
        (os, takes_a_path, "fspath"),
    ],
    ids=["time", "uuid", "os"],
)
def test_every_function_that_reaches_the_machine_is_patched(
    replacements, module, matters, left_alone
):
    patched = {name for owner, name, _ in replacements if owner is module}
    assert {*filter(matters, public(module))} - patched - {*left_alone.split()} == set()
