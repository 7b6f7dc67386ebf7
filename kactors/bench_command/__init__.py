"""The work of ``kactors bench scheduler``: measurements, comparisons and reports.

It lies above `kactors.bench`, because it also reads dumps of clusters and manifests, and draws its
pages as scenarios do. `options` has the values of the options; `workloads` measures throughput,
`traces` compares policies on a trace, and `external` prepares other schedulers and live clusters.
"""
