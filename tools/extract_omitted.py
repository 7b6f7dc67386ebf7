"""Writes which empty texts, numbers and booleans upstream's encoder leaves out.

Usage: ``python -m tools.extract_omitted KUBERNETES``, with a folder of its source (Apache-2.0).

A field counts if its Go type is no pointer and its tag says ``omitempty``: such a value and none
are the same. The OpenAPI definitions do not tell. Each definition of ``structure.json`` with such
fields becomes a line of ``omitted.json``.
"""

import json
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Final

SCHEMA: Final = Path(__file__).parent.parent / "kactors" / "api" / "schema"
OUTPUT: Final = SCHEMA / "omitted.json"
_STRUCT: Final = re.compile(r"^type (\w+) struct \{\n(.*?)^\}", re.DOTALL | re.MULTILINE)
_FIELD: Final = re.compile(
    r'^\t\w+\s+([\[\]\w.]+)\s+`[^`]*json:"([\w$-]+),[^"]*omit(?:empty|zero)', re.MULTILINE
)
_EMBEDDED: Final = re.compile(r'^\t(\w+)\s+`[^`]*json:"(?:,inline)?"', re.MULTILINE)
#: Folders with types, and the names of their packages in OpenAPI.
_OTHERS: Final = {
    "apimachinery/pkg/apis/meta/v1": "meta.v1",
    "apiextensions-apiserver/pkg/apis/apiextensions/v1": "apiextensions.v1",
    "kube-aggregator/pkg/apis/apiregistration/v1": "apiregistration.v1",
}


def packages(source: Path) -> Iterator[tuple[str, Path]]:
    """Yield the packages of types, each with its folder."""
    for folder in sorted((source / "api").glob("*/v*")):
        yield f"{folder.parent.name}.{folder.name}", folder
    for relative, name in _OTHERS.items():
        yield name, source / relative


def fields_of(name: str, structs: dict[str, str]) -> Iterator[str]:
    """Yield the fields of a struct that are left out, with those of structs embedded in it."""
    for inner in _EMBEDDED.findall(structs.get(name, "")):
        yield from fields_of(inner, structs)
    for _, field in _FIELD.findall(structs.get(name, "")):
        yield field


def main(kubernetes: str) -> None:
    """Write the file."""
    known = json.loads((SCHEMA / "structure.json").read_text(encoding="utf-8"))
    omitted: dict[str, str] = {}
    for package, folder in packages(Path(kubernetes) / "staging/src/k8s.io"):
        text = "\n".join(path.read_text(encoding="utf-8") for path in folder.glob("types*.go"))
        structs = dict(_STRUCT.findall(text))
        for name in structs:
            types = known.get(f"{package}.{name}", {}).get("p", {})
            names = [field for field in fields_of(name, structs) if str(types.get(field)) in PLAIN]
            if names:
                omitted[f"{package}.{name}"] = " ".join(names)
    lines = (f"{json.dumps(name)}:{json.dumps(omitted[name])}" for name in sorted(omitted))
    OUTPUT.write_text("{\n" + ",\n".join(lines) + "\n}\n", encoding="utf-8")


PLAIN: Final = frozenset("silfby")

if __name__ == "__main__":
    main(sys.argv[1])
