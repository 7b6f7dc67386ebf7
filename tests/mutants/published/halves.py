"""The bugs that ``kactors mutants --corpus tests.mutants.published`` hunts."""

from tests.mutants import raft_published_blind, raft_published_working

MUTANTS = raft_published_working.PUBLISHED + raft_published_blind.PUBLISHED
