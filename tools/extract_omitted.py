"""Writes which fields upstream's encoder leaves out if they are empty, and which it always writes.

Usage: ``python -m tools.extract_omitted KUBERNETES``, with a folder of its source (Apache-2.0).

A text, number or boolean is left out if its Go type is no pointer and its tag says ``omitempty``:
such a value and none are the same. A field is always written if its tag does not say so, or if it
is a struct and no pointer. The OpenAPI definitions tell neither. Each definition of
``structure.json`` with such fields becomes a line of ``omitted.json`` or ``written.json``. In the
latter, a star marks a pointer.
"""

import json
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Final

SCHEMA: Final = Path(__file__).parent.parent / "kactors" / "api" / "schema"
_STRUCT: Final = re.compile(r"^type (\w+) struct \{\n(.*?)^\}", re.DOTALL | re.MULTILINE)
_FIELD: Final = re.compile(r'^\t(?:\w+\s+)?(\S+)\s+`[^`]*json:"([\w$-]+)([^"]*)"', re.MULTILINE)
#: The types that are structs in Go: definitions, quantities, times, and numbers or texts.
_STRUCTS: Final = "@qtux"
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


def fields_of(name: str, structs: dict[str, str]) -> Iterator[tuple[str, str, str]]:
    """Yield the Go type, name and options of each field, also of embedded structs."""
    for inner in _EMBEDDED.findall(structs.get(name, "")):
        yield from fields_of(inner, structs)
    yield from _FIELD.findall(structs.get(name, ""))


def main(kubernetes: str) -> None:
    """Write the files."""
    known = json.loads((SCHEMA / "structure.json").read_text(encoding="utf-8"))
    omitted: dict[str, list[str]] = {}
    written: dict[str, list[str]] = {}
    for package, folder in packages(Path(kubernetes) / "staging/src/k8s.io"):
        paths = (*folder.glob("types*.go"), *folder.glob("group_version.go"))
        text = "\n".join(path.read_text(encoding="utf-8") for path in paths)
        structs = dict(_STRUCT.findall(text))
        for struct in structs:
            name = f"{package}.{struct}"
            types = known.get(name, {}).get("p", {})
            for go_type, field, options in fields_of(struct, structs):
                if field not in types:
                    continue
                kind = types[field] if isinstance(types[field], str) else types[field][0]
                star = "*" if go_type.startswith("*") else ""
                is_struct = kind[0] in _STRUCTS and not star
                if "omit" not in options or (is_struct and "omitzero" not in options):
                    written.setdefault(name, []).append(star + field)
                elif kind in PLAIN and not star:
                    omitted.setdefault(name, []).append(field)
    _write("omitted.json", omitted)
    _write("written.json", written)


def _write(file: str, fields: dict[str, list[str]]) -> None:
    lines = (f"{json.dumps(name)}:{json.dumps(' '.join(fields[name]))}" for name in sorted(fields))
    (SCHEMA / file).write_text("{\n" + ",\n".join(lines) + "\n}\n", encoding="utf-8")


PLAIN: Final = frozenset("silfby")

if __name__ == "__main__":
    main(sys.argv[1])
