"""HTML reports: `draw` for one run, `draw_campaign` for many.

It depends only on the recorded run, and is the same, byte by byte, each time.
"""

lazy from kactors.scenario.report.campaign_page import draw_campaign as draw_campaign
lazy from kactors.scenario.report.page import draw as draw
