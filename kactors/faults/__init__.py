"""Faults to inject into hosts, networks, disks, clocks and pods, and plans that schedule them.

This package defines faults of hosts, links, disks and clocks, their start and duration, and never
a component's reaction. Everything that a printed plan mentions can be imported from here, so
``eval(repr(plan), vars(kactors.faults)) == plan``.
"""

from kactors.errors import UntestedWarning as UntestedWarning
from kactors.faults.errors import FaultError as FaultError
from kactors.faults.errors import InvalidFaultError as InvalidFaultError
from kactors.faults.errors import SchemaError as SchemaError
from kactors.faults.errors import UnknownHostError as UnknownHostError
from kactors.faults.fault import Fault as Fault
from kactors.faults.host import Bounce as Bounce
from kactors.faults.host import ClockDrift as ClockDrift
from kactors.faults.host import ClockJump as ClockJump
from kactors.faults.host import Crash as Crash
from kactors.faults.host import Kill as Kill
from kactors.faults.host import KillActor as KillActor
from kactors.faults.host import Pause as Pause
from kactors.faults.host import Reboot as Reboot
from kactors.faults.host import Restart as Restart
from kactors.faults.host import Stop as Stop
from kactors.faults.host import StopActor as StopActor
from kactors.faults.plan import FaultPlan as FaultPlan
from kactors.faults.services import CloudOutage as CloudOutage
from kactors.faults.services import CloudQuota as CloudQuota
from kactors.faults.services import ConflictingWrites as ConflictingWrites
from kactors.faults.services import DeletePods as DeletePods
from kactors.faults.services import KillContainers as KillContainers
from kactors.faults.services import KillProcess as KillProcess
from kactors.faults.services import OutOfMemory as OutOfMemory
from kactors.faults.services import StaleCaches as StaleCaches
from kactors.faults.services import VolumeFull as VolumeFull
from kactors.faults.services import VolumeLost as VolumeLost
from kactors.faults.services import VolumeReadOnly as VolumeReadOnly
from kactors.faults.services import VolumeStuck as VolumeStuck
from kactors.faults.when import ActorDied as ActorDied
from kactors.faults.when import ActorStarted as ActorStarted
from kactors.faults.when import At as At
from kactors.faults.when import Delivered as Delivered
from kactors.faults.when import End as End
from kactors.faults.when import For as For
from kactors.faults.when import Messages as Messages
from kactors.faults.when import Point as Point
from kactors.faults.when import ProbeHit as ProbeHit
from kactors.faults.when import Sent as Sent
from kactors.faults.when import Start as Start
from kactors.faults.when import Trigger as Trigger
from kactors.faults.when import Until as Until
from kactors.faults.when import When as When
from kactors.interpreter.exports import declare_exports
from kactors.transport.latency import Bimodal as Bimodal
from kactors.transport.latency import Constant as Constant
from kactors.transport.latency import Exponential as Exponential
from kactors.transport.latency import LogNormal as LogNormal
from kactors.transport.latency import Uniform as Uniform
lazy from kactors.faults.disk import BitRot as BitRot
lazy from kactors.faults.disk import DiskFull as DiskFull
lazy from kactors.faults.disk import DiskReadError as DiskReadError
lazy from kactors.faults.disk import DiskSyncError as DiskSyncError
lazy from kactors.faults.disk import DiskWriteError as DiskWriteError
lazy from kactors.faults.disk import LoseDisk as LoseDisk
lazy from kactors.faults.disk import LostWrite as LostWrite
lazy from kactors.faults.disk import MisdirectedWrite as MisdirectedWrite
lazy from kactors.faults.disk import SlowDisk as SlowDisk
lazy from kactors.faults.disk import StalledDisk as StalledDisk
lazy from kactors.faults.disk import TornWrite as TornWrite
lazy from kactors.faults.message import Drop as Drop
lazy from kactors.faults.message import Hold as Hold
lazy from kactors.faults.network import Bridge as Bridge
lazy from kactors.faults.network import Clog as Clog
lazy from kactors.faults.network import Cut as Cut
lazy from kactors.faults.network import Delay as Delay
lazy from kactors.faults.network import Direction as Direction
lazy from kactors.faults.network import Duplicate as Duplicate
lazy from kactors.faults.network import Isolate as Isolate
lazy from kactors.faults.network import Loss as Loss
lazy from kactors.faults.network import Partition as Partition
lazy from kactors.faults.network import Reorder as Reorder
lazy from kactors.faults.network import Reset as Reset
lazy from kactors.faults.network import Ring as Ring
lazy from kactors.faults.network import Throttle as Throttle
lazy from kactors.faults.pod_network import PodCorrupt as PodCorrupt
lazy from kactors.faults.pod_network import PodDelay as PodDelay
lazy from kactors.faults.pod_network import PodDuplicate as PodDuplicate
lazy from kactors.faults.pod_network import PodLoss as PodLoss
lazy from kactors.faults.pod_network import PodPartition as PodPartition
lazy from kactors.faults.pod_network import PodReorder as PodReorder
lazy from kactors.faults.pod_network import PodThrottle as PodThrottle
lazy from kactors.faults.text import FAULTS as FAULTS
lazy from kactors.faults.text import from_json as from_json
lazy from kactors.faults.text import from_yaml as from_yaml
lazy from kactors.faults.text import to_json as to_json
lazy from kactors.faults.text import to_yaml as to_yaml

declare_exports(globals())
