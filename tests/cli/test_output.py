"""Files that commands write."""

import os
import re
import resource
import signal
import subprocess
from pathlib import Path
from typing import IO

import click
import pytest
from click.testing import CliRunner
from hypothesis import given
from hypothesis import strategies as st

import kactors
from kactors.cli.common.frame import framed
from kactors.cli.common.options import DURATION, json_option
from kactors.cli.common.output import echo
from kactors.cli.common.shared_options import report_option
from kactors.cli.main import main
from kactors.console.safe_output import (
    PRIVATE,
    NewFile,
    append_line,
    is_stdout,
    replace_file,
    replace_files,
    write_json,
    write_text,
)
from kactors.console.terminal_text import shell_command
from kactors.forks.forked_process import Death, in_copy


@framed
@click.command()
@click.argument("end")
@json_option
@report_option
@click.pass_context
def work(context: click.Context, end: str, json_file: IO[str] | None, report: IO[str]) -> None:
    """Write a result and a report, and end in some way."""
    if end == "early":
        raise ValueError
    if end == "broken":
        context.exit(2)
    if end == "interrupted":
        raise KeyboardInterrupt
    write_json({"end": end}, json_file)
    if end == "late":
        raise ValueError
    write_text("<p>half and half</p>", report)
    if not is_stdout(json_file):
        echo("text")
    context.exit(1 if end == "violated" else 0)


@pytest.mark.parametrize(
    ("end", "json_text", "page"),
    [
        ("well", '{\n  "end": "well"\n}\n', "<p>half and half</p>"),
        ("violated", '{\n  "end": "violated"\n}\n', "<p>half and half</p>"),
        ("interrupted", "earlier", "earlier"),
        ("early", "earlier", "earlier"),
        ("broken", "earlier", "earlier"),
        ("late", '{\n  "end": "late"\n}\n', "earlier"),
    ],
)
def test_a_file_holds_a_whole_result_or_the_earlier_one(
    tmp_path: Path, end: str, json_text: str, page: str
) -> None:
    """A result that was written as a whole stays, whatever happens after it."""
    result, report = tmp_path / "result.json", tmp_path / "report.html"
    result.write_text("earlier")
    report.write_text("earlier")

    CliRunner().invoke(work, [end, "--json", str(result), "--report", str(report)])

    assert result.read_text() == json_text
    assert report.read_text() == page
    assert sorted(path.name for path in tmp_path.iterdir()) == ["report.html", "result.json"]


def test_standard_output_is_for_the_result_alone(tmp_path: Path) -> None:
    """A name that is a dash is standard output."""
    done = CliRunner().invoke(work, ["well", "--json", "-", "--report", str(tmp_path / "r.html")])

    assert done.stdout == '{\n  "end": "well"\n}\n'


def test_a_file_that_cannot_be_written_is_an_error_beside_the_result(tmp_path: Path) -> None:
    """A warning names the file and the reason before the work. A violation keeps its status."""
    for path, why in (
        (tmp_path, "it is a directory"),
        (tmp_path / "none" / "report.html", f"there is no directory '{tmp_path / 'none'}'"),
    ):
        for end, status in (("well", 2), ("violated", 1)):
            done = CliRunner().invoke(work, [end, "--report", str(path)])
            assert done.exit_code == status
            assert done.stdout == "text\n"
            assert done.stderr.startswith(f"Warning: cannot write '{path}': {why}\n")
            assert done.stderr.count(f"Error: cannot write '{path}': ") == 1


def test_links_and_permissions_survive(tmp_path: Path) -> None:
    """The file behind a link is replaced."""
    file, link = tmp_path / "file", tmp_path / "link"
    file.write_text("earlier")
    file.chmod(0o640)
    link.symlink_to(file)

    replace_file(link, "new")

    assert link.is_symlink()
    assert file.read_text() == "new"
    assert file.stat().st_mode & 0o777 == 0o640


