"""Files that commands write."""

import os
from pathlib import Path
from typing import IO

import click
import pytest
from click.testing import CliRunner

from kactors.cli.options import DURATION, json_option
from kactors.cli.shared_options import report_option
from kactors.safe_output import is_stdout, replace_file, write_json


@click.command()
@click.argument("end", type=click.Choice(["well", "violated", "interrupted", "early", "late"]))
@json_option
@report_option
@click.pass_context
def work(context: click.Context, end: str, json_file: IO[str] | None, report: IO[str]) -> None:
    """Write a report and a result, and end in some way."""
    if end == "early":
        raise ValueError
    report.write("<p>half")
    if end == "interrupted":
        raise KeyboardInterrupt
    report.write(" and half</p>")
    write_json({"end": end}, json_file)
    if end == "late":
        raise ValueError
    click.echo("text" if not is_stdout(json_file) else "", nl=False)
    context.exit(1 if end == "violated" else 0)


@pytest.mark.parametrize(
    ("end", "json_text", "page"),
    [
        ("well", '{\n  "end": "well"\n}\n', "<p>half and half</p>"),
        ("violated", '{\n  "end": "violated"\n}\n', "<p>half and half</p>"),
        ("interrupted", "earlier", "earlier"),
        ("early", "earlier", "earlier"),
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


def test_a_file_that_cannot_be_written_costs_a_warning_and_not_the_result(tmp_path: Path) -> None:
    """The warning names the file and the reason, first before the work; the status is the same."""
    for path, why in (
        (tmp_path, "it is a directory"),
        (tmp_path / "none" / "report.html", f"there is no directory '{tmp_path / 'none'}'"),
    ):
        for end, status in (("well", 0), ("violated", 1)):
            done = CliRunner().invoke(work, [end, "--report", str(path)])
            assert done.exit_code == status
            assert done.stdout == "text"
            assert done.stderr.startswith(f"Warning: cannot write '{path}': {why}\n")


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
