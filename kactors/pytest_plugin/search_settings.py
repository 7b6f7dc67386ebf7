"""The options of `kactors.console.search_options` for pytest, each with the prefix ``--kactors-``.

pytest has options of its own for the others: ``--junitxml``, and ``--lf`` to resume. An HTML report
is written beside the replay file of every failure.
"""

import os
from argparse import ArgumentTypeError
from functools import partial
from pathlib import Path
from typing import Any, Final, NamedTuple

import pytest

from kactors.console.search_options import (
    ACCEPT,
    ACCEPT_FILE,
    FAULT,
    JOBS,
    MAX_TIME,
    REPLAYS,
    RUNS,
    SEED,
    SearchOption,
)
lazy from kactors.evidence.acceptance import Acceptance, Rule
lazy from kactors.faults import FAULTS
lazy from kactors.faults.names import UnknownFault, choose_faults, name_of

#: The options, with the description of their defaults.
OFFERED: Final = {
    RUNS: "the seeds of the marker, or 20, or as many as --kactors-max-time allows; for each test",
    SEED: "0",
    MAX_TIME: "no limit; for each test",
    FAULT: "all",
    JOBS: "one for each core",
    REPLAYS: ".kactors",
}
#: The other options that only a search reads.
_FURTHER: Final = ("--kactors-replay", "--kactors-keep-going", "--kactors-timing")


def add_search_options(group: pytest.OptionGroup) -> None:
    """Add the options to those of pytest."""
    for option, default in OFFERED.items():
        settings: dict[str, Any] = {"metavar": option.metavar, "type": partial(_parse, option)}
        settings["action"] = "extend" if option is FAULT else "store"
        text = f"{option.help} (default: {default})"
        group.addoption(f"--kactors-{option.name}", help=text, **settings)
    for option in (ACCEPT, ACCEPT_FILE):
        name = f"--kactors-{option.name}"
        group.addoption(name, action="append", default=[], metavar=option.metavar, help=option.help)


def given_search_options(config: pytest.Config) -> list[str]:
    """Return the options for searches that this session was given.

    Those that are only in ``addopts`` are left out: they are the defaults of a project.
    """
    # `pytest.main` also takes paths as arguments.
    typed = {str(word).partition("=")[0] for word in config.invocation_params.args}
    defaults = {word.partition("=")[0] for word in config.getini("addopts")} - typed
    names = [f"--kactors-{option.name}" for option in OFFERED]
    given = []
    for name in (*names, *_FURTHER):
        value = config.getoption(name)
        if value is not None and value is not False and name not in defaults:  # 0 is a seed
            given.append(name)
    return given


def read_acceptance(config: pytest.Config) -> "Acceptance":
    """Return what a session accepts; the options are plain strings, which pytest-xdist can send.

    Raises:
        UsageError: an id is empty, or a file cannot be read.
    """
    files = []
    try:
        for name in config.getoption("--kactors-accept-file"):
            # A name from ``addopts`` has to work from every folder of the project.
            paths = [folder / name for folder in (config.invocation_params.dir, config.rootpath)]
            path = next(filter(Path.exists, paths), paths[0])
            files.append(ACCEPT_FILE.parse(os.path.relpath(path)))
        ids = map(ACCEPT.parse, config.getoption("--kactors-accept"))
        return Acceptance.of((), files).plus(Rule(value, "--kactors-accept") for value in ids)
    except ValueError as problem:
        raise pytest.UsageError(f"--kactors-accept or --kactors-accept-file: {problem}") from None


def _parse(option: SearchOption, text: str) -> Any:
    try:
        value = option.parse(text)
    except ValueError as problem:
        raise ArgumentTypeError(str(problem)) from None
    return str(value) if isinstance(value, Path) else value  # pytest-xdist cannot send a path


class SearchSettings(NamedTuple):
    """The values of the options."""

    runs: int | None
    seed: int
    max_time_s: float | None
    faults: tuple[str, ...]
    jobs: int | None
    replays: Path

    @classmethod
    def of(cls, config: pytest.Config) -> "SearchSettings":
        """Return the settings of a session.

        Raises:
            UsageError: a value is invalid.
        """
        runs, seed, max_time_s, faults, jobs, replays = (
            config.getoption(f"--kactors-{option.name}") for option in OFFERED
        )
        if seed is not None and seed < 0:
            raise pytest.UsageError(
                "--kactors-seed: the seeds of a test begin with 0, so give 0 or more"
            )
        names = _fault_names(faults) if faults else ()
        return cls(runs, seed or 0, max_time_s, names, jobs, Path(replays or ".kactors"))


def _fault_names(given: list[str]) -> tuple[str, ...]:
    """Return the names of the classes of faults that are to be kept."""
    try:
        names = choose_faults(given, [name_of(fault_class) for fault_class in FAULTS], "a test")
    except UnknownFault as problem:
        raise pytest.UsageError(f"--kactors-fault: {problem}") from None
    # Programs always come back after a crash, which makes it a bounce.
    return (*names, "bounce") if "crash" in names else names
