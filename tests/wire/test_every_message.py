"""Every message that kactors declares survives the way to bytes and back."""

import importlib
import pkgutil
from typing import Any

import pytest
from hypothesis import HealthCheck, given, settings

import kactors
from kactors.wire import REGISTRY
from tests.seeds import usually
from tests.wire.strategies import as_data, instances


def _declared() -> list[type]:
    """Import every module, and return what they registered; tests register messages too."""
    for module in pkgutil.walk_packages(kactors.__path__, "kactors."):
        if not module.name.endswith("__main__"):
            importlib.import_module(module.name)
    return [cls for cls in REGISTRY.registered().values() if cls.__module__.startswith("kactors.")]


def _round_trips(cls: type) -> None:
    @settings(
        max_examples=usually(3, nightly=30), database=None, suppress_health_check=list(HealthCheck)
    )
    @given(instances(REGISTRY, cls))
    def round_trip(message: object) -> None:
        encoded = REGISTRY.encode(message)
        decoded: Any = REGISTRY.decode(encoded, cls)
        assert as_data(decoded) == as_data(message)
        assert REGISTRY.encode(decoded) == encoded

    round_trip()


@pytest.mark.kubernetes
def test_every_message_comes_back_equal() -> None:
    """Few examples are enough: `test_round_trip` tries each kind of field at length."""
    declared = _declared()

    assert len(declared) > 200
    for cls in declared:
        _round_trips(cls)
