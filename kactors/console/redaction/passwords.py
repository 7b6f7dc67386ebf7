"""Finds passwords in a text by the syntax around them: in URLs, options, settings and headers.

Example:
    >>> without_passwords("psql postgres://shop:hunter2@db/shop && redis-cli -a hunter2 ping")
    'psql postgres://shop:<redacted>@db/shop && redis-cli -a <redacted> ping'
"""

import re
from binascii import a2b_base64
from collections.abc import Iterable, Iterator
from functools import cache
from typing import Final, NamedTuple
from urllib.parse import unquote_plus

REDACTED: Final = "<redacted>"
#: Stands between the words of a command that no shell reads, which may contain spaces and quotes.
WORD_BREAK: Final = "\x1f"

#: The ends of names whose value is a password. The other names may also stand before a reference.
_SURE_NAME: Final = r"pass(?:word|wd|phrase|code)|(?:require|[_.-])pass|[_.-]pwd|masterauth"
_OTHER_NAME: Final = (
    r"(?<![a-z])(?:pass|pwd)|(?<!existing)secret|token|auth|credentials?|secret_key_base"
    r"|(?:api|access|secret|private|account|license|encryption|signing|master)[_.-]?key"
)
_QUOTE: Final = r"""\\*["']"""
#: The space between two words of a command: in a shell, or in a list of Python, JSON or YAML.
_GAP: Final = rf"(?:(?:{_QUOTE})?(?:,\s*|[ \t]*\n\s*- |{WORD_BREAK})|[ \t]+)"
#: A value without quotes ends before the next setting of a list, and before closing punctuation.
_BARE: Final = (
    rf"""((?:(?![;&,][\w.]+=|<redacted|\\{{1,16}}+["'rn]|[,;.:)\]}}]{{1,9}}+(?:[\s"'`]|$))"""
    rf"""[^\s"'`{WORD_BREAK}])+)"""
)
#: A text in quotes, which have backslashes before them if the text around them is quoted too.
_QUOTED: Final = (
    r"""(?:"((?:[^"\\\n]|\\.)*+)"|\\+"((?:[^"\\\n]|\\+[^"\\\n]|\\{3}")*)\\+"|\\*'([^'\n]*?)\\*')"""
)
_VALUE: Final = rf"(?:(?<={WORD_BREAK})([^{WORD_BREAK}]+)|{_QUOTED}|{_BARE})"
#: The arguments of a program up to one of its options.
_ARGUMENTS: Final = r"\b(?![/.])(?:(?!&&|\|\||[;|] ).|\n\s*- ){1,400}?(?<![\w-])"
#: A word of a command that is no option.
_OPERAND: Final = rf"(?:{_QUOTE})?(?!-)[^\s\"',{WORD_BREAK}]{{1,200}}+(?:{_QUOTE}(?=[ \t]))?"
_FLAG_START: Final = rf"(?:{_QUOTE})?-[A-Za-z]*"
_FLAGS: Final = rf"{_FLAG_START}{_GAP}(?:(?:{_QUOTE})?\d+{_GAP})?"
#: With -b it takes a file, a user and a password, and with -n no file.
_HTPASSWD: Final = rf"\bhtpasswd{_GAP}(?=(?:{_FLAGS})*?{_FLAG_START}b)"
#: The beginning of an option that may have a value.
_DASHES: Final = r"(?<![\w.-])--?+(?!no-)"
_REDIS_CLIENT: Final = r"\b(?:redis|valkey|keydb)-(?:cli|benchmark)"
#: The user or the mechanism before the password of a login.
_USER: Final = rf"(?:(?:default|PLAIN|LOGIN){_GAP}|[a-z-]+ (?=[^\s`]+(?:[`\r\n]|$)))?+"
_ASSIGNED: Final = rf"(?:{_QUOTE}\]?)?[ \t]*(?:=>|:=|[:=](?!=))[ \t]*b?(?=[\\\"'])"

