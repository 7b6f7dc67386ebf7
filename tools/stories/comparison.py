"""Compares the runs of a story, and separates systematic differences from those by chance."""

import json
import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from functools import lru_cache
from typing import Any, Final

import attrs

from tools.stories.accepted import reason_to_accept
from tools.stories.pictures import Picture, pictures_of
from tools.stories.recordings import Recording
from tools.stories.simulated import simulate

VERDICTS: Final = {
    "same": "the first runs of both sides agree",
    "chance": "each difference is absent from some pair of runs",
    "unconfirmed": "all runs differ, but no second real run has confirmed the first",
    "differs": "all runs differ, and two real runs agree",
    "incomplete": "the sides agree until a step in which the real one did not come to rest",
    "failed": "the simulation has raised an exception",
}
SIMULATIONS: Final = 4
#: After such a difference, the same actions no longer mean the same on both sides.
_PARTING: Final = re.compile(
    r"(?!endpoint|dry-run)\S+ "
    r"(exists|code|node|state|spec\.replicas|metadata\.(deletionTimestamp|labels.*))"
)
_DETAILS: Final = re.compile(r"\.\d+\b|(?<=managedFields).*|(?<=refusal).*")


@attrs.frozen
class Difference:
    """A value that is not the same in two pictures."""

    step: int
    key: str
    path: str
    real: Any
    simulated: Any

    @property
    def signature(self) -> str:
        """The resource and the field, which differences with the same cause tend to share."""
        return f"{self.key.partition('/')[0]} {_DETAILS.sub('', self.path)}"

    @property
    def is_parting(self) -> bool:
        """True if later steps cannot be compared."""
        return bool(_PARTING.fullmatch(self.signature))

    def __str__(self) -> str:
        return f"{self.key} {self.path}: {json.dumps(self.real)} | {json.dumps(self.simulated)}"


def differences_at(step: int, real: Picture, simulated: Picture) -> Iterator[Difference]:
    """Yield all differences between two pictures, including the accepted ones."""
    for key in sorted(real | simulated):
        left, right = real.get(key), simulated.get(key)
        if left is None or right is None:
            yield Difference(step, key, "exists", left is not None, right is not None)
        elif left.get("code") != right.get("code"):
            codes = (f"{side['code']} {side.get('refusal.message', '')}" for side in (left, right))
            yield Difference(step, key, "code", *codes)
        elif left != right:
            # A refusal's message says more than its details.
            for path in sorted(left | right, key=lambda path: (path != "refusal.message", path)):
                if left.get(path) != right.get(path):
                    yield Difference(step, key, path, left.get(path), right.get(path))


class _Pair:
    """The comparison of two runs.

    Attributes:
        found: the differences by step and signature.
        steps: how many steps could be compared.
        sound_steps: the same, without the step in which the sides have parted.
    """

    def __init__(self, one: Sequence[Picture], other: Sequence[Picture]) -> None:
        self.found: dict[tuple[int, str], Difference] = {}
        self.accepted: set[str] = set()
        self.steps = self.sound_steps = 0
        for step, pictures in enumerate(zip(one, other, strict=False)):
            self.steps += 1
            for difference in differences_at(step, *pictures):
                if reason := reason_to_accept(str(difference)):
                    self.accepted.add(reason)
                else:
                    self.found.setdefault((step, difference.signature), difference)
            if any(difference.is_parting for difference in self.found.values()):
                break
            self.sound_steps += 1

    def agrees_on(self, difference: Difference) -> bool:
        # The step in which the sides part shows no agreement: the object itself may be missing.
        step = difference.step
        return step < self.sound_steps and (step, difference.signature) not in self.found


def _without_repeats(differences: Iterable[Difference]) -> list[Difference]:
    """Return each difference of stored objects only in the step in which it appears."""
    firsts: dict[tuple[str, int | None], Difference] = {}
    for difference in differences:
        is_answer = difference.key.startswith(("answer:", "dry-run:"))
        firsts.setdefault(
            (difference.signature, difference.step if is_answer else None), difference
        )
    return list(firsts.values())


