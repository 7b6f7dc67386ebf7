"""Finds the objects that Flux's Kustomizations and HelmReleases refer to.

These are sources (such as a GitRepository), ConfigMaps and Secrets with values, and the entries of
``dependsOn``. Flux would read them from its cluster, whereas kactors has only the Git repository.
A missing object causes a notice, or an error if its name is plainly a misspelling of another.
"""

import re
from base64 import b64decode
from contextlib import suppress
from difflib import SequenceMatcher
from pathlib import Path
from typing import Final

import attrs

from kactors.console.plain_text import listed
from kactors.evidence.notice import Notice
from kactors.resilience.inputs.gitops import kustomize
from kactors.resilience.inputs.gitops.chart_sources import git_path, inside
from kactors.resilience.inputs.gitops.fields import Fields, Manifest
from kactors.resilience.inputs.gitops.repository import shortened
from kactors.resilience.inputs.gitops.schemas import admitted
from kactors.resilience.inputs.gitops.variables import is_encrypted
from kactors.resilience.inputs.gitops.workspace import Workspace
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.kustomizations import is_kustomization
lazy from kactors.resilience.inputs.gitops.clusters import Cluster

#: The source that the installation of Flux creates for the repository.
BOOTSTRAP_SOURCE: Final = "flux-system"
_HASH_SUFFIX: Final = re.compile(r"-[24-9bcdfghkmt]{10}$")
#: The least similarity of a misspelt name, which is about one wrong letter in seven.
_SIMILARITY_MIN: Final = 0.85
_WORD_SIMILARITY_MIN: Final = 0.75


