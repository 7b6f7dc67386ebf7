"""A corpus of one bug that is cheap to find, for the tests of ``kactors corpus``."""
