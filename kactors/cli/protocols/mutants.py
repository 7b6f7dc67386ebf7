"""``kactors mutants``: measures how soon the Raft and etcd storms find planted bugs."""

from __future__ import annotations

from typing import IO

import click

from kactors.cli.common.options import DURATION, markdown_option
from kactors.cli.common.planted_bugs import corpus_option, hunt_bugs, only_option
from kactors.cli.common.searching import Search, search_options, shrink_option
lazy from kactors.search.planted_bugs import check_all
lazy from kactors.search.runner import Group
lazy from kactors.search.user_code import import_from
lazy from kactors.testing.mutants.corpus import load_corpus
lazy from kactors.testing.mutants.grading import Limits, try_mutant
lazy from kactors.testing.mutants.mutant import MutantError
lazy from kactors.testing.mutants.report import mutant_hunt


@click.command()
@only_option
@corpus_option("tests.mutants")
@click.option(
    "--tries",
    type=click.IntRange(min=1),
    default=3,
    show_default=True,
    metavar="N",
    help="Number of times that each bug is hunted, with successive seeds.",
)
@click.option(
    "--cpu-time-per-try",
    "cpu_s",
    type=DURATION,
    default="300s",
    show_default=True,
    metavar="DURATION",
    help="Give up a try after this CPU time.",
)
@search_options(None, runs_text="as many in each try as its CPU time allows", has_verdict=False)
@shrink_option()
@markdown_option
@click.pass_context
def mutants(
    context: click.Context,
    cpu_s: float,
    tries: int,
    only: tuple[str, ...],
    package: str,
    markdown: IO[str] | None,
    search: Search,
    *,
    shrink: bool,
) -> None:
    """Measure how soon random faults reveal planted bugs.

    Known bugs of Raft implementations are planted in the code of kactors one at a time, and hunted
    with random schedules. A bug counts as found if at least half of its tries find it. The
    schedule that finds a bug is saved in --replays, and that of the first try is shrunk. The files
    of --json and --markdown are updated after each try.

    Run it from the root of a checkout: the bugs are defined beside the tests.

    Examples:
      kactors mutants --only vote-given-twice --tries 5
      kactors mutants --cpu-time-per-try 1m --tries 1 --no-shrink --json mutants.json

    Exit status:
      0  all bugs were found
      1  a bug was not found
      2  usage error, or a bug that does not fit the code
      3  inconclusive: runs are missing, or the campaign was interrupted
    """
    import_from()
    try:
        corpus = load_corpus(package)
        chosen = [corpus.named(name) for name in dict.fromkeys(only)] or list(corpus.mutants)
        check_all(chosen)
    except MutantError as problem:
        raise click.UsageError(str(problem), context) from None
    for mutant in {mutant.hunt: mutant for mutant in chosen}.values():
        corpus.subject_for(mutant, search.faults)  # which refuses a fault that it lacks
    limits = Limits(cpu_s, search.runs, search.faults)
    groups = [
        Group(mutant.name, (package, mutant.name, limits, shrink and not count), (seed,))
        # Every bug gets its first try before any gets a second, in case of an interruption.
        for count, seed in enumerate(range(search.seed, search.seed + tries))
        for mutant in chosen
    ]
    bugs = mutant_hunt(package, chosen, search.files)
    context.exit(hunt_bugs(bugs, search, try_mutant, groups, markdown))
