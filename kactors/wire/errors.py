"""The errors of declarations, encoding and decoding; each is a `WireError`.

```
WireError
├── DeclarationError      a class cannot be a message: the programmer's mistake
│   ├── DuplicateTag      UnsupportedField      UnresolvedName
├── EncodeError           this value does not fit the fields that its class declares
├── Malformed             these bytes are not what was declared
│   ├── UnknownTag        UnexpectedMessage
│   │   ├── UnknownField      UnknownClass
├── FrameTooLarge         more bytes than `Limits.size_bytes`
└── TooDeep               more nesting than `Limits.depth`
```
"""

from kactors.errors import KactorsError


class WireError(KactorsError):
    """Base of the errors in the declaration, encoding or decoding of messages."""


class DeclarationError(WireError):
    """A class cannot be declared as a message."""


class DuplicateTag(DeclarationError):
    """Two classes have the same tag.

    Attributes:
        tag: the tag in question.
    """

    def __init__(self, tag: str, *, first: str, second: str) -> None:
        super().__init__(
            f"the tag {tag!r} was asked for by {second}, but {first} has it already: "
            f"tags name classes on the wire, choose another"
        )
        self.tag = tag


class UnsupportedField(DeclarationError):
    """A field's annotation is not supported.

    Attributes:
        where: the field, as ``Class.field``.
    """

    def __init__(self, where: str, *, found: str, instead: str) -> None:
        super().__init__(f"{where} is annotated {found}, which has no wire form: {instead}")
        self.where = where


class UnresolvedName(DeclarationError):
    """An annotation contains a name that is not defined in the module."""

    def __init__(self, cls: str, module: str, *, reason: str) -> None:
        super().__init__(
            f"an annotation of {cls} cannot be read: {reason}; the names in it must be those of "
            f"the module {module} by the time the class is first used"
        )


class EncodeError(WireError):
    """A value does not match the declaration of its field, or is not a message."""


class Malformed(WireError):
    """Received bytes do not match the declaration: they are truncated or corrupted."""


class UnknownTag(Malformed):
    """No class is registered for a tag.

    Attributes:
        tag: the tag that was found.
    """

    def __init__(self, tag: str) -> None:
        super().__init__(
            f"no message is registered under the tag {tag[:100]!r}: import the module that "
            f"declares it, or update this program to the sender's version"
        )
        self.tag = tag


class UnknownField(UnknownTag):
    """A strict reader does not know a field, and so not this version of its class."""

    def __init__(self, cls: str) -> None:
        Malformed.__init__(
            self,
            f"a {cls} has a field that this program does not know, with another value than its "
            f"default: update this program to the sender's version",
        )
        self.tag = cls


class UnknownClass(UnknownTag):
    """This program has no record or enumeration with a name."""

    def __init__(self, name: str) -> None:
        Malformed.__init__(
            self,
            f"this program has no class {name[:200]!r}: import its module, keep the old name as "
            f"an alias if it was moved, or update this program to the sender's version",
        )
        self.tag = name


class UnexpectedMessage(Malformed):
    """A message has another class than expected.

    Attributes:
        message: the received message.
    """

    def __init__(self, message: object, *, expected: type) -> None:
        super().__init__(
            f"{expected.__qualname__} was expected, {type(message).__qualname__} was found"
        )
        self.message = message


class FrameTooLarge(WireError):
    """An encoded message exceeds the size limit.

    Attributes:
        size_bytes: the actual size.
        limit_bytes: the maximum size.
    """

    def __init__(self, size_bytes: int, *, limit_bytes: int) -> None:
        super().__init__(
            f"{size_bytes} bytes are more than Limits.size_bytes allows ({limit_bytes}): "
            f"send it in parts, or raise the limit on both sides"
        )
        self.size_bytes = size_bytes
        self.limit_bytes = limit_bytes


class TooDeep(WireError):
    """Arrays and maps are nested too deeply."""

    def __init__(self, where: str) -> None:
        super().__init__(
            f"{where} nests deeper than Limits.depth allows: flatten it, or raise the limit "
            f"on both sides"
        )
