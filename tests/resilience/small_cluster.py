"""A cheaper cluster for the checks whose subject is neither its size nor the placement of pods."""

from contextlib import contextmanager

import pytest

from kactors.resilience import installation, sizing
from tests.seeds import usually


@contextmanager
def small_cluster():
    """Begin with one node in each zone, and give up sooner on pods that do not come up.

    This is also a decorator. The nightly run repeats the same tests in the usual cluster.
    """
    with pytest.MonkeyPatch.context() as patch:
        if usually(True, nightly=False):
            patch.setattr(sizing, "_NODES_PER_ZONE_MIN", 1)
            patch.setattr(installation, "_SPARE_S", 20)
        yield
