"""Builds Flux's Kustomizations and renders its HelmReleases."""

import re
from base64 import b64decode
from collections.abc import Collection, Iterator
from contextlib import suppress
from difflib import SequenceMatcher
from fnmatch import fnmatchcase
from functools import cached_property
from hashlib import sha256
from pathlib import Path
from typing import Final

import attrs

from kactors.api.manifest_folders import folder_contents
from kactors.api.objects import Object
from kactors.evidence.notice import Notice
from kactors.plain_text import listed
from kactors.resilience.inputs.gitops import kustomize
from kactors.resilience.inputs.gitops.chart_sources import (
    git_path,
    inside,
    prepared,
    remote_chart,
    values_files,
)
from kactors.resilience.inputs.gitops.fields import Fields, Manifest, parse_map
from kactors.resilience.inputs.gitops.overlays import Overlays
from kactors.resilience.inputs.gitops.repository import shortened
from kactors.resilience.inputs.gitops.variables import Variables, is_encrypted, placeholder
from kactors.resilience.inputs.gitops.workspace import Rendering, Workspace, has_value
from kactors.resilience.inputs.reading import is_application
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.kustomizations import is_kustomization
from kactors.scenario.manifest_rendering import ChartOptions, Deployer, is_chart
from kactors.scenario.script.hooks import FLUX_FORCE, FLUX_PRUNE, HELM_RELEASE
from kactors.wire.yaml_writer import yaml_text

#: Fields that change neither the objects nor the course of a successful installation or upgrade.
_HARMLESS: Final = (
    "interval|retryInterval|timeout|wait|healthChecks|healthCheckExprs|deletionPolicy"
    "|decryption|maxHistory|storageNamespace|driftDetection|test|uninstall|remediation|strategy"
    "|cleanupOnFail|createNamespace|install.crds|reconcileStrategy|verify|apiVersion|optional"
    "|chart.metadata"
)
_RELEASE_NAME_MAX: Final = 53
_HASH_SUFFIX: Final = re.compile(r"-[24-9bcdfghkmt]{10}$")
#: The least similarity of a misspelt name, which is about one wrong letter in seven.
_SIMILARITY_MIN: Final = 0.85
_WORD_SIMILARITY_MIN: Final = 0.75


