"""Replay of workload traces in virtual time, to compare scheduling policies.

`readers` and `generator` produce a `Trace`. A `Player` applies its events to a cluster and reports
to a `Meter`; neither knows who schedules. `simulation` connects them to a scheduler.
"""
