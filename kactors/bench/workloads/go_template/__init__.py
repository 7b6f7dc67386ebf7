"""Go's template language, ``text/template``, on the values that YAML has.

`tokens` and `syntax` read a template, `execution` runs it with the `functions`, and `formatting`
prints values as Go's package ``fmt`` does. Python has no maintained library for the language
that works without a Go compiler or a compiled Go library.
"""
