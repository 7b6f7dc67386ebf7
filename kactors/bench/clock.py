"""The machine's clock, because benchmarks measure real time even in the simulated world."""

import time  # noqa: TID251 - a benchmark measures the machine, not the simulated world
from collections.abc import Callable

Clock = Callable[[], int]
"""Returns nanoseconds from some beginning."""


#: The time that has passed outside of the process.
wall_ns: Clock = time.perf_counter_ns
#: The time that this process has computed.
cpu_ns: Clock = time.process_time_ns
#: The same for this thread, for short times: under a limit on CPU time, Linux advances the clock
#: of a process only with the kernel's ticks.
thread_cpu_ns: Clock = time.thread_time_ns
