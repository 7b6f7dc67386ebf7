"""The replicated state machine: three registers, and a checksum of all commands."""

import zlib

from kactors.testing.raft.errors import HarnessError

#: A command ``n`` writes ``n`` to register ``n % REGISTERS``.
REGISTERS = 3


def command(number: int, size_bytes: int) -> bytes:
    """Return a command that writes ``number``, padded to ``size_bytes``."""
    return (b"%d" % number).ljust(size_bytes)


def number_of(data: bytes) -> int:
    """Return the number that a command writes."""
    try:
        return int(data)
    except TypeError, ValueError:
        raise HarnessError(
            f"No client has sent the command {data!r}: the data of a Command are the bytes that "
            "propose() got, or empty for an entry of the Raft itself"
        ) from None


class StateMachine:
    """Three registers and a checksum of all commands.

    Attributes:
        index: the last entry applied.
        digest: two machines with equal digests have applied the same entries.
    """

    __slots__ = ("digest", "index", "registers")

    def __init__(
        self, index: int = 0, digest: int = 0, registers: tuple[int, ...] = (0,) * REGISTERS
    ) -> None:
        self.index = index
        self.digest = digest
        self.registers = registers

    @property
    def state(self) -> tuple[int, ...]:
        """All that a snapshot holds; damage at its end leaves the digest intact."""
        return self.digest, *self.registers

    def apply(self, index: int, data: bytes) -> None:
        """Apply an entry."""
        self.index = index
        if data:
            number = number_of(data)
            register = number % REGISTERS
            registers = self.registers
            self.registers = (*registers[:register], number, *registers[register + 1 :])
            self.digest = zlib.crc32(data, self.digest)

    def save(self) -> bytes:
        """Return the state as a snapshot, without its index."""
        return b"%d %d %d %d" % self.state

    @classmethod
    def load(cls, index: int, data: bytes) -> "StateMachine":
        """Return the state from a snapshot; empty data mean the initial state."""
        if not data:
            return cls(index)
        try:
            digest, *registers = map(int, data.split())
        except ValueError:
            return cls(index, digest=-1)  # which no member that has applied the entries has
        return cls(index, digest, tuple(registers))

    def copy(self) -> "StateMachine":
        """Return a copy."""
        return StateMachine(self.index, self.digest, self.registers)
