"""The transcript of messages before a violation, as text."""

from kactors.checking.raft_view import MemberView
from kactors.testing.raft.adapters.protocol import Implementation
from kactors.testing.raft.simulation.recorder import RecordedStep, Recorder

#: Lines of a transcript; earlier ones are counted, not shown.
MOST_LINES = 60
#: Longer messages are cut: an adapter may describe one with all its entries.
_MESSAGE_MAX = 160
#: Messages of these kinds are left out: they come all the time and rarely matter.
_ROUTINE = "Heartbeat"


def transcript(
    recorder: Recorder, implementation: Implementation, *, most_lines: int = MOST_LINES
) -> str:
    """Return the last events before the end, one on each line.

    A message is shown when it arrives, or when it was sent if it never arrives. Immediate
    repetitions are shown once.
    """
    arrived = {happening.number for happening in recorder.happenings if happening.kind == "receive"}
    shown: list[str] = []
    printed: set[str] = set()
    repeated = 0
    for happening in recorder.happenings:
        if happening.kind == "send" and happening.number in arrived:
            continue
        text = describe_step(happening, implementation)
        if text is None:
            continue
        if happening.kind not in ("send", "receive"):
            printed.clear()
        elif text in printed:
            repeated += 1
            continue
        printed.add(text)
        shown.append(f"{happening.at_ns / 1e9:10.3f} s  {text}")
    left_out = {"earlier lines": len(shown) - most_lines, "repeated messages": repeated}
    head = " and ".join(f"{count} {name}" for name, count in left_out.items() if count > 0)
    lines = [f"    ({head} are left out)"] if head else []
    return "\n".join((*lines, *shown[-most_lines:]))


def describe_step(happening: RecordedStep, implementation: Implementation) -> str | None:
    """Return an event as a line without its time; None for a routine message."""
    member, peer, detail = happening.member, happening.peer, happening.detail
    match happening.kind:
        case "receive" | "send":
            if type(detail).__name__.startswith(_ROUTINE):
                return None
            lost = happening.kind == "send"
            ends = f"{member}->{peer}" if lost else f"{peer}->{member}"
            text = implementation.describe(detail)
            if len(text) > _MESSAGE_MAX:
                text = f"{text[:_MESSAGE_MAX]}..."
            return f"{ends}  {text}{'  (lost or late)' if lost else ''}"
        case "view":
            return f"{member}     {describe_view(detail, implementation)}"
        case "rewritten":
            return f"{member}     removes {_entries_text(detail)} from its log"
        case "answer":
            return f"{member}     {detail}"
        case "start":
            return f"{member}     start {detail}".rstrip()
        case "stop":  # not in that word, which is the name of another fault
            return f"{member}     goes down"
        case "fault":
            return f"fault {detail}"
        case _:
            return f"*     {detail}"


def _entries_text(indexes: range) -> str:
    first, last = indexes[0], indexes[-1]
    return f"entry {first}" if first == last else f"entries {first} to {last}"


def describe_view(view: MemberView, implementation: Implementation) -> str:
    """Return a one-line description of a member's state, as far as that is observed."""
    hidden = getattr(implementation, "unobserved", ())
    parts = {
        "vote": f"vote {view.vote or '-'}, ",
        "log": f"last entry {view.last_index} of term {view.last_term}, ",
        "commit_index": f"commit {view.commit_index}, ",
    }
    voters = " ".join(map(str, view.voters))
    outgoing = f" and {' '.join(map(str, view.outgoing))}" if view.outgoing else ""
    return (
        ("member" if "role" in hidden else view.role)
        + (", " if "term" in hidden else f" of term {view.term}, ")
        + "".join(text for part, text in parts.items() if part not in hidden)
        + f"voters {voters}{outgoing}"
        + (f", learners {' '.join(map(str, view.learners))}" if view.learners else "")
        + (", recovering" if view.recovering else "")
    )
