"""The processes and threads of Python programs."""
