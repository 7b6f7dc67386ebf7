"""Runs a plain Python class as a Raft implementation, without an adapter.

The class has the methods ``tick``, ``receive`` and ``propose``, and saves its state through a disk
object that it is given, or returns the state to be saved. Start reading with `implementation`, then
`member`.
"""

from kactors.testing.raft.adapters.class_adapter.implementation import ClassRaft
from kactors.testing.raft.adapters.class_adapter.names import UnknownShape, has_shape

__all__ = ["ClassRaft", "UnknownShape", "has_shape"]
