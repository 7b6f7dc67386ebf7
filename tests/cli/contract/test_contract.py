"""Each test is a row of the contract, and each of `COLUMNS` a column.

Real processes are expensive, so a row checks all that one call of a command can show.
"""

import json
import re
import shlex
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import click
import pytest

from kactors.cli.main import main
from tests.cli.contract.columns import (
    COLUMNS,
    INCONCLUSIVE_IF_ACCEPTED,
    WITHOUT_ACCEPT,
    WITHOUT_COLUMN,
    WITHOUT_TIME_LIMIT,
    Column,
)
from tests.cli.contract.project import (
    PYTEST_OPTIONS,
    Ended,
    execute,
    refused_in,
    run_in,
    write_project,
)
from tests.cli.contract.users_code import DATA

#: It prints in Python, to the descriptor, in a subprocess, and when Python exits.
TALKS = "print('one'); os.write(1, b'two'); os.system('echo three'); atexit.register(print, 'four')"
SIGNALS = {stop.name: stop for stop in (signal.SIGINT, signal.SIGTERM)}


def commands(group=main, path="kactors ") -> Iterator[tuple[str, click.Command]]:
    """Yield each command with the beginning of its command lines."""
    context = click.Context(group)
    for name in group.list_commands(context):
        command = group.get_command(context, name)
        if isinstance(command, click.Group):
            yield from commands(command, f"{path}{name} ")
        else:
            yield f"{path}{name} ", command


def has_option(column: Column, option: str) -> bool:
    if column.name == "pytest":
        return option in PYTEST_OPTIONS
    line = "kactors hunt " if column.name == "script" else column.line
    command = next(command for path, command in commands() if line.startswith(path))
    return any(option in parameter.opts for parameter in command.params)


def offered(column: Column, *options: str) -> str:
    """Return those of some options with their values that a command has."""
    return " ".join(option for option in options if has_option(column, option.split()[0]))


def columns(trait="", but=(), usually=()):
    """Parametrize a test with columns; the default run has only those of ``usually``, if given."""
    chosen = [
        pytest.param(
            column, marks=pytest.mark.nightly if usually and column.name not in usually else ()
        )
        for column in COLUMNS
        if trait in column.traits and column.name not in but
    ]
    return pytest.mark.parametrize("column", chosen, ids=lambda column: column.name)


def cells(trait, argument, variants, *, all_for):
    """Parametrize a test with each column and each variant of a row, by the variants' names.

    The default run tries the first variant in all columns, and the others only in ``all_for``.
    """
    cases = [
        pytest.param(
            column,
            value,
            id=f"{name}-{column.name}",
            marks=pytest.mark.nightly if place and column.name not in all_for else (),
        )
        for place, (name, value) in enumerate(variants.items())
        for column in COLUMNS
        if trait in column.traits
    ]
    return pytest.mark.parametrize(("column", argument), cases)


def verdicts_in(part: object) -> Iterator[str]:
    """Yield the verdicts of a command and of its parts, such as the two runs of a comparison."""
    if isinstance(part, dict):
        if "verdict" in part:
            yield part["verdict"]
        # The ranking of policies compares figures, and tests nothing.
        part = [value for key, value in part.items() if key != "ranking"]
    if isinstance(part, list):
        for item in part:
            yield from verdicts_in(item)


def expect_results(column: Column, ended: Ended, document: str, verdict: str) -> None:
    """Assert that the JSON is one document, and that it and the JUnit file have a verdict."""
    if has_option(column, "--json"):
        assert document, ended.err
        result = json.loads(document)
        if "verdict" in column.traits:
            assert result["verdict"] == verdict
            assert result.keys() >= {"inconclusive", "warnings", "notices", "evidence"}
            assert set(verdicts_in(result)) <= {"held", "violated", "inconclusive"}
    if has_option(column, "--junit"):
        assert ended.junit_is_red == (verdict != "held")


def test_every_command_has_a_column_or_a_reason():
    excused = tuple(f"kactors {name} " for names in WITHOUT_COLUMN.values() for name in names)
    paths = [path for path, _ in commands()]

    without = [path for path in paths if not any(one.line.startswith(path) for one in COLUMNS)]

    assert [path for path in without if not path.startswith(excused)] == []
    assert all(any(path.startswith(name) for path in without) for name in excused)


