"""The report of ``kactors perturb``, as text and as JSON."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from shlex import quote
from typing import TYPE_CHECKING, Any, Final

from kactors.cli.output import echo

if TYPE_CHECKING:
    from kactors.evidence.verdict import Judgement
    from kactors.operators import Found, Perturbation
    from kactors.operators.findings import Line

_LINE_MAX: Final = 200


def as_json(
    scenario: str,
    seed: int,
    result: Perturbation,
    files: Sequence[Path | None],
    judgement: Judgement | None = None,
) -> dict[str, Any]:
    """Return the JSON object of ``kactors perturb --json``; see the manual."""
    return {
        "scenario": scenario,
        "seed": seed,
        "controller": result.component,
        **(judgement or result.judgement()).as_json(),
        "runs": result.runs,
        "plans": sum(result.plans.values()),
        "patterns": result.plans,
        "untried": result.untried,
        "workloads": list(result.workloads),
        "skipped": list(result.skipped),
        "lost": list(result.lost),
        "complete": result.complete and not (result.untried or result.unreached or result.lost),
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


def show(result: Perturbation, files: Sequence[Path | None], judgement: Judgement) -> None:
    """Print the report."""
    planned = sum(result.plans.values())
    counts = ", ".join(f"{name} {count}" for name, count in result.plans.items() if count)
    runs = f"{result.runs} of {planned}" if result.untried else planned
    scope = f" in {len(result.workloads)} workloads" if len(result.workloads) > 1 else ""
    echo(
        f"{result.component}: {runs} runs with faults{scope} ({counts or 'it has written nothing'})"
    )
    is_held = judgement.verdict == "held"
    echo(
        f"  {judgement.headline}"
        + ": all ended in the same state as the run without faults" * is_held
    )
    for line in judgement.warning_lines():
        echo(line)
    for finding, file in zip(result.found, files, strict=True):
        _show_finding(finding, file)


def _show_finding(finding: Found, file: Path | None) -> None:
    evidence, outcome = finding.evidence, finding.outcome
    faults = len(outcome.scenario.plan)
    runs = f"{finding.count} run{'s' * (finding.count != 1)}"
    echo(f"\n  {outcome.signature}: {runs}, {faults} fault{'s' * (faults != 1)} needed")
    echo(f"    {outcome.violations[0].text}")
    echo(f"    {outcome.scenario.name}: {finding.perturbed.text}")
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
    echo(f"    {outcome.scenario.plan!r}" if file is None else f"    {_replay_command(file)}")


def _show_lines(heading: str, lines: Sequence[Line]) -> None:
    if lines:
        echo(f"    {heading}:")
    for at_s, text in lines:
        line = text[:_LINE_MAX].replace("\n", " ")
        echo(f"    {at_s:9.3f} s  {line}{'...' * (len(text) > _LINE_MAX)}")
