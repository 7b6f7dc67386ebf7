"""The modules of Python programs, which each process has for itself."""
