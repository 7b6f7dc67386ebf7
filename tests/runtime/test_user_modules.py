"""Users' files run as modules."""

import sys
import traceback

from kactors.runtime.user_modules import run_file


def test_a_traceback_shows_the_lines_of_a_file_without_a_warning(tmp_path):
    (path := tmp_path / "own.py").write_text("import traceback\nstack = traceback.extract_stack()")
    assert run_file("own", path)["stack"][-1].line == "stack = traceback.extract_stack()"
    assert "own" not in sys.modules


def test_a_file_does_not_replace_the_module_of_its_name(tmp_path):
    (path := tmp_path / "traceback.py").touch()
    run_file("traceback", path)
    assert sys.modules["traceback"] is traceback
