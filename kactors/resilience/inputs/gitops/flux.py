"""Builds Flux's Kustomizations and renders its HelmReleases."""

import re
from collections.abc import Collection
from functools import partial
from hashlib import sha256
from pathlib import Path
from typing import Final

from kactors.api.manifest_folders import folder_contents
from kactors.api.objects import Object
from kactors.console.plain_text import listed
from kactors.evidence.notice import Notice
from kactors.resilience.inputs.gitops import kustomize
from kactors.resilience.inputs.gitops.chart_sources import (
    inside,
    prepared,
    remote_chart,
    values_files,
    with_build_metadata,
)
from kactors.resilience.inputs.gitops.fields import Fields, Manifest, parse_map
from kactors.resilience.inputs.gitops.flux_references import FluxReferences
from kactors.resilience.inputs.gitops.variables import Variables, is_encrypted, placeholder
from kactors.resilience.inputs.gitops.workspace import Rendering, has_value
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
_MISSING_KEY: Final = "missing; add it, or correct valuesKey"
_ENCRYPTED_KEY: Final = (
    "encrypted; move those that are no secrets into its `values`, and give each other one a "
    "targetPath"
)
_RELEASE_NAME_MAX: Final = 53
#: Stands for the first twelve digits of a digest or a commit.
_REVISION: Final = "0123456789ab"
_VARIABLE_NAME: Final = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")


