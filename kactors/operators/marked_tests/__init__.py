"""The part of the pytest plugin that runs tests with the marker ``kactors`` in simulated clusters.

`protocol` takes the place of pytest's own for such a test, and `run` makes one run of it in a copy
of the process. The search itself is that of `kactors.operators.scripted`.
"""
