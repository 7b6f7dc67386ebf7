"""The templates, stylesheet and script of reports. No information depends on a colour alone."""

from importlib import resources
from string import Template
from typing import Final

from kactors.console.html_page import BASE_STYLE, html_page


def _template(body: str) -> Template:
    """Return a page with ``$title``, ``$style`` and ``$head``; all values are markup."""
    return Template(html_page("$title", f"$head\n{body}", "$style"))


#: The page of one run.
PAGE: Final = _template(
    """$tables$violations<div class="tools"><input type="search" id="find" size="28"
  placeholder="Search rows, events and logs"
  aria-label="Search rows, events and logs">
<span id="zoom" role="group" aria-label="Zoom">
<button data-zoom="out" title="Zoom out">&minus;</button>
<button data-zoom="in" title="Zoom in (Ctrl and wheel)">+</button>
<button data-zoom="whole">Whole run</button></span></div>
<div class="columns"><div class="scroll" id="scroll" tabindex="0"><main id="chart">
$overlay
$rows</main></div>
$events</div>
<div id="readout" class="readout">Point at the chart or at an event to see that time.</div>
$legend
$facts
$logs$pods
<details class="plan"><summary>Faults and settings, as Python</summary><pre>$plan</pre></details>
<script type="application/json" id="data">$readout</script>
<script>$script</script>"""
)

#: The page of a campaign.
CAMPAIGN_PAGE: Final = _template("$failures\n$clients<main>\n$rows</main>\n$legend")

#: The fill colours, by the selectors of drawings and legends.
_FILLS: Final = {
    "p0": "rule",
    "p1": "bad-band",
    "p2": "good-band",
    "asked": "rule",
    "alive": "rule",
    "kept": "green",
    "met": "green",
    "broken": "bad",
    "open": "grey",
    "finding": "bad",
    "shade": "shade",
    "felt": "fault",
    "struck": "orange",
    "step": "sky",
    "undone": "red",
    "down": "down",
    "paused": "blue",
    "ready": "green",
    "served": "green",
    "running": "sky",
    "pending": "orange",
    "succeeded": "grey",
    "lost": "red",
    "done": "pale",
    "refused": "red",
    "unknown": "blue",
    "misrouted": "pink",
    "timeout": "orange",
    "nohost": "blue",
    "lookup": "grey",
    "p50": "blue",
    "p99": "red",
}

_FILLED: Final = "".join(
    f".{look} {{ fill: var(--{colour}); }} .key .{look} {{ background: var(--{colour}); }}\n"
    for look, colour in _FILLS.items()
)

