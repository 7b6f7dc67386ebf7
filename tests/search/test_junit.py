"""JUnit XML is well formed, has true counts, and fits the schema of Jenkins' xUnit plugin."""

import re
from xml.etree import ElementTree as ET

from hypothesis import given, settings
from hypothesis import strategies as st

from kactors.search.junit import Case, junit_xml

COUNTED = {"tests": "testcase", "failures": "failure", "errors": "error", "skipped": "skipped"}
#: For each element: its required attributes, its optional ones, and its children.
SCHEMA = {
    "testsuites": ("", "name time tests failures errors", "testsuite"),
    "testsuite": ("name tests failures errors", "skipped time", "testcase"),
    "testcase": ("name", "classname time", "failure error skipped system-out"),
    **dict.fromkeys(("failure", "error", "skipped"), ("", "message type", "")),
    "system-out": ("", "", ""),
}


def assert_fits_jenkins(text):
    root = ET.fromstring(text.encode())
    for element in root.iter():
        required, optional, children = (set(names.split()) for names in SCHEMA[element.tag])
        assert required <= set(element.attrib) <= required | optional
        assert {child.tag for child in element} <= children
        assert re.fullmatch(r"\d+\.\d{3}", element.get("time", "0.000"))
        for attribute in COUNTED.keys() & element.attrib.keys():
            assert int(element.get(attribute)) == len(element.findall(f".//{COUNTED[attribute]}"))
    return root


texts = st.text(st.characters() | st.sampled_from('\0\x1b\r<&"]>\ud800\udcff\ufffe\uffff'))
cases = st.builds(
    Case,
    texts,
    st.sampled_from(["passed", "failure", "error", "skipped"]),
    texts,
    texts,
    texts,
    st.none() | st.floats(0, 1e6),
    texts,
)


@settings(max_examples=50)
@given(texts, st.lists(st.tuples(texts, st.lists(cases, max_size=3)), max_size=3))
def test_any_text_gives_a_file_that_jenkins_accepts(name, suites):
    root = assert_fits_jenkins(junit_xml(name, suites, None))
    assert [len(suite) for suite in root] == [len(tests) for _, tests in suites]


def test_a_failure_keeps_its_texts_and_shows_control_characters_as_escapes():
    case = Case("seed 1", "failure", "a < b", "\x1b[31mgot\x1b[0m \0", "detail: fast")
    (test,) = assert_fits_jenkins(junit_xml("hunt", [("shop", [case])], None)).iter("testcase")
    assert test.attrib == {"classname": "shop", "name": "seed 1"}
    assert [(child.get("message"), child.text) for child in test] == [
        ("a < b", r"got \x00"),
        (None, "detail: fast"),
    ]
