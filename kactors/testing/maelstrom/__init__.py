"""Maelstrom: tests programs that use its protocol as nodes of a simulated cluster.

This package contains the processes of nodes, Maelstrom's clients and services, its
workloads and their checkers. Links and hosts are those of `kactors.faults` and `kactors.transport`.
"""
