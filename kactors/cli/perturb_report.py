"""The report of ``kactors perturb``, as text and as JSON."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from shlex import quote
from typing import TYPE_CHECKING, Any, Final

import click

if TYPE_CHECKING:
    from kactors.scenario.perturbation import Found, Perturbation
    from kactors.scenario.perturbation.findings import Line

_LINE_MAX: Final = 200


def as_json(
    scenario: str, seed: int, result: Perturbation, files: Sequence[Path | None]
) -> dict[str, Any]:
    """Return the JSON object of ``kactors perturb --json``; see the manual."""
    return {
        "scenario": scenario,
        "seed": seed,
        "controller": result.component,
        "runs": sum(result.plans.values()),
        "patterns": result.plans,
        "untried": result.untried,
        "workloads": list(result.workloads),
        "skipped": list(result.skipped),
        "warnings": list(result.warnings),
        "lost": list(result.lost),
        "complete": result.complete,
        "failures": [_finding_json(*pair) for pair in zip(result.found, files, strict=True)],
    }


def _finding_json(finding: Found, file: Path | None) -> dict[str, Any]:
    evidence, outcome = finding.evidence, finding.outcome
    parts = {
        "steps": evidence.steps,
        "between": _between(finding),
        "history": evidence.history,
        "usual_history": evidence.usual,
        "log": evidence.log,
    }
    return {
        "workload": outcome.scenario.name,
        "pattern": finding.perturbed.pattern,
        "what": finding.perturbed.text,
        "signature": outcome.signature,
        "text": outcome.violations[0].text,
        "object": evidence.subject,
        "runs": finding.count,
        "faults": len(outcome.scenario.plan),
        "cpu_s": round(finding.cpu_s, 1),
        "file": None if file is None else str(file),
        "command": None if file is None else _replay_command(file),
        **{
            name: [{"at_s": at_s, "text": text} for at_s, text in lines]
            for name, lines in parts.items()
        },
    }


def _between(finding: Found) -> list[Line]:
    """Return the two writes around a crash; the first alone if its attempt had no further one."""
    crashed = finding.perturbed.pattern == "crash"
    return (
        [(round(event.at_s, 3), str(event)) for event in finding.perturbed.between]
        if crashed
        else []
    )


def _replay_command(file: Path) -> str:
    return f"kactors replay {quote(str(file))}"


def show(result: Perturbation, files: Sequence[Path | None]) -> None:
    """Print the report."""
    planned = sum(result.plans.values())
    counts = ", ".join(f"{name} {count}" for name, count in result.plans.items() if count)
    runs = f"{planned - result.untried} of {planned}" if result.untried else planned
    scope = f" in {len(result.workloads)} workloads" if len(result.workloads) > 1 else ""
    click.echo(
        f"{result.component}: {runs} runs with faults{scope} ({counts or 'it has written nothing'})"
    )
    for finding, file in zip(result.found, files, strict=True):
        _show_finding(finding, file)
    for text in (*result.lost, *result.skipped, *result.warnings):
        click.echo(f"  {text}")
    if result.complete and planned > result.untried and not result.found and not result.lost:
        click.echo("  all ended in the same state as the run without faults")


def _show_finding(finding: Found, file: Path | None) -> None:
    evidence, outcome = finding.evidence, finding.outcome
    faults = len(outcome.scenario.plan)
    runs = f"{finding.count} run{'s' * (finding.count != 1)}"
    click.echo(f"\n  {outcome.signature}: {runs}, {faults} fault{'s' * (faults != 1)} needed")
    click.echo(f"    {outcome.violations[0].text}")
    click.echo(f"    {outcome.scenario.name}: {finding.perturbed.text}")
    between = _between(finding)
    _show_lines("Steps", evidence.steps)
    _show_lines(
        f"It crashed {'between these writes' if between[1:] else 'after this write'}", between
    )
    if evidence.history != evidence.usual or evidence.subject:
        subject = evidence.subject or "The object"
        _show_lines(f"{subject} in this run", evidence.history)
        _show_lines(f"{subject} without faults", evidence.usual)
    _show_lines("The log around the fault, and later lines that are unusual", evidence.log)
    click.echo(f"    {outcome.scenario.plan!r}" if file is None else f"    {_replay_command(file)}")


def _show_lines(heading: str, lines: Sequence[Line]) -> None:
    if lines:
        click.echo(f"    {heading}:")
    for at_s, text in lines:
        printable = "".join(char if char.isprintable() else " " for char in text[:_LINE_MAX])
        click.echo(f"    {at_s:9.3f} s  {printable}{'...' * (len(text) > _LINE_MAX)}")
