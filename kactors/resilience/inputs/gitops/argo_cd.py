"""Renders an Application of Argo CD, and generates those of an ApplicationSet.

Source: argo-cd reposerver/repository/repository.go, ``GenerateManifests``.
"""

import re
from collections.abc import Callable, Iterator
from fnmatch import fnmatchcase
from functools import partial
from glob import glob
from pathlib import Path
from typing import Any, Final

from kactors.api.manifest_folders import folder_contents
from kactors.api.objects import Object, field
from kactors.api.patch.merge_patch import apply_merge_patch
from kactors.console.plain_text import listed
from kactors.evidence.notice import Notice
from kactors.resilience.inputs.gitops import kustomize, source_overrides
from kactors.resilience.inputs.gitops.chart_sources import (
    git_path,
    inside,
    prepared,
    remote_chart,
    values_files,
)
from kactors.resilience.inputs.gitops.fields import Fields, Manifest, parse_map, parse_values
from kactors.resilience.inputs.gitops.repository import plain_url
from kactors.resilience.inputs.gitops.schemas import admitted
from kactors.resilience.inputs.gitops.variables import map_strings, placeholder
from kactors.resilience.inputs.gitops.workspace import Rendering, Workspace, combined, manifests_of
from kactors.resilience.terms import as_field
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.kustomizations import is_kustomization
from kactors.scenario.manifest_files import leaves_of, read_source, texts_in
from kactors.scenario.manifest_rendering import ChartOptions, Deployer, is_chart, values_in
from kactors.scenario.script.hooks import SYNC_OPTIONS

#: Fields that change neither the objects nor the way in which one sync applies them.
_HARMLESS: Final = (
    "project|info|revisionHistoryLimit|server|name|automated|retry|passCredentials|skipTests"
    "|version|forceCommonLabels|forceCommonAnnotations"
)
_HARMLESS_IN_SETS: Final = (
    "goTemplate(Options)?|syncPolicy|revision|requeueAfterSeconds|ignoreApplicationDifferences"
)
_HARMLESS_OPTION: Final = re.compile(r"CreateNamespace|ApplyOutOfSyncOnly|SkipDryRun|Prune=true")
#: The options that the simulated sync reads from the annotation of each object.
_OF_OBJECTS: Final = ("Replace=true", "Prune=false")
_PARAMETER: Final = re.compile(
    r"\{\{-?\s*(?:index\s+)?\.?([\w.-]+)(?:\[(\d+)\]|\s+(\d+))?\s*-?\}\}"
)


def render_application(space: Workspace, application: Manifest) -> Rendering:
    """Render all sources of an Application."""
    space.application = application = admitted(space, application)
    spec = application.fields()
    space.deployer, space.namespace = Deployer.ARGO_CD, spec.map("destination").text("namespace")
    sources = spec.maps("sources") or [spec.map("source")]
    references = {f"${source.text('ref')}": source for source in sources if source.text("ref")}
    parts = [_render_source(space, application, source, references) for source in sources]
    options = spec.map("syncPolicy").texts("syncOptions")
    inherited = [option for option in options if option in _OF_OBJECTS]
    if ignored := [o for o in options if o not in inherited and not _HARMLESS_OPTION.match(o)]:
        message = (
            f"sync options of {application} were ignored: {listed(ignored, 20)}; check their "
            "effect in a real cluster"
        )
        space.warnings.append(
            Notice("ignored-input", message, case="tuning", input=as_field(ignored), of=application)
        )
    space.warn_unread(spec, _HARMLESS)
    if any("plugin" in source.data for source in sources):
        text = (
            f"the plugin of {application} was not run: render the application yourself, and "
            "check its output with `kactors run`"
        )
        space.warnings.append(Notice("part-not-built", text, kind="plugin", name=application.name))
    automated = spec.map("syncPolicy").data.get("automated")
    if automated is not None and not field(automated, "prune"):
        inherited.append("Prune=false")

    def with_options(manifest: Manifest) -> Manifest:
        own = manifest.fields("metadata").map("annotations").text(SYNC_OPTIONS)
        text = ",".join(filter(None, (own, *inherited)))
        return manifest.with_metadata("annotations", {SYNC_OPTIONS: text}) if text else manifest

    rendering = combined(parts).then(lambda manifests: [*map(with_options, manifests)])
    return rendering.in_namespace(space.namespace or space.options.namespace or "default")


