"""Reads a release as Argo CD, Flux or kustomize would render it from a Git repository.

`selection` finds the application that a path stands for. `argo_cd`, `flux` and `kustomize` turn it
into a `workspace.Rendering`, with the files of the `repository` and the charts of `chart_sources`.
`clusters` knows which objects Flux has at hand, among which `flux_references` finds those that
others name. `schemas` knows which objects an API server accepts.
"""
