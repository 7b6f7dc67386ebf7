"""Validates the objects of Flux and Argo CD against their CRDs, as an API server does.

Flux applies on the server's side, which refuses unknown fields, and so does kubectl. A sync of
Argo CD leaves them to the API server's default, which drops them.

Source: argo-cd gitops-engine/pkg/utils/kube/resource_ops.go, which sets no ``ValidationDirective``.
"""

import gzip
import json
import re
from collections.abc import Iterable
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Final

from kactors.api.custom.schema import CustomStructure
from kactors.api.errors import ApiError
from kactors.api.field_errors import FieldErrorType
from kactors.api.objects import Object, deep_copy, field
from kactors.api.redaction import Redactor
from kactors.console.plain_text import listed
from kactors.evidence.notice import Notice
from kactors.resilience.inputs.gitops.fields import Manifest
from kactors.resilience.inputs.gitops.kustomize import included_by
from kactors.resilience.inputs.gitops.repository import Repository, shortened
from kactors.resilience.inputs.gitops.variables import is_unknown
from kactors.resilience.inputs.gitops.workspace import Workspace
from kactors.resilience.terms import as_field
from kactors.scenario.charts.api import type_of
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.kustomizations import is_kustomization
from kactors.scenario.manifest_files import leaves_of

#: The releases from which tools/extract_gitops_schemas.py has taken the schemas.
_RELEASES: Final = {
    "argoproj.io": "Argo CD 3.6",
    "helm.toolkit.fluxcd.io": "helm-controller 1.6",
    "kustomize.toolkit.fluxcd.io": "kustomize-controller 1.9",
    "source.toolkit.fluxcd.io": "source-controller 1.9",
}


def _schemas() -> dict[str, Object]:
    data = gzip.decompress(Path(__file__).with_name("schemas.json.gz").read_bytes())
    return dict(json.loads(data))


@cache
def _built_in() -> dict[str, CustomStructure]:
    return {name: CustomStructure(schema) for name, schema in _schemas().items()}


@cache
def argo_source_schema() -> Object:
    """Return the built-in schema of an Application's ``source``."""
    schema = _schemas()[type_of({"apiVersion": "argoproj.io/v1alpha1", "kind": "Application"})]
    return dict(field(schema, "properties", "spec", "properties", "source"))


def _defines(crd: Manifest, obj: Object) -> bool:
    defined = field(crd.obj, "spec", "group"), field(crd.obj, "spec", "names", "kind")
    wanted = obj["apiVersion"].rpartition("/")[0], obj["kind"]
    return crd.obj["kind"] == "CustomResourceDefinition" and defined == wanted


def _definitions_in(repository: Repository, manifest: Manifest) -> list[Manifest]:
    crds = repository.manifests("CustomResourceDefinition", manifest.obj["kind"])
    return [crd for crd in crds if _defines(crd, manifest.obj)]


def _structure_of(obj: Object, crd: Manifest | None) -> tuple[CustomStructure | None, str]:
    """Return the schema of an object's version in a CRD or else the built-in one, and its name."""
    group, _, version = obj["apiVersion"].rpartition("/")
    if crd is None:
        return _built_in().get(type_of(obj)), f"the CRD of {_RELEASES.get(group, group)}"
    versions = {entry.text("name"): entry for entry in crd.fields().maps("versions")}
    if version not in versions:
        raise InvalidScenario(
            f"the CRD of {obj['kind']} in {crd.origin.file} lacks the version {version}: "
            f"use {listed(versions)}"
        )
    schema = versions[version].map("schema").get("openAPIV3Schema", dict)
    return CustomStructure(schema), f"the CRD in {crd.origin.file}"


def _leads_to(repository: Repository, path: str, file: Path) -> bool:
    """Return whether the path of a source, or the pattern of a generator, has a file."""
    folder = repository.root / path.lstrip("/")
    if is_kustomization(folder) and shortened(file) in included_by(folder, repository=repository):
        return True
    return any(parent.match(str(folder)) or parent == folder for parent in file.resolve().parents)


