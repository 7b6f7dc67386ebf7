"""An error of `add_postgres` names the step that has failed; scripts stand in for PostgreSQL."""

import pytest

from kactors.actors import World
from kactors.programs import ProgramError
from kactors.programs.native import prepared_disks
from kactors.testing import add_postgres, servers
from tests.programs.running import needs_executables

pytestmark = needs_executables

MIGRATION = "echo no such table && exit 3"
OURS = "the initialization of PostgreSQL on db has failed"


@pytest.fixture
def failure(tmp_path, monkeypatch):
    """Return a function that gives the error if one of PostgreSQL's programs, or none, fails."""
    monkeypatch.setattr(prepared_disks, "PREPARED", {})
    monkeypatch.setattr(servers, "_AS_NOBODY", ())
    monkeypatch.setattr(servers, "_postgres_programs", lambda: tmp_path)

    def run(broken, **options):
        for name in ("initdb", "pg_ctl", "createdb"):
            (tmp_path / name).write_text(f"#!/bin/sh\necho of {name}\nexit {int(name == broken)}\n")
            (tmp_path / name).chmod(0o755)
        with World() as world, pytest.raises(ProgramError) as error:
            add_postgres(world, **options)
        return str(error.value).rstrip()

    return run


@pytest.mark.parametrize("database", ["postgres", "shop"])
def test_a_failed_migration_is_named_with_its_command_and_its_output(failure, database):
    assert failure(None, migrate=MIGRATION, database=database) == (
        f"the migration of db has failed: {MIGRATION!r} has exited with status 3:\nno such table"
    )


@pytest.mark.parametrize("program", ["initdb", "pg_ctl", "createdb"])
def test_a_failed_initialization_is_not_blamed_on_the_migration(failure, program):
    assert failure(program, migrate=MIGRATION, database="shop") == (
        f"{OURS}: {program} has exited with status 1:\nof {program}"
    )
