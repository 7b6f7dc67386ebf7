"""Finds the manifests in a folder as people keep it, among the files of editors and other tools.

A file is judged by what it is meant to be, not by whether it is valid: a manifest with a mistake
counts as one, so that its reader reports the mistake.
"""

import os
import re
import warnings
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any, Final

import attrs

from kactors.api.manifests import MANIFEST_SUFFIXES
from kactors.api.other_tools import other_tool_advice
from kactors.api.registry import REGISTRY
from kactors.console.plain_text import listed
from kactors.errors import UntestedWarning
from kactors.evidence.notice import Notice
from kactors.wire.documents import BYTES_MAX, MalformedDocument, decoded, read_documents

NAMED_MAX: Final = 5
"""The number of skipped paths that a message names."""

_FOREIGN_FOLDERS: Final = ("node_modules", "__MACOSX", "site-packages")
_OBJECT_KEYS: Final = frozenset({"apiVersion", "kind", "metadata", "spec", "items"})
#: Settings that look like objects, but that no API server stores.
_TOOL_VERSION: Final = re.compile(
    r"skaffold/|(?:[\w.]+\.config\.k8s\.io|(?:kubeadm|audit)\.k8s\.io|kind\.(?:x-|sigs\.)k8s\.io"
    r"|(?:scaffolder\.)?backstage\.io|(?:k3d|eksctl|garden)\.io|(?:tilt|ctlptl|kpt|kactors)\.dev)/"
)
_VERSION: Final = re.compile(r"""apiVersion["']?: *["']?([\w./-]+)""")
_TOP_KEY: Final = re.compile(r"^(apiVersion|kind|metadata):", re.MULTILINE)
#: In a text that cannot be parsed: the keys near the margin, and those in braces.
_LIKELY_KEY: Final = re.compile(
    r"""(?:^[ \t]{0,4}|[{,"'] ?)(apiVersion|kind|metadata|spec)\b["']?[ \t]*:""", re.MULTILINE
)
#: The warning for each sort of file that is not read; the braces stand for the paths.
_NOT_READ: Final = {
    "other": (
        "not read, as they are not manifests: {}. A manifest needs apiVersion and kind; if these "
        "are other files, no action is needed"
    ),
    "package": "not read, as they are charts or kustomizations: {}. To read one, give its path",
    "hidden": "not read, as they are hidden or dependencies: {}. To read one, give its path",
    "unreadable": "not read, as they cannot be opened as files: {}. Check permissions and links",
}
#: The warnings that were shown, as the module `warnings` notes them.
_WARNED: Final[dict[Any, Any]] = {}


@attrs.define
class FolderContents:
    """The YAML and JSON files of a folder, in the order of their names.

    Attributes:
        manifests: the files that are meant as manifests.
        packages: the charts and kustomizations, whose files are not listed.
        others: the files that are something else.
        hidden: the files and folders for which `is_hidden` is true.
        unreadable: broken links, pipes, and folders that may not be opened.
    """

    manifests: list[Path] = attrs.field(factory=list)
    packages: list[Path] = attrs.field(factory=list)
    others: list[Path] = attrs.field(factory=list)
    hidden: list[Path] = attrs.field(factory=list)
    unreadable: list[Path] = attrs.field(factory=list)

    @property
    def ignored(self) -> tuple[Notice, ...]:
        """A notice for each reason for which files are not read."""
        warnings = []
        for kind, paths in (
            ("other", self.others),
            ("package", self.packages),
            ("hidden", self.hidden),
            ("unreadable", self.unreadable),
        ):
            text = _NOT_READ[kind].format(listed(paths, NAMED_MAX))
            if paths and kind == "package":
                names = " ".join(sorted(path.name for path in paths))
                warnings.append(Notice("package-not-read", text, names=names))
            elif paths:
                case = "" if kind == "unreadable" else "unrelated"
                warnings.append(Notice("files-not-read", text, case=case, kind=kind))
        hints = [
            Notice("files-not-read", f"{file}: {advice}", case="unrelated", kind="other-tool")
            for file in self.others
            if (advice := other_tool_advice(file))
        ]
        return (*warnings, *hints[:NAMED_MAX])


