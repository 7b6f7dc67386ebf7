"""The random choices of a story."""

import random
from collections.abc import Mapping, Sequence
from typing import Any

import attrs

from kactors.api.objects import Object


@attrs.frozen
class Sources:
    """What stories draw options from: OpenAPI definitions by their names, and manifests."""

    schema: Mapping[str, Object]
    manifests: Sequence[Object] = ()


class Dice:
    """Makes the choices of one story, which its name decides."""

    def __init__(self, name: str, sources: Sources) -> None:
        self.sources = sources
        self._random = random.Random(name)

    def chance(self, probability: float) -> bool:
        """Return True with a probability."""
        return self._random.random() < probability

    def one(self, *values: Any) -> Any:
        """Return one of the values."""
        return self._random.choice(values)

    def weighted(self, *choices: tuple[float, Any]) -> Any:
        """Return one of the values, each of which follows its weight."""
        return self._random.choices(choices, [weight for weight, _ in choices])[0][1]

    def some(self, probability: float = 0.35, /, **fields: Any) -> Object:
        """Return each of the fields with a probability."""
        return {key: value for key, value in fields.items() if self.chance(probability)}

    def pick(self, among: str = "all") -> Object:
        """Return the keys by which an action chooses any object in a state."""
        return {"pick": self._random.randrange(60), "among": among}
