"""Writes a fault plan as YAML and as JSON: ``python plans.py FOLDER``."""

import sys
from pathlib import Path

from kactors.faults import (
    At,
    Bounce,
    ClockJump,
    Delay,
    FaultPlan,
    For,
    Loss,
    Partition,
    Uniform,
    Until,
)
from kactors.faults.text import to_json, to_yaml

PLAN = FaultPlan(
    (
        Bounce("n1", start=At(1), end=For(2)),
        Partition([["m1"], ["m2", "m3"]], start=At(2), end=For(3)),
        Loss("*", "n1", 0.00001, start=At(3), end=For(4)),
        Delay("n1", "*", Uniform(0.05, 0.2), start=At(4), end=Until(9)),
        ClockJump("m1", -30, start=At(5)),
    )
)

if __name__ == "__main__":
    Path(sys.argv[1], "plan.yaml").write_text(to_yaml(PLAN))
    Path(sys.argv[1], "plan.json").write_text(to_json(PLAN))