def folder_contents(
    folder: Path, *, recursive: bool = True, is_package: Callable[[Path], bool] = lambda _: False
) -> FolderContents:
    """Sort the YAML and JSON files of a folder into manifests and others.

    Args:
        recursive: whether to look into the folders inside it.
        is_package: tells the folders that another program has to render.

    Raises:
        OSError: the folder cannot be read.
    """
    contents = FolderContents()
    visited = {folder.resolve(), *folder.resolve().parents}  # links may lead in circles
    waiting = sorted(folder.iterdir(), reverse=True)
    while waiting:
        entry = waiting.pop()
        if not os.path.isdir(entry):  # noqa: PTH112 - Path's raises for a forbidden link
            if not _has_suffix(entry.name):
                continue
            if is_hidden(entry):
                contents.hidden.append(entry)
            elif not os.path.isfile(entry):  # noqa: PTH113 - as above
                contents.unreadable.append(entry)
            else:
                (contents.manifests if is_manifest(entry) else contents.others).append(entry)
        elif not recursive or entry.name == ".git" or entry.resolve() in visited:
            continue
        elif is_hidden(entry):
            if any(_has_suffix(name) for _, _, names in os.walk(entry) for name in names):
                contents.hidden.append(entry)
        elif not os.access(entry, os.R_OK | os.X_OK):
            contents.unreadable.append(entry)
        elif is_package(entry):
            contents.packages.append(entry)
        else:
            visited.add(entry.resolve())
            waiting += sorted(entry.iterdir(), reverse=True)
    return contents


def warn_ignored(folder: Path, sentences: Iterable[str]) -> None:
    """Warn of the parts of a folder that were not read, for callers that have no report."""
    for sentence in sentences:
        # Under pytest, only this category reaches the verdict.
        is_serious = isinstance(sentence, Notice) and sentence.kind != "warning"
        category = UntestedWarning if is_serious else UserWarning
        # The warning is about the folder, and not about a line of code.
        warnings.warn_explicit(sentence, category, str(folder), 0, registry=_WARNED)


def is_hidden(path: Path) -> bool:
    """Return whether a path is hidden, an editor's lock file, or a folder of dependencies."""
    return path.name.startswith((".", "~$")) or path.name in _FOREIGN_FOLDERS


def _has_suffix(name: str) -> bool:
    return name.lower().endswith(MANIFEST_SUFFIXES)


def is_manifest(file: Path) -> bool:
    """Return whether a file is meant as a manifest, even if it is malformed or unreadable."""
    try:
        with file.open("rb") as stream:
            data = stream.read(BYTES_MAX + 1)
    except OSError:
        return True
    text = decoded(data, lenient=True)
    versions = _VERSION.findall(text)
    if versions and all(map(_TOOL_VERSION.match, versions)):
        return False
    # Parsing takes seconds for a large CRD or a file of data, so clear cases are not parsed.
    if len(set(_TOP_KEY.findall(text))) == len(("apiVersion", "kind", "metadata")):
        return not _TOOL_VERSION.match("".join(versions[:1])) or _has_object(text)
    return any(key in text for key in ("apiVersion", "kind", "metadata")) and _has_object(text)


def _has_object(text: str) -> bool:
    try:
        return any(_is_object(document.value) for document in read_documents(text, repeated=[]))
    except MalformedDocument:
        keys = set(_LIKELY_KEY.findall(text))
        return "apiVersion" in keys or len(keys) > 1


def _is_object(value: Any) -> bool:
    """Return whether a document is meant as an object; one of its keys may be misspelled."""
    if not isinstance(value, dict) or _TOOL_VERSION.match(str(value.get("apiVersion"))):
        return False
    keys = value.keys() & _OBJECT_KEYS
    if keys == {"apiVersion", "kind"}:  # as in a kubeconfig, and the settings of many programs
        return any(resource.kind == value["kind"] for resource in REGISTRY)
    return len(keys) > 1 and keys != {"metadata", "items"}
