"""Images that the tests of containers run, made from programs of this machine.

Debian's static busybox ends with a fault in ``wget``; its ``nc`` works.
"""

import json
import py_compile
import subprocess
import sys
from importlib.util import cache_from_source
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from kactors.cluster.live.cri.images import busybox_image, write_image

NAME: Final = "busybox:1"
#: ``ask HOST PORT [PATH]`` prints the last line of a page. Where silence is the right answer, the
#: variable WAIT shortens the seconds that a busy machine may need for any other.
_ASK: Final = """#!/bin/sh
printf 'GET %s HTTP/1.0\\r\\n\\r\\n' "${3:-/index.html}" | nc -w "${WAIT:-30}" "$1" "$2" | tail -n 1
"""
#: ``ask-each COUNT HOST PORT`` asks until so many different lines were printed, and prints them:
#: which endpoint answers is up to chance.
_ASK_EACH: Final = """#!/bin/sh
seen=$(mktemp -d)
until [ "$(ls "$seen" | wc -l)" = "$1" ]; do touch "$seen/$(ask "$2" "$3")"; done
ls "$seen"
"""
#: What small servers need; the files of all modules that this loads are in the image.
_MODULES: Final = """
import sys
sys.set_lazy_imports_filter(lambda *_: False)  # or the image would lack what is loaded later
import encodings.idna, json, http.server, pathlib, sqlite3, ssl, urllib.request
print(json.dumps([each.__file__ for each in sys.modules.values() if getattr(each, "__file__", "")]))
"""


def write_busybox(directory: Path) -> None:
    """Write the archive of the image into a directory."""
    directory.mkdir(parents=True, exist_ok=True)
    files = {}
    for name, text in (("ask", _ASK), ("ask-each", _ASK_EACH)):
        script = directory / name
        script.write_text(text, "ascii")
        script.chmod(0o755)
        files[f"bin/{name}"] = script
    busybox_image(directory / "busybox.tar", f"docker.io/library/{NAME}", files=files)


def _libraries(program: Path) -> set[Path]:
    """Return the libraries that a program or module is linked with."""
    said = subprocess.run(["ldd", str(program)], capture_output=True, text=True, check=False)
    words = {word for line in said.stdout.splitlines() for word in line.split()}
    return {Path(word) for word in words if word.startswith("/")}


def write_python(directory: Path, name: str = "docker.io/library/python:3") -> None:
    """Write the archive of an image with this machine's Python, as far as small servers need it."""
    directory.mkdir(parents=True, exist_ok=True)
    python = Path(sys.executable).resolve()
    said = subprocess.run(
        [str(python), "-I", "-c", _MODULES], capture_output=True, text=True, check=True
    )
    modules = [Path(load) for load in json.loads(said.stdout)]
    built = [module for module in modules if module.suffix != ".py"]
    whole = {python, *modules}
    whole |= {library for binary in (python, *built) for library in _libraries(binary)}
    files: dict[str, Path | bytes] = {str(path)[1:]: path for path in sorted(whole)}
    with TemporaryDirectory() as made:
        for module in (module for module in modules if module.suffix == ".py"):
            compiled = py_compile.compile(
                str(module),
                f"{made}/compiled",
                invalidation_mode=py_compile.PycInvalidationMode.UNCHECKED_HASH,
            )
            assert compiled is not None, f"{module} cannot be compiled"
            files[cache_from_source(str(module))[1:]] = Path(compiled).read_bytes()
    files["etc/nsswitch.conf"] = b"hosts: files dns\n"
    write_image(
        directory / "python.tar", [name], files, links={"usr/local/bin/python3": str(python)}
    )