@pytest.mark.parametrize(
    ("option", "exceptions"), [("--max-time", WITHOUT_TIME_LIMIT), ("--accept", WITHOUT_ACCEPT)]
)
def test_commands_with_a_verdict_have_the_shared_options(option, exceptions):
    judging = [column for column in COLUMNS if "verdict" in column.traits]

    assert tuple(one.name for one in judging if not has_option(one, option)) == exceptions


@pytest.mark.slow
@columns("passes")
def test_a_pass_is_one_document_whatever_the_code_prints(tmp_path, column):
    options = offered(column, "--json -", "--junit junit.xml")
    talk = TALKS if "loads" in column.traits else ""

    ended = run_in(tmp_path, column, options, spelling="sub/mine.py", on_import=talk)

    ended.expect(0)
    expect_results(column, ended, ended.out, "held")
    assert not talk or all(word in ended.err for word in ("one", "two", "three", "four"))


@pytest.mark.slow
# A test that passes under pytest has no files of kactors. In the default run, a full disk tries the
# other commands, too, in `test_earlier_files`.
@columns("passes", but=["pytest"], usually=["run", "subject", "check", "trace", "whatif"])
def test_a_result_that_cannot_be_written_is_an_error(tmp_path, column):
    """The other results are still written."""
    options = offered(column, "--json nowhere/r.json", "--junit junit.xml")

    ended = run_in(tmp_path, column, options)

    ended.expect(2)
    assert "Error: cannot write 'nowhere/r.json': No such file or directory" in ended.err
    assert not has_option(column, "--junit") or not ended.junit_is_red


@pytest.mark.slow
@pytest.mark.parametrize(
    ("redirection", "options", "reason"),
    [
        ("> /dev/full", "", "No space left on device"),
        ("> /dev/full", "--json -", "No space left on device"),
        (">&-", "", "Bad file descriptor"),
        (">&-", "--json -", "Bad file descriptor"),
    ],
)
def test_a_full_or_closed_standard_output_is_an_error(tmp_path, redirection, options, reason):
    if "full" in redirection and not Path("/dev/full").exists():
        pytest.skip("needs /dev/full")
    column = next(column for column in COLUMNS if column.name == "subject")
    line = write_project(tmp_path, column, f"{options} --junit junit.xml")
    shell = f"{shlex.quote(sys.executable)} -m {line} {redirection}"

    done = subprocess.run(["sh", "-c", shell], cwd=tmp_path, capture_output=True, check=False)

    ended = Ended(done.returncode, "", done.stderr.decode(), tmp_path)
    ended.expect(2)
    assert ended.err.count(f"Error: cannot write to standard output: {reason}") == 1
    assert not ended.junit_is_red


@pytest.mark.slow
@pytest.mark.parametrize(
    "line",
    ["--help > /dev/full", "--version > /dev/full", "play save --help > /dev/full", "--help >&-"],
)
def test_help_that_cannot_be_printed_is_an_error_of_one_line(line):
    if "full" in line and not Path("/dev/full").exists():
        pytest.skip("needs /dev/full")
    shell = f"{shlex.quote(sys.executable)} -m kactors {line}"

    done = subprocess.run(["sh", "-c", shell], capture_output=True, text=True, check=False)

    assert done.returncode == 2
    assert re.fullmatch(r"Error: cannot write to standard output: .*\n", done.stderr)