@attrs.frozen
class Result:
    """The comparison of one story.

    Attributes:
        verdict: a key of `VERDICTS`.
        recorded: the steps after which the real side came to rest.
        compared: the steps until the sides parted, in the pair of runs that got furthest.
        run, seed: the real run and the simulation of that pair.
        confirmed, unconfirmed: the differences that no pair of runs is without.
        accepted: the reasons of the accepted differences.
    """

    name: str
    verdict: str
    steps: int
    recorded: int
    compared: int = 0
    run: int = 0
    seed: int = 0
    confirmed: Sequence[Difference] = ()
    unconfirmed: Sequence[Difference] = ()
    by_chance: Sequence[Difference] = ()
    accepted: Sequence[str] = ()
    error: str = ""

    @property
    def differences(self) -> list[Difference]:
        """The differences that are not known to be by chance, the most telling one first."""
        found = (*self.confirmed, *self.unconfirmed)
        return sorted(
            found,
            key=lambda difference: (
                difference.step,
                difference.path != "code",
                not difference.is_parting,
            ),
        )

    @property
    def agrees(self) -> bool:
        """True if no systematic difference was found."""
        return self.verdict in {"same", "chance"}


@lru_cache(maxsize=2000)
def _simulated(story: str, kubernetes: str, seed: int, steps: int) -> str:
    """Return a trace as JSON, which is needed again after each further real run."""
    return json.dumps(simulate(json.loads(story), kubernetes, seed, steps))


def simulate_ahead(recording: Recording) -> None:
    """Make the first simulation for `compare`, which also reports its failure."""
    with suppress(Exception):
        _simulated(json.dumps(recording.story), recording.kubernetes, 0, len(recording.story))


def compare(recording: Recording, simulations: int = SIMULATIONS) -> Result:
    """Simulate a story with one seed after another, until it agrees with a real run."""
    real = [pictures_of(trace) for trace in recording.traces]
    lengths = len(recording.story), max(map(len, real))
    pairs: dict[tuple[int, int], _Pair] = {}

    def add_pairs(seed: int, steps: int) -> list[_Pair]:
        trace = _simulated(json.dumps(recording.story), recording.kubernetes, seed, steps)
        simulated = pictures_of(json.loads(trace))
        pairs.update({(run, seed): _Pair(pictures, simulated) for run, pictures in enumerate(real)})
        return [pairs[run, seed] for run in range(len(real))]

    stable: list[Difference] = []
    for seed in range(simulations):
        try:
            # A rerun ends at the last difference, unless it gets past a parting one.
            added = add_pairs(seed, stable[-1].step + 1 if stable else lengths[1])
            if any(
                difference.is_parting and pair.agrees_on(difference)
                for difference in stable
                for pair in added
            ):
                add_pairs(seed, lengths[1])
        except Exception as problem:  # noqa: BLE001 - a finding, which must not end a batch
            return Result(recording.name, "failed", *lengths, seed=seed, error=repr(problem))
        runs, best = max(pairs.items(), key=lambda item: (item[1].sound_steps, -len(item[1].found)))
        stable = [
            difference
            for difference in best.found.values()
            if not any(pair.agrees_on(difference) for pair in pairs.values())
        ]
        if not stable:
            break
    stable = _without_repeats(stable)
    reruns = [_Pair(real[runs[0]], other) for run, other in enumerate(real) if run != runs[0]]
    confirmed = [
        difference for difference in stable if any(pair.agrees_on(difference) for pair in reruns)
    ]
    unconfirmed = [difference for difference in stable if difference not in confirmed]
    by_chance = _without_repeats(
        difference
        for difference in pairs[0, 0].found.values()
        if any(pair.agrees_on(difference) for pair in pairs.values())
    )
    found = {
        "differs": confirmed,
        "unconfirmed": unconfirmed,
        "incomplete": best.steps < len(recording.story),
        "chance": by_chance,
    }
    verdict = next((word for word, applies in found.items() if applies), "same")
    return Result(
        recording.name,
        verdict,
        *lengths,
        best.steps,
        *runs,
        confirmed,
        unconfirmed,
        by_chance,
        sorted(best.accepted),
    )
