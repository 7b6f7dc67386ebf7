"""A cheaper cluster for checks. The nightly run repeats the same tests in the usual cluster."""

from contextlib import contextmanager

import pytest

from kactors.resilience.runs import installation, sizing
from tests.seeds import usually


@contextmanager
def small_cluster():
    """Begin with one node in each zone, and give up sooner on pods that do not come up.

    This is for checks whose subject is neither the cluster's size nor the placement of pods. It is
    also a decorator.
    """
    with pytest.MonkeyPatch.context() as patch:
        if usually(True, nightly=False):
            patch.setattr(sizing, "_NODES_PER_ZONE_MIN", 1)
            patch.setattr(installation, "_SPARE_S", 20)
        yield
