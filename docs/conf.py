"""The configuration of the manual's build: ``tox -e docs``."""

import re

from kactors.api import costs
from kactors.scenario.chaos_manifests.fields import table
from kactors.scenario.reference import as_markdown

project = "kactors"
author = "the kactors engineers"
extensions = ["myst_parser"]
source_suffix = {".md": "markdown"}
html_theme = "furo"
html_title = "kactors"
myst_heading_anchors = 3
exclude_patterns = ["_build"]
nitpicky = True


def table_of_costs():
    """Return the costs of a control plane's work, in Markdown."""
    rows = [
        f"| {cost.work} | {cost.amount:g} {cost.unit} | {cost.source} |" for cost in costs.TABLE
    ]
    return "\n".join(["| work | cost | source |", "|---|--:|---|", *rows])


GENERATED = {"reference": as_markdown, "chaos fields": table, "costs": table_of_costs}


def insert_generated(_app, _page, source):
    """Replace each ``<!-- generated: NAME -->`` with tables that come from the code."""
    source[0] = re.sub(r"<!-- generated: (.+) -->", lambda mark: GENERATED[mark[1]](), source[0])


def setup(app):
    """Register this file as an extension of Sphinx."""
    app.connect("source-read", insert_generated)
