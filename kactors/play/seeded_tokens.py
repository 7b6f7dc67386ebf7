"""Replaces a session's secret tokens by those of its seed, in what the session saves.

A user may write a token into an object, as with a Secret that holds a kubeconfig. The saved session
repeats that write. Its token must not open the port of the cluster that is still running, and has
to be valid in the replay, whose key follows from the seed.
"""

import binascii
import re
from base64 import b64decode, b64encode
from io import BytesIO
from typing import Final

from kactors.apiserver.authentication.tokens import TokenAuthority
from kactors.apiserver.errors import TokenRefused

#: The end of a line, as it is in protobuf and in a string of JSON.
_LINE_BREAK: Final = rb"\n|\\n"
#: Text in base64 that is long enough for a token, as in the data of a Secret. It has one line, or
#: is wrapped as by the command ``base64``. The letter of an escape sequence is not its beginning.
_BASE64: Final = re.compile(
    rb"(?<!\\)(?:%(digit)b{200,}|(?:%(digit)b{64,76}(?:%(break)b)){2,}%(digit)b*)={0,2}"
    % {b"digit": rb"[A-Za-z0-9+/]", b"break": _LINE_BREAK}
)
#: The rest of a token after its header: the claims, and a signature by Ed25519.
_CLAIMS_AND_SIGNATURE: Final = rb"[\w-]+\.[\w-]{86}"


def with_seeded_tokens(data: bytes, secret: TokenAuthority, seeded: TokenAuthority) -> bytes:
    """Return data in which the tokens of ``secret``, plain or in base64, are those of ``seeded``.

    All lengths stay the same, so that a body in protobuf remains valid.
    """

    def replace_plain(found: re.Match[bytes]) -> bytes:
        try:
            return seeded.reissue(found[0].decode(), secret).encode()
        except TokenRefused:
            return found[0]

    def replace_encoded(found: re.Match[bytes]) -> bytes:
        parts = re.split(b"(%b)" % _LINE_BREAK, found[0])
        lines = parts[::2]
        try:
            decoded = b64decode(b"".join(lines))
        except binascii.Error:
            return found[0]
        replaced = with_seeded_tokens(decoded, secret, seeded)
        if replaced == decoded:
            return found[0]
        encoded = BytesIO(b64encode(replaced))
        parts[::2] = [encoded.read(len(line)) for line in lines]
        return b"".join(parts)

    token = re.escape(secret.prefix.encode()) + _CLAIMS_AND_SIGNATURE
    return _BASE64.sub(replace_encoded, re.sub(token, replace_plain, data))
