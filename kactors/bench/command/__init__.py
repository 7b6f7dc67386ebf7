"""The work of ``kactors bench scheduler``: measurements, comparisons and reports.

`options` has the values of the options; `workloads` measures throughput, `traces` compares policies
on a trace, and `external` prepares other schedulers and live clusters.
"""
