"""Tells a scenario from a chart or manifests, without loading either."""

import os
import re
from pathlib import Path
from typing import Final

lazy from kactors.scenario.yaml_format import is_scenario_file
lazy from kactors.wire.documents import decoded

STDIN: Final = Path("-")


def is_release(path: Path) -> bool:
    """Return whether a path stands for manifests, and not for a scenario."""
    if path.suffix == ".py":
        return path.is_dir()
    if path == STDIN or path.is_dir() or path.is_fifo():
        return True
    if not path.is_file() or is_scenario_file(path):
        return False
    if path.suffix.lower() in {".yaml", ".yml", ".json", ".tgz"} or path.name == "Kustomization":
        return True
    text = decoded(path.read_bytes(), lenient=True) if os.access(path, os.R_OK) else ""
    return bool(re.search(r"(?m)^kind: ", text))