def _drops_unknown_fields(space: Workspace, manifest: Manifest) -> bool:
    """Return whether Argo CD applies an object, and on the client's side."""
    parents = [space.application] if space.application else []
    if not parents and manifest.obj["apiVersion"].startswith("argoproj.io/"):
        parents = [
            parent
            for parent in space.repository.applications("Application", "ApplicationSet")
            for keys, path in leaves_of(parent.obj.get("spec"))
            if keys[-1] == "path" and _leads_to(space.repository, str(path), manifest.origin.file)
        ]
    specs = (field(p.obj, "spec", "template", "spec") or p.fields().data for p in parents)
    options = [manifest.obj["metadata"], *(field(spec, "syncPolicy") for spec in specs)]
    return bool(parents) and "ServerSideApply=true" not in str(options)


def admitted(space: Workspace, manifest: Manifest, others: Iterable[Manifest] = ()) -> Manifest:
    """Return an object as its controller gets it, but without defaults.

    Args:
        others: objects of its cluster, which may include its CRD; that one alone counts.

    Raises:
        InvalidScenario: the API server would refuse it.
    """
    if own := next((other for other in others if _defines(other, manifest.obj)), None):
        return _validated(space, manifest, own)
    if type_of(manifest.obj) not in _built_in():
        for crd in _definitions_in(space.repository, manifest):
            with suppress(InvalidScenario):
                return _validated(space, manifest, crd)
    try:
        return _validated(space, manifest, None)
    except InvalidScenario as problem:
        # The cluster may run a release that is newer than the built-in schemas.
        for crd in _definitions_in(space.repository, manifest):
            with suppress(InvalidScenario):
                return _validated(space, manifest, crd)
        raise InvalidScenario(
            f"{problem}. If your cluster's CRD accepts that, add the CRD to the repository"
        ) from None


def _validated(space: Workspace, manifest: Manifest, definition: Manifest | None) -> Manifest:
    title, given = f"{manifest} in {manifest.origin.file}", manifest.obj
    structure, crd = _structure_of(given, definition)
    if structure is None:
        text = (
            f"{title} was not validated, as {crd} has no version {given['apiVersion']}; correct "
            "its apiVersion, or add your cluster's CRD to the repository"
        )
        space.warnings.append(
            Notice("crd-not-satisfied", text, case="version", object=manifest, names="version")
        )
        return manifest
    body = {key: value for key, value in given.items() if key not in {"sops", "status"}}
    try:
        conformed = structure.conform(deep_copy(body))
    except ApiError as problem:
        raise InvalidScenario(f"{title} is invalid: {problem}") from None
    if unknown := listed(conformed.unknown, 20):
        text = f"{title} has fields that {crd} lacks: {unknown}"
        if not _drops_unknown_fields(space, manifest):
            raise InvalidScenario(f"{text}. Correct or remove them, there or in a patch")
        text += ". Argo CD's sync drops them: correct their spelling, or remove them"
        space.warnings.append(Notice("fields-dropped", text, names=as_field(conformed.unknown)))
    complete = structure.completed(conformed.obj)
    guessed = [
        re.sub(r"\.(\d+)\b", r"[\1]", ".".join(map(str, keys)))
        for keys, value in leaves_of(complete)
        if isinstance(value, str) and is_unknown(value)
    ]
    errors = structure.validator.errors(complete) or structure.broken_rules(complete)
    missing = [error.field for error in errors if error.type is FieldErrorType.REQUIRED]
    if faults := [str(error) for error in errors if error.field not in {*missing, *guessed}]:
        raise InvalidScenario(Redactor(given).mask(f"{crd} refuses {title}: {'; '.join(faults)}"))
    if missing:
        text = (
            f"{crd} refuses {title} unless a patch or a policy adds {listed(missing, 20)}; add "
            "what is missing if nothing in your cluster does"
        )
        space.warnings.append(
            Notice("crd-not-satisfied", text, object=manifest, names=as_field(missing))
        )
    if unknown:
        return Manifest(conformed.obj | {"metadata": given["metadata"]}, manifest.origin)
    return manifest
