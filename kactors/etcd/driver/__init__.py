"""The driver of `kactors.replication`, with etcd's errors and the format of etcd's snapshots."""

from kactors.etcd.driver.driver import Driver
from kactors.replication.driver import BURST_SECONDS
from kactors.replication.driver_interface import DriverCallbacks

__all__ = ["BURST_SECONDS", "Driver", "DriverCallbacks"]