def _render_source(
    space: Workspace, application: Manifest, source: Fields, references: dict[str, Fields]
) -> Rendering:
    url, revision, path = source.required("repoURL"), *map(source.text, ("targetRevision", "path"))
    name, origin = source.text("chart"), application.origin
    if source.text("ref") and not name and not path:
        return Rendering([])
    if url.startswith("oci://") and (not name or url.endswith(f"/{name}")):
        url, _, name = url.rpartition("/")
    if name:
        url = url if "://" in url else f"oci://{url}"
        root = folder = remote_chart(space, url, name, revision, origin)
    else:
        root, folder = git_path(space, url, revision, source.required("path"), origin)
    if not folder.is_dir() and not is_chart(folder):
        raise InvalidScenario(f"{source.owner}: there is no folder {folder}; correct the path")
    source_overrides.apply_overrides(source, source_overrides.override_files(folder, application))
    expanded = partial(_expanded, space, application)

    def locate(file: str) -> Path:
        first, _, rest = file.partition("/")
        rest = expanded(rest)
        if other := references.get(first):
            # The top folder identifies a fork, since the file may be optional or a pattern.
            address = other.text("repoURL"), other.text("targetRevision")
            top, _ = git_path(space, *address, "".join(Path(rest.lstrip("/")).parts[:1]), origin)
            return inside(top, top / rest.lstrip("/"))
        first = expanded(first)
        return inside(root, folder / first / rest if first else root / rest)

    directory = source.map("directory")
    if not any(map(directory.data.get, ("include", "exclude", "recurse"))):
        if is_kustomization(folder) and not (is_chart(folder) and source.data.get("helm")):
            return kustomize.build(space, folder, _overrides(source.map("kustomize"), expanded))
        if is_chart(folder):
            return _render_chart(space, application, source.map("helm"), folder, locate)
    return Rendering(list(_directory(space, directory, folder)))


def _expanded(space: Workspace, application: Manifest, text: str) -> str:
    """Source: argo-cd pkg/apis/application/v1alpha1/types.go, ``Envsubst``."""
    known = {"$": "$", "ARGOCD_APP_NAME": application.name, "ARGOCD_APP_NAMESPACE": space.namespace}

    def value_of(match: re.Match[str]) -> str:
        if (name := match[1].strip("{}")) in known:
            return known[name]
        if name.startswith(("ARGOCD_APP_", "KUBE_")):
            text = (
                f"the variable {name} of Argo CD got a placeholder; if its value matters, write "
                "that into the Application"
            )
            space.warnings.append(
                Notice("variable-not-resolved", text, case="assumed", reason="no-value", names=name)
            )
            return placeholder(name)
        # Its name may be a part of a password.
        text = (
            f"Argo CD drops an unknown $VARIABLE in {application}: $$ is a $, so write that to "
            "keep the text"
        )
        space.warnings.append(
            Notice("variable-not-resolved", text, reason="unset", names=application)
        )
        return ""

    return re.sub(r"\$([$\d]|\w+|\{\w+\})", value_of, text)


