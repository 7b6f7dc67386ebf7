"""The container images of a run: those that were given, and those that its pods name."""

from kactors.cluster.simulated import SimulatedCluster
from kactors.interpreter import classes
from kactors.scenario.runner.known_objects import KnownObjects
from kactors.scenario.scenario import Scenario
lazy from kactors.images import Images, load_images


@classes.frozen
class RunImages:
    """Tells which containers of a run are real programs, and which are only simulated."""

    _scenario: Scenario
    _cluster: SimulatedCluster
    _known: KnownObjects

    @property
    def given(self) -> "Images":
        """The images of the scenario, whose containers are real programs or stand-ins."""
        # A simulated cluster has them loaded, with those that a test has added since.
        return load_images(getattr(self._cluster, "images", None) or self._scenario.images)

    @property
    def are_given(self) -> bool:
        """True if any image was given."""
        return bool(self._scenario.images or getattr(self._cluster, "images", None))

    @property
    def real(self) -> tuple[str, ...]:
        """The images of the pods so far whose containers are real programs, as pods name them."""
        find = self.given.find if self.are_given else lambda _: None
        named = sorted(self._known.images)
        return tuple(name for name in named if (image := find(name)) and not image.stand_in)

    @property
    def simulated(self) -> tuple[str, ...]:
        """The images of the user's pods so far that were not given, so that nothing of them ran."""
        find = self.given.find if self.are_given else lambda _: None
        named = sorted(self._known.images.items())
        return tuple(name for name, place in named if place != "kube-system" and not find(name))