#: What stands for a password: a variable, a placeholder, the next option, or `REDACTED`.
_REFERENCE: Final = (
    r"\$(?:[A-Z_][A-Z_\d]*|[a-z_]+|\d)|\$[({].*|\{.*\}|\{[\w.]+|\{\{.*|%(?:\(\w+\))?s"
    r"|\[\{.*|<[a-z_.-]+(?:[ >].*)?|--?[a-z-]+"
    r"|\W{0,3}|\*+|[a-z_.]+[(\[](?:[\w.]*[)\]])?|PASS(?:WORD)?|TOKEN|SECRET|FILE|TEXT"
    r"|(?i:none|null|nil|true|false|yes|no|on|off)"
)
#: The words that follow an option or a command in a sentence about it.
_PROSE: Final = (
    r"a|an|and|are|as|at|but|by|called|can|cannot|command|does|error|failed|for|from|has|if|in|is"
    r"|must|needs|not|of|only|option|or|required|requires|that|the|to|was|when|which|with|without"
)
_ORDINARY_PART: Final = (
    r"(?:[a-z]+|[A-Z]+)\d{0,2}|(?:[a-z]{2,})?(?:[A-Z][a-z]{2,})+|\d{1,3}[A-Za-z]{0,3}"
    r"|k[038]s|e2e|"
)
#: A call or a type, in the line of source code that a traceback shows.
_CODE: Final = r"[A-Za-z_][\w.]*[(\[].*|[({].*"
_PATH: Final = r"(?:~|\.{0,2})/(?:[a-z._][a-z\d._-]*|Users|Library|Volumes)?(?:[/:].*)?"
#: A text may be encoded again and again, as a URL in the query of another one is.
_ENCODINGS_MAX: Final = 4
_ENCODED: Final = r"[A-Za-z\d+/]{20,}={0,2}|(?<![\w.~+%-])[\w.~+-]*+%[\dA-F]{2}[\w.~+%/-]*"


class _Rule(NamedTuple):
    """A syntax of passwords.

    Attributes:
        hints: lower-case parts of which a text needs one, which is much faster to test.
        pattern: its last group that takes part in a match is the password.
        is_certain: False if the syntax also has other uses, so that an ordinary value stays.
    """

    hints: str
    pattern: str
    is_certain: bool = True


