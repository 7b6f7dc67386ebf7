"""Test harnesses for Raft implementations, stores and other protocols.

Each harness is a subject of `kactors.search`. None of them depends on Kubernetes.
"""