def _render_chart(
    space: Workspace,
    application: Manifest,
    helm: Fields,
    chart: Path,
    locate: Callable[[str], Path],
) -> Rendering:
    """Source: argo-cd ``helmTemplate``, ``ValuesYAML`` and ``cleanSetParameters``."""
    files: list[Path] = []
    values: list[Path | Object] = []
    settings: list[str] = []
    may_be_missing = helm.get("ignoreMissingValueFiles", bool)
    for name in helm.texts("valueFiles"):
        local = re.sub(r"^secrets[\w+-]*://(.*\?)?", "", name)  # of helm-secrets
        if "://" in local:
            message = (
                f"a remote values file of {application} was not read: copy it into the repository "
                f"to have its values checked. In valueFiles, replace {plain_url(local)} with the "
                "path of the copy"
            )
            space.warnings.append(
                Notice("values-not-read", message, object=application, source="remote")
            )
        else:
            files.append(locate(local))
    for file in files:
        matches = values_files(chart, file, helm, may_be_missing=may_be_missing)
        # A pattern does not repeat a file that has its own place in the order.
        values += [match for match in matches if match == file or match not in (*files, *values)]
    values.append(
        helm.get("valuesObject", dict) or parse_map(helm.text("values"), f"values of {helm.owner}")
    )
    for parameter in helm.maps("parameters"):
        key = parameter.required("name")
        value = _expanded(space, application, parameter.text("value"))
        if parameter.get("forceString", bool):
            space.set_string(key, value, values, settings)
        else:
            is_list = value.startswith("{") and value.endswith("}")
            settings.append(f"{key}=" + (value if is_list else re.sub(r"(?<!\\),", r"\\,", value)))
    for parameter in helm.maps("fileParameters"):
        text = values_in(locate(parameter.required("path")))
        space.set_string(parameter.required("name"), text, values, settings)
    options = ChartOptions(
        settings=settings,
        release=helm.text("releaseName") or application.name,
        namespace=helm.text("namespace"),
        definitions=helm.texts("apiVersions"),
    )
    with_crds = not helm.get("skipCrds", bool)
    return space.render(prepared(space, chart), values, options, with_crds=with_crds)


def _overrides(fields: Fields, expanded: Callable[[str], str]) -> Object:
    """Return the settings that Argo CD makes with ``kustomize edit``."""
    images = []
    for image in fields.texts("images"):
        old, _, new = expanded(image).rpartition("=")
        new, _, digest = new.partition("@")
        name, tag, *_ = *re.split(r":(?=[^/]*$)", new), ""
        images.append({"name": old or name, "newName": name, "newTag": tag, "digest": digest})
    labels = {
        "pairs": map_strings(fields.get("commonLabels", dict), lambda text, _: expanded(text)),
        "includeSelectors": not fields.get("labelWithoutSelector", bool),
        "includeTemplates": fields.get("labelIncludeTemplates", bool),
    }
    counts = {entry.text("name"): entry.text("count") for entry in fields.maps("replicas")}
    return {
        **{key: fields.text(key) for key in ("namePrefix", "nameSuffix", "namespace")},
        **{key: fields.get(key, list) for key in ("patches", "components")},
        "commonAnnotations": fields.get("commonAnnotations", dict),
        "images": images,
        "labels": labels["pairs"] and [labels],
        "replicas": [
            {"name": k, "count": int(n) if n.isdecimal() else n} for k, n in counts.items()
        ],
    }


def _directory(space: Workspace, fields: Fields, folder: Path) -> Iterator[Manifest]:
    """Source: argo-cd ``getPotentiallyValidManifestFile``."""
    recurse = fields.get("recurse", bool)
    contents = folder_contents(folder, recursive=recurse)
    contents.hidden = [path for path in contents.hidden if not path.match(source_overrides.PATTERN)]
    space.warnings += contents.ignored

    def is_chosen(file: Path) -> bool:
        return is_included(fields, file.relative_to(folder))

    if programs := sorted(filter(is_chosen, folder.glob("**/" * recurse + "*.jsonnet"))):
        text = (
            f"Jsonnet was not evaluated: {listed(programs)}; render it to YAML, and check that "
            "YAML with `kactors run`"
        )
        space.warnings.append(
            Notice("package-not-read", text, names=as_field(file.name for file in programs))
        )
    for file in filter(is_chosen, contents.manifests):
        if "+argocd:skip-file-rendering" not in values_in(file):
            yield from manifests_of(read_source(file))


def is_included(directory: Fields, file: Path) -> bool:
    """Return whether the patterns of a source's ``directory`` choose a file in its folder."""
    name, include = file.as_posix(), directory.text("include") or "*"
    return _matches(name, include) and not _matches(name, directory.text("exclude"))


def _matches(name: str, pattern: str) -> bool:
    if braces := re.fullmatch(r"(.*)\{([^{}]*)\}(.*)", pattern):
        return any(_matches(name, braces[1] + word + braces[3]) for word in braces[2].split(","))
    return fnmatchcase(name, pattern)


