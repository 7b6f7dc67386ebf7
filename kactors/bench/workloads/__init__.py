"""The workloads of scheduler_perf: their files, their operations and the objects they create."""
