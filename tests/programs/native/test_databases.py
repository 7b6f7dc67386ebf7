"""Real databases lose acknowledged writes in a power failure unless they sync."""

import pytest

from tests.programs.native.databases import NAMES, command_of, is_installed, outcome_of

pytestmark = pytest.mark.slow


@pytest.fixture(params=NAMES)
def name(request):
    if not is_installed(request.param):
        pytest.skip(f"{request.param} is not installed")
    return request.param


def test_a_database_that_does_not_sync_loses_writes(name, tmp_path):
    command = command_of(name, tmp_path, syncs=False)

    assert any(outcome_of(command, seed) == "lost" for seed in range(10))


def test_a_database_that_syncs_loses_nothing(name, tmp_path):
    command = command_of(name, tmp_path, syncs=True)
    seeds = range(1 if name == "mariadb" else 4)

    assert {outcome_of(command, seed, may_fail=False) for seed in seeds} == {"kept"}
