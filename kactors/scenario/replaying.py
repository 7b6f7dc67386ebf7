"""Finds the run that a replay file or a token describes, and says what has changed since."""

import os
from collections.abc import Iterator, Sequence
from pathlib import Path

import attrs

from kactors.interpreter import classes
from kactors.scenario.build import build_id
from kactors.scenario.errors import UnknownToken
from kactors.scenario.loader import LoadedScenario, find_files, load, located, with_original_places
from kactors.scenario.replay import images_digest
from kactors.scenario.runner.outcome import Outcome
from kactors.scenario.shipped import find_scenario, named_in
from kactors.scenario.token import Token, with_fault_names
from kactors.search.job_files import split_selector


@classes.frozen
class Repetition:
    """A run to repeat.

    Attributes:
        token: that of the earlier run; None if a file describes it.
    """

    loaded: LoadedScenario
    seed: int
    token: Token | None = None

    @classmethod
    def of(cls, source: str, folder: Path, images: Sequence[str]) -> "Repetition":
        """Return the run of a file, or that of a token whose scenario is in a folder.

        Raises:
            ScenarioError: the source is neither, or its scenario cannot be loaded.
        """
        if os.path.isfile(split_selector(Path(source))[0]):  # noqa: PTH113 - tokens can be long
            loaded = with_original_places(load(Path(source), images))
            return cls(loaded, loaded.seed or 0)
        if not source.strip().startswith("kactors-") and Path(source).suffix:
            raise UnknownToken(
                f"there is no file {source!r}, and it is not a replay token: "
                "give the file or the token that the failed run has printed"
            )
        token = Token.parse(source)
        loaded = _load_by_name(folder, token.scenario, images)
        scenario, reference = token.applied_to(loaded.scenario), token.reference or loaded.reference
        return cls(attrs.evolve(loaded, scenario=scenario, reference=reference), token.seed, token)

    @classmethod
    def named(cls, source: str, images: Sequence[str]) -> "Repetition":
        """Return the run of a token, of a file, or of a scenario's name with the seed 0.

        Raises:
            ScenarioError: there is no such scenario, or it cannot be loaded.
        """
        if source.startswith("kactors-1:"):
            name = Token.parse(source).scenario
            file = named_in(Path("scenarios"), name) or find_scenario(Path(name))
            return cls.of(source, file, images)
        loaded = with_original_places(load(find_scenario(Path(source)), images))
        return cls(loaded, loaded.seed or 0)

    def warnings_before(self) -> Iterator[str]:
        """Yield the reasons why the run may differ from the earlier one."""
        yield from image_warnings(self.loaded)
        build = self.loaded.build if self.token is None else self.token.build
        if build and build != build_id():
            text = f"this was run by kactors {build}, and this is {build_id()}: the run may differ"
            # A file contains its faults, but those of a token are drawn again.
            yield text if self.token else f"{text}, though its faults are the same"

    def warnings_after(self, outcome: Outcome) -> Iterator[str]:
        """Yield a warning if a token has led to other faults than before."""
        # Another build may hash the same scenario differently, and has a warning of its own.
        if self.token is None or self.token.build != build_id():
            return
        if Token.parse(outcome.replay).plan != self.token.plan:
            yield (
                "the scenario, or the faults drawn for this seed, have changed since then: this "
                "is a different run"
            )

    def with_token(self, outcome: Outcome) -> Outcome:
        """Return the outcome with a token that names the same faults as the given one."""
        names = () if self.token is None else self.token.faults
        return attrs.evolve(outcome, replay=with_fault_names(outcome.replay, names))


def image_warnings(loaded: LoadedScenario) -> Iterator[str]:
    """Yield a warning if a replay file was written with other images.

    Raises:
        BrokenFile: the images cannot be read.
    """
    with located(loaded.path, loaded.source):
        differs = loaded.images_digest and loaded.images_digest != images_digest(loaded.scenario)
    if differs:
        paths = ", ".join(loaded.scenario.image_paths) or "the scenario"
        yield (
            f"the images in {paths} are not those with which {loaded.path} was written: the run "
            "may differ, though its faults are the same"
        )


def _load_by_name(folder: Path, name: str, images: Sequence[str]) -> LoadedScenario:
    path = folder if split_selector(folder)[0].is_file() else named_in(folder, name)
    if path is not None and len(find_files([path])) > 1:
        path = Path(f"{path}:{name}")
    if path is None:
        raise UnknownToken(
            f"the token is of the scenario {name!r}, and there is no such file in {folder}: "
            "give its file with --scenarios=FILE, or the replay file"
        )
    return load(path, images)
