"""Writes the files that no option names: reports without secrets, and replay files with them."""

from pathlib import Path

from kactors.console.redaction.documents import redact_document
from kactors.console.safe_output import PRIVATE, note_private, replace_file


def replace_report(path: Path, text: str) -> None:
    """Write a file that is only read, without secrets."""
    replace_file(path, redact_document(text))


def replace_replay(path: Path, text: str) -> None:
    """Write a file that is run again, complete; if it has a secret, only its owner may read it."""
    is_private = redact_document(text) != text
    replace_file(path, text, PRIVATE if is_private else None)
    if is_private:
        note_private(path)
