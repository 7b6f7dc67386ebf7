"""Writes the fields of upstream's internal structs that messages about faults show.

Usage: ``python -m tools.extract_internal KUBERNETES``, with a folder of its source (Apache-2.0).

Each struct that the code names, as in ``as_internal("core.PodSpec", ...)``, and those in it become
a line of ``internal.json``: for each field its name in Go, the name in JSON if it differs by more
than its first letter, and a type. ``s``, ``i``, ``b``, ``q`` and ``x`` are a text, number, truth,
quantity, and number or text; ``@``, ``*`` and ``[`` stand before a struct that is always there, may
be, or is in a list. What has no type is shown as it is, ``null`` if it is missing.
"""

import json
import re
import sys
from pathlib import Path
from typing import Final, NamedTuple

PACKAGE: Final = Path(__file__).parent.parent / "kactors" / "api"
OUTPUT: Final = PACKAGE / "schema" / "internal.json"
GROUPS: Final = (
    "apps", "autoscaling", "batch", "certificates", "core", "flowcontrol", "networking", "policy",
    "rbac", "resource", "storage",
)  # fmt: skip
_COMMENTS: Final = re.compile(r"/\*.*?\*/|//[^\n]*", re.DOTALL)
_STRUCT: Final = re.compile(r"^type (\w+) struct \{\n(.*?)^\}", re.DOTALL | re.MULTILINE)
_OTHER: Final = re.compile(r"^type (\w+) (?!struct|\()(\S+)", re.MULTILINE)
_FIELD: Final = re.compile(r"(?:(\w+)\s+)?([\w.*\[\]]+)\s*(?:`(.*)`)?")
_JSON: Final = re.compile(r'json:"(\w+)')
_NAMED: Final = re.compile(rf'"((?:{"|".join(GROUPS)})\.[A-Z]\w+)"')
_PLAIN: Final = {
    "string": "s", "bool": "b", "resource.Quantity": "q", "intstr.IntOrString": "x",
    "types.UID": "s", "metav1.ConditionStatus": "s", "schema.GroupVersion": "s",
}  # fmt: skip


class Field(NamedTuple):
    """One field of a struct; an embedded one has no name."""

    name: str
    type: str
    json: str


class Types:
    """The types of one file."""

    def __init__(self, path: Path) -> None:
        text = _COMMENTS.sub("", path.read_text(encoding="utf-8"))
        self.structs = {
            match[1]: [self._field(line.strip()) for line in match[2].splitlines() if line.strip()]
            for match in _STRUCT.finditer(text)
        }
        self.others: dict[str, str] = dict(_OTHER.findall(text))

    @staticmethod
    def _field(line: str) -> Field:
        match = _FIELD.fullmatch(line)
        if match is None:  # a map or function, of which nothing is needed but the name
            return Field(line.partition(" ")[0], "", "")
        json_tag = _JSON.search(match[3] or "")
        return Field(match[1] or "", match[2], json_tag[1] if json_tag else "")

    def json_name(self, struct: str, field: str) -> str:
        """Return the name in JSON of a field of a struct or of one that is embedded there."""
        for member in self.structs.get(struct, ()):
            if member.name == field:
                return member.json
            if not member.name and (name := self.json_name(member.type, field)):
                return name
        return ""


class Extract:
    """Collects structs with all that is in them."""

    def __init__(self, source: Path) -> None:
        served = source / "staging" / "src" / "k8s.io" / "api"
        self._internal = {
            group: Types(source / "pkg/apis" / group / "types.go") for group in GROUPS
        }
        self._served = {
            group: Types(served / group / ("v2" if group == "autoscaling" else "v1") / "types.go")
            for group in GROUPS
        }
        self.found: dict[str, str] = {}

    def add(self, group: str, struct: str) -> None:
        """Collect a struct, if there is one of this name."""
        known = struct in self._internal[group].structs
        if known and f"{group}.{struct}" not in self.found:
            self.found[f"{group}.{struct}"] = ""
            fields = self._fields(group, struct, f"{group}.{struct}")
            self.found[f"{group}.{struct}"] = " ".join(fields)

    def _fields(self, group: str, struct: str, owner: str) -> list[str]:
        fields = []
        for field in self._internal[group].structs[struct]:
            if field.name:
                fields.append(self._entry(group, struct, owner, field))
            elif not field.type.startswith("metav1."):
                fields += self._fields(*self._place(group, field.type), owner)
        return fields

    def _entry(self, group: str, struct: str, owner: str, field: Field) -> str:
        outer_group, _, outer = owner.partition(".")
        name = self._served[outer_group].json_name(outer, field.name)
        name = name or self._served[group].json_name(struct, field.name)
        alike = name == field.name[0].lower() + field.name[1:]
        return f"{field.name}:{'' if alike else name}:{self._type(group, field.type)}"

    @staticmethod
    def _place(group: str, name: str) -> tuple[str, str]:
        package, _, struct = name.rpartition(".")
        return {"api": "core", "": group}.get(package, package), struct

    def _type(self, group: str, text: str) -> str:
        prefix = "*" if text.startswith("*") else "[" if text.startswith("[]") else ""
        name = text.removeprefix("[]").removeprefix("*")
        package, struct = self._place(group, name)
        types = self._internal.get(package)
        if types and struct in types.structs:
            self.add(package, struct)
            return f"{prefix or '@'}{package}.{struct}"
        if prefix:
            return ""
        if types and struct in types.others:
            return self._type(package, types.others[struct])
        return "i" if re.match(r"u?int\d*$|float", name) else _PLAIN.get(name, "")


def main() -> None:
    """Write the file."""
    extract = Extract(Path(sys.argv[1]))
    for path in sorted(PACKAGE.rglob("*.py")):
        for name in _NAMED.findall(path.read_text(encoding="utf-8")):
            group, _, struct = name.partition(".")
            extract.add(group, struct)
    rows = [f"{json.dumps(name)}: {json.dumps(row)}" for name, row in sorted(extract.found.items())]
    OUTPUT.write_text("{\n" + ",\n".join(rows) + "\n}\n", encoding="utf-8")


if __name__ == "__main__":
    main()
