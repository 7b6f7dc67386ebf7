"""Runs an operator in a simulated cluster, and records what it does."""
