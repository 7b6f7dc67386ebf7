"""Parts of the sentences that users read: lists of names, counts, and places in source code."""

from collections.abc import Iterable


def listed(names: Iterable[object], most: int = 4) -> str:
    """Return names as a list in a sentence, without repetitions; those beyond ``most`` are counted.

    Example:
        >>> listed("aba"), listed("abcde", most=3)
        ('a and b', 'a, b, c and 2 more')
    """
    unique = list(dict.fromkeys(map(str, names)))
    if len(unique) > most:
        unique[most:] = [f"{len(unique) - most} more"]
    return " and ".join(filter(None, (", ".join(unique[:-1]), *unique[-1:])))


def counted(count: int, noun: str) -> str:
    """Return a number with a noun in the singular or the plural."""
    return f"1 {noun}" if count == 1 else f"{count:,} {noun}s"


def file_and_line(file: str, line: int | None) -> str:
    """Return a short location in source code, with the package if the file's name says nothing."""
    parts = file.split("/")
    return f"{'/'.join(parts[-2:]) if parts[-1].startswith('__') else parts[-1]}:{line}"
