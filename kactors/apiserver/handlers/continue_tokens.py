"""Continue tokens: where a list that came in pages goes on.

Source: ``staging/src/k8s.io/apiserver/pkg/storage/continue.go`` of Kubernetes.
"""

import json
import re
from base64 import urlsafe_b64decode, urlsafe_b64encode
from typing import Final

from kactors.apiserver.errors import BadContinueToken
from kactors.interpreter import classes

_STRAY: Final = re.compile("[^0-9A-Za-z_-]").search
_VERSION: Final = "meta.k8s.io/v1"


#: Stands for "whatever is there now" in a token that gives up consistency.
INCONSISTENT: Final = -1


@classes.frozen
class Continuation:
    """The position at which the next page of a list starts.

    Attributes:
        revision: the revision at which all pages are read, or `INCONSISTENT` for the latest one.
        start: the first key of the next page, without the prefix of the listed resource.
    """

    revision: int
    start: bytes

    def token(self) -> str:
        """Return the position as a continue token."""
        fields = {"v": _VERSION, "rv": self.revision, "start": self.start.decode()}
        return urlsafe_b64encode(json.dumps(fields).encode()).decode().rstrip("=")

    @classmethod
    def parse(cls, token: str) -> "Continuation":
        r"""Decode a continue token.

        Raises:
            BadContinueToken: the token is malformed.

        Example:
            >>> Continuation.parse(Continuation(7, b"default/web\0").token())
            Continuation(revision=7, start=b'default/web\x00')
        """
        stray = _STRAY(token)
        if stray or len(token) % 4 == 1:
            why = f"illegal base64 data at input byte {stray.start() if stray else len(token) - 1}"
            raise BadContinueToken(f"continue key is not valid: {why}")
        try:
            text = urlsafe_b64decode(token + "=" * (-len(token) % 4))
            fields = json.loads(text)
        except UnicodeDecodeError as problem:
            detail = f"invalid character '\\x{text[problem.start]:02x}'"
            raise BadContinueToken(
                f"continue key is not valid: {detail} looking for beginning of value"
            ) from problem
        except (ValueError, RecursionError) as problem:
            raise BadContinueToken(f"continue key is not valid: {problem}") from problem
        match fields:
            case {"v": "meta.k8s.io/v1", "rv": int(revision), "start": str(start)}:
                pass
            case _:
                detail = fields.get("v", "") if isinstance(fields, dict) else ""
                reason = f"server does not recognize this encoded version {detail}"
                raise BadContinueToken(f"continue key is not valid: {reason}")
        if revision == 0 or not start:
            reason = "start resourceVersion" if revision == 0 else "start key"
            reason = f"incorrect encoded {reason}" if revision == 0 else f"encoded {reason} empty"
            raise BadContinueToken(f"continue key is not valid: {reason} (version {_VERSION})")
        if "../" in f"/{start}" or start.startswith("/"):
            raise BadContinueToken(f"continue key is not valid: {start}")
        try:
            return cls(revision, start.encode())
        except UnicodeEncodeError as problem:
            raise BadContinueToken(f"continue key is not valid: {problem}") from problem
