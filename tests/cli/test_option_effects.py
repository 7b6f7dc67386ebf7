"""In each mode of each command, each option changes the result, is refused, or gets a warning."""

import ast
import gc
import re
import shlex
import shutil
import sys
from contextlib import nullcontext
from pathlib import Path

import attrs
import click
import pytest
from click.testing import CliRunner
from cryptography import x509

from kactors.cli.main import main
from kactors.scenario.loader import modules_beside
from kactors.testing.maelstrom.process import why_no_tracer
from tests.cli.commands import COMMANDS
from tests.cli.options.inputs import GUIDES, use_stand_ins, write_inputs
from tests.cli.options.rows import Changes, Mode, Refused, ShownBy, Shows, Warned, Writes
from tests.cli.options.table import EXEMPT, MODES, PRODUCTS
from tests.guides.programs import ROOT
from tests.resilience.small_cluster import small_cluster

#: Real times and speeds, in JSON and in text, and the lines of progress that a slow run prints.
TIMES = re.compile(
    r'"(\w*wall\w*|\w*cpu\w*|ratio)": [\d.e-]+|in [\d.,]+ s[,:] [\d.,]+ times as fast'
    r"|[\d.,]+ s of CPU time|[\d.,]+ schedules per second|(?m:^.* after \d+ s\n)"
    r"|(?m:^.*(pods per CPU second|CPU time|latency of an attempt).*\n)"
)
#: The modules of `kactors.cli` that would kill pytest at a time limit.
WATCHED_BY_A_KILLER = (
    "bench", "chaos.run_release", "chaos.run_repository", "chaos.verify", "common.searching",
    "protocols.check",
)  # fmt: skip
NO_EFFECT = "has no effect"
COMPARED = {mode.line_of(row) for mode in MODES for row in mode.rows if isinstance(row, Changes)}


@attrs.frozen
class Seen:
    """The exit status of a command, its output, and its new files by their names, without times."""

    status: int
    output: str
    files: dict[str, str]

    def without_warnings(self):
        """Return it without the lines that say that an option has no effect."""
        return attrs.evolve(self, output=re.sub(f".*{NO_EFFECT}.*\n", "", self.output))

    def has(self, text):
        return any(text in " ".join(part.split()) for part in (self.output, *self.files.values()))


@attrs.define
class Shell:
    """Runs each command line once, in a folder that has only the inputs and the products."""

    _results: dict[str, Seen] = attrs.field(factory=dict)

    def seen(self, line):
        if line not in self._results:
            self._results[line] = self.run(line)
        return self._results[line]

    def run(self, line):
        needs_helm = re.search(r"charts/web|apps\.yaml", line)
        if needs_helm and not shutil.which("helm"):
            pytest.skip("needs helm")
        if re.search(r"^store|^maelstrom|\$STORE|--program", line) and why_no_tracer():
            pytest.skip("needs Linux and a C compiler")
        words = shlex.split(re.sub(r"\$\w+", lambda name: self._product(name[0]), line))
        before = set(Path().rglob("*"))
        try:
            result = CliRunner().invoke(main, words, catch_exceptions=False)
        finally:
            _forget_imported_inputs()
        files = {}
        for path in sorted(set(Path().rglob("*")) - before, reverse=True):
            if path.is_file() and path.name != ".gitignore":  # which is no result
                files[str(path)] = _content(path)
            if line not in (command for command, _ in PRODUCTS.values()) or path.parts[0] != "kept":
                path.unlink() if path.is_file() else path.rmdir()
        return Seen(result.exit_code, _without_times(result.output), files)

    def _product(self, name):
        line, pattern = PRODUCTS[name]
        output = self.seen(line).output
        return re.search(pattern, output)[0] if pattern else line.rpartition("--json=")[2]


def _forget_imported_inputs():
    """A real command is a new process, and a replay file depends on what that has imported."""
    for name in list(modules_beside(Path.cwd())):
        del sys.modules[name]


def _content(path):
    if path.suffix == ".crt":
        return str(x509.load_pem_x509_certificate(path.read_bytes()).issuer)
    if path.suffix == ".html":  # a page draws real times, too
        return "a page"
    return _without_times(path.read_text(errors="replace"))


def _without_times(text):
    return re.sub(" +", " ", TIMES.sub("", text))  # times widen the columns of a table


@pytest.fixture(scope="module")
def shell(tmp_path_factory):
    folder, collect = tmp_path_factory.mktemp("options"), gc.collect
    with pytest.MonkeyPatch.context() as patch, small_cluster():
        patch.chdir(folder)
        patch.setattr(sys, "path", [str(ROOT), str(GUIDES), *sys.path])
        patch.setattr(sys, "dont_write_bytecode", True)
        # As the fixtures `young_garbage_only` and `runs_not_cut_off`, which last for one test.
        patch.setattr(gc, "collect", lambda _generation=2: collect(1))
        patch.setattr("kactors.search.limits.Limits.enforced", lambda _limits: nullcontext())
        for module in WATCHED_BY_A_KILLER:
            patch.setattr(f"kactors.cli.{module}.killed_if_stuck", nullcontext)
        use_stand_ins(patch)
        write_inputs()
        Path("kept").mkdir()
        yield Shell()


