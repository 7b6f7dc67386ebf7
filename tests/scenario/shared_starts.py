"""Runs that share the start of their cluster, which takes two thirds of a tiny scenario's time."""

from collections import defaultdict

from kactors.scenario.campaigns.branches import Branches
from kactors.scenario.runner.outcome import Outcome
from kactors.scenario.runner.run_environment import beginning_of

_STARTS = defaultdict(Branches)


def branched(scenario, seed=0):
    """Return the outcome of a run in a fork of a cluster that stays for later tests.

    `test_branches` shows that it is the same run, except that ``virtual_s`` may lack the start.
    Use it for a topology and a workload that several runs have, and never while code is patched.
    """
    assert not scenario.programs, "a cluster with programs must be closed by its own test"
    start = repr((scenario.drawn(seed).topology, scenario.workload, beginning_of(seed)))
    outcome = _STARTS[start].run(scenario, seed, lambda outcome: outcome)
    assert isinstance(outcome, Outcome), outcome
    return outcome


def close_all():
    while _STARTS:
        _STARTS.popitem()[1].__exit__(None, None, None)
