"""Sessions with the unmodified `etcdctl`: what is typed, and what it answers.

A session is a text of blocks: ``$ command``, its output, and its exit status in brackets. What
differs from run to run (names of members, times, sizes, hashes) is replaced by words, so that
sessions with two servers can be compared.
"""

import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

from tests.etcd.processes import held_port

INSTALLED = shutil.which("etcdctl") is not None
WHY_NOT = "needs etcdctl: apt-get install etcd-client"

_SAME = (
    (r"127\.0\.0\.1:\d+", "PLACE"),
    (r'\{"level":.*?\}\n', ""),
    (r"\b[0-9a-f]{11,16}\b", "ID"),
    # One in 256 of our IDs is this short. A number of that length would be a hash.
    (r"\b(?=\d*[a-f])[0-9a-f]{9,10}\b", "ID"),
    (r"/[0-9a-f]{11,16}\b", "/ID"),
    (r"\b\d{13,20}\b", "ID"),
    (r" +ID\b", " ID"),
    (r"took = [\w.µ]+", "took = TIME"),
    (r"remaining\(\d+s\)", "remaining(TIME)"),
    (r", \d+\.\d+\.\d+, [\d.]+ [kMG]?B, (true|false), (true|false), \d+, \d+, \d+, ", ", STATUS"),
    (r"(PLACE), \d+\n", r"\1, HASH\n"),
    (r"\b[0-9a-f]{6,8}, (\d+), \d+, [\d.]+ [kMG]?B", r"HASH, \1, KEYS, SIZE"),
    (r"http://\w+@PLACE", "http://PLACE"),
    (r"\b(default|m1)\b", "NAME"),
    (r"(?m)^(ID), (started|unstarted)", r"\1, \2"),
)


def commands(session: str) -> list[str]:
    """Return what was typed in a session."""
    return [line[2:] for line in session.splitlines() if line.startswith("$ ")]


def blocks(session: str) -> dict[str, str]:
    """Return the answers of a session, by number and command."""
    found: dict[str, str] = {}
    for number, block in enumerate(re.split(r"(?m)^\$ ", session)[1:], 1):
        command, _, answer = block.partition("\n")
        found[f"{number}. {command}"] = answer
    return found


def run_session(endpoint: str, typed: list[str], directory: Path) -> str:
    """Type commands, one after the other, and return the session.

    Nobody listens at ``$PORT1`` to ``$PORT3``. A fixed number could be the port of a member.
    """
    with held_port() as first, held_port() as second, held_port() as third:
        ports = [held.getsockname()[1] for held in (first, second, third)]
        return "".join(_run(endpoint, typed, directory, ports))


def _run(endpoint: str, typed: list[str], directory: Path, ports: list[int]) -> Iterator[str]:
    environment = {**os.environ, "ETCDCTL_API": "3", "ETCDCTL_ENDPOINTS": endpoint}
    environment |= {"D": str(directory), "LEASE": "", "LEARNER": ""}
    environment |= {f"PORT{number}": str(port) for number, port in enumerate(ports, 1)}
    environment |= {"ETCDCTL_DIAL_TIMEOUT": "60s", "ETCDCTL_COMMAND_TIMEOUT": "60s"}
    for command in typed:
        done = subprocess.run(
            ["bash", "-c", command],
            env=environment,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=200,
            check=False,
        )
        granted = re.search(r"lease (\w+) granted with TTL\(60s\)\n", done.stdout)
        if granted:
            environment["LEASE"] = granted[1]
        added = re.search(r"Member +(\w+) added", done.stdout)
        if added:
            environment["LEARNER"] = added[1]
        text = done.stdout.replace(str(directory), "DIRECTORY")
        for pattern, word in _SAME:
            text = re.sub(pattern, word, text)
        text = re.sub(r'(?<=CLUSTER=").*(?=")', lambda it: ",".join(sorted(it[0].split(","))), text)
        yield f"$ {command}\n{text}[{done.returncode}]\n"
