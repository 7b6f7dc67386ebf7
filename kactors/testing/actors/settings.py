"""Settings of hypothesis for tests in which each example is a whole simulation."""

from typing import Any

from hypothesis import HealthCheck, Phase, settings

_TOO_STRICT = (HealthCheck.too_slow, HealthCheck.data_too_large, HealthCheck.large_base_example)


def simulation_settings(**changes: Any) -> settings:
    """Return settings that suit simulations; a decorator, like hypothesis's own `settings`.

    They are those of the current profile without a deadline, without the health checks of speed and
    size, and without the phase ``explain``, which runs a shrunk example hundreds of times.

    Args:
        changes: further arguments of `settings`, such as ``max_examples``.
    """
    profile = settings()
    suited = settings(
        deadline=None,
        phases=[phase for phase in profile.phases if phase is not Phase.explain],
        suppress_health_check=[*dict.fromkeys((*profile.suppress_health_check, *_TOO_STRICT))],
        # Otherwise the search goes on after a failure, and shrinks every further one.
        report_multiple_bugs=False,
    )
    return settings(suited, **changes)
