"""Go's template language. The expected outputs are those of Go's text/template."""

import pytest

from kactors.bench.errors import BrokenTemplate
from kactors.bench.workloads.go_template import execution
from kactors.bench.workloads.go_template.functions import FUNCTIONS
from kactors.bench.workloads.go_template.syntax import parse
from kactors.runtime.random import stream

DATA = {"n": 3, "f": 2.5, "s": "a b", "zero": 0, "list": ["x", "y"], "map": {"b": 2, "a": {"c": 1}}}

OUTPUTS = [
    ("a {{- 1 -}} \n b {{-3}}", "a1b -3"),
    ("a {{- /* }} */ -}} b{{/* c */}}", "ab"),
    ("{{.map.a.c}} {{$.n}} {{(.map).b}} {{.nope}} {{.nope.x}}", "1 3 2 <no value> <no value>"),
    ("{{.list}} {{.map}} {{1e6}} {{1.0}} {{.00001}}", "[x y] map[a:map[c:1] b:2] 1e+06 1 1e-05"),
    ("{{0x1F}} {{017}} {{0b11}} {{1_000}} {{'a'}} {{true}}", "31 15 3 1000 97 true"),
    ('{{"a\\tb\\u00e9}}"}}{{`\\n`}}', "a\tbé}}\\n"),
    (r"""{{"\xc3\251"}} {{'\xe9'}}""", "é 233"),
    ("{{if .zero}}a{{else if .list}}b{{else}}c{{end}}", "b"),
    ("{{with .nope}}a{{else with .map}}{{.b}}{{end}}", "2"),
    ("{{with $x := .s}}{{$x}}{{.}}{{end}}", "a ba b"),
    ("{{range .n}}{{.}}{{end}} {{range .zero}}a{{else}}none{{end}}", "012 none"),
    ("{{range $i, $e := .list}}{{$i}}{{$e}}{{$.n}}{{end}}", "0x31y3"),
    ("{{range $k, $_ := .map}}{{$k}}{{end}}{{range .nope}}a{{end}}", "ab"),
    ("{{range 5}}{{if eq . 1}}{{continue}}{{else if eq . 3}}{{break}}{{end}}{{.}}{{end}}", "02"),
    ("{{range 2}}{{range 0}}{{else}}{{break}}{{end}}a{{end}}", "aa"),
    ("{{$x := 1}}{{if 1}}{{$x := 2}}{{end}}{{$x}}{{range 3}}{{$x = .}}{{end}}{{$x}}", "12"),
    ('{{define "t"}}<{{.}}>{{end}}{{template "t" .n}}{{block "u" .s}}{{$}}{{end}}', "<3>a b"),
    ("{{or .nope .zero 7}} {{and 1 .zero (Mod 1 0)}} {{not .nope}} {{0 | or 0}}", "7 0 true 0"),
    ('{{eq .n 1 3}} {{ne "a" "b"}} {{lt 1 2}} {{ge .f 3.0}}', "true true true false"),
    ('{{eq .nope "a"}} {{len "é"}} {{len .map}} {{index .map "a" "c"}}', "false 2 2 1"),
    ('{{index .list 1}} {{slice "hello" 1 3}} {{slice .list 1}}', "y el [y]"),
    ('{{print 1 2 "a" 3}}{{println 1 "a"}}', "1 2a31 a\n"),
    ('{{printf "%03d|%-4s|%5.1f|%q|%x|%%" 7 "a" .f .s 255}}', '007|a   |  2.5|"a b"|ff|%'),
    ('{{printf "%[2]v %[1]T" 1.5 4}}', "4 float64"),
    ('{{printf "%+d %*d %t %c %e" 1 3 2 true 65 .f}}', "+1   2 true A 2.500000e+00"),
    ('{{html "<a&>"}} {{js "a\'<"}} {{urlquery .s}}', "&lt;a&amp;&gt; a\\'\\u003C a+b"),
    ('{{AddInt 1 "2" .f}} {{DivideInt -7 2}} {{Mod -7 2}} {{MultiplyInt .f 2 2}}', "5 -3 -1 10"),
    ("{{.n | SubtractFloat 1 | AddFloat .5}} {{DivideFloat 4 2}} {{.f | Int}}", "-1.5 2 2"),
    ("{{JSON .map}} {{JSON .nope}} {{.s | JSON}}", '{"a":{"c":1},"b":2} null "a b"'),
]


def rendered(source):
    return "".join(execution.Execution(parse(source, FUNCTIONS), DATA).pieces)


@pytest.mark.parametrize(("source", "output"), OUTPUTS)
def test_a_template_prints_what_it_prints_in_go(source, output):
    assert rendered(source) == output


@pytest.mark.parametrize(
    ("source", "problem"),
    [
        ("{{.n", "not closed"),
        ("{{/* a }}", "comment is not closed"),
        ("{{if 1}}", "add {{end}}"),
        ("{{end}}", "belongs to no if"),
        ("{{break}}", "inside a range"),
        ("{{nope 1}}", "function nope is not defined"),
        ("{{if 1}}{{$x := 1}}{{end}}{{$x}}", r"variable \$x is not defined"),
        ("{{1 | 2}}", "only a function"),
        ("{{09}}", "not a valid number"),
        ("{{.n.x}}", "3 has no field x"),
        ("{{Mod 1 0}}", "divides by zero"),
        ("{{AddInt .nope 1}}", "AddInt <no value> 1"),
        ('{{eq 1 "a"}}', "types of its arguments"),
        ('{{printf "%d" "a"}}', "cannot print a string"),
        ("{{index .list 2}}", "out of range"),
        ("{{range .s}}{{end}}", "cannot iterate"),
        ('{{define "a"}}{{template "a"}}{{end}}{{template "a"}}', "without end"),
    ],
)
def test_an_error_names_its_cause_and_its_line(source, problem):
    with pytest.raises(BrokenTemplate, match=problem) as caught:
        rendered("first {{- \n 1}}\n" + source)

    assert caught.value.line == 3


def mutated(chance):
    """Return a valid template of which some parts are replaced by those of another."""
    source = chance.choice(OUTPUTS)[0]
    for _ in range(chance.randint(1, 3)):
        donor = chance.choice(OUTPUTS)[0]
        start, place = chance.randrange(len(donor)), chance.randrange(len(source) + 1)
        insert = donor[start : start + chance.choice((0, 1, 2, 5))]
        source = source[:place] + insert + source[place + chance.choice((0, 1, 3)) :]
    return source


@pytest.mark.slow
def test_any_text_gives_an_output_or_an_error_with_a_line(monkeypatch):
    monkeypatch.setattr(execution, "STEPS_MAX", 100)
    chance, outputs = stream(1, "templates"), 0
    for source in (*(mutated(chance) for _ in range(4000)), "{{" + "(" * 5000 + "}}"):
        try:
            outputs += bool(rendered(source))
        except BrokenTemplate as problem:
            assert 1 <= problem.line <= source.count("\n") + 1, source  # noqa: PT017 - either is right

    assert 400 < outputs < 3600


def test_a_huge_range_is_an_error(monkeypatch):
    monkeypatch.setattr(execution, "STEPS_MAX", 100)

    with pytest.raises(BrokenTemplate, match="more than 100 steps"):
        rendered("{{range 1000000000000}}{{end}}")
