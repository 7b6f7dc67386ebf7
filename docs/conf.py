"""The configuration of the manual's build: ``tox -e docs``."""

import re

project = "kactors"
author = "the kactors engineers"
extensions = ["myst_parser"]
source_suffix = {".md": "markdown"}
html_theme = "furo"
html_title = "kactors"
myst_heading_anchors = 3
exclude_patterns = ["_build"]
nitpicky = True

#: The names of the pages whose lists of links are the table of contents.
CONTENTS = ("index", "README")


def add_navigation(_app, page, source):
    """Derive Sphinx's navigation from the lists of links, so that the pages stay plain Markdown."""
    if page.rpartition("/")[2] not in CONTENTS:
        return
    for section in re.split(r"^## ", source[0], flags=re.MULTILINE):
        if names := re.findall(r"^- \[.+?\]\((\S+)\.md\)", section, re.MULTILINE):
            caption = "" if section.startswith("#") else f":caption: {section.splitlines()[0]}"
            source[0] += "\n".join(["\n```{toctree}", ":hidden:", caption, "", *names, "```\n"])


def setup(app):
    """Register this file as an extension of Sphinx."""
    app.connect("source-read", add_navigation)
