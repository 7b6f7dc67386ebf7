"""Runs whose steps a user's test takes, with faults that are aimed at the test's programs.

`cluster` is what a test gets, `schedule` chooses the faults of each seed, `seed_search` runs the
seeds and shrinks a failure, and `settling` decides when the programs are done. Nothing here imports
pytest; `kactors.operators.marked_tests` is the front.
"""
