"""How kactors uses Python itself: imports, classes, source files and the garbage collector."""
