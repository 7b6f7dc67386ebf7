"""Recognizes the files of other tools, which people pass where manifests are expected."""

import json
import re
from collections.abc import Collection
from pathlib import Path
from typing import Final

from kactors.wire.documents import decoded

#: The keys of a document, or of the entries of a list. The text is not parsed as YAML, because the
#: files of ClusterLoader2 are Go templates.
_TOP_KEY: Final = re.compile(r"""^\ufeff?(?:- +)?["']?([\w-]+)["']?\s*:""", re.MULTILINE)
_KRKN_SETTINGS: Final = re.compile(r"\b(label_selector|delete_count|test_duration|config)\W?:")
_KRKN_KEYS: Final = frozenset(
    {
        "kraken",
        "application_outage",
        "hog-type",
        "network_chaos",
        "packet-size",
        "service_target_port",
        "zone_outage",
    }
)
_READ_MAX: Final = 1 << 20

_CHAOS_TOOLKIT: Final = (
    "this is an experiment of Chaos Toolkit, which kactors does not run: in a scenario in YAML, "
    "write its actions as 'faults' and 'script', and its steady-state hypothesis as 'goals' "
    "(see `kactors list faults` and `kactors list goals`)"
)
_KRKN: Final = (
    "this is a file of Krkn, which kactors does not run: `kactors run` with your manifests or "
    "chart tests drains and the loss of nodes and zones; in a scenario in YAML, use faults such as "
    "'deletePods', 'podLoss' and 'bounce' (see `kactors list faults`)"
)
_CLUSTER_LOADER: Final = (
    "this is a test of ClusterLoader2, which kactors does not run: measure the scheduler with "
    "`kactors bench`, or load the API servers with the 'load' of a scenario "
    "(see `kactors list clients`)"
)
_COMPOSE: Final = (
    "this is a file of Docker Compose, and kactors needs Kubernetes manifests: convert it with "
    "`kompose convert`, and give the result"
)


def other_tool_advice(source: Path | bytes | str) -> str:
    """Return which other tool a file belongs to, and what to do instead; empty if none.

    Args:
        source: the path of a file, or its contents.

    Example:
        >>> other_tool_advice("services: {web: {image: nginx}}")[:32]
        'this is a file of Docker Compose'
    """
    if isinstance(source, Path):
        try:
            with source.open("rb") as file:
                source = file.read(_READ_MAX)
        except OSError:
            return ""
    source = source[:_READ_MAX]
    text = source if isinstance(source, str) else decoded(source, lenient=True)
    keys = _top_keys(text)
    if "apiVersion" in keys or "kind" in keys:
        return ""
    if "steady-state-hypothesis" in keys or ("method" in keys and "title" in keys):
        return _CHAOS_TOOLKIT
    if (
        _KRKN_KEYS.intersection(keys)
        or any(key.endswith(("_scenario", "_scenarios")) for key in keys)
        or (("id" in keys or "scenarios" in keys) and _KRKN_SETTINGS.search(text))
    ):
        return _KRKN
    if "steps" in keys and re.search(r"\b(tuningSets|measurements|phases|module)\W?:", text):
        return _CLUSTER_LOADER
    if "services" in keys and re.search(r"\b(image|build|extends|ports)\W?:", text):
        return _COMPOSE
    return ""


def _top_keys(text: str) -> Collection[str]:
    try:
        value = json.loads(text.removeprefix("\ufeff"))
    except ValueError, RecursionError:
        return _TOP_KEY.findall(text)
    return value if isinstance(value, dict) else ()