@attrs.define(eq=False, slots=False)
class Flux:
    """Flux's controllers, with the repository in place of a cluster.

    Attributes:
        built: the objects of the builds so far, the latest first. References are looked up here
            before the files, which lack their namespaces, patches and generated objects.
    """

    space: Workspace
    built: list[Manifest] = attrs.field(factory=list)

    @cached_property
    def overlays(self) -> Overlays:
        """The kustomizations of the repository."""
        return Overlays(self.space.repository)

    def as_bootstrapped(self, folder: Path, manifests: list[Manifest]) -> list[Manifest] | None:
        """Return the objects of a cluster's folder as the Kustomization among them builds them."""
        for manifest in manifests:
            if manifest.obj["kind"] == "Kustomization" and is_application(manifest.obj):
                path = manifest.fields().text("path").lstrip("/")
                if path and shortened(self.space.repository.root / path) == folder:
                    return self.build(manifest)
        return None

    def possible_owners(self, folders: Collection[Path]) -> Iterator[Manifest]:
        """Yield the Kustomizations whose paths have variables, and may be among some folders."""
        repository = self.space.repository
        for manifest in repository.applications("Kustomization"):
            with suppress(InvalidScenario):
                path, count = re.subn(r"\$\{.*?\}", "*", manifest.fields().text("path"))
                pattern = str(repository.root / path.lstrip("/"))
                if count and any(fnmatchcase(str(f.absolute()), pattern) for f in folders):
                    yield manifest

    def as_deployed(
        self, path: Path, files: Collection[Path] = (), children: tuple[Manifest, ...] = ()
    ) -> list[Manifest] | None:
        """Return the objects of a path as its Kustomization builds them; None if it has none.

        Args:
            files: those of a plain folder, which kustomizations include one by one.
            children: the Kustomizations for which this path is a parent.
        """
        path = shortened(path)
        parts = {*map(shortened, files or [path])}
        owners = [(m, top) for m, top, paths in self._owners if top == path or parts <= paths]
        owners = [(m, top) for m, top in owners if m not in children and m.origin.file != path]
        owners = [(m, top) for m, top in owners if top == path] or owners
        if not owners:
            return None
        owner, folder = owners[0]
        if len(owners) > 1:
            text = (
                f"several Kustomizations deploy {path}, of which that in {owner.origin.file}"
                f" was used: check {listed(m.origin.file for m, _ in owners[1:])} for the others"
            )
            self.space.warnings.append(Notice("ambiguous-source", text, object=owner))
        versions = self.as_deployed(owner.origin.file, (), (*children, owner)) or ()
        owner = next(
            (m for m in versions if m.origin == owner.origin and m.name == owner.name), owner
        )
        if folder == path:
            return self.build(owner)
        try:
            return self.build(owner, kustomize.included_by(*parts))
        except InvalidScenario as problem:
            reason = " ".join(str(problem).split())
            text = f"{owner} in {owner.origin.file} was ignored: it does not build: {reason}"
            self.space.warnings.append(Notice("overlay-not-applied", text, object=owner))
            return None

    @cached_property
    def _owners(self) -> list[tuple[Manifest, Path, set[Path]]]:
        """Each Kustomization of this repository, with its folder and the paths that it includes."""
        owners = []
        probe = Flux(attrs.evolve(self.space, warnings=[], charts=None))
        for manifest in self.space.repository.applications("Kustomization"):
            with suppress(InvalidScenario):
                has_path = manifest.fields().text("path")
                if not has_path and self.overlays.patched_with(manifest.origin.file):
                    continue  # it holds defaults for others, and does not deploy the root
                folder = probe._folder_of(manifest, manifest.fields())
                owners.append((manifest, folder, kustomize.included_by(folder)))
        return owners

    def _find(self, reference: Fields, user: Manifest, kind: str = "") -> Manifest | None:
        """Return the object of a reference; of several files, that nearest to its user."""
        kind, name = reference.text("kind") or kind, reference.required("name")
        namespace = reference.text("namespace") or user.namespace

        def fits(other: Manifest) -> bool:
            is_near = not namespace or other.namespace in {"", namespace}
            return (other.obj["kind"], other.name) == (kind, name) and is_near

        if built := next(filter(fits, self.built), None):
            return built
        matches = list(filter(fits, self.space.repository.manifests(kind, name)))
        folders = {*user.origin.file.absolute().parents}
        best = max(
            matches, key=lambda m: len(folders & {*m.origin.file.absolute().parents}), default=None
        )
        parts = ("data", "stringData", "spec")
        if best and any(m.obj.get(part) != best.obj.get(part) for m in matches for part in parts):
            text = f"of several files with {best}, {best.origin.file} was used"
            self.space.warnings.append(Notice("ambiguous-source", text, object=best))
        return best

    def _refuse_slip(self, reference: Fields, user: Manifest, kind: str) -> None:
        """Refuse a reference to a missing object if it plainly means another one."""
        name, repository = reference.text("name"), self.space.repository
        namespace = reference.text("namespace") or user.namespace
        candidates = [*repository.manifests(kind, ""), *self.built]
        candidates = [m for m in candidates if not namespace or m.namespace in {"", namespace}]
        others = {m.name: m for m in candidates if m.obj["kind"] == kind and m.name != name}
        matches = [other for other in others if _HASH_SUFFIX.sub("", other) == name]
        remedy = "set disableNameSuffixHash, or add a nameReference to kustomize's configurations"
        # A name that occurs again may be that of an object which an operator creates, and values
        # that have a user already are not meant.
        if not matches and repository.count(name) == 1:
            remedy = "correct the name, or add the object's manifest"
            matches = [other for other in others if _is_misspelling(name, other)]
            if kind in {"ConfigMap", "Secret"}:
                matches = [other for other in matches if repository.count(other) == 1]
        if matches:
            raise InvalidScenario(
                f"{reference.owner} refers to {kind} {name}, but {others[matches[0]].origin.file} "
                f"has {matches[0]}: {remedy}"
            )

    def _check_source(self, reference: Fields, user: Manifest) -> None:
        """Report a missing source, other than that which the installation of Flux creates."""
        kind, name = reference.text("kind") or "HelmRepository", reference.required("name")
        is_generated = name == "flux-system" or kind == "ExternalArtifact"
        if not is_generated and not self._find(reference, user, kind):
            self._refuse_slip(reference, user, kind)
            namespace = reference.text("namespace") or user.namespace
            text = (
                f"{user} refers to {kind} {name}, which the repository lacks"
                + f" in the namespace {namespace}" * bool(namespace)
            )
            self.space.warnings.append(
                Notice("source-not-found", text, object=user, source=f"{kind} {name}")
            )

    def _in_source(self, reference: Fields, user: Manifest, path: str) -> tuple[Path, Path]:
        """Return the root of a source and a path in it; one that is not defined is this one."""
        source = self._find(reference, user)
        spec = source.fields() if source else Fields({}, "")
        if reference.text("kind") == "ExternalArtifact":
            path = self._before_copying(reference.text("name"), Path(path.lstrip("/")))
        if reference.text("kind") != "GitRepository":
            # An artifact may be made of any folder, as by `flux push artifact --path`.
            top = self.space.repository.root
            for root in reversed(user.origin.file.resolve().parents):
                if root.is_relative_to(top) and (folder := root / path.lstrip("/")).exists():
                    if root == top:
                        break
                    text = f"{shortened(root)} was taken for the artifact {reference.text('name')}"
                    self.space.warnings.append(
                        Notice("source-replaced", text, source=reference.text("name"))
                    )
                    return root, inside(root, folder)
        revisions = map(spec.map("ref").text, ("commit", "name", "semver", "tag", "branch"))
        revision = next(filter(None, revisions), "").removeprefix("refs/heads/")
        return git_path(self.space, spec.text("url"), revision, path, user.origin)

    def _before_copying(self, artifact: str, path: Path) -> str:
        """Return the place from which an ArtifactGenerator copies a path."""
        for generator in self.space.repository.manifests("ArtifactGenerator", artifact):
            for entry in generator.fields().maps("artifacts"):
                for rule in entry.maps("copy") if entry.text("name") == artifact else ():
                    old, new = (rule.text(k).partition("/")[2].rstrip("*") for k in ("from", "to"))
                    if path.is_relative_to(new):
                        return str(old / path.relative_to(new))
        return str(path)

    def _folder_of(self, kustomization: Manifest, spec: Fields) -> Path:
        _, folder = self._in_source(spec.map("sourceRef"), kustomization, spec.text("path"))
        if not folder.is_dir():
            advice = f". Give the cluster's folder, with --release {kustomization.name}"
            raise InvalidScenario(
                f"{spec.owner}: there is no folder {folder}" + advice * ("${" in str(folder))
            )
        return folder

    def _data(self, reference: Fields, user: Manifest) -> dict[str, str] | None:
        """Return the data of a ConfigMap or a Secret; None if the repository lacks it."""
        if (holder := self._find(reference, user)) is None:
            if not reference.get("optional", bool):
                self._refuse_slip(reference, user, reference.text("kind"))
            name = f"{reference.text('kind')} {reference.text('name')}"
            message = f"{user} takes values from {name}, which the repository lacks"
            self.space.warnings.append(Notice("values-not-read", message, object=user, source=name))
            return None
        self.space.redactor.add(holder.obj)
        data, plain = holder.fields("data"), holder.fields("stringData")
        texts = {key: data.text(key) for key in data.data}
        for key, text in texts.items():
            if holder.obj["kind"] == "Secret" and not is_encrypted(text):
                with suppress(ValueError):
                    texts[key] = b64decode(text).decode()
        return texts | {key: plain.text(key) for key in plain.data}

    def build(
        self, kustomization: Manifest, scope: Collection[Path] | None = None
    ) -> list[Manifest]:
        """Return the objects of a Kustomization, or those that come from some paths.

        Source: fluxcd/pkg kustomize/kustomize_generator.go, ``WriteFile``.
        """
        spec = kustomization.fields()
        folder = self._folder_of(kustomization, spec)
        overrides = _patches(spec) | {key: spec.text(key) for key in ("namePrefix", "nameSuffix")}
        may_be_missing = spec.get("ignoreMissingComponents", bool)
        overrides |= {
            "namespace": spec.text("targetNamespace"),
            "components": [
                name
                for name in spec.texts("components")
                if not may_be_missing or (folder / name).exists()
            ],
        }
        if not is_kustomization(folder):
            others = folder_contents(folder, is_package=is_kustomization).others
            if files := listed(file for file in others if file.suffix != ".json"):
                message = f"Flux may fail on files that are no manifests: {files}"
                self.space.warnings.append(Notice("files-not-read", message, kind="flux"))
        manifests = kustomize.build(self.space, folder, overrides, scope).manifests
        policies = {FLUX_FORCE: "enabled"} if spec.get("force", bool) else {}
        policies |= {} if spec.get("prune", bool) else {FLUX_PRUNE: "disabled"}
        manifests = _with_metadata(manifests, spec, annotations=policies)
        self.space.deployer, self.built[:0] = Deployer.FLUX, manifests
        self._check_source(spec.map("sourceRef"), kustomization)
        if scope is not None:  # remote resources have the folder as their origin
            manifests = [m for m in manifests if m.origin.file in scope or m.origin.file == folder]
        variables, post_build = Variables(), spec.map("postBuild")
        for reference in post_build.maps("substituteFrom"):
            data = self._data(reference, kustomization)
            variables.is_complete &= data is not None
            for name, text in (data or {}).items():
                # Even a readable Secret is not used, as its values would show in reports.
                is_secret = reference.text("kind") == "Secret" or is_encrypted(text)
                variables.values[name] = None if is_secret else text.replace("\n", "")
        inline = post_build.map("substitute")
        variables.values |= {name: inline.text(name).replace("\n", "") for name in inline.data}
        self.space.warn_unread(spec, _HARMLESS)
        if variables.values or not variables.is_complete:
            return self.substituted(manifests, variables)
        return manifests

    def substituted(self, manifests: list[Manifest], variables: Variables) -> list[Manifest]:
        """Replace the variables in objects."""
        manifests = [Manifest(variables.substituted(m.obj), m.origin) for m in manifests]
        self.space.warnings += variables.warnings()
        for manifest in manifests:
            manifest.obj["metadata"]["name"] = manifest.fields("metadata").required("name")
        self.built[:0] = manifests
        return manifests

    def render(self, release: Manifest) -> Rendering:
        """Render a HelmRelease.

        Source: helm-controller api/v2/helmrelease_types.go, ``GetReleaseName``;
        internal/release/name.go, ``ShortenName``; internal/postrender/build.go.
        """
        space, spec = self.space, release.fields()
        if files := self.overlays.patches_of(release, space.built_folders):
            spec.owner += f" (patched by {listed(files)})"
        target = spec.text("targetNamespace")
        name = spec.text("releaseName") or "-".join(filter(None, (target, release.name)))
        if len(name) > _RELEASE_NAME_MAX:
            name = f"{name[:40]}-{sha256(name.encode()).hexdigest()[:12]}"
        namespace = target or release.namespace or space.options.namespace or "default"
        chart, values = self._chart_of(release, spec)
        settings = self._add_values(release, spec, values)
        crds = spec.map("upgrade").text("crds") or "Skip"
        options = ChartOptions(
            release=name, namespace=namespace, settings=settings, upgrade_crds=crds
        )
        space.deployer = Deployer.FLUX
        rendering = space.render(prepared(space, chart), values, options)
        for renderer in spec.maps("postRenderers"):
            patches = Fields(_patches(renderer.map("kustomize")), f"postRenderers of {release}")
            rendering = kustomize.post_rendered(space, rendering, patches)
        origin = {HELM_RELEASE: release.name}
        rendering = rendering.then(lambda manifests: _with_metadata(manifests, spec, labels=origin))
        for action in ("install", "rollback"):
            spec.map(action)  # so that the warning names the fields inside
        space.warn_unread(spec, _HARMLESS)
        return rendering.in_namespace(namespace)

    def _chart_of(self, release: Manifest, spec: Fields) -> tuple[Path, list[Path | Object]]:
        """Return the chart of a HelmRelease, and its ``valuesFiles``."""
        template, user = spec.map("chart").map("spec"), release
        if (reference := spec.map("chartRef")).data:
            if (source := self._find(reference, release)) is None:
                self._refuse_slip(reference, release, reference.text("kind"))
                raise InvalidScenario(
                    f"{spec.owner} refers to {reference.text('kind')} {reference.text('name')}, "
                    f"which is not in {self.space.repository.root}: add its manifest"
                )
            template, user = source.fields(), source
            if source.obj["kind"] == "OCIRepository":
                url, _, name = template.required("url").rstrip("/").rpartition("/")
                ref = template.map("ref")
                version = ref.text("semver") or ref.text("tag").partition("@")[0]
                self.space.warn_unread(ref, "tag")
                return remote_chart(self.space, url, name, version, release.origin), []
        name, version = template.required("chart"), template.text("version")
        reference = template.map("sourceRef")
        self._check_source(reference, user)
        if reference.text("kind") in {"", "HelmRepository"}:
            source = self._find(reference, user, "HelmRepository")
            url = source.fields().text("url") if source else ""
            root = chart = remote_chart(self.space, url, name, version, release.origin)
        else:
            root, chart = self._in_source(reference, user, name)
            if not is_chart(chart):
                raise InvalidScenario(f"{spec.owner}: there is no chart at {chart}")
        files = [inside(root, root / file) for file in template.texts("valuesFiles")]
        if files and chart / "values.yaml" not in files:
            text = f"values.yaml was used, though valuesFiles of {release} omits it"
            self.space.warnings.append(
                Notice("ignored-input", text, input="valuesFiles", of=release)
            )
        optional = template.get("ignoreMissingValuesFiles", bool)
        return chart, [
            v for f in files for v in values_files(chart, f, spec, may_be_missing=optional)
        ]

    def _add_values(
        self, release: Manifest, spec: Fields, values: list[Path | Object]
    ) -> list[str]:
        """Add ``valuesFrom`` and ``values``; return the settings for those with a ``targetPath``.

        Source: fluxcd/pkg chartutil/values.go, ``ChartValuesFromReferences``.
        """
        targets: dict[str, tuple[str, bool]] = {}  # the text, and whether it must stay a string
        for reference in spec.maps("valuesFrom"):
            key, target = reference.text("valuesKey") or "values.yaml", reference.text("targetPath")
            subject = f"the key {key} of {reference.text('kind')} {reference.text('name')}"
            data, is_literal = self._data(reference, release), reference.get("literal", bool)
            text = (data or {}).get(key)
            if data is not None and (text is None or is_encrypted(text)):
                state = "missing" if text is None else "encrypted"
                message = f"{release} takes values from {subject}, which is {state}"
                source = f"{reference.text('name')}/{key}"
                self.space.warnings.append(
                    Notice("values-not-read", message, object=release, source=source)
                )
            if target in spec.get("values", dict):
                continue  # Flux merges these last, and a target changes only their nested maps
            may_be_external = data is None and reference.text("kind") == "Secret"
            if text is None and reference.get("optional", bool) and not may_be_external:
                continue
            if text is None or text.startswith("ENC["):
                targets |= {target: (placeholder(target), False)} if target else {}
            elif not target:
                values.append(later := parse_map(text, subject))
                targets = {t: v for t, v in targets.items() if not has_value(later, t)}
            elif not is_literal and text[:1] == text[-1:] in {"'", '"'}:
                targets[target] = text[1:-1], True
            else:
                targets[target] = text, is_literal
        values.append(spec.get("values", dict))
        settings = [f"{t}={text}" for t, (text, is_string) in targets.items() if not is_string]
        for target, (text, is_string) in targets.items():
            if is_string:
                self.space.set_string(target, text, values, settings)
        return settings


