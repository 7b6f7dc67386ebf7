"""Commands are given as in a Procfile, or as lists, and mean the same in both ways of running."""

import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from kactors.actors import World
from kactors.errors import UntestedWarning
from kactors.programs import ProgramError, name_of
from kactors.programs.command import read_command
from kactors.programs.native import NativeProgram
from tests.programs.running import needs_executables

SHOW = "import os, sys\nprint(os.environ.get('A'), sys.argv[1:], open('data.txt').read())\n"


@pytest.fixture
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return the test's working directory, with a script and its data in the folder ``app``."""
    (app := tmp_path / "project" / "app").mkdir(parents=True)
    (app / "show.py").write_text(SHOW)
    (app / "data.txt").write_text("found")
    monkeypatch.chdir(app.parent)
    return app.parent


@pytest.fixture
def world(project: Path) -> Iterator[World]:
    with World(seed=1) as made:
        made.add_host("a")
        yield made


@pytest.mark.parametrize(
    ("line", "words"),
    [
        ("serve -b 0.0.0.0:$PORT ${PORT}0", ["serve", "-b", "0.0.0.0:80", "800"]),
        ("serve ${PORT:-1} ${OTHER:-2} ${EMPTY:-$PORT}", ["serve", "80", "2", "80"]),
        ("serve '$PORT' \\$PORT \"$PORT\" \"'$PORT'\"", ["serve", "$PORT", "$PORT", "80", "'80'"]),
        ('serve $TWO "$TWO" $EMPTY "$EMPTY"', ["serve", "a", "b", "a b", ""]),
        ('serve $ODD "$ODD"', ["serve", "'\"\\$PORT", "'\"\\$PORT"]),
        ("serve ${X:-a b} ${PORT:-${X}} ${X:-${PORT}}", ["serve", "a", "b", "80", "80"]),
        ("serve $1 $(NAME) ^a$ $$", ["serve", "$1", "$(NAME)", "^a$", "$$"]),
        ('nice sh -ec "echo $PORT $X" $PORT', ["nice", "sh", "-ec", "echo $PORT $X", "80"]),
    ],
)
def test_variables_are_expanded_as_by_a_shell(line: str, words: list[str]) -> None:
    read = read_command(line, {"PORT": "80", "TWO": "a b", "EMPTY": "", "ODD": "'\"\\$PORT"})

    assert (list(read.words), read.ignored) == (words, ())


def test_only_leading_words_set_variables() -> None:
    read = read_command("A=$TWO B='x y' serve C=1", {"TWO": "a b"})

    assert (read.assigned, read.words) == ({"A": "a b", "B": "x y"}, ("serve", "C=1"))
    read = read_command("A=1 B=$A C=${X:-a b} serve $A", {"A": "0"})
    assert (read.assigned, read.words) == ({"A": "1", "B": "1", "C": "a b"}, ("serve", "0"))
    assert name_of("A=1 python app/show.py") == name_of(["python", Path("show.py")]) == "show"


@pytest.mark.slow
@needs_executables
@pytest.mark.parametrize("prefix", ["", "env "])
@pytest.mark.parametrize(
    "directory", ["app", pytest.param("{project}/app", marks=pytest.mark.nightly), "../elsewhere"]
)
def test_a_command_has_its_variables_and_its_directory(
    world: World, project: Path, prefix: str, directory: str
) -> None:
    if directory == "../elsewhere":
        (project / "app").rename(project / directory)
    program = world.hosts["a"].run_program(
        f"A=1 {prefix}{sys.executable} show.py $PORT",
        environment={"PORT": "80", "A": "0"},
        directory=directory.format(project=project),
    )
    world.run_for(1)

    assert program.output == "1 ['80'] found\n"


def test_a_list_is_never_expanded(world: World) -> None:
    words: list[str | Path] = ["python", Path("show.py"), "$PORT", "a b", ">"]
    program = world.hosts["a"].run_program(words, environment={"PORT": "80"}, directory="app")
    world.run_for(1)

    assert program.output == "None ['$PORT', 'a b', '>'] found\n"


def test_an_unknown_variable_stays_with_a_warning(world: World) -> None:
    program = world.hosts["a"].run_program("python show.py :$PORT", directory="app")
    world.run_for(1)

    with pytest.warns(UntestedWarning, match=r"gets \$PORT .* `environment`"):
        world.close()
    assert "[':$PORT']" in program.output


def test_relative_paths_stay_on_the_host_in_any_directory(world: World, project: Path) -> None:
    world.hosts["a"].run_program(lambda: Path("new").write_text("x"), directory="app")
    world.run_for(1)

    assert world.hosts["a"].files.read("app/new") == b"x"
    assert not (project / "app" / "new").exists()


def test_a_missing_directory_and_a_number_as_a_word_are_refused(world: World) -> None:
    with pytest.raises(ProgramError, match=r"there is no folder .*/ap:"):
        world.hosts["a"].run_program("python show.py", directory="ap")
    with pytest.raises(ProgramError, match=r"80 in .* is no word"):
        world.hosts["a"].run_program(["python", "app/show.py", 80])  # type: ignore[list-item]


@pytest.mark.slow
@needs_executables
def test_an_executable_is_found_from_its_directory(world: World, project: Path) -> None:
    (script := project / "app" / "show").write_text("#!/bin/sh\ncat data.txt")
    script.chmod(0o755)
    lines = "./show", f"PATH={script.parent}:/usr/bin:/bin show"
    programs = [world.hosts["a"].run_program(line, directory="app") for line in lines]
    world.run_for(1)

    assert [program.output for program in programs] == ["found", "found"]


@pytest.mark.slow
@needs_executables
def test_an_executable_can_be_made_from_a_line(world: World) -> None:
    program = NativeProgram(world.hosts["a"], "echo", "echo 'a  b'", {}, None, {})
    world.hosts["a"].machine.spawn(program.live)
    world.run_for(1)

    assert program.output == "a  b\n"


@pytest.mark.slow
@needs_executables
def test_a_new_interpreter_is_that_of_the_test_whatever_the_path(
    world: World, project: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PATH", "/usr/bin:/bin")
    monkeypatch.syspath_prepend(project / "app")
    (project / "app" / "of_test.py").touch()
    program = world.hosts["a"].run_program("python -c 'import of_test, sys; print(sys.prefix)'")
    world.hosts["a"].prepare_disk("pygmentize -V")
    world.run_for(1)

    assert program.output == f"{sys.prefix}\n"


@pytest.mark.slow
@needs_executables
@pytest.mark.parametrize("directory", ["app", "../elsewhere"])
def test_a_python_command_prepares_a_disk(world: World, project: Path, directory: str) -> None:
    (project / "app").rename(project / directory)
    (project / directory / "migrate.py").write_text("open('data.txt', 'a').write(' again')")
    world.hosts["a"].prepare_disk(
        "python $SCRIPT", environment={"SCRIPT": "migrate.py"}, directory=directory
    )
    program = world.hosts["a"].run_program("cat data.txt", directory=directory)
    world.run_for(1)

    assert program.output == "found again"
