"""Applies the files ``.argocd-source*.yaml``, which override the source of an Application.

Source: argo-cd reposerver/repository/repository.go, ``mergeSourceParameters``.
"""

from pathlib import Path
from typing import Any, Final

from kactors.api.objects import Object
from kactors.api.patch.merge_patch import apply_merge_patch
from kactors.resilience.inputs.gitops.fields import Fields, Manifest, parse_map
from kactors.resilience.inputs.gitops.schemas import argo_source_schema
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.manifest_rendering import values_in

PATTERN: Final = ".argocd-source*.yaml"

#: These have had their effect when the files are read.
_FIXED: Final = ("repoURL", "targetRevision", "path", "chart", "ref")
_TYPES: Final[dict[str, tuple[type, str]]] = {
    "object": (dict, "a map"),
    "array": (list, "a list"),
    "string": (str, "a string"),
    "boolean": (bool, "true or false"),
}


def override_files(folder: Path, application: Manifest) -> list[Path]:
    """Return the files in a source's folder that apply to an Application, in rising precedence.

    Outside of Argo CD's own namespace, an Application is called ``NAMESPACE_NAME``. That namespace
    is not known here, so a file with the longer name decides.

    Source: argo-cd pkg/apis/application/v1alpha1/types.go, ``InstanceName``.
    """
    own = folder / f".argocd-source-{application.namespace}_{application.name}.yaml"
    if not own.is_file():
        own = folder / f".argocd-source-{application.name}.yaml"
    return [file for file in (folder / ".argocd-source.yaml", own) if file.is_file()]


def apply_overrides(source: Fields, files: list[Path]) -> None:
    """Merge files into a source, of which no nested map has been read yet.

    Raises:
        InvalidScenario: a file is malformed, or a field in it has the wrong type.
    """
    for file in files:
        patch = _decoded(parse_map(values_in(file), file), argo_source_schema(), file, "")
        allowed = {key: value for key, value in patch.items() if key not in _FIXED}
        source.data = apply_merge_patch(source.data, allowed)
        source.owner += f" with {file}"


def _decoded(value: Any, schema: Object, file: Path, path: str) -> Any:
    """Return a value as Go's ``json.Unmarshal`` reads it into the existing source.

    That ignores the case of a field's name, on which Image Updater's ``forcestring`` relies. It
    also keeps the fields that a ``null`` has removed, except inside ``valuesObject``.
    """
    kind, noun = _TYPES.get(schema.get("type", ""), (object, ""))
    is_valid = isinstance(value, kind)
    if not is_valid:
        raise InvalidScenario(f"{file}: {path.lstrip('.')} must be {noun}")
    if kind is list:
        return [_decoded(item, schema["items"], file, f"{path}[]") for item in value]
    if kind is not dict or schema.get("x-kubernetes-preserve-unknown-fields"):
        return value
    known = schema.get("properties", {})
    names = {name.lower(): name for name in known}
    decoded = {}
    for key, item in value.items():
        if item is not None:
            name = names.get(str(key).lower(), key)
            inner = known.get(name, schema.get("additionalProperties", {}))
            decoded[name] = _decoded(item, inner, file, f"{path}.{name}")
    return decoded
