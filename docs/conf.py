"""The configuration of the manual's build: ``tox -e docs``."""

import gc
import re
import sys
from pathlib import Path

# For `tools.autodoc_hooks`, and so that the reference describes this tree's kactors.
sys.path.insert(0, str(Path(__file__).parents[1]))

# The build creates millions of nodes that stay alive, which the collector would keep scanning.
gc.set_threshold(200_000, 50, 100)

project = "kactors"
author = "the kactors engineers"
extensions = ["myst_parser", "sphinx.ext.autodoc", "tools.autodoc_hooks"]
source_suffix = {".md": "markdown", ".rst": "restructuredtext"}
html_theme = "furo"
html_title = "kactors"
myst_heading_anchors = 3
exclude_patterns = ["_build"]
nitpicky = True

# The API reference in reference/python. The hooks choose the members, supply the types, and call
# napoleon for the docstrings.
default_role = "py:obj"
add_module_names = False
autodoc_default_options = {"members": True, "inherited-members": True, "no-value": True}
autodoc_member_order = "bysource"
autodoc_typehints = "none"
autodoc_docstring_signature = False
python_maximum_signature_line_length = 88
toc_object_entries_show_parents = "hide"

#: The names of the pages whose lists of links are the table of contents.
CONTENTS = ("index", "README", "python_api")


def add_navigation(_app, page, source):
    """Derive Sphinx's navigation from the lists of links, so that the pages stay plain Markdown."""
    if page.rpartition("/")[2] not in CONTENTS:
        return
    for section in re.split(r"^## ", source[0], flags=re.MULTILINE):
        if names := re.findall(r"^- \[.+?\]\((\S+)\.(?:md|rst)\)", section, re.MULTILINE):
            caption = "" if section.startswith("#") else f":caption: {section.splitlines()[0]}"
            source[0] += "\n".join(["\n```{toctree}", ":hidden:", caption, "", *names, "```\n"])


def setup(app):
    """Register this file as an extension of Sphinx."""
    app.connect("source-read", add_navigation)