@attrs.define(eq=False, slots=False)
class FluxReferences:
    """Resolves the references of Flux's objects, with the repository in place of a cluster.

    In its methods, ``user`` is the object that has the reference.

    Attributes:
        space: the repository, with the warnings about it.
        cluster: the cluster that deploys the application; None if none is known to.
        built: the objects of the application so far, the latest first.
        is_surveying: whether it builds only for the objects that others may refer to.
    """

    space: Workspace
    cluster: "Cluster | None" = None
    built: list[Manifest] = attrs.field(factory=list)
    is_surveying: bool = False

    def _admitted(self, manifest: Manifest) -> Manifest:
        if self.is_surveying:
            return manifest
        return admitted(self.space, manifest, self.cluster.built if self.cluster else ())

    def _at_hand(self, kind: str, name: str, namespace: str, user: Manifest) -> list[Manifest]:
        """Return the objects of a kind that a reference can reach, at least those with a name."""
        if self.cluster is None:  # a kustomization says by itself which files belong together
            folder = user.origin.file.parent
            files = [] if is_kustomization(folder) else self.space.repository.manifests(kind, name)
            others = [m for m in files if m.origin.file.parent == folder]
        elif self.is_surveying and kind not in {"ConfigMap", "Secret"}:
            others = self.cluster.built  # other sources only say where a folder is
        else:
            others = self.cluster.objects_named(kind, name)
        own = [m for m in self.built if m.obj["kind"] == kind]
        replaced = {(m.namespace, m.name) for m in own}
        others = [m for m in others if m.obj["kind"] == kind]
        others = [m for m in others if (m.namespace, m.name) not in replaced]
        return [m for m in (*own, *others) if not namespace or m.namespace in {"", namespace}]

    def _find(self, reference: Fields, user: Manifest, kind: str = "") -> Manifest | None:
        """Return the object of a reference."""
        kind, name = reference.text("kind") or kind, reference.required("name")
        namespace = reference.text("namespace") or user.namespace
        for own in self.built:  # which saves the builds of other folders
            is_near = not namespace or own.namespace in {"", namespace}
            if (own.obj["kind"], own.name) == (kind, name) and is_near:
                return own
        matches = [m for m in self._at_hand(kind, name, namespace, user) if m.name == name]
        if not matches:
            return None
        best, parts = matches[0], ("data", "stringData", "spec")
        if any(m.obj.get(part) != best.obj.get(part) for m in matches for part in parts):
            text = (
                f"of several versions of {best}, that in {best.origin.file} was used; give a "
                "cluster's folder to choose another"
            )
            self.space.warnings.append(Notice("ambiguous-source", text, object=best))
        return best

    def _source(self, reference: Fields, user: Manifest, kind: str = "") -> Manifest | None:
        """Return a source, or else a file's version of it, which still says where a chart is."""
        source = self._find(reference, user, kind)
        if source is None and not self.is_surveying:
            name, namespace = reference.text("name"), reference.text("namespace") or user.namespace
            candidates = (
                other
                for other in self.space.repository.manifests(reference.text("kind") or kind, name)
                if other.name == name and (not namespace or other.namespace in {"", namespace})
            )
            source = next((m for m in candidates if not kustomize.is_omitted(m.origin.file)), None)
        return source and self._admitted(source)

    def _absence(self, reference: Fields, user: Manifest, kind: str) -> str:
        """Return a clause that names a missing object, and says where it was expected."""
        name, namespace = reference.text("name"), reference.text("namespace") or user.namespace
        text = f"{kind} {name}"
        place = f" in the namespace {namespace}" if namespace else ""
        files = [
            m.origin.file for m in self.space.repository.manifests(kind, name) if m.name == name
        ]
        if not files:
            return f"{text}, which the repository lacks{place}"
        if self.cluster is None:
            return (
                f"{text}, which is only in {listed(files)}, and no cluster's entry point "
                f"leads to {user.origin.file}"
            )
        text += f", which the cluster at {self.cluster.entry} does not build{place}"
        text += f", though it is in {listed(files)}"
        return "; ".join((text, *self.cluster.gaps[:1]))

    def _refuse_slip(self, reference: Fields, user: Manifest, kind: str) -> None:
        """Refuse a reference to a missing object if it plainly means another one."""
        name, repository = reference.text("name"), self.space.repository
        namespace = reference.text("namespace") or user.namespace
        # A name that occurs again may be that of an object which an operator creates.
        is_lone = repository.count(name) == 1
        candidates = self._at_hand(kind, "" if is_lone else name, namespace, user)
        others = {m.name: m for m in candidates if m.name != name}
        matches = [other for other in others if _HASH_SUFFIX.sub("", other) == name]
        remedy = "set disableNameSuffixHash, or add a nameReference to kustomize's configurations"
        if not matches and is_lone:
            remedy = "correct the name, or add the object's manifest"
            matches = [other for other in others if _is_misspelling(name, other)]
            if kind in {"ConfigMap", "Secret"}:  # values that have a user already are not meant
                matches = [other for other in matches if repository.count(other) == 1]
        if matches:
            raise InvalidScenario(
                f"{reference.owner} refers to {kind} {name}, but {others[matches[0]].origin.file} "
                f"has {matches[0]}: {remedy}"
            )

    def _check_dependencies(self, user: Manifest) -> None:
        """Report missing objects and cycles in ``dependsOn``, for which Flux waits forever."""
        for reference in user.fields().maps("dependsOn") if self.cluster else ():
            self._check_source(reference, user, user.obj["kind"])
        if self.cluster and (last := self.cluster.end_of_cycle(user)):
            text = (
                f"{user} depends on itself, through {last}: remove one of these entries of "
                "dependsOn"
            )
            self.space.warnings.append(Notice("dependency-cycle", text, object=user))

    def _check_source(
        self, reference: Fields, user: Manifest, kind: str = "HelmRepository"
    ) -> None:
        """Report a missing object, other than those which the installation of Flux creates."""
        kind, name = reference.text("kind") or kind, reference.required("name")
        is_generated = name == BOOTSTRAP_SOURCE or kind == "ExternalArtifact"
        self.space.referrers += [user] if self.cluster else []
        if not is_generated and not self._find(reference, user, kind):
            self._refuse_slip(reference, user, kind)
            text = (
                f"{user} refers to {self._absence(reference, user, kind)}; add it, or correct the "
                "reference"
            )
            case = "" if self.cluster and self.cluster.is_whole else "assumed"
            self.space.warnings.append(
                Notice("source-not-found", text, case=case, object=user, source=f"{kind} {name}")
            )

    def _in_source(self, reference: Fields, user: Manifest, path: str) -> tuple[Path, Path]:
        """Return the root of a source and a path in it; one that is not defined is this one."""
        source = self._source(reference, user)
        spec = source.fields() if source else Fields({}, "")
        if reference.text("kind") == "ExternalArtifact":
            path = self._before_copying(reference.text("name"), user, Path(path.lstrip("/")))
        if reference.text("kind") != "GitRepository":
            # An artifact may be made of any folder, as by `flux push artifact --path`.
            top = self.space.repository.root
            for root in reversed(user.origin.file.resolve().parents):
                if root.is_relative_to(top) and (folder := root / path.lstrip("/")).exists():
                    if root == top:
                        break
                    text = (
                        f"{shortened(root)} was taken for the artifact {reference.text('name')}; "
                        "check that the artifact is built from this folder"
                    )
                    self.space.warnings.append(
                        Notice(
                            "source-replaced", text, case="assumed", source=reference.text("name")
                        )
                    )
                    return root, inside(root, folder)
        ref = spec.map("ref")
        revisions = map(ref.text, ("commit", "name", "semver", "tag", "branch"))
        revision = next(filter(None, revisions), "").removeprefix("refs/heads/")
        # Artifacts and buckets are made of the working tree, whatever their tags are called.
        is_branch = reference.text("kind") != "GitRepository" or revision == ref.text("branch")
        is_branch |= ref.text("name").startswith("refs/heads/")
        url = spec.text("url")
        return git_path(self.space, url, revision, path, user.origin, is_branch=is_branch)

    def _before_copying(self, artifact: str, user: Manifest, path: Path) -> str:
        """Return the place from which an ArtifactGenerator copies a path."""
        for generator in self._at_hand("ArtifactGenerator", "", "", user):
            for entry in generator.fields().maps("artifacts"):
                for rule in entry.maps("copy") if entry.text("name") == artifact else ():
                    old, new = (rule.text(k).partition("/")[2].rstrip("*") for k in ("from", "to"))
                    if path.is_relative_to(new):
                        return str(old / path.relative_to(new))
        return str(path)

    def folder_of(self, kustomization: Manifest, spec: Fields | None = None) -> Path:
        """Return the folder that a Kustomization builds."""
        spec = spec or kustomization.fields()
        _, folder = self._in_source(spec.map("sourceRef"), kustomization, spec.text("path"))
        if not folder.is_dir():
            text = f"{spec.owner}: there is no folder {folder}"
            if "${" in str(folder):
                text += f". Give the cluster's folder, with --release {kustomization.name}"
            raise InvalidScenario(text)
        return folder

    def _data(
        self, reference: Fields, user: Manifest, *, has_placeholders: bool
    ) -> dict[str, str] | None:
        """Return the data of a ConfigMap or a Secret; None if the repository lacks it.

        Args:
            has_placeholders: whether the places of its values are known, and get placeholders.
        """
        if (holder := self._find(reference, user)) is None:
            kind, is_optional = reference.text("kind"), reference.get("optional", bool)
            if not is_optional and not self.is_surveying:
                self._refuse_slip(reference, user, kind)
            # Secrets are often kept out of Git, and not even those in it are used as variables.
            case = "assumed" if is_optional or (kind == "Secret" and has_placeholders) else ""
            name, absence = f"{kind} {reference.text('name')}", self._absence(reference, user, kind)
            message = f"{user} takes values from {absence}; add its manifest to have them checked"
            self.space.warnings.append(
                Notice("values-not-read", message, case=case, object=user, source=name)
            )
            return None
        self.space.redactor.add(holder.obj)
        data, plain = holder.fields("data"), holder.fields("stringData")
        texts = {key: data.text(key) for key in data.data}
        for key, text in texts.items():
            if holder.obj["kind"] == "Secret" and not is_encrypted(text):
                with suppress(ValueError):
                    texts[key] = b64decode(text).decode()
        return texts | {key: plain.text(key) for key in plain.data}


def _is_misspelling(name: str, other: str) -> bool:
    """Return whether names differ by a slip; another word or number is more probably intended."""
    words, other_words = (re.findall(r"[a-z]+|\d", text.lower()) for text in (name, other))
    if len(words) != len(other_words):
        return "".join(words) == "".join(other_words)
    return SequenceMatcher(None, name, other).ratio() >= _SIMILARITY_MIN and all(
        SequenceMatcher(None, *pair).ratio() >= _WORD_SIMILARITY_MIN
        for pair in zip(words, other_words, strict=True)
    )
