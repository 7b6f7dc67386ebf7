"""Checks all applications of a repository, and compares them with a Git revision (ADR 61).

`discovery` finds the applications, each with its `input_files` and its `shares` of a build.
`survey` skips those that `comparison` finds unchanged in the tree of a `revision`, and checks the
others against their `old_release`. `summary` writes the `outcome`.
"""
