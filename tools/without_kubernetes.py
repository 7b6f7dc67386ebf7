"""Runs the tests of the framework and of the harnesses where Kubernetes cannot be imported.

The import linter checks the source, but not the tests or imports by name. So this tool copies the
repository, replaces each package of the Kubernetes model by one that raises `ImportError`, and runs
pytest in the copy. Processes that the tests start see the same copy. Arguments go to pytest::

    python -m tools.without_kubernetes -n 2
"""

import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import Final

ROOT: Final = Path(__file__).parents[1]

KUBERNETES_PACKAGES: Final = (
    "api",
    "apiserver",
    "client",
    "cloud",
    "cluster",
    "controllers",
    "etcd",
    "images",
    "node",
    "scheduler",
)

#: The folders and files of `tests` that have to pass.
TESTED: Final = (
    "actors",
    "checking",
    "entities",
    "evidence",
    "faults",
    "programs",
    "pytest_plugin/test_plain_worlds.py",
    "pytest_plugin/test_progress.py",
    "pytest_plugin/test_sessions.py",
    "pytest_plugin/test_sweeps.py",
    "raft",
    "replication",
    "runtime",
    "search",
    "storage",
    "system",
    "testing",
    "transport",
    "wire",
)

#: These test the framework's programs as clients of a cluster, its replay files, and our etcd.
#: Single tests that need the model have the marker ``kubernetes`` instead.
IN_CLUSTERS: Final = (
    "programs/native/test_guide.py",
    "programs/native/test_in_cluster.py",
    "programs/native/test_kubectl.py",
    "programs/native/test_repeating.py",
    "programs/test_in_cluster.py",
    "programs/test_kinds.py",
    "programs/test_kopf.py",
    "programs/test_repeating.py",
    "search/test_saved_timing.py",
    "testing/etcd",
)


def copy_without_kubernetes(target: Path) -> None:
    """Copy what the tests need into an empty folder, with the Kubernetes model unimportable."""
    left_out = shutil.ignore_patterns(".git", ".tox", ".venv", ".*_cache", ".hypothesis", "build")
    shutil.copytree(ROOT, target, ignore=left_out, dirs_exist_ok=True)
    for name in KUBERNETES_PACKAGES:
        # An editable install would find a package that is merely missing in the original.
        shutil.rmtree(target / "kactors" / name)
        (target / "kactors" / f"{name}.py").write_text(
            f'raise ImportError("kactors.{name} belongs to the Kubernetes model")\n'
        )


def run_python(copy: Path, arguments: Sequence[str]) -> int:
    """Run Python in the copy; return its exit status."""
    environment = os.environ | {"PYTHONPATH": str(copy)}
    command = [sys.executable, *arguments]
    done = subprocess.run(command, cwd=copy, env=environment, check=False)  # noqa: S603 - our own Python
    return done.returncode


def main(arguments: Sequence[str]) -> int:
    """Run the tests; return the exit status of pytest."""
    with tempfile.TemporaryDirectory() as folder:
        copy_without_kubernetes(Path(folder))
        tests = [f"tests/{name}" for name in TESTED]
        tests += [f"--ignore=tests/{name}" for name in IN_CLUSTERS]
        return run_python(
            Path(folder), ["-m", "pytest", *tests, "-m", "not kubernetes", *arguments]
        )


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
