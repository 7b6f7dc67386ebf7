"""Tests of services and asyncio code that search by themselves: `sweep` and `simulate`.

Theory of operation
===================

`sweep` runs a test once without faults, while a `timeline` notes each point at which a fault can
matter. `aims` derives the faults that fit these points, and their `order` begins with those around
`effects`. Each is then one `run`, which begins at the `start` that all share, and equals the first
run up to its point. `search` shares the runs among the workers of `kactors.search`, and `report`
describes those that fail. `causes` groups them, and the `caller` has the options and gives the
verdict, for which the workload's `attempts` must have reached a service.

`simulate` has no faults. It varies the `delays` of a world's timing, and shares the `calls` of the
user's functions, the timeline and the report. See ADR 48.
"""