def generated_applications(space: Workspace, application_set: Manifest) -> Iterator[Manifest]:
    """Yield the Applications whose templates only insert parameters; warn of the others."""
    spec = application_set.fields()
    header = {"apiVersion": "argoproj.io/v1alpha1", "kind": "Application"}
    template = spec.get("template", dict) | header

    def warn(part: str, text: str) -> None:
        warning = Notice("application-set-not-expanded", text, name=application_set.name, part=part)
        space.warnings.append(warning)

    for number, generator in enumerate(spec.maps("generators"), 1):
        if not (sets := list(_parameters(space, generator, {}))):
            part = f"generator {number}"
            warn(
                part,
                f"{part} of {application_set} yields nothing here: correct its elements or paths "
                "if it should yield applications",
            )
        for parameters in sets:
            obj = _filled(template, parameters)
            name = field(obj, "metadata", "name")
            needed = [name, field(obj, "spec", "destination", "namespace")]
            needed += [field(obj, "spec", key) for key in ("source", "sources")]
            if isinstance(name, str) and not any("{{" in text for text in texts_in(needed)):
                yield Manifest(obj, application_set.origin)
            else:
                folder = ""
                if "path" in parameters:
                    folder = f", or check the folder {parameters['path']}"
                message = (
                    f"the template of {application_set} needs Argo CD: save the output of `argocd "
                    "appset generate -o yaml` in the repository and check that file with "
                    f"`kactors run`{folder}"
                )
                warn("template", message)
    space.warn_unread(spec, _HARMLESS_IN_SETS)


def _filled(template: Any, parameters: Object) -> Any:
    values = {".".join(map(str, path)): value for path, value in leaves_of(parameters)}

    def value_of(match: re.Match[str]) -> str:
        value = values.get(".".join(filter(None, match.groups())), match[0])
        return str(value).lower() if isinstance(value, bool) else str(value)

    return map_strings(template, lambda text, _: _PARAMETER.sub(value_of, text))


def _parameters(space: Workspace, generator: Fields, earlier: Object) -> Iterator[Object]:
    """Yield the parameters of the generators list, git and matrix; an empty set for others.

    In a matrix, a generator may use the ``earlier`` parameters, which also win over its own.

    Source: argo-cd applicationset/generators/matrix.go and git.go, ``GenerateParams``.
    """
    if generator.data.keys().isdisjoint(("list", "git", "matrix")):
        yield {}
    elements = _filled(generator.map("list").get("elements", list), earlier)
    yield from (element for element in elements if isinstance(element, dict))
    if factors := generator.map("matrix").maps("generators"):
        sets = [earlier]
        for factor in factors:
            sets = [apply_merge_patch(b, a) for a in sets for b in _parameters(space, factor, a)]
        yield from sets
    git = generator.map("git")
    git.text("repoURL")  # that of the template is checked when an Application is rendered
    values = {"values": given} if (given := git.get("values", dict)) else {}
    for key, is_wanted in (("directories", Path.is_dir), ("files", Path.is_file)):
        patterns = {
            _filled(entry.required("path"), earlier): entry.get("exclude", bool)
            for entry in git.maps(key)
        }
        root = space.repository.root_with(next(iter(patterns), "").partition("*")[0])
        matches: dict[bool, set[str]] = {False: set(), True: set()}
        for pattern, is_excluded in patterns.items():
            names = glob(pattern.lstrip("/"), root_dir=root, recursive=key == "files")  # noqa: PTH207 - Path's refuses some patterns
            matches[is_excluded].update(names)
        for path in map(Path, sorted(matches[False] - matches[True])):
            if is_wanted(file := inside(root, root / path)):
                folder = path.parent if key == "files" else path
                place = {
                    **dict.fromkeys(("path", "path.path"), folder.as_posix()),
                    **{f"path.{number}": part for number, part in enumerate(folder.parts)},
                    "path.segments": list(folder.parts),
                    "path.basename": folder.name,
                    "path.basenameNormalized": re.sub(r"[^a-z0-9.-]", "-", folder.name.lower()),
                    "path.filename": path.name,
                }
                text = values_in(file) if key == "files" else ""
                content: Any = next(parse_values(text, file), {})
                holder = {"parameters": content if isinstance(content, list) else [content]}
                for entry in Fields(holder, str(file)).maps("parameters"):
                    yield entry.data | place | values
