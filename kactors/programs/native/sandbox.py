"""The Linux namespaces that the executables of a simulated host or pod share."""

from __future__ import annotations

from kactors.programs.native.journal import Journal
from kactors.programs.native.keeper import flag_word, keeper
from kactors.programs.native.mounts import Volume
lazy from kactors.programs.native.process import NativeProcess
lazy from kactors.runtime.sim import SimHost


class Sandbox:
    """The namespaces that the programs of a host or pod share: local sockets, IPC and the name.

    Args:
        host: the host, or the pod's node.
        hostname: the name that programs see.
        init: whether all programs also share their processes, below a number 1 that only reaps.
            Otherwise the first program of each `HostFolder` is number 1.

    Attributes:
        number: the name of the keeper's folder with the namespaces.
        shared_memory: the folder ``/dev/shm``.
        sharing: the programs that may reach one another past the network.
    """

    def __init__(self, host: SimHost, hostname: str, *, init: bool = False) -> None:
        self._journal = Journal.of(host)
        self.hostname = hostname
        self.init = init
        self.shared_memory = Volume(host, 0o1777)
        self.sharing: dict[NativeProcess, None] = {}
        self.number = self._make_namespaces()

    def _make_namespaces(self) -> str:
        number = self._journal.new_folder()
        words = ("sandbox", number, self.hostname, flag_word(self.init))
        if not keeper().forbidden:
            self._journal.do(lambda: keeper().request(*words))
        return number

    def reboot(self) -> None:
        """Discard the processes, sockets and shared memory, after the programs have ended."""
        self._journal.remove_folder(self.number)
        self.shared_memory.clear()
        self.number = self._make_namespaces()

    def remove(self) -> None:
        """Release the namespaces, after the programs have ended."""
        self._journal.remove_folder(self.number)
        self.shared_memory.remove()
