"""The benchmark of entities measures each of its rows."""

import attrs
import pytest

from benchmarks import entities, entity_costs
from tests.benchmarks.quick_runs import follows

pytestmark = [pytest.mark.slow, pytest.mark.live]


def test_durable_updates_are_compared_with_a_bare_replica(monkeypatch):
    monkeypatch.setattr(entities.Postgres, "programs", lambda: None)
    monkeypatch.setattr(entities, "find_spec", lambda _peer: None)

    rows = {row.what: row for row in entities.rows(quick=True)}

    assert len(rows) == 7
    assert all(row.ours > 0 for row in rows.values() if row.unit != "KiB")
    assert follows(attrs.asdict(rows["entity: updates"]), "higher")


def test_the_cpu_time_of_requests_updates_and_the_import_is_measured():
    ours = entity_costs.Subject("ours", "kactors", entity_costs.ROOT)

    rows = list(entity_costs.rows([ours], quick=True))

    assert [row.what for row in rows] == [*entity_costs.LOADS, "import"]
    assert all(row.ours > 0 for row in rows)
