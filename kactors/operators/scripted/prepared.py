"""Clusters that are up and running, copied for each run of a test."""

from typing import Final

from kactors.cluster.http_front import serve_http
from kactors.errors import KactorsError
from kactors.interpreter.garbage import restored_thresholds
from kactors.operators.scripted.options import Options
from kactors.scenario.runner.run_environment import RunEnvironment
from kactors.scenario.scenario import Scenario

#: The last cluster that was prepared, if any, after its topology and oracles.
_PREPARED: Final[list[tuple[object, RunEnvironment]]] = []


def environment_for(options: Options) -> RunEnvironment:
    """Return a cluster that is up, with a marker's options; only copies of it are run.

    Raises:
        KactorsError: the cluster did not start.
    """
    key = (options.cluster, options.oracles)
    if not _PREPARED or _PREPARED[0][0] != key:
        close()
        scenario = Scenario(name="test", topology=options.cluster)
        environment = RunEnvironment.simulated(scenario, 0, options.oracles, takes_images=True)
        serve_http(environment.world, environment.cluster.blueprint)
        # What is entered there changes this process, and so the tests that are not ours.
        with restored_thresholds():
            environment.__enter__()
            environment.come_up()
        if not environment.is_up:
            texts = "; ".join(
                [f"{host}: {reason}" for host, reason in environment.world.given_up]
                + [violation.text for violation in environment.violations]
            )
            environment.__exit__(None, None, None)
            raise KactorsError(f"the test's cluster did not come up: {texts}")
        _PREPARED.append((key, environment))
    return _PREPARED[0][1]


def close() -> None:
    """Stop the prepared cluster, if there is one."""
    if _PREPARED:
        _, environment = _PREPARED.pop()
        with restored_thresholds():
            environment.__exit__(None, None, None)