@pytest.mark.slow
@columns("fails")
def test_a_failure_can_be_replayed_and_accepted(tmp_path, column):
    """Its id survives moved lines, another folder, and another spelling of the code.

    A report that cannot be written does not hide the failure behind the status 2.
    """
    loads = "loads" in column.traits
    options = offered(column, "--json r.json", "--junit junit.xml", "--replays 'my replays'")
    if column.name == "manifests":  # only the scenarios of `run` have replay files
        options = "--json r.json --junit junit.xml"
    options += " " + offered(column, "--report nowhere/report.html")
    spelling = "my tests/mine.py:Mine" if loads else "mine.py"

    failed = run_in(tmp_path, column, options, spelling=spelling, bug=True)

    failed.expect(1)
    assert ("Error: cannot write 'nowhere/" in failed.err) == has_option(column, "--report")
    if column.name == "pytest":
        document, ids = "", set(re.findall(r"--kactors-accept (\S+)", failed.out))
    else:
        document = (tmp_path / "r.json").read_text()
        ids = {one["id"] for one in json.loads(document)["notices"] if one["kind"] == "finding"}
    expect_results(column, failed, document, "violated")
    assert ids
    assert all(name in failed.out + failed.err for name in ids)
    if "replay" in column.traits:
        expect_replays(failed)
        assert (tmp_path / "my replays/.gitignore").read_text().endswith("\n*\n")

    accepted = run_in(
        tmp_path,
        column,
        " ".join(f"--accept {name}" for name in ids),
        spelling="mine:Mine" if loads else spelling,
        on_import="\n\n",
        bug=True,
    )

    accepted.expect(3 if column.name in INCONCLUSIVE_IF_ACCEPTED else 0)
    assert all(name in accepted.out + accepted.err for name in ids)


def expect_replays(failed: Ended) -> None:
    """Assert that commands to repeat a failure were printed, and that they fail, too."""
    lines = re.findall(r"(?:kactors (?:raft )?replay |pytest .*--kactors-replay\b).*", failed.out)
    assert lines, failed.out
    for line in dict.fromkeys(lines):
        replayed = execute(line, failed.folder)
        replayed.expect(1)
        assert not re.search("(?m)^Error:", replayed.err)


@columns("loads")
@pytest.mark.parametrize(
    ("statement", "spelling"),
    [("raise KeyError", "mine:Mine"), ("sys.exit(0)", "mine.py:Mine")],
    ids=["raises", "exits"],
)
def test_a_failed_import_gives_its_line(tmp_path, column, statement, spelling):
    ended = refused_in(tmp_path, column, on_import=statement, spelling=spelling)

    ended.expect(2)
    assert re.search(r"mine\.py(:|, line )3\b", ended.err), ended.err


@pytest.mark.slow
@cells("calls", "statement", {"exits": "sys.exit(0)", "raises": "raise KeyError"}, all_for=["run"])
def test_a_later_error_gives_its_line(tmp_path, column, statement):
    ended = run_in(tmp_path, column, at_work=statement)

    ended.expect(1, 2, 3)
    assert re.search(r'mine\.py(:|"?, line )4\b', ended.out + ended.err), ended.out + ended.err


@pytest.mark.slow
@columns(but=["pytest"])  # its files are written by pytest itself
def test_no_output_replaces_an_input(tmp_path, column):
    ended = refused_in(tmp_path, column, f"--json {column.reads}")

    ended.expect(2)
    assert "would replace" in ended.err
    assert (tmp_path / column.reads).read_text().endswith(column.code or DATA[column.reads])


@pytest.mark.slow
@cells("stopped", "stop", SIGNALS, all_for=["hunt", "script", "pytest"])
def test_an_interrupt_is_inconclusive_and_leaves_results(tmp_path, column, stop):
    options = offered(column, "--json -", "--junit junit.xml")
    at_work = "pass" if "--resume" in column.long else "wait_for_signal()"

    ended = run_in(tmp_path, column, options, at_work=at_work, long=True, stop=stop)

    ended.expect(3)
    expect_results(column, ended, ended.out, "inconclusive")


@columns("loads", but=[column.name for column in COLUMNS if "verdict" not in column.traits])
def test_an_interrupt_before_the_first_run_leaves_a_verdict(tmp_path, column):
    options = offered(column, "--json -", "--junit junit.xml")

    ended = refused_in(tmp_path, column, options, on_import="raise KeyboardInterrupt")

    ended.expect(3)
    expect_results(column, ended, ended.out, "inconclusive")


@pytest.mark.slow
@columns("stopped", but=WITHOUT_TIME_LIMIT)
def test_a_time_limit_before_the_first_run_is_inconclusive(tmp_path, column):
    options = offered(column, "--max-time 1ms", "--json -", "--junit junit.xml")
    hang = {"on_import" if "loads" in column.traits else "at_work": "time.sleep(999)"}
    if column.name == "maelstrom":  # a node sleeps in virtual time, so its run has to be long
        options += " --time-limit 100000"

    ended = run_in(tmp_path, column, options, long=True, **hang)

    ended.expect(3)
    expect_results(column, ended, ended.out, "inconclusive")
