"""The files of Python programs, on their host's disk."""
