"""Objects from templates."""

from pathlib import Path

import pytest

from kactors.bench.errors import BrokenConfig
from kactors.bench.workloads.template import read_template
from tests.bench.objects import written

HEAD = "kind: Pod\nmetadata:\n  name: "


def name_of(folder: Path, text: str, index: int, count: int) -> str:
    """Return the name that a template gives an object."""
    found = read_template(written(folder, HEAD + text + "\n")).object(index, count)
    return str(found["metadata"]["name"])


@pytest.mark.parametrize(
    ("text", "name"),
    [
        ("p-{{.Index}}", "p-7"),
        ("p-{{ .Count }}", "p-10"),
        ("p-{{DivideInt .Index 2}}-{{Mod .Index 2}}", "p-3-1"),
        ("p-{{DivideFloat 1 4}}", "p-0.25"),
        ("p-{{SubtractInt .Count .Index}}", "p-3"),
    ],
)
def test_places_are_filled_in(tmp_path: Path, text: str, name: str) -> None:
    """Index, count, numbers and the functions of upstream's templates."""
    assert name_of(tmp_path, text, 7, 10) == name


def test_a_template_without_places_makes_the_same_object_each_time(tmp_path: Path) -> None:
    template = read_template(written(tmp_path, HEAD + "x\n"))

    assert template.object(0, 5) is template.object(4, 5)


@pytest.mark.parametrize("text", ["{{.Name}}", "{{Nope 1 2}}", "{{DivideInt 1}}", "{{Mod 1 0}}"])
def test_what_is_not_understood_is_refused_before_anything_runs(tmp_path: Path, text: str) -> None:
    """The error names the template's line."""
    file = written(tmp_path, HEAD + text + "\n", "pod.yaml")

    with pytest.raises(BrokenConfig, match=r"pod\.yaml:3: "):
        read_template(file).with_values({})


@pytest.mark.parametrize("text", ["[]", "kind: 1", "metadata: {}", "kind: Pod\nmetadata: x"])
def test_what_makes_no_object_is_refused(tmp_path: Path, text: str) -> None:
    """An object has a kind, and metadata that are a mapping."""
    with pytest.raises(BrokenConfig, match=r"metadata"):
        read_template(written(tmp_path, text))


@pytest.mark.slow
@pytest.mark.parametrize(
    "value",
    ["{{.Index}}", "0{{.Index}}", "1.{{.Index}}", "-{{.Index}}", "{{.Index}}m", "a{{.Index}}1",
     "{{if Mod .Index 2}}[{{.Index}}]{{else}}'{{.Index}}'{{end}}",
     "[{{range .Index}}{{.}},{{end}}]"],
)  # fmt: skip
def test_later_objects_are_those_that_yaml_would_give(tmp_path, value):
    """Index 0 is always parsed; the others are mostly filled into a prepared object."""
    text = f"{HEAD}x\nvalue: {value}\n"
    template = read_template(written(tmp_path, text))

    for index in range(14):
        plain = read_template(written(tmp_path, text.replace(".Index", str(index)), "plain.yaml"))
        assert template.object(index, 14) == plain.object(0, 14)


def test_a_missing_field_does_no_harm_in_a_comment(tmp_path):
    assert name_of(tmp_path, "x # {{.nothing}}", 0, 1) == "x"


def test_numbers_and_truth_values_become_text_where_a_pod_has_text(tmp_path):
    spec = "spec: {priority: {{.Index}}, tolerations: [{value: 1}]}"
    text = f"{HEAD}x\n  labels:\n    rack: {{{{.Index}}}}\n    big: true\n{spec}"
    template = read_template(written(tmp_path, text))

    for index in range(5):
        pod = template.object(index, 5)
        assert pod["metadata"]["labels"] == {"rack": str(index), "big": "true"}
        assert pod["spec"] == {"priority": index, "tolerations": [{"value": "1"}]}
