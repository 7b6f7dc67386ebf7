"""The use of Python itself: imports, classes, source files and the garbage collector."""
