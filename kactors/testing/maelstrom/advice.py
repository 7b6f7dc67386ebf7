"""The advice that is added to the findings of a Maelstrom test.

The checkers say only what has happened, because the signature by which a replay file recognizes a
failure is made from that text. The advice is added afterwards, and so can change between releases.
"""

from collections.abc import Mapping
from typing import Final

from kactors.evidence.notice import Notice

#: The advice for each code of a finding.
_ADVICE: Final[Mapping[str, str]] = {
    "availability-too-low": "Answer more requests during faults, or lower --availability",
    "clients-stalled": "Look in the nodes' logs for a request that was never answered",
    "duplicate-value": "Check that retries, restarts and other nodes cannot repeat a value",
    "inconsistent-offsets": "Let the nodes agree on each offset before they use it",
    "lost-write": "Acknowledge a write only when it is stored, and retry its replication",
    "no-final-read": "Check that the nodes answer again once the faults have ended",
    "nonmonotonic-poll": "Return the messages in order, from the requested offset on",
    "nonmonotonic-send": "Give each message a higher offset than all earlier ones of its log",
    "operation-never-succeeded": "Check the handler of that request",
    "poll-skip": "Return a message only when all earlier ones of its log can be returned, too",
    "unseen-write": "Check that polls return all acknowledged messages",
    "unsent-value": "Store only the values of requests that were not refused",
    "wrong-echo": "Answer each request with its own `echo`",
    "wrong-sum": "Check that each acknowledged addition counts exactly once on every node",
}


def with_advice(finding: Notice) -> Notice:
    """Return a finding with the advice for its code, if there is any."""
    advice = _ADVICE.get(finding.code)
    return finding if advice is None else finding.reworded(f"{finding}. {advice}")
