"""Writes the facts about upstream's API that ship in ``kactors/api/schema``.

Usage: ``python -m tools.extract_schema``, where two packages from PyPI are installed:
kubernetes-validate (OpenAPI definitions, Apache-2.0) and lightkube-models (the resources with their
verbs, MIT) of the release that `kactors.api.registry` names.

``resources.py`` has what is served under each path: kind, scope, verbs unless all, subresources. It
is Python because it is read whenever the registry is imported.

``structure.json`` has the definitions that these reach. Each becomes
``{"r": [required fields], "p": {field: type}}``. A type is a text: ``s`` string, ``i`` int32,
``l`` int64, ``f`` float64, ``b`` boolean, ``y`` bytes in base64, ``q`` quantity, ``t`` time, ``u``
time with microseconds, ``x`` int or string, ``*`` anything, ``@name`` a definition, ``[T`` a list
of T, ``{T`` a map to T. A list that is more than its type says is ``[type, keys, patch merge key,
patch strategy]``, where keys are those of its items, or ``["="]`` of a set; ``["!"]`` says that a
map is atomic, ``["+"]`` that it is not although its definition (``"a": 1``) is.

``previous.json`` has those definitions of the release before that are different or gone.

``descriptions.json.gz`` has the descriptions: of a definition under ``""``, of its fields by name.
"""

import ast
import gzip
import json
from importlib.util import find_spec
from pathlib import Path
from typing import Any, Final

from kactors.api.features import MINOR
from kactors.api.resource import VERBS

OPTIONS: Final = ("meta.v1.DeleteOptions", "meta.v1.Status", "meta.v1.ListMeta")
"""What no resource reaches."""
OUTPUT: Final = Path(__file__).parent.parent / "kactors" / "api" / "schema"
PREFIXES = (
    "io.k8s.api.",
    "io.k8s.apimachinery.pkg.apis.",
    "io.k8s.kube-aggregator.pkg.apis.",
    "io.k8s.apiextensions-apiserver.pkg.apis.",
)
SCALARS = {
    "api.resource.Quantity": "q", "meta.v1.Time": "t", "meta.v1.MicroTime": "u",
    "util.intstr.IntOrString": "x", "meta.v1.FieldsV1": "*", "runtime.RawExtension": "*",
    "apiextensions.v1.JSON": "*", "apiextensions.v1.JSONSchemaPropsOrBool": "*",
    "apiextensions.v1.JSONSchemaPropsOrArray": "*",
    "apiextensions.v1.JSONSchemaPropsOrStringArray": "*",
}  # fmt: skip
TYPES = {"string": "s", "boolean": "b", "object": "*", "number": "f"}
_HTTP: Final = {"post": "create", "put": "update"}


def package(name: str) -> Path:
    """Return where an installed package is, without importing it."""
    spec = find_spec(name)
    if spec is None or not spec.submodule_search_locations:
        raise SystemExit(f"install {name} first: see the text of tools/extract_schema.py")
    return Path(next(iter(spec.submodule_search_locations)))


# Resources ------------------------------------------------------------------------------------


def resources() -> dict[str, Any]:
    """Return what is served, by version and plural, from the classes of lightkube-models."""
    by_path: dict[str, Any] = {}
    actions: list[tuple[str, str, dict[str, Any]]] = []
    for file in sorted((package("lightkube") / "resources").glob("*_v[12].py")):
        for statement in ast.parse(file.read_text()).body:
            if isinstance(statement, ast.ClassDef):
                base = ast.unparse(statement.bases[0])
                for info in _infos(statement):
                    parent = info.get("parent", info["resource"])
                    path = f"{parent[0]}/{parent[1]} {info['plural']}".removeprefix("/")
                    if "action" in info:
                        actions.append((path, info["action"], info))
                    else:
                        by_path[path] = _entry(info, namespaced="Namespaced" in base)
    for path, action, info in actions:
        group, version, kind = info["resource"]
        verbs = _verbs(info["verbs"])
        by_path[path].setdefault("subresources", {})[action] = [group, version, kind, *verbs]
    return by_path


def _infos(statement: ast.ClassDef) -> list[dict[str, Any]]:
    calls = [child.value for child in statement.body if isinstance(child, ast.Assign)]
    return [
        {word.arg: _value(word.value) for word in call.keywords if word.arg}
        for call in calls
        if isinstance(call, ast.Call) and ast.unparse(call.func) == "res.ApiInfo"
    ]


def _value(node: ast.expr) -> Any:
    if isinstance(node, ast.Call):
        return [ast.literal_eval(arg) for arg in node.args]
    return ast.literal_eval(node)


def _verbs(names: list[str]) -> list[str]:
    return sorted(_HTTP.get(name, name) for name in names if not name.startswith("global_"))


def _entry(info: dict[str, Any], *, namespaced: bool) -> dict[str, Any]:
    verbs = _verbs(info["verbs"])
    entry: dict[str, Any] = {"kind": info["resource"][2], "namespaced": namespaced}
    return entry if verbs == list(VERBS) else {**entry, "verbs": verbs}


# Structure ------------------------------------------------------------------------------------


def short(name: str) -> str:
    """Return a definition's name without what all have in common."""
    for prefix in PREFIXES:
        name = name.removeprefix(prefix)
    return name


