"""Transports, which carry envelopes between hosts, and the links that delay or lose them.

This package transports bytes between addresses, and does not depend on actors. Other packages use
the interface in `kactors.transport.envelope`, and are given one of its implementations.
`kactors.transport.custom` is the starting point for a new one.
"""