STYLE: Final = (
    BASE_STYLE
    + _FILLED
    + """
h2 { font-size: 12px; letter-spacing: .06em; text-transform: uppercase; color: var(--soft);
  margin: 14px 0 3px; position: sticky; left: 0; width: max-content; z-index: 2; }
p { margin: 4px 0; }
.verdict { padding: 1px 12px 3px; border-radius: 6px; margin-right: 6px; }
.good .verdict { background: var(--good-band); color: var(--good); }
.bad .verdict { background: var(--bad-band); color: var(--bad); }
.unsure .verdict { background: var(--warn-band); color: var(--warn); }
.warnings { margin: 10px 0; padding: 8px 14px; list-style: none; background: var(--warn-band);
  border-left: 5px solid var(--orange); border-radius: 4px; overflow-wrap: anywhere; }
.facts, .soft, small { color: var(--soft); }
.answer { font-size: 17px; font-weight: 600; margin: 8px 0 2px; overflow-wrap: anywhere; }
.answer ~ .about { max-width: none; font-size: 14px; margin: 2px 0; color: var(--soft); }
.answer ~ .warnings { margin: 6px 0; padding: 4px 14px; max-height: 72px; overflow-y: auto; }
/* Long tables scroll, so that the timeline always begins on a laptop's first screen. */
.summary { display: flex; flex-wrap: wrap; gap: 6px 36px; margin-top: 8px; font-size: 13px; }
.summary > div { flex: 1 1 480px; min-width: 0; max-height: 262px; overflow: auto; }
.summary > div + div { flex-basis: 700px; }
.summary > div:has(details[open]) { max-height: none; }
.summary table { width: 100%; max-width: 800px; } .summary .clients { margin: 0 0 8px; }
.summary th, .summary td { padding: 2px 14px 2px 0; overflow-wrap: anywhere; }
.summary td.number, .summary .result { white-space: nowrap; }
td.failed { color: var(--bad); font-weight: 600; } td.held { color: var(--good); }
summary { cursor: pointer; } footer { margin-top: 12px; }
.violations summary { white-space: nowrap; overflow: hidden; text-overflow: ellipsis; }
.violations details[open] > summary { white-space: normal; margin-bottom: 6px; }
body > .violations:has(summary) { max-height: 78px; overflow-y: auto; margin: 8px 0 0;
  padding: 6px 14px 6px 32px; }
body > .violations:has(details[open]) { max-height: none; }
.violations details b { font-size: 14px; }
.violations { margin: 14px 0 4px; padding: 10px 14px 10px 36px; background: var(--bad-band);
  border-left: 5px solid var(--bad); border-radius: 4px; list-style-position: outside; }
.violations b { color: var(--bad); font-size: 18px; font-weight: 600; overflow-wrap: anywhere; }
.violations small { margin-left: 8px; white-space: nowrap; }
.why { display: grid; grid-template-columns: auto 1fr; gap: 6px 10px; margin: 8px 0 10px;
  font-size: 14px; }
.why dt { font-weight: 600; } .why dd { margin: 0; min-width: 0; } .why code { color: var(--soft); }
.why ol { list-style: none; margin: 0; padding: 0 0 0 12px;
  border-left: 2px solid var(--rule); }
.why li { display: flex; gap: 10px; padding: 1px 0; }
.why time { flex: none; width: 62px; text-align: right; color: var(--soft);
  font-variant-numeric: tabular-nums; }
.why span { min-width: 0; overflow-wrap: anywhere; }
.about { max-width: 80ch; font-size: 16px; margin: 8px 0; }
.clients { overflow-x: auto; margin: 12px 0 4px; }
th, td { padding: 3px 22px 3px 0; text-align: left; font-weight: 400; vertical-align: top; }
thead th { color: var(--soft); font-size: 12px; white-space: nowrap; }
tbody th { font-weight: 600; }
tbody tr { border-top: 1px solid var(--rule); } .number { text-align: right; }
.clients summary, .clients ul { color: var(--soft); margin: 2px 0; }
.columns { display: grid; grid-template-columns: minmax(0, 1fr); gap: 0 20px; }
.scroll { overflow-x: auto; min-width: 0; }
aside ol { list-style: none; margin: 0; padding: 0; max-height: 60vh; overflow-y: auto;
  font-size: 12.5px; }
aside li { display: flex; gap: 8px; padding: 3px 6px; border-left: 3px solid var(--rule);
  margin-bottom: 1px; }
aside li:hover { background: var(--band); }
aside li time { flex: none; width: 56px; text-align: right; color: var(--soft);
  font-variant-numeric: tabular-nums; }
aside li span { min-width: 0; overflow-wrap: anywhere; }
.e-fault { border-color: var(--orange); } .e-step { border-color: var(--sky); }
.e-host { border-color: var(--down); } .e-clients { border-color: var(--red); }
.e-goal { border-color: var(--green); } .e-warning { border-color: var(--warn); }
.e-warning:not(:hover) span { display: -webkit-box; -webkit-box-orient: vertical;
  -webkit-line-clamp: 3; overflow: hidden; }
.e-violation { border-color: var(--bad); color: var(--bad); font-weight: 600; }
@media (min-width: 1250px) {
  .columns { grid-template-columns: minmax(0, 1fr) 330px; }
  aside { position: relative; } aside ol { position: absolute; inset: 34px 0 0; max-height: none; }
}
main { position: relative; margin-top: 10px; min-width: 860px; }
.row { display: flex; margin-bottom: 3px; break-inside: avoid; }
.name { flex: none; width: 190px; padding-right: 10px; line-height: 1.25; position: sticky; left: 0;
  background: var(--page); z-index: 3; }
.row.dim { opacity: .25; }
.tools { display: flex; flex-wrap: wrap; gap: 8px; margin: 12px 0 0; }
input, button, select { font: inherit; color: var(--ink); background: var(--band);
  border: 1px solid var(--rule); border-radius: 6px; padding: 3px 10px; }
button { cursor: pointer; } button:hover { border-color: var(--soft); }
:focus-visible { outline: 2px solid var(--blue); outline-offset: 1px; }
.name b { font-weight: 500; font-size: 13px; margin-right: 6px; }
.name small { font-size: 11px; }
.plot { position: relative; flex: 1; min-width: 0; background: var(--band); overflow: hidden; }
.plot svg, .overlay svg { position: absolute; inset: 0; width: 100%; height: 100%; }
.t { position: absolute; white-space: nowrap; font-size: 12px; line-height: 15px;
  pointer-events: none; z-index: 2; }
.t.tick { font-size: 10.5px; color: var(--soft); padding: 0 3px; background: var(--band);
  opacity: .85; } .t.strong { font-weight: 600; } .t.soft { color: var(--soft); }
.t.on { color: #fff; font-weight: 600; } .t.in-down, .t.in-paused { color: var(--page); }
.wrong .t { color: var(--bad); font-weight: 700; }
.t.good { color: var(--good); } .t.bad { color: var(--bad); font-weight: 700; }
.t.chip { background: var(--band); padding: 0 3px; border-radius: 3px; }
.overlay { position: absolute; left: 190px; right: 0; top: 0; bottom: 0; pointer-events: none;
  z-index: 1; }
.overlay .shade { opacity: .1; }
line { vector-effect: non-scaling-stroke; stroke: var(--rule); }
line.mark { opacity: .7; } line.border { stroke: var(--soft); stroke-dasharray: 3 3; }
line.finding { stroke: var(--bad); stroke-width: 2; }
#cursor { position: absolute; top: 0; bottom: 0; width: 1px; background: var(--ink);
  opacity: .6; display: none; }
.area { opacity: .85; } .step { opacity: .6; } .struck { opacity: .3; }
.unfelt, .nobody { fill: none; stroke: var(--orange); stroke-dasharray: 4 3;
  vector-effect: non-scaling-stroke; }
.nobody { stroke: var(--soft); }
.h0 { fill: #0072b2; } .h1 { fill: #b35400; } .h2 { fill: #00795a; } .h3 { fill: #a0457a; }
.h4 { fill: #5b6b7d; } .h5 { fill: #7a5b00; } .h6 { fill: #4a4aa8; }
.line { fill: none; stroke-width: 1.6; vector-effect: non-scaling-stroke; stroke-linejoin: round; }
.line.p50 { stroke: var(--blue); } .line.p99 { stroke: var(--red); stroke-dasharray: 5 2; }
.key { display: inline-flex; align-items: center; font-size: 11px; color: var(--soft);
  margin-right: 9px; white-space: nowrap; }
.key i { width: 12px; height: 10px; margin-right: 4px; border-radius: 2px; flex: none; }
.key i.unfelt { border: 1px dashed var(--orange); } .key i.finding { width: 2px; height: 14px; }
.key i.shade { opacity: .25; } .key i.p99 { height: 3px; } .key i.p50 { height: 3px; }
.keys { line-height: 14px; margin-top: 2px; } .legend { margin-top: 12px; }
.fold summary { cursor: pointer; }
.quiet, .fold summary { color: var(--soft); font-size: 12.5px; padding: 2px 0; }
.plan { margin-top: 14px; }
.violations pre { margin: 6px 0; padding: 8px 12px; background: var(--page); }
.logs ol { list-style: none; margin: 6px 0; padding: 6px 0; max-height: 50vh; overflow-y: auto;
  background: var(--band); border-radius: 6px; font: 12px/1.5 ui-monospace, monospace; }
.logs li { display: flex; gap: 12px; padding: 0 10px; content-visibility: auto;
  contain-intrinsic-size: auto 18px; }
.logs li:hover { background: var(--rule); } .logs .error { color: var(--bad); }
.logs time { flex: none; width: 11ch; text-align: right; color: var(--soft); }
.logs b { flex: none; width: 30ch; font-weight: 500; overflow: hidden; text-overflow: ellipsis;
  white-space: nowrap; }
.logs span { min-width: 0; white-space: pre-wrap; overflow-wrap: anywhere; }
li[hidden] { display: none; }
.readout { position: sticky; bottom: 0; margin-top: 6px; padding: 6px 8px; min-height: 32px;
  background: var(--band); border-top: 1px solid var(--rule); font-size: 12.5px; z-index: 4; }
@media (max-width: 700px) { body { padding: 12px 12px 30px; }
  .name { width: 130px; }
  .overlay { left: 130px; } main { min-width: 790px; } }
@media print { .readout, .tools { display: none; } body { padding: 0; }
  .summary > div, body > .violations:has(summary), .answer ~ .warnings { max-height: none; } }
"""
)

#: The script for the pointer's readout, zoom and search; see the file.
CHART_SCRIPT: Final = (
    resources.files("kactors.scenario.report").joinpath("chart.js").read_text(encoding="utf-8")
)
SCRIPT: Final = (
    CHART_SCRIPT
    + """
followChart({
  scroller: document.getElementById("scroll"), told: document.getElementById("readout"),
  events: document.getElementById("events"), find: document.getElementById("find"),
  zoom: document.getElementById("zoom"), logs: document.getElementById("logs"),
});
"""
)