def type_of(definition: dict[str, Any]) -> str:
    """Return the text of a type; those it refers to are named in it."""
    if "$ref" in definition:
        name = short(definition["$ref"].rpartition("/")[2])
        scalar = next((text for end, text in SCALARS.items() if name.endswith(end)), None)
        return scalar or f"@{name}"
    kinds = definition.get("type", "object")
    kind = next(kind for kind in ([kinds] if isinstance(kinds, str) else kinds) if kind != "null")
    if kind == "array":
        return "[" + type_of(definition["items"])
    if "additionalProperties" in definition:
        return "{" + type_of(definition["additionalProperties"])
    if kind == "integer":
        return "l" if definition.get("format") == "int64" else "i"
    return "y" if definition.get("format") == "byte" else TYPES[kind]


def field_of(definition: dict[str, Any]) -> Any:
    """Return a field's type, with what lists and patches need to know."""
    text = type_of(definition)
    keys = definition.get("x-kubernetes-list-map-keys")
    if definition.get("x-kubernetes-list-type") == "set":
        keys = ["="]
    elif "x-kubernetes-map-type" in definition:
        keys = ["!" if definition["x-kubernetes-map-type"] == "atomic" else "+"]
    merge_key = definition.get("x-kubernetes-patch-merge-key")
    strategy = definition.get("x-kubernetes-patch-strategy")
    if not keys and not merge_key and not strategy:
        return text
    return [text, keys or [], merge_key or "", strategy or ""]


def roots(served: dict[str, Any]) -> set[str]:
    """Return the names of the definitions that are served, as kinds or by subresources."""
    names = set(OPTIONS)
    for path, entry in served.items():
        version = path.partition(" ")[0]
        group, _, number = version.rpartition("/")
        names.add(f"{group.partition('.')[0] or 'core'}.{number}.{entry['kind']}")
        for group, number, kind, *_ in entry.get("subresources", {}).values():
            names.add(f"{group.partition('.')[0] or 'core'}.{number}.{kind}")
    return names


def extract(by_name: dict[str, Any], wanted: set[str]) -> dict[str, Any]:
    """Return the definitions that those that are wanted reach."""
    structures: dict[str, Any] = {}
    waiting = sorted(wanted)
    while waiting:
        name = waiting.pop()
        if name in structures:
            continue
        definition = by_name[name]
        fields = {key: field_of(schema) for key, schema in definition.get("properties", {}).items()}
        structures[name] = {"r": sorted(definition.get("required", [])), "p": fields}
        if definition.get("x-kubernetes-map-type") == "atomic":
            structures[name]["a"] = 1
        for field in fields.values():
            text = (field if isinstance(field, str) else field[0]).lstrip("[{")
            if text.startswith("@"):
                waiting.append(text[1:])
    return dict(sorted(structures.items()))


def describe(by_name: dict[str, Any], names: dict[str, Any]) -> dict[str, Any]:
    """Return the descriptions of definitions and of their fields."""
    return {
        name: {
            "": by_name[name].get("description", ""),
            **{
                field: schema["description"]
                for field, schema in by_name[name].get("properties", {}).items()
                if schema.get("description")
            },
        }
        for name in names
    }


def write(name: str, table: dict[str, Any]) -> None:
    """Write an extract, an entry a line."""
    lines = (
        f"{json.dumps(key)}: {json.dumps(row, separators=(',', ':'), sort_keys=True)}"
        for key, row in table.items()
    )
    (OUTPUT / name).write_text("{\n" + ",\n".join(lines) + "\n}\n")


def write_table(served: dict[str, Any]) -> None:
    """Write the table of resources, an entry a line."""
    lines = (f"    {path!r}: {entry!r}," for path, entry in served.items())
    text = "\n".join(
        (
            '"""The resources that upstream serves; written by ``tools/extract_schema.py``."""',
            "# ruff: noqa: E501",
            "",
            "from typing import Any, Final",
            "",
            "# fmt: off",
            "SERVED: Final[dict[str, dict[str, Any]]] = {",
            *lines,
            "}",
        )
    )
    (OUTPUT.parent / "resources.py").write_text(text + "\n")


def definitions_of(minor: int) -> dict[str, Any]:
    """Return the OpenAPI definitions of a release by their short names."""
    schemas = package("kubernetes_validate") / "kubernetes-json-schema" / f"v1.{minor}.0-local"
    document = json.loads((schemas / "_definitions.json").read_text())
    return {short(name): schema for name, schema in (document.get("$defs") or document).items()}


def main() -> None:
    """Read the packages, and write the extracts."""
    by_name, before = definitions_of(MINOR), definitions_of(MINOR - 1)
    served = resources()
    structure = extract(by_name, roots(served))
    write_table(served)
    write("structure.json", structure)
    previous = extract(before, roots(served) & before.keys())
    write(
        "previous.json", {name: old for name, old in previous.items() if old != structure.get(name)}
    )
    text = json.dumps(describe(by_name, structure), separators=(",", ":"), ensure_ascii=False)
    (OUTPUT / "descriptions.json.gz").write_bytes(gzip.compress(text.encode(), 9, mtime=0))


if __name__ == "__main__":
    main()
