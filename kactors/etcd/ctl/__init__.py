"""The operations of ``kactors etcdctl``, with the text of their responses.

Each operation is a function of a `output.Session` and the command's arguments. `keys` has those of
keys, watches and leases, and `cluster` those of members and maintenance.
"""
