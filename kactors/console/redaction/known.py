"""The secrets that this process knows, and `redact`, through which all text for sharing passes.

Whatever reads a secret tells `KNOWN`, and workers send what they have learned with their results.
`redact` sees whole reports with their ids, paths and verdicts, so `KNOWN` takes only values that
cannot be mistaken for those.
"""

import os
import re
import sys
from collections.abc import Iterable, Mapping
from itertools import islice
from typing import Final

from kactors.console.redaction.logins import logins_in
from kactors.console.redaction.passwords import (
    decoded,
    is_ordinary,
    is_reference,
    names_credential,
    passwords_in,
)
from kactors.console.redaction.redactor import LENGTH_MIN, Redactor

#: The default passwords of servers and tests, and the words of verdicts. They protect nothing, and
#: reports need them.
_NO_SECRETS: Final = frozenset(
    {"password", "secret", "postgres", "mariadb", "rabbitmq", "default", "example", "testing"}
    | {"kactors", "passed", "failed", "violated", "inconclusive", "warning", "enabled", "disabled"}
    | {"placeholder"}  # the value of each Secret that kactors makes up for an operator
)
#: Clients may log in with a new token each time. Beyond this number, only the syntax hides them.
_LOGINS_MAX: Final = 2000
_IN_NAME: Final = re.compile(r"[\w/-]|[.:]\w")

type Secret = tuple[str, str | None]
"""A value with its name, or with None if it has turned out to be public."""


class KnownSecrets(Redactor):
    """A redactor that can pass on what it has learned."""

    def __init__(self) -> None:
        super().__init__()
        self._learned: dict[Secret, None] = {}
        self._values: set[str] = set()
        self._variables: set[tuple[str, str]] = set()

    def __len__(self) -> int:
        return len(self._learned)

    def since(self, count: int) -> list[Secret]:
        """Return what was learned after the length was ``count``, for `update` elsewhere."""
        return list(islice(self._learned, count, None)) if count < len(self) else []

    def update(self, secrets: Iterable[Secret]) -> None:
        """Learn what another process has learned."""
        for value, name in secrets:
            if name is None:
                self.keep(value)
            else:
                self.hide(value, name)

    def hide(self, value: str, name: str) -> None:
        """Replace a password by its name from now on."""
        if len(value) < LENGTH_MIN or value in self._values or value.lower() in _NO_SECRETS:
            return
        if value in self.public:
            return
        self._values.add(value)
        self._learned[value, name] = None
        super().hide(value, name)

    def keep(self, name: str) -> None:
        """Leave the name of a host or an object visible, even if a secret has the same value."""
        if name in self._values:
            self._learned[name, None] = None
        self.public.add(name)

    def add_text(self, text: str, name: str = "password") -> None:
        """Learn the passwords in a command, a URL or a file of settings."""
        for password in passwords_in(text):
            self._add_password(password, name)

    def add_packet(self, packet: bytes) -> None:
        """Learn the password with which a client logs in, since the server may print it."""
        for password in logins_in(packet) if len(self) < _LOGINS_MAX else ():
            self._add_password(password.decode(errors="replace"), "password")

    def add_value(self, value: str, name: str) -> None:
        """Learn the value of a variable or a Secret, unless it is an ordinary setting."""
        self.add_text(value, name)
        # With the login hidden, the rest of a URL or of a list of options helps the reader.
        is_setting = is_ordinary(value) or any(passwords_in(value))
        if not is_reference(value) and (names_credential(name) or not is_setting):
            self.hide(value, name)

    def add_variables(self, variables: Mapping[str, str]) -> None:
        """Learn the variables of a program, or those of this process."""
        for name, value in variables.items():
            if (name, value) in self._variables:  # each run of a search starts the same programs
                continue
            self._variables.add((name, value))
            # A machine's own variables have the names of the user, the project and the commit.
            if names_credential(name) or os.environ.get(name) != value:
                self.add_value(value, name)
            else:
                self.add_text(value, name)

    def _add_password(self, password: str, name: str) -> None:
        self.hide(password, name)
        plain = decoded(password)
        if "%" not in password:  # base64 of USER:PASSWORD, or with the null bytes of SASL
            plain = plain.rpartition("\0")[2] if "\0" in plain else plain.split(":", 1)[-1]
        if plain.isprintable():
            self.hide(plain, name)

    def _is_public(self, text: str, start: int, end: int) -> bool:
        """Also leave a password that is an ordinary word where it is a part of a name or a path."""
        before = text[max(start - 2, 0) : start]
        is_after_name = before != r"\n" and _IN_NAME.match(before[-1:])
        is_joined = is_after_name or _IN_NAME.match(text, end)
        if is_joined and is_ordinary(text[start:end]):
            return True
        return super()._is_public(text, start, end)


KNOWN: Final = KnownSecrets()


def redact(text: str) -> str:
    """Return a text without the secrets that this process knows, and without other passwords."""
    return KNOWN.mask(text)


def redact_if_shown(text: str, stream: object) -> str:
    """Return a program's output for a stream; one that records it for the test gets the original.

    Such records are redacted when a report shows them.
    """
    return redact(text) if stream is sys.__stdout__ or stream is sys.__stderr__ else text
