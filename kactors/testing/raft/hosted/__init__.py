"""Runs Rafts that do their own I/O, unmodified, as programs on simulated hosts.

The user's module has a function ``start`` and a function ``submit``; see `glue`. Start reading with
`implementation`, then `world` and `member`. `calibration` finds the state that `state` reads.
"""
