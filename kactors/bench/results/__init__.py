"""The results of workloads: measurements, their checks, and the comparison of runs."""
