"""Schedules of faults as data, and the generators of random ones."""
