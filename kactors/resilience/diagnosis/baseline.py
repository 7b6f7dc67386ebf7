"""The baseline: an earlier result of a check, with which the present one is compared."""

import json
from collections.abc import Iterator, Mapping, Sequence
from math import inf, sqrt
from typing import Any, Final, NamedTuple

import attrs

from kactors.evidence.notice import Notice
from kactors.resilience.diagnosis.limits import Scope
from kactors.resilience.inputs.lifecycle import ROLLOUT, UPGRADE
from kactors.resilience.inputs.release import Identity, Release, ServicePort, Workload, identity_of
from kactors.resilience.runs.events import CHANGES
from kactors.resilience.runs.impact import Impact
from kactors.resilience.terms import (
    DRAIN_ALL,
    INSTALL,
    MISTAKE,
    Cause,
    Diagnosis,
    Severity,
)
from kactors.scenario.errors import InvalidScenario

#: Between two seeds, an outage differs by the periods of probes and controllers, and the share of
#: lost calls by the luck of the calls in a minute. Smaller differences are not regressions.
_OUTAGE_FACTOR: Final = 1.25
_OUTAGE_SLACK_S: Final = 20
_SHARE_FACTOR: Final = 1.5
_SHARE_SLACK: Final = 0.02
_STANDARD_ERRORS: Final = 3.5


class Cell(NamedTuple):
    """A cell of a baseline; without calls its share is infinite, so that no later one is worse."""

    outage_s: float
    share: float
    is_stuck: bool

    @property
    def had_calls(self) -> bool:
        """True if clients called the workload."""
        return self.share < inf

    def compared_with(self, impact: Impact) -> str:
        """Return how an impact is worse; empty if it is not."""
        if impact.stuck and not self.is_stuck:
            return "it no longer ends"
        longest_s = self.outage_s and self.outage_s * _OUTAGE_FACTOR + _OUTAGE_SLACK_S
        if impact.event == DRAIN_ALL and self.outage_s:
            # Other workloads set the pace of the drains, and so how often they strike this one.
            longest_s = max(longest_s, impact.outage_s)
        if impact.full_outage_s > longest_s:
            now = "does not end" if impact.unending else f"lasts {impact.outage_s} s"
            return f"the outage {now}, and was {self.outage_s:g} s"
        if not self.outage_s and _loses_more(impact, self.share):
            return f"{impact.lost_share():.1%} of the calls are lost, and it was {self.share:.1%}"
        return ""


