"""Each format has one implementation, which all parts of the package use."""

import re
from functools import cache
from pathlib import Path

import pytest

import kactors

PACKAGE = Path(kactors.__file__).parent
#: For each format: the marks of code that writes it, and the permitted files.
WRITERS = {
    "YAML": (r"Dumper|yaml\.\w*(dump|emit|serialize)|yaml import.*dump", {"wire/yaml_writer.py"}),
    "JUnit": (r"""["'<]test(suite|case)""", {"search/junit.py"}),
    # A kubelet lists directories with the very bytes of Go's file server. Redaction only reads.
    "HTML": (
        r"(?i:<!doctype|<html)",
        {"console/html_page.py", "console/redaction/documents.py", "node/server.py"},
    ),
}
#: For each kind of users' input: the marks of code that recognizes it, and the permitted files.
READERS = {
    "encodings": (
        r"""detect_encoding|BOM_UTF|\\xff\\xfe|\\xef\\xbb|["'](utf.8.sig|cp1252)["']""",
        {"system/decoding.py"},
    ),
    "compression": (
        r"\\x1f\\x8b|\\x28\\xb5|BZh|7zXZ|(bz2|gzip|lzma|zstd)\.open|(BZ2|Gzip|LZMA|Zstd)File\(",
        {"system/decompression.py"},
    ),
    "YAML": (r"yaml\.\w*load|SafeLoader", {"wire/yaml_values.py"}),
}


@cache
def sources():
    return {
        path.relative_to(PACKAGE).as_posix(): path.read_text(encoding="utf-8")
        for path in PACKAGE.rglob("*.py")
    }


def files_with(marks):
    return {name for name, source in sources().items() if re.search(marks, source)}


@pytest.mark.parametrize("name", WRITERS)
def test_a_format_has_one_writer(name):
    marks, permitted = WRITERS[name]
    assert files_with(marks) == permitted


@pytest.mark.parametrize("name", READERS)
def test_a_kind_of_input_has_one_reader(name):
    marks, permitted = READERS[name]
    assert files_with(marks) == permitted
