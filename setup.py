"""The two steps of a build that setup.cfg cannot express: the scenarios and the tracer.

The environment variable KACTORS_TRACER chooses the tracer of executables that a wheel carries:

    (not set)   one from this machine's C compiler; none if that fails, or on another platform
    none        none: it is compiled on first use
    x86_64      one for any Linux on that processor, from the package ziglang (`tox -e wheels`)
    aarch64     the same for arm64
"""

import os
import platform
import runpy
import shutil
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace

from setuptools import setup
from setuptools.command.bdist_wheel import bdist_wheel
from setuptools.command.build_py import build_py
from setuptools.errors import CompileError, OptionError

NATIVE = Path("kactors/programs/native")
SCENARIOS = Path("kactors/scenario/built_in")
WANTED = os.environ.get("KACTORS_TRACER", "")

recipe = SimpleNamespace(**runpy.run_path(str(NATIVE / "build.py")))
if WANTED not in {"", "none", *recipe.PROCESSORS}:
    raise OptionError(
        f"KACTORS_TRACER is {WANTED!r}: choose from none, {', '.join(recipe.PROCESSORS)}"
    )


class BuildWithData(build_py):
    """Adds the scenarios and the tracer to the package; an editable install needs neither."""

    #: The platform tag of the wheel, which depends on the tracer that it carries.
    tag = "any"

    def run(self) -> None:
        """Build the package."""
        if self.editable_mode:
            super().run()
            return
        # Or files of an earlier build, such as another processor's tracer, would be packed too.
        shutil.rmtree(Path(self.build_lib, "kactors"), ignore_errors=True)
        super().run()
        ignored = shutil.ignore_patterns("__*", ".*")
        shutil.copytree("scenarios", self.build_lib / SCENARIOS, ignore=ignored)
        if WANTED in recipe.PROCESSORS:
            self._compile(recipe.cross_compiler(WANTED), WANTED)
            self.tag = "manylinux_{}_{}_{}".format(*recipe.GLIBC, WANTED)
        elif not WANTED and sys.platform == "linux" and platform.machine() in recipe.PROCESSORS:
            try:
                self._compile(recipe.local_compiler(), platform.machine())
            except (CompileError, OSError, ValueError) as problem:
                self.warn(f"the tracer will be compiled on first use instead: {problem}")
            else:
                self.tag = f"linux_{platform.machine()}"

    def _compile(self, compiler: list[str], processor: str) -> None:
        if not compiler:
            raise CompileError("there is no C compiler")
        output = self.build_lib / NATIVE / recipe.file_name(processor)
        command = recipe.command(compiler, processor, output)
        if subprocess.run(command, check=False).returncode:  # noqa: S603 - the builder's compiler
            raise CompileError(f"{' '.join(compiler)} has failed")


class WheelForTracer(bdist_wheel):
    """A wheel for any Python, and for the platform of its tracer."""

    def get_tag(self) -> tuple[str, str, str]:
        """Return the tags for Python, its ABI and the platform."""
        return "py3", "none", self.get_finalized_command("build_py").tag


setup(cmdclass={"build_py": BuildWithData, "bdist_wheel": WheelForTracer})
