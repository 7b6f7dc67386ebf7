"""Each process has its own modules, search path, loggers and filters of warnings."""

import logging
import sys
import warnings

from kactors.programs.imports.module_space import ModuleSpace, leave


def settings():
    return sys.modules["__main__"], [*sys.path], logging.root.level, [*warnings.filters]


def test_processes_that_follow_each_other_keep_their_own_and_restore_the_outside():
    outside, spaces = settings(), [ModuleSpace() for _ in range(3)]
    own, found = [], []

    try:
        for number, space in enumerate(spaces, 1):
            space.enter()
            sys.path.append(f"folder{number}")
            logging.root.setLevel(number)
            warnings.filterwarnings("ignore", f"warning {number}")
            own.append(settings())
        for space in spaces:
            space.enter()
            found.append(settings())
    finally:
        leave()
        for space in spaces:
            space.end()

    assert found == own
    assert len({main for main, *_ in (outside, *own)}) == 4
    assert settings() == outside
