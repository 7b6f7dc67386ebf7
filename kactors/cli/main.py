"""``kactors``: the entry point. The module of a command is imported on use."""

import ast
from collections.abc import Generator, Mapping
from contextlib import contextmanager
from importlib import import_module, resources
from typing import Any, Final

import click

from kactors import __version__
from kactors.cli.common.output import echo
from kactors.console.safe_output import printable
from kactors.errors import KactorsError
from kactors.evidence.supervision_log import quiet_supervisors
from kactors.evidence.verdict import EXIT_STATUS
from kactors.interpreter.garbage import collect_rarely_in_command, loading_modules
from kactors.system import platforms
from kactors.system.signals import no_lost_ctrl_c, sigterm_as_ctrl_c

#: The three main uses, whose commands ``kactors --help`` describes in a line each.
USES: Final[Mapping[str, tuple[str, ...]]] = {
    "Run chaos scenarios": ("run", "hunt", "replay", "shrink", "list"),
    "Test a Raft implementation": ("raft",),
    "Benchmark a scheduler": ("bench",),
}
#: The other commands of the core, which it only names, so that it fits on a screen.
OTHERS: Final[Mapping[str, tuple[str, ...]]] = {
    "Explore a run": ("why", "verify"),
    "Develop a service": ("store", "maelstrom", "check", "certs"),
    "Test kactors itself": ("corpus", "mutants"),
}
#: The commands of the extras, which come last.
EXTRAS: Final[Mapping[str, tuple[str, ...]]] = {
    "Test operators": ("perturb", "compare"),
    "Explore a cluster": ("play", "whatif", "explain"),
    "Run a live cluster": ("up", "join", "get", "apply", "delete", "kubeconfig"),
    "Run a live etcd": ("etcd", "etcdctl"),
}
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
#: The function of each command, as ``module:name``.
COMMANDS: Final[Mapping[str, str]] = {
    name: f"kactors.{package}.{name}:{'show_list' if name == 'list' else name}"
    for package, names in _PACKAGES.items()
    for name in names
}
_SUMMARY_MAX: Final = 70


@contextmanager
def inconclusive_if_interrupted() -> Generator[None]:
    """End a command as inconclusive if Ctrl-C or SIGTERM comes before it has a result."""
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
        del ctx
        return sorted(COMMANDS)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        """Import a command; None if there is no such command."""
        del ctx
        reference = COMMANDS.get(cmd_name)
        if reference is None:
            return None
        if reason := platforms.why_unsupported():
            raise click.ClickException(reason)
        platforms.raise_open_files_limit()
        collect_rarely_in_command()
        module, _, name = reference.partition(":")
        with loading_modules():
            from kactors.cli.common.frame import framed  # --help does without it

            command = getattr(import_module(module), name)
        assert isinstance(command, click.Command), f"{reference} is not a command"
        return framed(command)

    def invoke(self, ctx: click.Context) -> Any:
        """Call a command; SIGTERM ends it as Ctrl-C does."""
        with inconclusive_if_interrupted(), quiet_supervisors():
            try:
                return super().invoke(ctx)
            except click.ClickException as problem:
                vars(problem)["message"] = printable(problem.message)  # declared as final
                raise
            except KactorsError as problem:
                from kactors.programs import ProgramError  # slow, and most commands need none of it

                if not isinstance(problem, ProgramError):
                    raise
                echo(f"Error: {problem}", err=True)  # it says what the machine lacks
                ctx.exit(click.UsageError.exit_code)

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Write the commands without importing their modules, which would be slow."""
        del ctx
        formatter.write("\n")
        for title, names in USES.items():
            formatter.write(f"{title}:\n")
            for name in names:
                summary = _help_of(COMMANDS[name]).get_short_help_str(_SUMMARY_MAX)
                formatter.write(f"  {name:<8}{summary}\n")
        width = max(map(len, (*OTHERS, *EXTRAS)))
        for heading, groups in (
            ("\nMore commands (see 'kactors COMMAND --help')", OTHERS),
            ("Extras", EXTRAS),
        ):
            formatter.write(f"{heading}:\n")
            for title, names in groups.items():
                formatter.write(f"  {title:<{width}}  {', '.join(names)}\n")


def _help_of(reference: str) -> click.Command:
    """Return a placeholder for a command, which only has its help text."""
    module, _, name = reference.partition(":")
    package, _, file = module.rpartition(".")
    tree = ast.parse(resources.files(package).joinpath(f"{file}.py").read_text(encoding="utf-8"))
    functions = (node for node in tree.body if isinstance(node, ast.FunctionDef))
    return click.Command(
        name,
        help=next(ast.get_docstring(function) for function in functions if function.name == name),
    )


@click.command(cls=LazyGroup, options_metavar="[--version] [--help]")
@click.version_option(__version__, prog_name="kactors")
def main() -> None:
    """Deterministic simulation testing for Kubernetes, and for actors in Python."""


if __name__ == "__main__":
    main()