_RULES: Final = (
    _Rule("://", rf"://[^\s:/@\"'<{WORD_BREAK}]*:(?!\d+[/?,])([^\s/\"`{WORD_BREAK}]+)@(?!sha\d+:)"),
    _Rule(
        "://", r"://[^\s:/@\"'<]*:(?!\d+\b)([^\s@\"'`<,]{1,200})@(?!sha\d+:)\w", is_certain=False
    ),
    _Rule("://", r"https?://([\w-]{20,})@"),
    _Rule("://", r"\b(?:rediss?|nats)://([\w+%-]+)@", is_certain=False),
    _Rule("sig", r"[?&;](?i:(?:x-\w+-)?sig(?:nature)?)=([^\s&\"'`<\\]+)", is_certain=False),
    _Rule("jdbc:oracle", r"jdbc:oracle:\w+:\w+/([^\s@]{1,200})@"),
    _Rule("@tcp( @unix(", r"\w:([^\s:\"'`]+)@(?:tcp|unix)\("),  # Go's driver for MySQL
    # Options, variables and settings.
    _Rule("pass pwd masterauth", rf"{_DASHES}(?i:[\w.-]*(?:{_SURE_NAME})|pass){_GAP}{_VALUE}"),
    _Rule(
        "secret token auth credential key",
        rf"{_DASHES}(?i:[\w.-]*(?:{_OTHER_NAME})){_GAP}{_VALUE}",
        is_certain=False,
    ),
    # Before a parenthesis or a comma, a name without quotes is the argument of a call.
    _Rule(
        "pass pwd masterauth _auth=",
        rf"(?:(?i:{_SURE_NAME})|CLI_AUTH)=(?!(?:[a-z_.]+|[A-Z_]+)(?:\)|,\s|,$)|=)(?:b?{_QUOTED}|{_BARE})",
    ),
    _Rule("pass pwd masterauth", rf"(?i:{_SURE_NAME}){_ASSIGNED}{_QUOTED}"),
    _Rule(
        "pass pwd secret token auth credential key",
        rf"(?i:{_SURE_NAME}|{_OTHER_NAME})"
        rf"(?:{_ASSIGNED}{_QUOTED}|(?:=|(?<!\bauth): +|(?<=passcode):| = ){_BARE})",
        is_certain=False,
    ),
    _Rule("pass", rf"(?i:{_SURE_NAME})>([^<>\n]+)</"),  # XML
    _Rule(  # a variable of a container
        "pass pwd",
        rf"(?i:{_SURE_NAME})(?:{_QUOTE})?,?\s+(?:{_QUOTE})?value(?:{_QUOTE})?: {_VALUE}",
    ),
    _Rule("auth", rf"(?i:auth)=?\((?:{_QUOTE}[\w.@-]+{_QUOTE}|\w+), {_QUOTED}\)"),  # Python
    _Rule(" >", rf"(?i:\b(?:set)?user) [\w-]+ on >{_BARE}"),  # the ACLs of Redis
    _Rule("requirepass masterauth", rf"\b(?:requirepass|masterauth){_GAP}{_VALUE}"),
    # The short options of common clients.
    _Rule("-cli -benchmark", rf"{_REDIS_CLIENT}{_ARGUMENTS}-a{_GAP}{_VALUE}"),
    _Rule("-cli", rf"{_REDIS_CLIENT}{_ARGUMENTS}auth{_GAP}{_USER}{_VALUE}"),
    _Rule("mysql mariadb", rf"\b(?:mysql|mariadb)[a-z]*{_ARGUMENTS}-p(?:{_QUOTED}|{_BARE})"),
    _Rule(
        "mongo sshpass cqlsh cypher-shell rabbitmqadmin login",
        r"\b(?:mongo(?:sh|dump|restore|export|import|stat)?|sshpass|cqlsh|cypher-shell|rabbitmqadmin"
        rf"|(?:docker|podman|registry){_GAP}(?:{_QUOTE})?login){_ARGUMENTS}-p{_GAP}(?!\d+:\d){_VALUE}",
    ),
    _Rule("sqlcmd mosquitto_", rf"\b(?:sqlcmd|mosquitto_[a-z]+){_ARGUMENTS}-P{_GAP}{_VALUE}"),
    _Rule("ldap", rf"\bldap(?:search|whoami|add|modify){_ARGUMENTS}-w{_GAP}{_VALUE}"),
    _Rule(
        "curl etcdctl",
        rf"\b(?:curl|etcdctl){_ARGUMENTS}(?:-[a-zA-Z]*[uU]|--(?:proxy-)?user)(?:=|{_GAP})?"
        rf"(?:{_QUOTE})?[\w.@$-]*:{_BARE}",
    ),
    # The commands that take a password by its position.
    _Rule(
        "htpasswd",
        rf"{_HTPASSWD}(?:(?=(?:{_FLAGS})*?{_FLAG_START}n)(?:{_FLAGS})++"
        rf"|(?:{_FLAGS})++{_OPERAND}{_GAP}){_OPERAND}{_GAP}{_VALUE}",
    ),
    _Rule(
        "rabbitmqctl",
        rf"\brabbitmqctl{_ARGUMENTS}(?:add_user|change_password|authenticate_user)"
        rf"{_GAP}{_OPERAND}{_GAP}{_VALUE}",
    ),
    _Rule("etcdctl", rf"\betcdctl{_ARGUMENTS}add{_GAP}(?:{_QUOTE})?[\w.@-]+:{_BARE}"),
    _Rule(
        "chpasswd",  # Only the start of a word or a line is tried, which keeps the search linear.
        rf"(?:(?<![^\s\"'])|(?<=\\n))[^\s\"':\\]++:{_BARE}"
        rf"(?:{_QUOTE})?[ \t]*\|[ \t]*(?:sudo )?chpasswd",
    ),
    _Rule(
        "alias",  # MinIO's client
        rf"\bmc{_ARGUMENTS}alias{_GAP}(?:{_QUOTE})?set(?:{_GAP}{_OPERAND}){{3}}{_GAP}{_VALUE}",
    ),
    _Rule("password", rf"(?i:\bpassword)[ \t]+{_BARE}", is_certain=False),
    # After an earlier colon, the word is a part of a notice's id, which users have to copy.
    _Rule("password:", rf"(?<![\w:./-])[\w./-]*?(?i:\bpassword):{_BARE}", is_certain=False),
    # Logins, as logs and error messages quote them.
    _Rule(
        "authorization",
        rf"(?i:authorization(?:{_QUOTE})?[:=,] *b?(?:{_QUOTE})?(?:basic|bearer|token) +){_BARE}",
    ),
    _Rule(
        "authorization bearer",
        rf"(?i:authorization(?:{_QUOTE})?: *(?:{_QUOTE})?(?:[\w-]+ +)?|\bbearer +){_BARE}",
        is_certain=False,
    ),
    _Rule(
        "cookie",
        rf"(?i:cookie)(?:{_QUOTE})?(?>:|{_GAP}) *+(?:{_QUOTE})?[\w.-]+="
        rf"([^\r\n\"'`\\{WORD_BREAK}]+)",
    ),
    _Rule(
        "auth",
        r"(?i:\$4\\+r\\+nAUTH)(?:\\+r\\+n\$\d+\\+r\\+n([^\\]+)){1,2}",
    ),
    _Rule("auth", rf"(?<![\w-])AUTH{_GAP}{_USER}{_VALUE}"),
    # In lower case and without the quotes of Redis' monitor, it is usually the name of a service.
    _Rule(
        "auth",
        rf"(?<![\w-])(?:AUTH{_GAP}|auth{_QUOTE} (?={_QUOTE}))(?:[\w\"'-]+{_GAP})?{_VALUE}",
        is_certain=False,
    ),
    _Rule(
        "password identified", rf"(?i:\bPASSWORD|\bIDENTIFIED (?:WITH \w+ )?BY) +(?=\\*'){_QUOTED}"
    ),
    _Rule(
        "private", r"-----BEGIN [A-Z ]*PRIVATE KEY-----(?:\s|\\+n)*+((?:[\w+/=\s]|\\+n)*[\w+/=])"
    ),
)


