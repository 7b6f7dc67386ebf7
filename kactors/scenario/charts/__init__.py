"""Renders charts with the user's ``helm``, which takes us for its cluster (ADR 51).

`rendering` decides which runs of helm are needed, and `commands` makes them. `loopback` passes
helm's requests to `api`, which answers from the objects of `storage`. `values` reads the values
that a chart has, and `misspellings` compares the user's with them.
"""
