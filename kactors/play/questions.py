"""Read-only queries about a played cluster, for the page and for commands."""

from typing import Any

import attrs

from kactors.api.times import format_time
from kactors.play.history import ChangeHistory
from kactors.play.incidents import standing
from kactors.play.object_questions import LISTED_MAX, ObjectQuestions
from kactors.play.opening import Opening
from kactors.play.played_cluster import PlayedCluster
from kactors.play.saving import saved
from kactors.runtime.clock import NANOSECONDS
from kactors.runtime.sim.world import EPOCH_NS
from kactors.scenario.report.page import draw, draw_chart
from kactors.scenario.runner.event_list import cluster_events


class Questions(ObjectQuestions):
    """Answers queries by name, including those that only a simulation can answer.

    Args:
        history: the changes of its objects.
        opening: the scenario or dump that is played.
    """

    def __init__(self, played: PlayedCluster, history: ChangeHistory, opening: Opening) -> None:
        environment = played.environment
        super().__init__(environment.truth, history, environment.records, played.seed)
        self._played = played
        self._opening = opening
        self.answers |= {
            "chart": self.chart,
            "incident": self.incident,
            "messages": self.messages,
            "report": self.report,
            "requests": self.requests,
            "save": self.save,
        }

    def events(self, search: str = "") -> list[dict[str, Any]]:
        """Return the latest Events, faults, elections and host failures that contain a text."""
        environment, wanted = self._played.environment, search.lower()
        timeline = attrs.evolve(
            environment.timeline,
            faults=self._played.faults(),
            host_spans=environment.host_spans.finish(),
        )
        zero_ns = EPOCH_NS + self._played.now_ns - round(self._played.now_s * NANOSECONDS)
        own = [
            {
                "at": format_time(zero_ns + round(event.at_s * NANOSECONDS)),
                "type": "Normal" if event.kind == "leader" else "Warning",
                "reason": event.kind.capitalize(),
                "about": "",
                "text": event.text,
                "count": 1,
            }
            for event in cluster_events(timeline)
            if wanted in f"{event.kind} {event.text}".lower()
        ]
        rows = [*super().events(search), *own]
        return sorted(rows, key=lambda row: str(row["at"])[:19])[-LISTED_MAX:]

    def messages(self, host: str = "", other: str = "") -> list[dict[str, Any]]:
        """Return the latest messages, or those of a host, or between two hosts."""
        return self._played.messages.between(self._played.environment.redactor, host, other)

    def requests(self) -> list[dict[str, Any]]:
        """Return the latest external requests."""
        return [
            {
                "at_s": round(done.at_s, 3),
                "request": f"{done.request.method} {done.request.target}",
                "status": done.status,
                "who": done.request.header(b"user-agent").partition("/")[0],
            }
            for done in reversed(self._played.requests.latest)
        ]

    def incident(self, *, give_up: bool = False) -> dict[str, Any]:
        """Return the progress of an incident, and its cause once it is repaired or if requested."""
        return standing(self._played, tell=give_up)

    def chart(self) -> str:
        """Return the timeline as HTML, drawn like that of a report."""
        return draw_chart(self._played.outcome())

    def report(self) -> str:
        """Return the report so far as HTML."""
        return draw(self._played.outcome(explained=True))

    def save(self, name: str = "played") -> str:
        """Return a scenario that repeats the session, as source code."""
        return saved(self._played, name, self._opening.loaded)
