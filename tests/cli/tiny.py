"""The smallest scenario at the level ``fast``, which is enough for tests of commands."""

from tests.scenario import tiny

LINES = tiny.QUICK_LINES