def rows(kind, *, singly=False):
    """Parametrize a test with the rows of one kind, and the command lines that they extend."""
    cases = [
        pytest.param(mode.line_of(row), row, id=f"{mode}: {' '.join(row.names)}")
        for mode in MODES
        for whole in mode.rows
        if isinstance(whole, kind)
        for row in (whole.each() if singly else [whole])
    ]
    return pytest.mark.parametrize(("line", "row"), cases)


def gaps(commands, modes):
    """Return the commands without a mode, the options without a row, and the rows without one."""
    by_name = {(mode.command, mode.name): mode for mode in modes}

    def named_in(mode):
        own = {name for row in mode.rows for name in row.names}
        return own | (named_in(by_name[mode.command, mode.like]) if mode.like else set())

    known = {mode.command for mode in modes}
    problems = [f"{name} has no mode" for name in commands if name not in known]
    for mode in modes:
        names = named_in(mode)
        for option in commands[mode.command].params:
            spellings = {*option.opts, *option.secondary_opts}
            if isinstance(option, click.Option) and not spellings & names:
                problems.append(f"{mode}: {option.opts[-1]} has no row")
            names -= spellings
        problems += [f"{mode}: {name} is no option" for name in sorted(names)]
    return problems


def test_each_option_has_a_row_in_each_mode_and_each_row_has_an_option():
    core = {name: command for name, command in COMMANDS.items() if name.split()[0] not in EXEMPT}

    assert gaps(core, MODES) == []
    assert set(EXEMPT) <= {name.split()[0] for name in COMMANDS}


def test_a_new_command_a_new_option_and_a_stale_row_are_objected_to():
    command = click.Command("old", params=[click.Option(["--kept"]), click.Option(["--new"])])
    modes = [Mode("old", "", "", [Changes("--kept=1 --gone")])]

    assert gaps({"old": command, "new": command}, modes) == [
        "new has no mode",
        "old: --new has no row",
        "old: --gone is no option",
    ]


@rows(ShownBy)
def test_a_test_that_a_row_names_passes_the_option(line, row):
    file, name = row.test.split("::")
    module = ast.parse((ROOT / file).read_text(encoding="utf-8"))

    (test,) = (node for node in module.body if getattr(node, "name", "") == name)

    assert all(re.search(rf"{option}(?![\w-])", ast.unparse(test)) for option in row.names)


@pytest.mark.slow
@rows(Changes, singly=True)
def test_an_option_changes_what_the_user_sees(shell, line, row):
    without, given = shell.seen(line), shell.seen(f"{line} {row.options}")

    assert 2 not in {without.status, given.status}, without.output + given.output
    assert given.without_warnings() != without.without_warnings()


@pytest.mark.slow
@pytest.mark.nightly
@pytest.mark.parametrize("line", sorted(COMPARED), ids=lambda line: line.replace(str(ROOT), ""))
def test_nothing_changes_without_an_option(shell, line):
    """Otherwise the test above could not fail."""
    assert shell.run(line) == shell.seen(line)


@pytest.mark.slow
def test_a_command_does_not_see_what_an_earlier_one_has_imported(shell):
    shell.run("corpus --corpus=option_corpus --runs=1 --no-shrink --only=fragile")

    replay = shell.run("run failing.py").files["replays/failing_0_goal_all_run.py"]

    assert "sys.path" not in replay


@pytest.mark.slow
@rows(Shows)
def test_an_option_adds_its_text(shell, line, row):
    without, given = shell.seen(line), shell.seen(f"{line} {row.options}")

    assert [text for text in row.texts if without.has(text) or not given.has(text)] == []


@pytest.mark.slow
@rows(Writes)
def test_an_option_writes_its_file(shell, line, row):
    paths = {option: f"out{option}" for option in row.names}

    given = shell.seen(" ".join((line, *map("=".join, paths.items()))))

    written = {Path(name).parts[0] for name, content in given.files.items() if content}
    assert set(paths.values()) <= written, given.output


@pytest.mark.slow
@rows(Refused)
def test_an_option_that_does_not_apply_is_refused(shell, line, row):
    for single in row.each():
        given = shell.seen(f"{line} {single.options}")

        assert given.status == 2, single.options
        assert single.names[0] in given.output.partition("Error: ")[2], given.output


@pytest.mark.slow
@rows(Warned)
def test_an_option_that_does_not_apply_gets_a_warning(shell, line, row):
    given = shell.seen(f"{line} {row.options}")

    assert given.status != 2, given.output
    warned = re.findall(rf"(--[\w-]+) (?:\w+ )?{NO_EFFECT}", " ".join(given.output.split()))
    assert set(row.names) <= set(warned), given.output
