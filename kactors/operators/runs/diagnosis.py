"""Explains why an operator has not done its work, and writes stand-ins for what it has called."""

import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from typing import Final

from kactors.api.objects import Object
from kactors.console.plain_text import listed
from kactors.evidence.notice import Notice
from kactors.images.names import without_tag
from kactors.node.runtime.access import SimulatedCall
from kactors.operators.runs.logs import failed_handlers, is_error, readable, shape_of
from kactors.operators.runs.observation import Observed
from kactors.scenario.runner.end_differences import Difference

_LAST_LINES: Final = 5
_SHOWN_MAX: Final = 3
_LINE_MAX: Final = 400
_REPEATS_MIN: Final = 3
_ERROR_MAX: Final = 300
#: Operators go on with other objects while they hold these back for their database.
_WORKLOADS: Final = ("daemonsets", "deployments", "pods", "statefulsets")
_HTTP: Final = re.compile(r"(GET|HEAD|POST|PUT|PATCH|DELETE) (/[^?]*)")
_PHASE_NAMES: Final = ("phase", "state", "status")
#: Phases in which an operator is not done with a resource.
UNFINISHED: Final = re.compile(
    r"(?i)pending|progress|creating|initiali[sz]ing|reconciling|wait|starting|fail|error|not.?ready"
)
_TLS: Final = "\x16\x03"
_HEADER: Final = '''"""Stand-ins for the containers that the operator calls. Fill in the answers."""

from kactors.cluster import StandIn
'''


def calls_text(calls: Collection[SimulatedCall]) -> str:
    """Return the ports and commands that were called, such as ``port 5432 of postgres:16``."""
    texts: dict[tuple[str, int, str], str] = {}
    for call in calls:
        request = _HTTP.match(call.request)
        detail = request[0] if request else "" if call.request else "it waits for a greeting"
        port = f"port {call.port} of {call.image}" + (f" ({detail})" if detail else "")
        key = (call.image, call.port, "" if call.port else call.request.partition(" ")[0])
        texts.setdefault(
            key, port if call.port else f"the command {call.request!r} in {call.image}"
        )
    return listed(texts.values(), _SHOWN_MAX)


def causes(observed: Observed) -> str:
    """Return indented lines with everything that may have kept an operator from its work."""
    lines = list(observed.failed_calls[:_SHOWN_MAX])
    if observed.calls:
        lines.append(
            f"it calls {calls_text(observed.calls)}, but that container is simulated: "
            "give its image or a stand-in with --images"
        )
    if observed.absent:
        lines.append(f"it asked for objects that do not exist: {listed(observed.absent, 3)}")
    log = [text for _, text in readable(observed.log)]
    errors = {shape_of(text): text for text in log if is_error(text)}
    shown = list(errors.values())[-_SHOWN_MAX:] or list(dict.fromkeys(log[-_LAST_LINES:]))
    lines += (f"log: {_without_middle(observed.redactor.mask(text), _LINE_MAX)}" for text in shown)
    return "".join(f"\n  {line}" for line in lines)


def lasting_errors(observed: Observed) -> list[str]:
    """Return the errors that a program logs after its last write, if they are several.

    A failed handler of kopf counts by itself, because a run may end before it is retried.
    Such a program has stopped halfway, so runs with faults never reach the rest of its work.
    """
    last_write_s = max((write.at_s for write, _ in observed.writes), default=0.0)
    errors = [
        text for at_s, text in readable(observed.log) if at_s > last_write_s and is_error(text)
    ]
    return errors if len(errors) >= _REPEATS_MIN else failed_handlers(observed.log)


def lasting_error(observed: Observed) -> str:
    """Return the last of the `lasting_errors` in one short line; empty if there are none."""
    last = " ".join(observed.redactor.mask("".join(lasting_errors(observed)[-1:])).split())
    return _without_middle(last, _ERROR_MAX)


def _without_middle(text: str, most: int) -> str:
    half = most // 2  # the cause is usually at the end
    return text if len(text) <= most else f"{text[:half]} ... {text[-half:]}"


def is_held_up(observed: Observed) -> bool:
    """Return whether an operator may be waiting for something that cannot happen here."""
    is_unfinished = any(map(unfinished_state, observed.custom))
    return bool(
        observed.calls or observed.failed_calls or is_unfinished or lasting_errors(observed)
    )


def may_still_come(
    differences: Sequence[Difference], observed: Observed, faultless: Observed, fault_s: float
) -> bool:
    """Return whether an operator that is held up could still remove the differences of its end.

    It cannot be blamed for work that it has not come to. It has come to an object if, after the
    fault, it has made a write that comes later than that object's in the run without faults.
    """
    if any(one.topic == "data" for one in differences) or not _both_wait(observed, faultless):
        return False
    usual = [event for _, event in faultless.writes if not event.is_custom]
    made = {(event.title, event.effect) for _, event in observed.writes if event.at_s > fault_s}
    written = {event.title: event for _, event in (*observed.writes, *faultless.writes)}
    # The other objects, such as pods and endpoints, follow from the operator's.
    own = [difference for difference in differences if difference.title in written]

    def is_ahead(difference: Difference) -> bool:
        titles = [event.title for event in usual]
        if difference.title not in titles:
            return False
        is_workload = written[difference.title].resource in _WORKLOADS
        later = usual[len(titles) - titles[::-1].index(difference.title) :]
        return not any(
            (event.title, event.effect) in made and is_workload <= (event.resource in _WORKLOADS)
            for event in later
        )

    # A status follows from the objects, too, unless it is all that differs.
    objects = [difference for difference in own if not written[difference.title].is_custom]
    return bool(objects) and all(map(is_ahead, objects))