@pytest.mark.slow
@pytest.mark.parametrize("renames", [True, False], ids=["renamed", "written in place"])
def test_a_full_disk_changes_none_of_the_files_that_belong_together(tmp_path, renames) -> None:
    files = [tmp_path / "large", tmp_path / "small"]
    for file in files:
        file.write_text("earlier")

    def write() -> str:
        if not renames:
            os.access = lambda path, _mode: path != tmp_path  # as for a read-only folder
        resource.setrlimit(resource.RLIMIT_FSIZE, (100, 100))
        new = [NewFile(files[0], "x" * 101), NewFile(files[1], "x")]
        with pytest.raises(OSError, match="too large") as problem:
            replace_files(reversed(new) if renames else new)
        return problem.typename

    assert in_copy(write) == "OSError"
    assert {file: file.read_text() for file in tmp_path.iterdir()} == dict.fromkeys(
        files, "earlier"
    )


def test_a_kill_leaves_the_earlier_file_and_nothing_that_others_can_read(tmp_path: Path) -> None:
    file = tmp_path / "file"
    file.write_text("earlier")

    def write_half(stream: IO[str]) -> None:
        stream.write("half")
        stream.flush()
        os.kill(os.getpid(), signal.SIGKILL)

    assert isinstance(in_copy(lambda: replace_files([NewFile(file, write_half, PRIVATE)])), Death)
    assert file.read_text() == "earlier"
    (left,) = set(tmp_path.iterdir()) - {file}
    assert left.stat().st_mode & 0o777 == PRIVATE


def test_any_name_and_any_text_can_be_written(tmp_path: Path) -> None:
    file = tmp_path / ("n" * 255)

    replace_file(file, "undecodable: \udcff")

    assert file.read_text() == r"undecodable: \udcff"


def test_a_journal_becomes_private_before_it_gets_a_secret(tmp_path: Path, capsys) -> None:
    journal = tmp_path / "journal"
    journal.write_text("cut of")

    append_line(journal, "plain", private=False)
    assert not capsys.readouterr().err
    for line in ("first", "second"):
        append_line(journal, line, private=True)

    assert journal.read_text() == "cut of\nplain\nfirst\nsecond\n"
    assert journal.stat().st_mode & 0o777 == PRIVATE
    assert capsys.readouterr().err.count("may contain Secrets") == 1


@pytest.mark.parametrize("option", ["--json", "--report", "--trace", "--write-events"])
def test_a_result_does_not_replace_the_input(tmp_path: Path, option: str) -> None:
    file = tmp_path / "web.yaml"
    file.write_text("manifests")

    done = CliRunner().invoke(main, ["run", str(file), option, f"{tmp_path}/./web.yaml"])

    assert done.exit_code == 2
    assert f"{option} would replace" in done.stderr
    assert file.read_text() == "manifests"


@pytest.mark.parametrize(
    ("line", "problem"),
    [
        ("replay saved.json --json saved.json", "which this command reads"),
        ("store saved.json --history saved.json", "which this command reads"),
        ("shrink saved.json --out web.yaml", "which has manifests"),
        ("shrink saved.json --out new.json --json new.json", "would both write"),
        ("shrink saved.json --out saved.json", "it lacks 'make'"),
        (f"replay kactors-{'x' * 300} --json saved.json", "is not a replay token"),
        ("replay saved.json --json - --report -", "--json and --report are printed one after"),
    ],
    ids=lambda text: text[:50],
)
def test_the_files_of_replays_are_checked_too(tmp_path, monkeypatch, line, problem) -> None:
    monkeypatch.chdir(tmp_path)
    Path("saved.json").write_text('{"subject": "python"}')
    Path("web.yaml").write_text("{apiVersion: v1, kind: Service, metadata: {name: web}}")

    done = CliRunner().invoke(main, line.split())

    assert (done.exit_code, problem in done.stderr) == (2, True), done.output


