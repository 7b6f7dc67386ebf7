"""Scenarios with a planted cause, which measure how often an explanation names that cause.

`draft` draws a workload, a half of the causes plants one in it, and `distractions` adds harmless
things that look guilty. `document` writes the scenario and its twin without the cause, `cases` runs
them, and `judge` compares the explanation with what was planted.

The causes were split by lot. Explanations were developed with the first half, and measured with the
second. Both are tests now, so a further blind measurement needs new causes.

    python -m tests.scenario.why.planted first 0 43 --twins

To measure another release, put it first: ``PYTHONPATH=../old:. python -P -m ...``.
"""
