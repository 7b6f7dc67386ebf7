"""Reads an operator's repository, and derives its installation and its workloads."""