@attrs.frozen
class Baseline:
    """The findings and the table of an earlier result.

    Attributes:
        findings: the severity and the number of further mistakes of each finding, by its workload,
            its cause and its object. Earlier releases wrote only the first two of these keys.
        cells: the outage and the share of lost calls, and whether the event was stuck.
        services: the Services and ports that were called, each with the label of its workload.
        mistakes: the events of the findings that were mistakes of the release itself.
        untested: the labels of the workloads that did not come up, or had no controller.
        replicas: the number of replicas of each workload, by its label.
        notices: all that it has reported, of any kind.
    """

    findings: Mapping[tuple[str, str, str | None], tuple[Severity, float]]
    cells: Mapping[Scope, tuple[float, float, bool]]
    services: Mapping[tuple[Identity, int], str] = attrs.field(factory=dict)
    mistakes: Mapping[tuple[str, str, str | None], frozenset[str]] = attrs.field(factory=dict)
    untested: frozenset[str] = frozenset()
    replicas: Mapping[str, int] = attrs.field(factory=dict)
    notices: Sequence[Notice] = ()

    @classmethod
    def parse(cls, text: str | bytes, name: str) -> "Baseline":
        """Read what ``--json`` has written.

        Raises:
            InvalidScenario: it is something else.
        """
        try:
            document = json.loads(text)
            entries = {
                (entry["workload"], entry["cause"], entry.get("object")): entry
                for entry in document["findings"]
            }
            findings = {
                # Earlier releases wrote no severity.
                key: (Severity(e.get("severity", "broken")), len(e["also"]) if "also" in e else inf)
                for key, e in entries.items()
            }
            cells = {
                (workload["name"], _parse_event(event)): _parse_cell(cell)
                for workload in document["workloads"]
                for event, cell in workload["events"].items()
            }
            services = {
                (("Service", workload["namespace"], service), int(port)): workload["name"]
                for workload in document["workloads"]
                for service, port in (text.split(":") for text in workload.get("services", ()))
            }
            mistakes = {
                key: frozenset(map(_parse_event, entry.get("events", ())))
                for key, entry in entries.items()
                if entry.get("category", MISTAKE) == MISTAKE and not entry.get("hidden")
            }
            untested = frozenset(_untested_in(document))
            replicas = {w["name"]: int(w.get("replicas", 0)) for w in document["workloads"]}
            notices = tuple(map(Notice.from_json, document.get("notices", ())))
        except ValueError, TypeError, KeyError, AttributeError, RecursionError:
            raise InvalidScenario(
                f"{name} is not a result of `kactors run PATH --json FILE` for manifests: write "
                "the baseline with that command"
            ) from None
        return cls(findings, cells, services, mistakes, untested, replicas, notices)

    def lost_services(self, release: Release) -> Iterator[Diagnosis]:
        """Yield the Services that were called, and that get no calls in a release."""
        called = {_key_of(port) for port in release.ports if not port.is_broken}
        present = {identity_of(service): service for service in release.of_kind("Service")}
        for identity, number in self.services:
            if (identity, number) in called or not release.workloads:
                continue
            kind, namespace, name = identity
            reason = f"the release lacks it in the namespace {namespace}"
            if service := present.get(identity):
                reason = release.why_not_called(service) or "that port serves no clients"
            yield Diagnosis(
                Severity.OUTAGE,
                Cause.SERVICE_GONE,
                f"the baseline called Service {name} at the port {number}, but now {reason}",
                service or {"kind": kind, "metadata": {"name": name, "namespace": namespace}},
                effect="its clients may have lost it, and no event tests it",
                detail=str(number),
            )

    def knows(self, key: tuple[str, str, str], severity: Severity, further: int = 0) -> bool:
        """Return whether it has a finding, with at least this severity and as many mistakes."""
        known = self.findings.get(key) or self.findings.get((*key[:2], None))
        return known is not None and known[0].rank <= severity.rank and known[1] >= further

    def knows_mistake(self, key: tuple[str, str, str], *, breaks_upgrade: bool) -> bool:
        """Return whether a finding was a mistake already, and not a choice or behind a fix.

        One that has only hindered new installations does not excuse a broken upgrade.
        """
        events = self.mistakes.get(key, self.mistakes.get((*key[:2], None)))
        return events is not None and not (breaks_upgrade and events.isdisjoint((ROLLOUT, UPGRADE)))

    def does_not_install(self, label: str = "") -> bool:
        """Return whether a finding broke its installation, or that of one of its workloads."""
        return any(
            INSTALL in events and self.findings[key][0] is Severity.BROKEN
            for key, events in self.mistakes.items()
            if label in {"", key[0]}
        )

    def label_of(self, release: Release, workload: Workload) -> str:
        """Return the label that a workload had.

        A renamed one is followed through its Service, or as the only new one without any.
        """
        labels = {label for label, _ in self.cells} | self.untested
        if workload.label in labels:
            return workload.label
        gone = labels - {other.label for other in release.workloads}
        former = [self.services.get(_key_of(port), "") for port in release.ports_of(workload)]
        new = [w for w in release.workloads if w.label not in labels and not release.ports_of(w)]
        if new == [workload] and len(uncalled := gone - {*self.services.values()}) == 1:
            former += uncalled
        return next((label for label in former if label in gone), workload.label)

    def cell_like(self, label: str, event: str) -> Cell | None:
        """Return the cell with which to compare an event, even one that the baseline lacks."""
        own, rollout = self.cells.get((label, event)), self.cells.get((label, ROLLOUT))
        if rollout and event in CHANGES:  # the baseline's upgrade may have replaced no pod
            outage_s, share, is_stuck = own or rollout
            return Cell(max(outage_s, rollout[0]), max(share, rollout[1]), is_stuck or rollout[2])
        if own and rollout and event == "bad-rollout":
            return Cell(*own[:2], is_stuck=rollout[2])
        return Cell(*own) if own else None

    def regression(self, label: str, impact: Impact) -> str:
        """Return how an impact is worse than before; empty if it is not, or is new."""
        cell = self.cell_like(label, impact.event)
        return cell.compared_with(impact) if cell and (label, impact.event) in self.cells else ""


def _untested_in(document: Any) -> Iterator[str]:
    """Yield the labels for `Baseline.untested`; an empty row may only mean that no event ran."""
    yield from (w["name"] for w in document["workloads"] if w.get("kind") == "Pod")
    for notice in document.get("notices", ()):
        if notice["code"] == "workload-not-tested" and notice["fields"].get("reason") == "down":
            yield notice["fields"]["workload"]


def _key_of(port: ServicePort) -> tuple[Identity, int]:
    return identity_of(port.service), port.called_port


def _loses_more(impact: Impact, earlier: float) -> bool:
    """Return whether the share of lost calls has grown clearly, by a two-proportion z-test."""
    share = impact.lost_share()
    if share <= earlier * _SHARE_FACTOR + _SHARE_SLACK:
        return False
    mean, per_minute = (share + earlier) / 2, 60 * impact.calls / len(impact.seconds)
    return share - earlier > _STANDARD_ERRORS * sqrt(max(0, 2 * mean * (1 - mean)) / per_minute)


def _parse_event(name: str) -> str:
    # Releases up to 0.4.0 wrote this name for the drain of all nodes.
    return DRAIN_ALL if name == "upgrade" else name


def _parse_cell(cell: Any) -> tuple[float, float, bool]:
    outage_s = inf if cell["unending"] else float(cell["outage_s"])
    share = inf if cell.get("calls") == 0 else float(cell["lost_share"])
    return outage_s, share, bool(cell["stuck"])
