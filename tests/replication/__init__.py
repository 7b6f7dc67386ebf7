"""Tests of replicated state machines, and of the Raft driver that they share with etcd."""
