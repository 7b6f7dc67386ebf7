"""The Pythons of this machine, and generated programs that print their own call stacks."""

import os
import random
import re
import shutil
import subprocess
import sys
from functools import cache
from pathlib import Path

import pytest

_PRELUDE = """\
import asyncio, json, os, threading, traceback

LEDGER = os.open("/var/lib/ledger", os.O_CREAT | os.O_APPEND | os.O_WRONLY)

def stack():
    frames = traceback.extract_stack()[:-1]
    print(json.dumps([[f.filename, f.lineno, f.name] for f in frames]), flush=True)
    return b"."

def in_thread(function):
    thread = threading.Thread(target=function)
    thread.start()
    thread.join()

def in_fork(function):
    if not (child := os.fork()):
        function()
        os._exit(0)
    assert os.waitpid(child, 0)[1] == 0

def finish(coroutine):
    for _ in coroutine.__await__():
        pass

def call0():
    pass
"""
_POINT = "os.write(LEDGER, stack())"
#: The bodies of functions, each with another way to get to NEXT.
_BODIES = (
    "NEXT()",
    "(\n    NEXT\n)(\n    *[]\n)",
    "for _ in range(300):\n    (NEXT if _ == 299 else call0)()",  # Python specializes the call
    "[NEXT() for _ in range(1)]",
    "list(NEXT() for _ in range(1))",
    "sorted([1], key=lambda _: NEXT())",
    (
        "def inner():\n    yield\n    yield NEXT()\n"
        "def outer():\n    yield from inner()\nlist(outer())"
    ),
    (
        "def inner():\n    try:\n        yield\n    finally:\n        NEXT()\n"
        "generator = inner()\nnext(generator)\ngenerator.close()"
    ),
    (
        "async def inner():\n    await asyncio.sleep(0)\n    NEXT()\n"
        "async def outer():\n    await inner()\nfinish(outer())"
    ),
    (
        "async def inner():\n    yield NEXT()\n"
        "async def outer():\n    async for _ in inner():\n        await asyncio.sleep(1)\n"
        "in_thread(lambda: asyncio.run(outer()))"
    ),
    "in_thread(NEXT)",
    "in_fork(NEXT)",
    "try:\n    1 / 0\nexcept ZeroDivisionError:\n    NEXT()",
    "class Body:\n    NEXT()",
    (
        "class Made:\n    def __init__(self, now):\n        now and NEXT()\n"
        "for _ in range(300):\n    Made(_ == 299)"
    ),
    "class Dropped:\n    def __del__(self):\n        NEXT()\nDropped()",
    "def größe():\n    NEXT()\ndef 大小():\n    größe()\ndef 𠀀():\n    大小()\n𠀀()",
    "def down(depth):\n    down(depth - 1) if depth else NEXT()\ndown(40)",
    "exec(compile('\\n' * 70_000 + 'NEXT()', '/home/program/made.py', 'exec'))",
    (
        "for name in 'abc':\n"  # each code object gets the addresses of the last one
        f"    exec(compile('{_POINT}', f'/home/program/{{name}}.py', 'exec'))\nNEXT()"
    ),
    (
        "class Name(str):\n    pass\n"
        "exec(compile('NEXT()', '', 'exec').replace(co_filename=Name('/home/program/name.py')))"
    ),
)


def program_with_stacks(seed: int) -> str:
    """Return a program that prints its stack as JSON before each write to ``/var/lib/ledger``."""
    chance = random.Random(seed)
    bodies = chance.sample(_BODIES, len(_BODIES))
    parts = [_PRELUDE]
    for number, body in enumerate(bodies, 1):
        filler = [
            f"value = {n}" + "\n" * chance.choice((0, 0, 40))
            for n in range(chance.choice((0, 3, 400)))
        ]
        lines = "\n".join([*filler, _POINT, body.replace("NEXT", f"call{number - 1}"), _POINT])
        parts.append(f"def call{number}():\n    " + lines.replace("\n", "\n    "))
    return "\n".join([*parts, f"call{len(bodies)}()\n"])


@cache
def _installed() -> dict[str, Path]:
    """Return an executable for each version, such as ``3.12`` or ``3.14t``."""
    folders = [Path(sys.executable).parent, *map(Path, os.get_exec_path())]
    if pyenv := shutil.which("pyenv"):
        root = subprocess.run([pyenv, "root"], capture_output=True, text=True, check=True).stdout
        folders += sorted(Path(root.strip()).glob("versions/*/bin"))
    found: dict[str, Path] = {}
    for folder in folders:
        for file in sorted(folder.glob("python3.*")) if folder.name != "shims" else ():
            if version := re.fullmatch(r"python(3\.\d+t?)", file.resolve().name):
                found.setdefault(version[1], file.resolve())
    return found


def python(version: str) -> Path:
    """Return the executable of a version of Python; skip the test if there is none."""
    if version not in _installed():
        pytest.skip(f"Python {version} is not installed")
    return _installed()[version]