def test_a_result_replaces_neither_manifests_nor_another_result(tmp_path: Path) -> None:
    manifest, same = tmp_path / "web.yaml", str(tmp_path / "out")
    manifest.write_text("{apiVersion: v1, kind: Service, metadata: {name: web}}")

    over_manifest = CliRunner().invoke(main, ["run", "master-loss", "--json", str(manifest)])
    events = CliRunner().invoke(main, ["run", str(tmp_path), "--write-events", str(manifest)])
    twice = CliRunner().invoke(main, ["run", "master-loss", "--json", same, "--junit", same])

    assert (over_manifest.exit_code, twice.exit_code) == (2, 2)
    assert "which has manifests" in over_manifest.stderr
    assert "which has manifests" in events.stderr
    assert "--json and --junit would both write" in twice.stderr


def test_an_interruption_before_any_result_is_inconclusive(monkeypatch) -> None:
    def interrupt(*_: object, **__: object) -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr("kactors.cli.chaos.run.run_if_release", interrupt)

    assert CliRunner().invoke(main, ["run", "master-loss"]).exit_code == 3


@pytest.mark.slow
@given(st.lists(st.text(st.characters(codec="utf-8", exclude_characters="\0")), max_size=3))
def test_a_shell_passes_on_the_words_of_a_command(words: list[str]) -> None:
    command = shell_command("printf", r"%s\0", *words, Path("-file"))

    printed = subprocess.run(["sh", "-c", command], capture_output=True, check=True).stdout

    assert printed.decode().split("\0") == [*words, "./-file", ""]


@pytest.mark.slow
@pytest.mark.parametrize(
    "words",
    [("list", "--scenarios"), ("run", "--seed", "0"), ("check",)],
    ids=lambda words: words[0],
)
def test_neither_a_file_nor_its_name_controls_the_terminal(tmp_path: Path, words) -> None:
    file = tmp_path / "a\x1b]0;title\a.yaml"
    file.write_text(
        "apiVersion: kactors.dev/v1\nkind: Scenario\nname: shop\nchaos: 1s\n"
        'topology: {masters: 1, nodes: 1, detail: fast}\ndescription: "a \\e]0;title\\a b"\n'
    )

    done = CliRunner().invoke(main, [*words, str(file)], color=True)

    assert r"\x1b]0;title" in done.output
    assert not re.search("[\x1b\a]", done.output)


@pytest.mark.slow
def test_commands_print_only_through_the_filter_of_control_characters() -> None:
    package = Path(kactors.__file__).parent
    printing = {
        str(file.relative_to(package))
        for file in package.rglob("*.py")
        if re.search(r"click\.s?echo|Console\(\)\.print", file.read_text())
    }

    assert printing == {"cli/common/output.py"}


def test_a_pipe_is_written_to(tmp_path: Path) -> None:
    """A reader of a named pipe, or of the shell's ``>(command)``, gets the text."""
    pipe = tmp_path / "pipe"
    os.mkfifo(pipe)
    reader = os.open(pipe, os.O_RDONLY | os.O_NONBLOCK)

    replace_file(pipe, "text")

    assert os.read(reader, 100) == b"text"
    os.close(reader)
    replace_file(Path(os.devnull), "text")
    assert not Path(os.devnull).is_file()


@pytest.mark.parametrize(
    ("text", "seconds"), [("90", 90), ("90s", 90), ("1h30m", 5400), ("0.5m", 30), ("1d", 86400)]
)
def test_a_duration_is_a_number_of_seconds_or_has_units(text: str, seconds: float) -> None:
    assert DURATION(text) == seconds


@pytest.mark.parametrize("text", ["", "soon", "1h30x", "-5s"])
def test_another_duration_is_refused(text: str) -> None:
    """The message shows how durations are written."""
    with pytest.raises(click.BadParameter, match=r"is not a duration: write 90s, 10m or 1h30m"):
        DURATION(text)
