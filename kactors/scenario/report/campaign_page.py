"""The HTML page of a campaign: its runs, failures, faults and probes."""

from collections.abc import Iterator, Mapping, Sequence
from html import escape
from math import log10
from typing import Final

from kactors.console.plain_text import counted
from kactors.evidence.verdict import Judgement
from kactors.faults import FAULTS
from kactors.faults.injector import Counts
from kactors.runtime.probes import is_rare
from kactors.scenario.report.availability import availability_table
from kactors.scenario.report.markup import (
    WIDTH,
    heading,
    key,
    path,
    plot,
    rect,
    row,
    tag,
    text_at,
    verdict_header,
)
from kactors.scenario.report.style import CAMPAIGN_PAGE, STYLE
from kactors.search.campaign import Campaign, Failure, Result

#: Names of scenarios and probes are longer than those of a run's rows.
_STYLE: Final = (
    STYLE
    + """.name { width: 290px; }
pre { white-space: pre-wrap; overflow-wrap: anywhere; }
.violations li + li { margin-top: 16px; }
"""
)

_HEIGHT: Final = 20
#: Cells that are wider than this have a gap between them.
_GAP: Final = 3.0


def draw_campaign(campaign: Campaign, wall_s: float, judgement: Judgement | None = None) -> str:
    """Return the page as self-contained HTML.

    Args:
        campaign: the campaign, complete or not.
        wall_s: its duration in real seconds.
        judgement: the verdict of the command; by default that of the runs alone.
    """
    rows = [
        heading(f"Runs, by {campaign.unit}"),
        *_run_rows(campaign),
        heading("Faults"),
        *_fault_rows(campaign.faults),
        *([heading("Probes"), *_probe_rows(campaign.probes)] if campaign.probes else []),
    ]
    judgement = judgement or campaign.judgement
    result = "had no violation" if judgement.reason or judgement.remarked_findings else "held"
    held = f"{campaign.held} of {campaign.runs} runs {result}"
    if campaign.failures and not campaign.new_failures:
        held = f"No new violation in {counted(campaign.runs, 'run')}"
    return CAMPAIGN_PAGE.substitute(
        title=escape(held),
        style=_STYLE,
        head=_draw_header(campaign, held, wall_s, judgement),
        failures="",
        rows="".join(rows),
        legend=_draw_legend(),
        clients=availability_table(
            [row for _, row in sorted(campaign.availability.items())],
            scenarios=[scenario for scenario, _ in sorted(campaign.availability)],
        ),
    )


def _draw_header(campaign: Campaign, held: str, wall_s: float, judgement: Judgement) -> str:
    felt = sum(bool(counts.felt) for counts in campaign.faults.values())
    planned = sum(bool(counts.armed) for counts in campaign.faults.values())
    facts = [
        counted(len(campaign.by_scenario()), "scenario"),
        counted(len({result.seed for result in campaign.results}), campaign.unit),
        *([campaign.starts_text] if campaign.alike > 1 else []),
        *campaign.detail_lines(),
        f"{felt} of {planned} planned kinds of faults had an effect",
        *([f"probes never hit: {len(campaign.probes_never_hit)}"] if campaign.probes else []),
        f"{campaign.virtual_s / 3600:.1f} virtual hours in {wall_s / 60:.1f} minutes",
    ]
    if wall_s:
        facts.append(f"{campaign.virtual_s / wall_s:.1f} times as fast as real time")
    new = campaign.new_failures
    failures = sorted(campaign.failures.values(), key=lambda failure: failure not in new)
    findings = [_draw_failure(failure, campaign.unit) for failure in failures]
    details = tag("p", escape(" · ".join(facts)), class_="facts")
    return verdict_header(judgement, held, details, findings=findings)


def _draw_failure(failure: Failure, unit: str) -> str:
    run = failure.run
    many = counted(failure.count, "run")
    if len(failure.starts) < failure.count:
        many += f" from {counted(len(failure.starts), 'cluster boot')}"
    shrunk = failure.shrunk_faults
    shrink = "" if shrunk is None else f", {counted(shrunk, 'fault')} left"
    details = f"{run.scenario}, {unit} {run.seed}, {many}{shrink}"
    return tag(
        "li",
        tag("b", escape(run.signature))
        + tag("small", escape(details))
        + tag("p", escape(run.text))
        + (tag("pre", escape(run.why)) if run.why else "")
        + tag("p", tag("code", escape(failure.again)))
        + tag("p", escape(failure.id_line))
        + _draw_runs(failure, unit),
    )


def _draw_runs(failure: Failure, unit: str) -> str:
    """Return the seeds of a failure's runs with their commands; empty for a single run."""
    if failure.count < 2:
        return ""
    lines = [f"{unit} {seed}  {failure.commands.get(seed, '')}" for seed in sorted(failure.seeds)]
    summary = tag("summary", f"All {failure.count} {unit}s")
    return tag("details", summary + tag("pre", escape("\n".join(lines))))


