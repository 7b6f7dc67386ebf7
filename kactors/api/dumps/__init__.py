"""Reads dumps of real clusters, which are the output of ``kubectl get``.

`dump` collects the objects, `dump_file` parses the text, and `kinds` says which kinds are kept.
Charts are checked against dumps, schedulers are measured on them, and `kactors.whatif` answers
questions about them.
"""
