"""Each format has one implementation, which all parts of the package use."""

import re
from pathlib import Path

import pytest

import kactors

PACKAGE = Path(kactors.__file__).parent
#: For each format: the marks of code that writes it, and the permitted files.
WRITERS = {
    "YAML": (r"Dumper|yaml\.\w*(dump|emit|serialize)|yaml import.*dump", {"wire/yaml_writer.py"}),
    "JUnit": (r"""["'<]test(suite|case)""", {"search/junit.py"}),
    # A kubelet lists directories with the very bytes of Go's file server.
    "HTML": (r"(?i:<!doctype|<html)", {"console/html_page.py", "node/server.py"}),
}


@pytest.mark.parametrize("name", WRITERS)
def test_a_format_has_one_writer(name):
    marks, permitted = WRITERS[name]
    writers = {
        path.relative_to(PACKAGE).as_posix()
        for path in PACKAGE.rglob("*.py")
        if re.search(marks, path.read_text(encoding="utf-8"))
    }
    assert writers == permitted