@cache  # every command imports this module, and most texts need few of its patterns
def _compiled(pattern: str) -> re.Pattern[str]:
    return re.compile(pattern)


@cache
def _any_hint() -> re.Pattern[str]:
    hints = sorted({hint for rule in _RULES for hint in rule.hints.split()})
    return re.compile("|".join(map(re.escape, hints)))


def names_credential(name: str) -> bool:
    """Return whether the name of a variable or a setting says that its value is secret.

    Example:
        >>> [names_credential(name) for name in ("PGPASSWORD", "apiKey", "PASSWORD_FILE", "PWD")]
        [True, True, False, False]
    """
    pattern = _compiled(rf"(?i:{_SURE_NAME}|{_OTHER_NAME})$")
    return name != "PWD" and bool(pattern.search(name))


def is_password(value: str, name: str) -> bool:
    """Return whether the value of a field is secret, as it would be in a text with the name."""
    if not names_credential(name) or is_reference(value):
        return False
    return bool(_compiled(rf"(?i:{_SURE_NAME})$").search(name)) or _looks_generated(value)


def is_reference(value: str) -> bool:
    """Return whether a value only stands for a password, as a variable or a path does."""
    return bool(_compiled(f"{_REFERENCE}|{_PROSE}|{_PATH}").fullmatch(value))


def is_ordinary(value: str) -> bool:
    """Return whether a value consists of words and numbers, as names and addresses do.

    Example:
        >>> [is_ordinary(value) for value in ("true", "8080", "http://web-1:8080/v2", "s3cret")]
        [True, True, True, False]
    """
    if _compiled(rf"[\d.,]+[A-Za-z%]{{0,3}}|{_PATH}").fullmatch(value):
        return True
    without_ports = _compiled(r"[:=]\d+\b").sub("", value)
    parts = _compiled(r"[-_./:,=@\s]").split(without_ports)
    return all(map(_compiled(_ORDINARY_PART).fullmatch, parts))


def _looks_generated(value: str) -> bool:
    is_word = " " not in value and any(map(str.isalnum, value))
    return is_word and not (is_ordinary(value) or _compiled(_CODE).fullmatch(value))


def passwords_in(text: str) -> Iterator[str]:
    """Yield the passwords in a text."""
    for start, end in password_spans(text):
        yield text[start:end]


def without_passwords(text: str) -> str:
    """Return a text in which `REDACTED` stands for each password."""
    pieces: list[str] = []
    done = 0
    for start, end in sorted(password_spans(text)):
        if start >= done:
            pieces += (text[done:start], REDACTED)
        done = max(done, end)
    return "".join((*pieces, text[done:])) if pieces else text


def joined(words: Iterable[object]) -> str:
    """Return the words of a command as one text for the functions above."""
    return WORD_BREAK.join(map(str, words))


def decoded(text: str) -> str:
    """Return the text that another one has in base64 or URL-encoded; empty if it is neither."""
    if "%" in text:
        plain = unquote_plus(text)
        return plain if plain != text else ""
    try:
        return a2b_base64(text + "=" * (-len(text) % 4), strict_mode=True).decode()
    except ValueError:
        return ""


def password_spans(text: str, encodings: int = _ENCODINGS_MAX) -> Iterator[tuple[int, int]]:
    """Yield the start and the end of each password in a text; they may overlap."""
    lower = text.lower()
    for rule in _RULES if _any_hint().search(lower) else ():
        if any(hint in lower for hint in rule.hints.split()):
            for match in _compiled(rule.pattern).finditer(text):
                group = match.lastindex or 0
                value = match[group]
                if not is_reference(value) and (rule.is_certain or _looks_generated(value)):
                    yield match.span(group)
    for match in _compiled(_ENCODED).finditer(text) if encodings else ():
        plain = decoded(match[0])
        if plain and any(password_spans(plain, encodings - 1)):
            yield match.span()
