"""The entry point of the command ``kactors``: it lists the subcommands, and loads the chosen one.

Importing all subcommands would take seconds, because together they need the whole model of
Kubernetes. So this module knows only their names and where they are defined. `LazyGroup` imports
the one that is run, and ``kactors --help`` reads the summaries from the source without any import.

To add a subcommand, put its name into one section of the help (`USES`, `OTHERS` or `EXTRAS`), and
into `_PACKAGES`.
"""

import ast
import os
from collections.abc import Generator, Mapping
from contextlib import contextmanager
from importlib import import_module, resources
from typing import Any, Final

import click

from kactors import __version__
from kactors.cli.common.output import echo
from kactors.cli.common.unwritten import replace_closed_stdout, unwritten_results_fail
from kactors.console.redaction.known import KNOWN
from kactors.console.redaction.passwords import joined
from kactors.console.terminal_text import printable
from kactors.errors import KactorsError
from kactors.evidence.supervision_log import quiet_supervisors
from kactors.evidence.verdict import EXIT_STATUS
from kactors.interpreter.garbage import collect_rarely_in_command, loading_modules
from kactors.system import platforms
from kactors.system.signals import no_lost_ctrl_c, sigterm_as_ctrl_c
lazy from kactors.cli.common.frame import framed
lazy from kactors.programs import ProgramError

#: The first section of ``kactors --help``: the three main uses by their titles. Each of their
#: commands gets a line with its summary.
USES: Final[Mapping[str, tuple[str, ...]]] = {
    "Run chaos scenarios": ("run", "hunt", "replay", "shrink", "list"),
    "Test a Raft implementation": ("raft",),
    "Benchmark a scheduler": ("bench",),
}
#: The second section, which only names its commands, so that the help fits on a screen.
OTHERS: Final[Mapping[str, tuple[str, ...]]] = {
    "Explore a run": ("why", "verify"),
    "Develop a service": ("store", "maelstrom", "check", "certs"),
    "Test kactors itself": ("corpus", "mutants"),
}
#: The last section: the optional features, which the rest of kactors does not depend on.
EXTRAS: Final[Mapping[str, tuple[str, ...]]] = {
    "Test operators": ("perturb", "compare"),
    "Explore a cluster": ("play", "whatif", "explain"),
    "Run a live cluster": ("up", "join", "get", "apply", "delete", "kubeconfig"),
    "Run a live etcd": ("etcd", "etcdctl"),
}
#: All commands by their titles, in the order of the help and of the manual.
GROUPS: Final = {**USES, **OTHERS, **EXTRAS}
#: The package of each command, in which the command's module has the command's name.
_PACKAGES: Final[Mapping[str, tuple[str, ...]]] = {
    "cli": ("bench",),
    "cli.chaos": ("run", "hunt", "replay", "shrink", "list", "why", "verify", "corpus"),
    "cli.protocols": ("raft", "store", "maelstrom", "check", "mutants"),
    "cli.operators": ("perturb", "compare"),
    "cli.exploration": ("play", "whatif", "explain"),
    "cli.live_cluster": ("up", "join", "get", "apply", "delete", "kubeconfig", "certs"),
    "cli.live_etcd": ("etcd", "etcdctl"),
}
#: The function of each command, as ``module:name``. It has the command's name, too, except where
#: that would hide the built-in `list`.
COMMANDS: Final[Mapping[str, str]] = {
    name: f"kactors.{package}.{name}:{'show_list' if name == 'list' else name}"
    for package, names in _PACKAGES.items()
    for name in names
}
#: With the name before it, a summary of this length fills 80 columns.
_SUMMARY_MAX: Final = 70


@contextmanager
def inconclusive_if_interrupted() -> Generator[None]:
    """End a command with the status 3 if Ctrl-C or SIGTERM comes before it has a result.

    That status means "inconclusive": the test has neither passed nor failed. A command that has
    results already catches the interrupt itself, and reports them.
    """
    # CI cancels a job with SIGTERM. Python discards a `KeyboardInterrupt` that happens to be raised
    # in a finalizer, so `no_lost_ctrl_c` repeats it.
    with sigterm_as_ctrl_c(), no_lost_ctrl_c():
        try:
            yield
        except KeyboardInterrupt:  # click would end with 1, as if a test had failed
            echo("Interrupted before there was a result.", err=True)
            raise click.exceptions.Exit(EXIT_STATUS["inconclusive"]) from None


