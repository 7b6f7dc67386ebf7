"""The live world: tasks on asyncio or trio, with real time, files and sockets.

Only modules of this package, and the few live-only ones of other packages, may import trio. A
program on asyncio never loads it.
"""

from kactors.runtime.live.clock import LiveClock as LiveClock
from kactors.runtime.live.host import LiveHost as LiveHost
from kactors.runtime.live.host import LiveTask as LiveTask
from kactors.runtime.live.world import LiveHostGroup as LiveHostGroup
from kactors.runtime.live.world import run as run
lazy from kactors.runtime.live.guest import GuestRun as GuestRun
lazy from kactors.runtime.live.guest import start_guest_run as start_guest_run
lazy from kactors.runtime.live.runtime import LiveRuntime as LiveRuntime
