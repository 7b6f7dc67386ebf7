"""The exits of a store's members: which of them are crashes, and which may be intended.

A server may end on purpose when it has lost its disk, its quorum or its place in the group, and
leave the rest to its supervisor. Its output and its status tell such an exit from a crash. Whether
a fault has caused it shows only in the same run without faults.
"""

import re
from signal import NSIG
from typing import Final, NamedTuple

from kactors.evidence.notice import Notice, without_details
from kactors.search.signatures import LAST_WORDS, refined
from kactors.testing.stores.workload import Violation
lazy from kactors.programs.lives import Exit

#: A shell reports the signal that has ended a process as this status plus its number.
_SIGNAL_BASE: Final = 128
#: What Python and Node.js print for an uncaught exception, whatever the name of its class.
_UNCAUGHT: Final = re.compile(
    r"^(?:Traceback \(most recent call last\):|Node\.js v[\d.]+)$", re.MULTILINE
)
#: The same for all runs, so that a hunt shows it once.
EXCUSED_EXITS: Final = Notice(
    "member-restarted",
    "a member exited with an error, and was restarted. See its output with --logs; "
    "Store(may_exit=False) makes that a failure",
    case="excused",
)


class MemberExit(NamedTuple):
    """An exit with an error, of a member whose disk was intact.

    Attributes:
        name: that of its program in reports.
        was_removed: whether the run has asked the store to remove the member.
    """

    name: str
    ending: "Exit"
    was_removed: bool

    @property
    def is_crash(self) -> bool:
        """True after an uncaught exception, a panic or a signal, which no server intends."""
        ending = self.ending
        is_signal = 0 < ending.status - _SIGNAL_BASE < NSIG
        has_raised = isinstance(ending.error, Exception)
        has_said_so = any(words.search(ending.output) for words in (LAST_WORDS, _UNCAUGHT))
        return is_signal or has_raised or has_said_so

    def violation(self, *, is_forbidden: bool) -> Violation:
        """Return the exit as a failure; ``is_forbidden`` if the store promises never to exit."""
        ending = self.ending
        last_words = LAST_WORDS.search(ending.output)
        last_line = "".join(ending.output.splitlines()[-1:])
        cause = last_words[0] if last_words else last_line or ending.error or ""
        line = " ".join(str(cause).split())
        text = refined(f"{self.name} has ended by itself with status {ending.status}", line)
        # Only a known kind of last words names the cause; any other is a line of the log.
        symptom = without_details(line) if LAST_WORDS.match(line) else ""
        if is_forbidden:
            words = without_details(line) if last_words else symptom
            finding = Notice("member-exited", text, status=ending.status, message=words)
        else:
            advice = "Fix that, or pass may_exit=True to the Store if it is intended"
            finding = Notice("member-restarted", f"{text.removesuffix('.')}. {advice}")
        return Violation("exit", symptom, finding)