class LazyGroup(click.Group):
    """A group whose commands are imported one by one, so that each starts fast."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        """Return the names of all commands, sorted."""
        del ctx  # click passes it, but all contexts have the same commands
        return sorted(COMMANDS)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        """Prepare this process for a command, and import it; None if there is no such command."""
        del ctx
        reference = COMMANDS.get(cmd_name)
        if reference is None:
            return None
        if reason := platforms.why_unsupported():
            raise click.ClickException(reason)
        # Simulated programs and live clusters need more descriptors than the usual soft limit.
        platforms.raise_open_files_limit()
        # Python's garbage collector would spend much time on the long-lived objects of a simulated
        # cluster, and on those of the imported modules.
        collect_rarely_in_command()
        module, _, name = reference.partition(":")
        with loading_modules():
            command = getattr(import_module(module), name)
        assert isinstance(command, click.Command), f"{reference} is not a command"
        return framed(command)  # adds the rules for files and errors that all commands share

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Parse the options before the command, which print the help and the version."""
        replace_closed_stdout()
        with unwritten_results_fail():
            return super().parse_args(ctx, args)

    def invoke(self, ctx: click.Context) -> Any:
        """Run the chosen command, and turn interrupts and expected errors into exit statuses."""
        KNOWN.add_variables(os.environ)
        KNOWN.add_text(joined(ctx.args))
        # Tests crash actors on purpose, and the log of their restarts would bury the result.
        with inconclusive_if_interrupted(), quiet_supervisors():
            try:
                return super().invoke(ctx)
            except click.ClickException as problem:
                # The message may quote a user's file, whose control characters must not reach the
                # terminal. click declares the attribute as final, so it is set through `vars`.
                vars(problem)["message"] = printable(problem.message)
                raise
            except KactorsError as problem:
                # Commands handle their own errors, so any other one is a bug that needs its
                # traceback. But each of them may be unable to run a user's program, for example
                # because its executable is missing.
                if not isinstance(problem, ProgramError):
                    raise
                echo(f"Error: {problem}", err=True)
                ctx.exit(click.UsageError.exit_code)

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Write the three sections of the help, in place of click's list of all commands."""
        del ctx
        formatter.write("\n")
        for title, names in USES.items():
            formatter.write(f"{title}:\n")
            for name in names:
                summary = _summary_of(COMMANDS[name])
                formatter.write(f"  {name:<8}{summary}\n")
        width = max(map(len, (*OTHERS, *EXTRAS)))
        for heading, groups in (
            ("\nMore commands (see 'kactors COMMAND --help')", OTHERS),
            ("Extras", EXTRAS),
        ):
            formatter.write(f"{heading}:\n")
            for title, names in groups.items():
                formatter.write(f"  {title:<{width}}  {', '.join(names)}\n")


def _summary_of(reference: str) -> str:
    """Return the first sentence of a command's docstring, without importing its module."""
    module, _, name = reference.partition(":")
    package, _, file = module.rpartition(".")
    source = resources.files(package).joinpath(f"{file}.py").read_text(encoding="utf-8")
    functions = (node for node in ast.parse(source).body if isinstance(node, ast.FunctionDef))
    function = next(function for function in functions if function.name == name)
    # An empty command lets click shorten the text as it does everywhere else.
    return click.Command(name, help=ast.get_docstring(function)).get_short_help_str(_SUMMARY_MAX)


@click.command(cls=LazyGroup, options_metavar="[--version] [--help]")
@click.version_option(__version__, prog_name="kactors")
def main() -> None:
    """Deterministic simulation testing for Kubernetes, and for actors in Python."""


if __name__ == "__main__":
    main()
