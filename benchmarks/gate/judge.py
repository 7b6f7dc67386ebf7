"""The gate's verdicts on generated changes, from `kactors run` in processes of its own."""

import json
import os
import subprocess
import sys
from pathlib import Path
from typing import Final

import attrs

from benchmarks.gate.changes import Change

_TIMEOUT_S: Final = 900
#: By exit status and verdict. A crash has the status 1 too, but leaves no verdict.
_OUTCOMES: Final = {(0, "held"): "passed", (1, "violated"): "failed", (2, None): "refused"}


@attrs.frozen
class Result:
    """The outcome of one change: ``passed``, ``failed``, ``refused``, or what else happened."""

    operator: str
    application: str
    harmful: bool
    outcome: str

    @property
    def right(self) -> bool:
        """Whether the outcome fits the label. A refusal blocks a change, as a failure does."""
        return self.outcome in (("failed", "refused") if self.harmful else ("passed",))


@attrs.frozen
class Gate:
    """Checks changes, and keeps their manifests, results and output in a folder."""

    folder: Path
    _baselines: dict[Path, Path] = attrs.field(factory=dict, init=False)

    def judge(self, change: Change) -> Result:
        """Check a change against the old release, whose own result is the baseline."""
        old = change.old
        if old not in self._baselines:
            self._baselines[old] = self.folder / f"{old.stem}.json"
            _check(old, self._baselines[old])
        new = self.folder / f"{old.stem}-{change.operator}.yaml"
        new.write_text(change.text)
        options = ("--from", old, "--baseline", self._baselines[old])
        outcome = "no baseline"
        # Without its baseline every change would be refused, and so seem to be caught.
        if self._baselines[old].exists():
            outcome = _check(new, new.with_suffix(".json"), *options)
        return Result(change.operator, old.stem, change.harmful, outcome)


def _check(manifest: Path, result: Path, *options: str | Path) -> str:
    command = [sys.executable, "-m", "kactors", "run", manifest, *options]
    command += ["--fail-on", "mistake", "--no-fixes", "--jobs", "1", "--json", result]
    # With -m, a checkout in the working directory would otherwise come before PYTHONPATH.
    environment = os.environ | {"PYTHONSAFEPATH": "1"}
    result.unlink(missing_ok=True)
    with result.with_suffix(".txt").open("w") as log:
        try:
            status = subprocess.call(  # noqa: S603
                command, stdout=log, stderr=log, env=environment, timeout=_TIMEOUT_S
            )
        except subprocess.TimeoutExpired:
            return "timed out"
    verdict = json.loads(result.read_text()).get("verdict") if result.exists() else None
    return _OUTCOMES.get((status, verdict), f"status {status}")
