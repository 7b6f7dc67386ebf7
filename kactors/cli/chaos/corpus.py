"""``kactors corpus``: checks that scenarios reveal planted bugs of Kubernetes and etcd."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import IO, Final

import click

from kactors.cli.common.detail import detail_option
from kactors.cli.common.options import markdown_option
from kactors.cli.common.planted_bugs import corpus_option, hunt_bugs, only_option
from kactors.cli.common.scenarios import broken_files_end
from kactors.cli.common.searching import (
    Search,
    check_seeds,
    search_options,
    seeds_option,
    shrink_option,
)
lazy from kactors.faults.names import choose_faults
lazy from kactors.operators import PATTERNS
lazy from kactors.operators.planted_bugs import perturb_planted
lazy from kactors.scenario.corpus.campaign import catch_bug, chosen_bugs, corpus_hunt
lazy from kactors.scenario.corpus.planted_bugs import Limits
lazy from kactors.scenario.storms.storm import storm_fault_names
lazy from kactors.search.planted_bugs import check_all
lazy from kactors.search.runner import Group

_SEEDS: Final = 20


@click.command()
@only_option
@corpus_option("tests.corpus")
@search_options(
    None,
    runs_text=f"those of {_SEEDS} seeds for each bug",
    faults_text="those of each bug's scenario",
    has_verdict=False,
)
@seeds_option
@shrink_option()
@detail_option
@markdown_option
@click.pass_context
def corpus(
    context: click.Context,
    only: tuple[str, ...],
    seeds: Sequence[int] | None,
    shrink: bool,
    package: str,
    detail: str | None,
    markdown: IO[str] | None,
    search: Search,
) -> None:
    """Check that scenarios reveal planted bugs of Kubernetes and etcd.

    Each bug was found in a real cluster. It is planted in the code of kactors, and its scenario is
    run with one seed after the other until the bug shows. That run is written to a replay file,
    shrunk, replayed three times, and run once more without the bug, which must pass.

    Run it from the root of a checkout: the bugs are defined beside the tests.

    Examples:
      kactors corpus --only k8s#24597
      kactors corpus --runs 100 --json corpus.json
      kactors corpus --no-shrink

    Exit status:
      0  all bugs were revealed
      1  a bug was not revealed
      2  usage error, or a bug that does not fit the code
      3  inconclusive: runs are missing, or the campaign was interrupted
    """
    check_seeds(seeds, search)
    seeds = tuple(seeds or range(search.seed, search.seed + (search.runs or _SEEDS)))
    offered = dict.fromkeys((*storm_fault_names(), *PATTERNS))
    limits = Limits(search.runs, choose_faults(search.faults, offered, "the corpus"))
    with broken_files_end(context):
        chosen = chosen_bugs(package, only)
        check_all(chosen)
        status = hunt_bugs(
            corpus_hunt(package, len(chosen), search.files),
            search,
            partial(catch_bug, perturb=perturb_planted, detail=detail, limits=limits),
            [Group(bug.id, (package, bug.id, seeds, shrink), (0,)) for bug in chosen],
            markdown,
            options="" if (detail, limits) == (None, Limits()) else f"{detail} {limits}",
        )
    context.exit(status)