class Flux(FluxReferences):
    """Flux's controllers, with the repository in place of a cluster."""

    def build(
        self, kustomization: Manifest, scope: Collection[Path] | None = None
    ) -> list[Manifest]:
        """Return the objects of a Kustomization, or those that come from some paths.

        Source: fluxcd/pkg kustomize/kustomize_generator.go, ``WriteFile``.
        """
        spec = self._admitted(kustomization).fields()
        folder, self.space.application = self.folder_of(kustomization, spec), None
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
                message = (
                    f"Flux may fail on files that are no manifests: {files}; move them, or list "
                    "the manifests in a kustomization.yaml"
                )
                self.space.warnings.append(Notice("files-not-read", message, kind="flux"))
        manifests = kustomize.build(self.space, folder, overrides, scope).manifests
        policies = {FLUX_FORCE: "enabled"} if spec.get("force", bool) else {}
        policies |= {} if spec.get("prune", bool) else {FLUX_PRUNE: "disabled"}
        manifests = _with_metadata(manifests, spec, annotations=policies)
        if scope:  # remote resources have the folder as their origin
            manifests = [m for m in manifests if m.origin.file in scope or m.origin.file == folder]
        self.space.deployer, self.built[:0] = Deployer.FLUX, manifests
        if not self.is_surveying:
            self._check_source(spec.map("sourceRef"), kustomization)
            self._check_dependencies(kustomization)
        variables = self._variables(kustomization, spec.map("postBuild"))
        is_always = spec.map("postBuild").text("substituteStrategy") == "Always"
        self.space.warn_unread(spec, _HARMLESS)
        if variables.values or not variables.is_complete or is_always:
            return self.substituted(manifests, variables)
        return manifests

    def has_variables(self, kustomization: Manifest) -> bool:
        """Return whether all objects from which a Kustomization takes variables are at hand."""
        references = kustomization.fields().map("postBuild").maps("substituteFrom")
        return all(self._find(reference, kustomization) for reference in references)

    def _variables(self, kustomization: Manifest, post_build: Fields) -> Variables:
        """Source: fluxcd/pkg kustomize/kustomize_varsub.go, ``varSubstitution``."""
        variables, inline = Variables(), post_build.map("substitute")
        data_of = partial(self._data, user=kustomization, has_placeholders=True)
        holders = [
            (reference.text("kind"), reference.text("name"), data_of(reference))
            for reference in post_build.maps("substituteFrom")
        ]
        holders.append(("postBuild", "substitute", {key: inline.text(key) for key in inline.data}))
        for kind, holder, data in holders:
            variables.is_complete &= data is not None
            for name, text in (data or {}).items():
                if not _VARIABLE_NAME.fullmatch(str(name)):
                    raise InvalidScenario(
                        f"{post_build.owner}: Flux refuses the variable {name} of {kind} {holder}, "
                        "even if it is unused: give it a name of letters, digits and underscores"
                    )
                # Even a readable Secret is not used, as its values would show in reports.
                is_secret = kind == "Secret" or is_encrypted(text)
                variables.values[name] = None if is_secret else text.replace("\n", "")
        return variables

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
        release = self._admitted(release)
        space, spec = self.space, release.fields()
        self._check_dependencies(release)
        target = spec.text("targetNamespace")
        name = spec.text("releaseName") or "-".join(filter(None, (target, release.name)))
        if len(name) > _RELEASE_NAME_MAX:
            name = f"{name[:40]}-{sha256(name.encode()).hexdigest()[:12]}"
        namespace = target or release.namespace or space.options.namespace or "default"
        chart, values, metadata = self._chart_of(release, spec)
        settings = self._add_values(release, spec, values)
        crds = spec.map("upgrade").text("crds") or "Skip"
        options = ChartOptions(
            release=name, namespace=namespace, settings=settings, upgrade_crds=crds
        )
        space.deployer = Deployer.FLUX
        chart = prepared(space, chart)
        chart = with_build_metadata(space, chart, metadata) if metadata else chart
        rendering = space.render(chart, values, options)
        if metadata and any(f"+{metadata}" in str(m.obj) for m in rendering.manifests):
            text = (
                "Flux appends a digest, a commit or a generation to the chart version of "
                f"{release}, and the chart uses it: +{metadata} stood in for that; check that the "
                "chart works with the real suffix"
            )
            space.warnings.append(
                Notice("source-replaced", text, case="assumed", source=f"version of {release}")
            )
        for renderer in spec.maps("postRenderers"):
            patches = Fields(_patches(renderer.map("kustomize")), f"postRenderers of {release}")
            rendering = kustomize.post_rendered(space, rendering, patches)
        origin = {HELM_RELEASE: release.name}
        rendering = rendering.then(lambda manifests: _with_metadata(manifests, spec, labels=origin))
        for action in ("install", "rollback"):
            spec.map(action)  # so that the warning names the fields inside
        space.warn_unread(spec, _HARMLESS)
        return rendering.in_namespace(namespace)

    def _chart_of(self, release: Manifest, spec: Fields) -> tuple[Path, list[Path | Object], str]:
        """Return a HelmRelease's chart, its ``valuesFiles``, and what Flux adds to its version.

        Source: helm-controller ``mutateChartWithSourceRevision``; source-controller
        internal/controller/helmchart_controller.go, ``VersionMetadata``.
        """
        template, user = spec.map("chart").map("spec"), release
        if (reference := spec.map("chartRef")).data:
            source = self._source(reference, release)
            if source is None or (self.cluster and not self._find(reference, release)):
                self._refuse_slip(reference, release, kind := reference.text("kind"))
                raise InvalidScenario(
                    f"{spec.owner} refers to {self._absence(reference, release, kind)}: add its "
                    "manifest to the cluster, or to the HelmRelease's folder and kustomization"
                )
            self._check_source(reference, release)
            template, user = source.fields(), source
            if source.obj["kind"] == "OCIRepository":
                url, _, name = template.required("url").rstrip("/").rpartition("/")
                ref = template.map("ref")
                version = ref.text("semver") or ref.text("tag").partition("@")[0]
                self.space.warn_unread(ref, "tag")
                chart = remote_chart(self.space, url, name, version, release.origin)
                return chart, [], _REVISION if self._tracks_digests() else ""
        name, version = template.required("chart"), template.text("version")
        reference = template.map("sourceRef")
        self._check_source(reference, user)
        metadata = []
        if reference.text("kind") in {"", "HelmRepository"}:
            source = self._source(reference, user, "HelmRepository")
            url = source.fields().text("url") if source else ""
            root = chart = remote_chart(self.space, url, name, version, release.origin)
        else:
            root, chart = self._in_source(reference, user, name)
            if not is_chart(chart):
                raise InvalidScenario(
                    f"{spec.owner}: there is no chart at {chart}: correct the path"
                )
            if template.text("reconcileStrategy") == "Revision":
                metadata.append(_REVISION)
        files = [inside(root, root / file) for file in template.texts("valuesFiles")]
        if files and chart / "values.yaml" not in files:
            text = (
                f"values.yaml was used, though valuesFiles of {release} omits it: list it there "
                "first"
            )
            self.space.warnings.append(
                Notice("ignored-input", text, input="valuesFiles", of=release)
            )
        optional = template.get("ignoreMissingValuesFiles", bool)
        values = [v for f in files for v in values_files(chart, f, spec, may_be_missing=optional)]
        if files:
            metadata.append("1")  # the first generation
        return chart, values, ".".join(metadata)

    def _tracks_digests(self) -> bool:
        """Return whether helm-controller lacks the flag, which may be in a patch or in values."""
        texts = self.space.repository.texts.values()
        return not any("DisableChartDigestTracking=true" in text for text in texts)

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
            data = self._data(reference, release, has_placeholders=bool(target))
            is_literal, is_optional = (reference.get(key, bool) for key in ("literal", "optional"))
            text = (data or {}).get(key)
            is_required = reference.text("kind") == "ConfigMap" and not is_optional
            if data is not None and text is None and is_required:  # an operator may fill a Secret
                raise InvalidScenario(
                    f"{spec.owner} takes values from {subject}, which has "
                    f"{listed(data) or 'no keys'}: correct valuesKey, or set optional"
                )
            if data is not None and (text is None or is_encrypted(text)):
                state = _MISSING_KEY if text is None else _ENCRYPTED_KEY
                case = "assumed" if (is_optional if text is None else target) else ""
                message = f"{release} takes values from {subject}, which is {state}"
                source = f"{reference.text('name')}/{key}"
                self.space.warnings.append(
                    Notice("values-not-read", message, case=case, object=release, source=source)
                )
            if target in spec.get("values", dict):
                continue  # Flux merges these last, and a target changes only their nested maps
            may_be_external = data is None and reference.text("kind") == "Secret"
            if text is None and is_optional and not may_be_external:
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
