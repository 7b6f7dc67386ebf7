r"""Finds the passwords in the packets with which clients of common protocols log in.

Example:
    >>> without_logins(b"*2\r\n$4\r\nAUTH\r\n$7\r\nhunter2\r\n")
    b'*2\r\n$4\r\nAUTH\r\n$7\r\n<redacted>\r\n'
"""

import re
from collections.abc import Iterator
from typing import Final

from kactors.console.redaction.passwords import REDACTED, decoded

#: Logins are short, and come first in their packet.
_SEARCHED_MAX: Final = 4096
#: The only group of each alternative is the password, or what proves that the client has it.
_LOGIN: Final = re.compile(
    rb"""
    (?i: (?: \*[23]\r\n | \*\d\r\n\$5\r\nHELLO\r\n\$1\r\n\d\r\n ) \$4\r\nAUTH\r\n )  # Redis
        (?: \$\d+\r\n [^\r]* \r\n (?=\$) )? \$\d+\r\n ([^\r]+)
    | (?i: (?:HELLO\ \d\ )? AUTH\ (?:\S+\ )?                    # Redis without lengths, and SMTP
        | PASS\                                                 # POP3, FTP and IRC
        | \w+\ LOGIN\ \S+\                                      # IMAP
      ) (?! (?:LOGIN|PLAIN|TLS|CRAM-MD5) \r ) ([^\s]+) (?= \r?\n | \Z )
    | ..\0[\1\2] .{9} \0{19} .{4} [^\0]*\0 [^\0] ([^\0]+)       # MySQL's answer to the handshake
    | .\0\0[\3\5] ([ -~]{2,}) \0\Z                              # and its password in plain text
    """,
    re.VERBOSE | re.DOTALL,
)
#: PostgreSQL's login, after its length.
_POSTGRESQL: Final = re.compile(rb"p(\0\0..)(?:SCRAM-[\w-]+\0.{4})?([^\0]+)", re.DOTALL)
#: SASL's mechanism PLAIN after its length, as AMQP, Kafka, Cassandra and others send it.
_SASL_PLAIN: Final = re.compile(rb"\0[!-~]+\0([^\0-\x1f]+)")
#: AMQP's own mechanism, and ZooKeeper's digest.
_AFTER_LENGTH: Final = re.compile(rb"(?:\x08PASSWORDS|\x06digest)\0\0\0(.)", re.DOTALL)
#: MQTT's CONNECT up to its flags, of which 0x40 announces a password.
_MQTT: Final = re.compile(
    rb"\x10([\x80-\xff]?[\0-\x7f])\0(?:\x04MQTT|\x06MQIsdp).[@-\x7f\xc0-\xff]"
)
#: The answer to a challenge of SMTP or IMAP.
_BASE64_LINE: Final = re.compile(rb"([A-Za-z\d+/]{6,}={0,2})\r\n")


def logins_in(packet: bytes) -> list[bytes]:
    """Return the passwords in a packet."""
    return [packet[start:end] for start, end in _spans(packet[:_SEARCHED_MAX])]


def without_logins(packet: bytes) -> bytes:
    """Return a packet for display, in which `REDACTED` stands for the password."""
    for start, end in _spans(packet[:_SEARCHED_MAX]):
        return packet[:start] + REDACTED.encode() + packet[end:]
    return packet


def _spans(packet: bytes) -> Iterator[tuple[int, int]]:
    if login := _LOGIN.match(packet):
        yield login.span(login.lastindex or 0)
    elif (login := _POSTGRESQL.match(packet)) and int.from_bytes(login[1]) == len(packet) - 1:
        yield login.span(2)
    elif connect := _MQTT.match(packet):
        low, high = connect[1].ljust(2, b"\0")
        end = connect.end(1) + (low & 0x7F) + (high << 7)
        for start in range(connect.end() + 2, end):  # the password is the last field
            if int.from_bytes(packet[start - 2 : start]) == end - start:
                yield start, end
    elif line := _BASE64_LINE.fullmatch(packet):
        plain = decoded(line[1].decode()).replace("\0", " ")
        if plain and plain.isprintable():
            yield line.span(1)
    elif field := _AFTER_LENGTH.search(packet):
        yield field.end(), field.end() + ord(field[1])
    else:
        for plain_login in _SASL_PLAIN.finditer(packet, 1):
            length = packet[plain_login.start() - 1]
            if length - len(plain_login[0]) in {0, 1}:  # Kafka's compact lengths are one more
                yield plain_login.span(1)
