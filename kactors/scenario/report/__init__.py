"""HTML reports: `draw` for one run, `draw_campaign` for many.

It depends only on the recorded run, and is the same, byte by byte, each time.
"""

from typing import TYPE_CHECKING

from kactors.interpreter.exports import export_on_demand

if TYPE_CHECKING:
    from kactors.scenario.report.campaign_page import draw_campaign as draw_campaign
    from kactors.scenario.report.page import draw as draw
else:
    export_on_demand(__name__)
