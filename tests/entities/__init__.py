"""Tests of `kactors.entities`."""
