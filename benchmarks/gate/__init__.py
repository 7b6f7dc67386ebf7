"""Benchmark of the chart check as a gate for pull requests, with generated changes."""