def _is_misspelling(name: str, other: str) -> bool:
    """Return whether names differ by a slip; another word or number is more probably intended."""
    words, other_words = (re.findall(r"[a-z]+|\d", text.lower()) for text in (name, other))
    if len(words) != len(other_words):
        return "".join(words) == "".join(other_words)
    return SequenceMatcher(None, name, other).ratio() >= _SIMILARITY_MIN and all(
        SequenceMatcher(None, *pair).ratio() >= _WORD_SIMILARITY_MIN
        for pair in zip(words, other_words, strict=True)
    )


def _patches(spec: Fields) -> Object:
    """Return the patches and images in the form of a kustomization, with those of beta APIs."""
    patches = [*spec.get("patches", list)]
    patches += [{"patch": yaml_text(patch)} for patch in spec.get("patchesStrategicMerge", list)]
    for old in spec.maps("patchesJson6902"):
        patches.append(
            {"patch": yaml_text(old.get("patch", list)), "target": old.get("target", dict)}
        )
    keys = ("name", "newName", "newTag", "digest")
    images = [{key: image.text(key) for key in keys} for image in spec.maps("images")]
    return {"patches": patches, "images": images}


def _with_metadata(manifests: list[Manifest], spec: Fields, **more: Object) -> list[Manifest]:
    """Add ``commonMetadata`` and more to objects, but not to their templates or selectors."""
    for part in ("labels", "annotations"):
        if pairs := spec.map("commonMetadata").get(part, dict) | more.get(part, {}):
            manifests = [manifest.with_metadata(part, pairs) for manifest in manifests]
    return manifests
