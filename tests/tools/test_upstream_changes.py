"""Citations of upstream's files, and the list of their changes between two releases."""

import shutil
import subprocess

import pytest

from tools.upstream_changes import (
    Repository,
    citations_in,
    cited_by_modules,
    declarations_in,
    open_changes,
)

OLD = """package cache

// Run runs.
func (r *Reflector) Run() { r.list() }

func same() {}

func gone() {}
"""
NEW = """package cache

// Run has another comment.
func (r *Reflector) Run() { r.watch() }

// A new comment.
func same() {}

type Fresh struct{}
"""


def without_folders(source):
    """Return the files that a module cites, if it names the folder of none."""
    paths = citations_in(source).paths
    return [] if any("/" in path for path in paths) else [p for p in paths if p.endswith(".go")]


def test_a_citation_may_name_alternatives_neighbours_and_functions():
    cited = citations_in(
        '"""Source: kubernetes pkg/a/{one,two}.go (syncPod), three.go;\n``pkg/b``.\n\nNot/this."""'
    )

    assert cited.paths == ["pkg/a/one.go", "pkg/a/two.go", "pkg/a/three.go", "pkg/b"]
    assert cited.names == {"syncPod"}


@pytest.mark.slow
def test_every_module_names_the_folder_of_the_files_that_it_cites():
    assert without_folders('"""Source: ``types.go`` of Kubernetes."""') == ["types.go"]
    for module, cited in cited_by_modules().items():
        assert without_folders(f"Source: {' '.join(cited.paths)}") == [], module


def test_methods_are_named_with_their_type():
    assert list(declarations_in(OLD)) == ["Reflector.Run", "same", "gone"]


@pytest.mark.skipif(shutil.which("git") is None, reason="apt-get install git")
def test_changes_of_cited_files_are_listed_until_they_are_reviewed(tmp_path):
    def git(*words):
        identity = ("-c", "user.name=test", "-c", "user.email=test@example.com")
        subprocess.run(["git", "-C", tmp_path, *identity, *words], check=True, capture_output=True)

    git("init")
    (tmp_path / "go.mod").write_text("module k8s.io/client-go\n")
    (tmp_path / "cache").mkdir()
    for tag, source in (("v0.36.2", OLD), ("v0.37.0", NEW)):
        for name in ("reflector.go", "uncited.go"):
            (tmp_path / "cache" / name).write_text(source)
        git("add", ".")
        git("commit", "-m", tag)
        git("tag", tag)
    repositories = [Repository(tmp_path, "1.36.2", "1.37.0")]
    modules = {"reflector.py": citations_in("Source: client-go ``cache/reflector.go``.")}

    ((followers, changes),) = open_changes(repositories, modules, "")

    assert followers == ["reflector.py"]
    assert [(change.how, change.name) for change in changes] == [
        ("changed", "Reflector.Run"),
        ("removed", "gone"),
        ("added", "Fresh"),
    ]
    by_revisions = [Repository(tmp_path, "HEAD~1", "HEAD")]
    assert list(open_changes(by_revisions, modules, "")) == [(followers, changes)]
    reviewed = "\n".join(f"{change.key} a note" for change in changes[1:])
    assert list(open_changes(repositories, modules, reviewed)) == [(followers, changes[:1])]