# -- runs ----------------------------------------------------------------------------------------


def _run_rows(campaign: Campaign) -> Iterator[str]:
    """Yield a row for each scenario, with a cell for each seed."""
    seeds = sorted({result.seed for result in campaign.results})
    columns = {seed: number for number, seed in enumerate(seeds)}
    if seeds:
        yield row(campaign.unit, plot(_HEIGHT, (), _marks(seeds)), look="axis")
    for scenario, results in campaign.by_scenario().items():
        held = sum(not result.signature for result in results)
        details = tag("small", f"{held} of {len(results)} held")
        cells = _cells(campaign, results, columns)
        yield row(scenario, plot(_HEIGHT, cells), details=details, look="runs")


def _marks(seeds: Sequence[int]) -> Iterator[str]:
    """Yield the numbers of evenly spaced seeds."""
    every = -(-len(seeds) // 20)
    for number in range(0, len(seeds), every):
        yield text_at(number / len(seeds) * WIDTH + 2, 2, str(seeds[number]), "soft")


def _cells(
    campaign: Campaign, results: Sequence[Result], columns: Mapping[int, int]
) -> Iterator[str]:
    """Yield the cells of a scenario's runs; successful ones are merged to one path."""
    wide = WIDTH / len(columns)
    shown = wide - 1 if wide > _GAP else wide
    held = [columns[result.seed] * wide for result in results if not result.signature]
    if held:
        yield path("".join(f"M{x:.2f} 3h{shown:.2f}v14h{-shown:.2f}z" for x in held), "kept")
    for result in results:
        if result.signature:
            x = columns[result.seed] * wide
            failures = (campaign.failures[result.scenario, one.id] for one in result.findings)
            signatures = "; ".join(failure.run.signature for failure in failures)
            title = f"{campaign.unit} {result.seed}: {signatures}"
            yield rect(x, x + shown, 0, _HEIGHT, "broken", title)


# -- faults and probes ---------------------------------------------------------------------------


def _fault_rows(faults: Mapping[str, Counts]) -> Iterator[str]:
    """Yield a row for each kind of fault; unused kinds share one line."""
    planned = {kind: counts for kind, counts in sorted(faults.items()) if counts.armed}
    most = max((counts.armed for counts in planned.values()), default=0)
    for kind, counts in planned.items():
        shapes = [
            _bar(count, most, look)
            for count, look in ((counts.armed, "unfelt"), (counts.felt, "felt"))
            if count
        ]
        text = f"{counts.felt:,} with effect, {counts.fired:,} started, {counts.armed:,} planned"
        if not counts.felt:
            text = f"✗ never had an effect: {text}"
        yield _draw_count_row(kind, shapes, text, missing=not counts.felt)
    known = {fault.__name__ for fault in FAULTS}
    others = sorted(known - set(planned))
    if others and planned.keys() <= known:  # some subjects have faults of their own
        yield _details_section(
            f"{len(others)} other kinds of faults were not planned", ", ".join(others)
        )


def _probe_rows(probes: Mapping[str, int]) -> Iterator[str]:
    """Yield a row for each probe that was hit; the others share one line."""
    hit = {name: hits for name, hits in sorted(probes.items()) if hits}
    most = max(hit.values(), default=0)
    for name, hits in hit.items():
        yield _draw_count_row(name, [_bar(hits, most, "served")], f"{hits:,}", missing=False)
    missed = sorted(probes.keys() - hit)
    if never := [name for name in missed if not is_rare(name)]:
        yield _details_section(f"probes never hit: {len(never)}", ", ".join(never))
    if rare := [name for name in missed if is_rare(name)]:
        yield _details_section(f"not counted, as they are rare: {len(rare)}", ", ".join(rare))


def _details_section(summary: str, text: str) -> str:
    """Return an expandable section."""
    return (
        tag("details", tag("summary", escape(summary)) + escape(text), class_="fold quiet") + "\n"
    )


def _draw_count_row(name: str, shapes: Sequence[str], text: str, *, missing: bool) -> str:
    look = "bad chip" if missing else "chip"
    return row(name, plot(_HEIGHT, shapes, [text_at(4, 2, text, look)]), look="count")


def _bar(count: int, most: int, look: str) -> str:
    """Return a bar on a logarithmic scale."""
    return rect(0, WIDTH * log10(1 + count) / log10(1 + most), 2, _HEIGHT - 2, look)


def _draw_legend() -> str:
    keys = [
        key("kept", "run held"),
        key("broken", "run violated something"),
        key("felt", "faults with an effect"),
        key("unfelt", "faults planned"),
        key("served", "probe was hit"),
    ]
    scale = tag("small", "bars have a logarithmic scale")
    return tag("p", "".join(keys) + scale, class_="legend")
