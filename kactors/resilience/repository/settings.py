"""The options of one command for several releases, in several trees."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import attrs

from kactors.evidence.acceptance import Acceptance
from kactors.evidence.notice import Notice
from kactors.resilience.check import Check
from kactors.resilience.diagnosis.limits import Limits
from kactors.resilience.inputs.release import NoSuchWorkload, Release
from kactors.resilience.runs.assumptions import Assumptions

_PARSERS: Mapping[str, Callable[[str, Release], object]] = {
    "assume": lambda setting, release: Assumptions.parse([setting], release),
    "max_outage": lambda setting, release: Limits.parse([setting], (), release),
    "max_lost": lambda setting, release: Limits.parse((), [setting], release),
}


class _SharedAcceptance(Acceptance):
    """Rules of which each may be meant for another release."""

    def unused(self, findings: Sequence[Notice], warnings: Sequence[Notice]) -> list[Notice]:
        """Return no warnings."""
        del findings, warnings
        return []


def with_absolute_paths(options: Mapping[str, Any]) -> dict[str, Any]:
    """Return options that mean the same in any working directory."""

    def image(text: str) -> str:
        name, sign, path = ("", "", text) if Path(text).exists() else text.rpartition("=")
        return f"{name}{sign}{Path(path).absolute()}"

    files = {key: options[key] and options[key].absolute() for key in ("charts", "cluster")}
    tables = tuple(map(Path.absolute, options["custom_resources"]))
    images = tuple(map(image, options["images"]))
    return {**options, **files, "custom_resources": tables, "images": images}


def settings_of(options: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield the name and the value of each option that may name a workload.

    Raises:
        InvalidScenario: one is malformed.
    """
    for key in _PARSERS:
        for setting in options[key]:
            _fits(key, setting, Release(()))
            yield key, setting


def narrowed(check: Check, release: Release) -> Check:
    """Return a check without the settings that name workloads of other releases."""
    fitting: dict[str, Any] = {
        key: [setting for setting in getattr(check, key) if _fits(key, setting, release)]
        for key in _PARSERS
    }
    acceptance = _SharedAcceptance(check.acceptance.rules)
    return attrs.evolve(check, acceptance=acceptance, shares_images=True, **fitting)


def _fits(key: str, setting: str, release: Release) -> bool:
    try:
        _PARSERS[key](setting, release)
    except NoSuchWorkload:
        return False
    return True
