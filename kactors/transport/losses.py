"""The log records about envelopes that a transport has dropped."""

import logging
from typing import Final

from kactors.evidence.supervision_log import supervisors_are_quiet

LOGGER: Final = logging.getLogger("kactors.transport")

BURST_MAX: Final = 10_000
"""The number of messages and requests that one host can send to another without waiting."""

BURST_BYTES_MAX: Final = 48 * 2**20
"""The same in bytes; large frames have this much room in the queue of a TCP connection."""

_WAIT: Final = "use `await ref.enqueue(message)`, which waits for room, or send less at a time"
#: The reasons that a program can mend. The others are faults of the network or of a host.
_REMEDIES: Final = {
    "no such host": "check that the host is up, its name, and the peers of the transport",
    "inbox full": _WAIT,
    "queue full": _WAIT,
    "frame too large": "raise frame_bytes_max",
    "unreachable": "check that the host is up, and its address",
}


def log_first_loss(source: str, target: str, reason: str) -> None:
    """Report the first envelope that is dropped for a reason; `Inspect` counts all of them."""
    if not supervisors_are_quiet():
        remedy = _REMEDIES.get(reason)
        level = logging.INFO if remedy is None else logging.WARNING
        text = f"{reason}: {remedy}" if remedy else reason
        LOGGER.log(level, "a message from %s to %s was dropped (%s)", source, target, text)