def awaits_replacement(finding: Notice, observed: Observed, faultless: Observed) -> bool:
    """Return whether a run has only failed to settle because of old pods that are ready.

    An operator that replaces its pods itself asks the database first, and may be held up there.
    """
    awaits_update = finding.code == "not-settled" and finding.fields["part"] == "update"
    return awaits_update and not observed.unready and _both_wait(observed, faultless)


def _both_wait(observed: Observed, faultless: Observed) -> bool:
    """Return whether a run ends in the same wait as that without faults, and not in a new one."""
    mine, usual = (any(map(unfinished_state, run.custom)) for run in (observed, faultless))
    return waits_at_end(observed) and waits_at_end(faultless) and mine <= usual


def waits_at_end(observed: Observed) -> bool:
    """Return whether an operator has called a simulated container, or is not done with its pods."""
    is_unfinished = observed.has_pods and any(map(unfinished_state, observed.custom))
    return bool(observed.calls) or is_unfinished


def possible_wait(observed: Observed) -> str:
    """Return why an operator may not have come to some work, as a predicate of a sentence."""
    if observed.has_pods or observed.calls:
        return "may wait for its database"
    if observed.delegates:
        return "may wait for another operator to serve the resources that it has created"
    if state := next(filter(None, map(unfinished_state, observed.custom)), ""):
        return f"is not done with its resource, which has {state}"
    if lasting_errors(observed) and not observed.failed_calls:
        return "repeats an error even without any change"
    return "may be held up by calls that fail"


def unfinished_state(resource: Object) -> str:
    """Return the part of a status which says that the operator is still waiting; empty if none."""
    status = resource.get("status")
    if not isinstance(status, dict):
        return ""
    for key, value in status.items():
        # Operators name their phase freely, as in `clusterStatus`. A longer text is a message.
        is_phase = key.lower().endswith(_PHASE_NAMES) and isinstance(value, str)
        if is_phase and (key in _PHASE_NAMES or " " not in value) and UNFINISHED.search(value):
            return f"the {key} {value}"
    conditions = status.get("conditions")
    for condition in conditions if isinstance(conditions, list) else ():
        is_ready = isinstance(condition, dict) and condition.get("type") in {"Ready", "Available"}
        if is_ready and condition.get("status") != "True":
            return f"the condition {condition['type']}={condition.get('status')}"
    return ""


def stand_in_source(calls: Iterable[SimulatedCall]) -> str:
    """Return a file for ``--images`` with a class for each image; empty without calls."""
    by_image = defaultdict(list)
    for call in calls:
        by_image[without_tag(call.image)].append(call)
    classes = [_stand_in_class(number, *pair) for number, pair in enumerate(by_image.items())]
    return "\n\n".join((_HEADER, *classes)) if classes else ""


def _stand_in_class(number: int, image: str, calls: list[SimulatedCall]) -> str:
    words = re.findall(r"[A-Za-z]+", image.rpartition("/")[2])
    lines = [f"class {''.join(map(str.title, words))}StandIn{number + 1}(StandIn):"]
    lines.append(f"    image = {image!r}")
    if ports := sorted({call.port for call in calls} - {0}):
        lines.append(f"    ports = {tuple(ports)!r}")
    requests = dict.fromkeys(call.request for call in calls if call.port)
    paths = dict.fromkeys(match.groups() for text in requests if (match := _HTTP.match(text)))
    if paths or (requests and all(text.startswith(_TLS) for text in requests)):
        lines += ("", "    def answer(self, call):")
        for pair in paths:
            lines += (f"        if (call.method, call.path) == {pair!r}:", "            return {}")
        lines.append("        return 200")
    elif requests:
        lines += ("", "    async def serve(self, stream):")
        if "" in requests:
            lines.append('        await stream.send_all(b"greeting")  # the client waits for this')
        sent = [text.encode("latin-1") for text in requests if text][:_SHOWN_MAX]
        lines += (f"        # The client has sent {text!r}" for text in sent)
        lines.append("        while request := await stream.receive_some():")
        lines.append('            await stream.send_all(b"answer")')
    if commands := list(dict.fromkeys(call.request for call in calls if not call.port)):
        lines += ("", "    def execute(self, command):")
        lines += (f"        # It was asked to run {text!r}" for text in commands[:_SHOWN_MAX])
        lines.append('        return 0, ""')
    return "\n".join(lines) + "\n"
