"""Plays generated stories on a real control plane and on kactors, and compares their objects.

Data flows through `families`, `player` (on `real` or `simulated`), `recordings`, `pictures`,
`comparison` and `report`. See ``python -m tools.stories --help``.
"""
