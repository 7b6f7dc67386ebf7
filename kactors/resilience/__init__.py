"""Checks whether a release survives the events that every production cluster sees.

A release is a chart, a kustomization or a set of manifests. `check.Check` runs the events, finds
the causes of outages, and verifies a patch for each; ``kactors run PATH`` is its command.
"""
