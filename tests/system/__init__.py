"""Tests of `kactors.system`."""
