"""The kind of each code of a notice, which decides the exit status.

* A *finding* says that kactors saw something break.
* A *gap* says that something which the user wrote or asked for was not tested, or only in a way
  that is known to be wrong.
* A *warning* says something without which the verdict is still right.

A code with several meanings has a row for each further *case*, written ``code/case``. The row of
the code alone has its most serious meaning. docs/reference/codes.md explains each row.
"""

from collections.abc import Mapping
from typing import Any, Final, Literal

from kactors.evidence import (
    kinds_charts,
    kinds_lead,
    kinds_programs,
    kinds_protocols,
    kinds_scenarios,
)

type Kind = Literal["finding", "gap", "warning"]

_PARTS: Any = (kinds_charts, kinds_lead, kinds_programs, kinds_protocols, kinds_scenarios)
KINDS: Final[Mapping[str, Kind]] = {key: kind for part in _PARTS for key, kind in part.ROWS.items()}
