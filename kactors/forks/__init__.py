"""Copies of the running process, which isolate a run and let several runs share one start.

`forked_process` calls a function in a fork, and `waiting_copy` keeps forks from which later runs
can continue. `stack_probe` finds where a fork or a worker is in the user's code.
"""
