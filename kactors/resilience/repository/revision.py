"""The files of a repository as they are, and as they were at a Git revision."""

import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import chdir, contextmanager, suppress
from hashlib import sha256
from pathlib import Path
from typing import Final

import attrs

from kactors.api.manifest_folders import is_hidden
from kactors.console.terminal_text import say
from kactors.errors import KactorsError
from kactors.resilience.inputs.gitops.repository import Repository
from kactors.resilience.repository.input_files import dependencies_in
from kactors.scenario.errors import InvalidScenario

#: With these, Git starts no hook and no daemon, and writes the whole tree and nothing else.
_SETTINGS: Final = (
    f"core.hooksPath={os.devnull}",
    "core.fsmonitor=false",
    "core.splitIndex=false",
    "core.sparseCheckout=false",
    "index.sparse=false",
    "submodule.recurse=false",
)
#: In a hook of Git, these would lead each command to the repository of the commit.
_OF_HOOKS: Final = ("GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE", "GIT_PREFIX")
_LINK, _SUBMODULE = "120000", "160000"
_LFS_POINTER: Final = re.compile(rb"version https://git-lfs\S+\noid sha256:([0-9a-f]{64})\n")
_LFS_POINTER_MAX: Final = 1024


class GitFailed(KactorsError):
    """Git is missing, or lacks a revision."""


@attrs.frozen
class Tree:
    """A version of a repository, in which each file has the same relative path as in the others.

    Attributes:
        top: its absolute folder.
        title: its name in messages, such as the revision.
    """

    top: Path
    title: str = ""

    @contextmanager
    def entered(self) -> Iterator[None]:
        """Work in the tree, so that results and errors name no temporary folder."""
        with chdir(self.top):
            try:
                yield
            except InvalidScenario as problem:
                problem.args = (str(problem).replace(f"{self.top}{os.sep}", ""),)
                raise


def _git(folder: Path, *arguments: str, **variables: str) -> str:
    environment = {name: text for name, text in os.environ.items() if name not in _OF_HOOKS}
    command = ["git", *(word for setting in _SETTINGS for word in ("-c", setting)), *arguments]
    try:
        result = subprocess.run(  # noqa: S603 - the user's own program, without a shell
            command,
            capture_output=True,
            stdin=subprocess.DEVNULL,
            check=False,
            cwd=folder,
            env=environment | variables,
        )
    except OSError as problem:
        raise GitFailed(f"`git` does not start: {problem.strerror}. Install it.") from None
    if result.returncode:
        raise GitFailed(result.stderr.decode(errors="replace").strip())
    return os.fsdecode(result.stdout)


def present_files() -> list[Path]:
    """Return the files in the working directory, without other repositories and what is ignored."""
    with suppress(GitFailed):
        if Path(".git").exists():
            names = _git(Path(), "ls-files", "-z", "--cached", "--others", "--exclude-standard")
            return sorted(filter(Path.is_file, map(Path, set(names.split("\0")))))
    files = []
    for folder, folders, others in os.walk("."):
        inner = (Path(folder, name) for name in folders)
        folders[:] = [f.name for f in inner if not is_hidden(f) and not (f / ".git").exists()]
        files += [Path(folder, name) for name in others]
    return sorted(filter(Path.is_file, files))


def is_tracked(top: Path, file: Path) -> bool:
    """Return whether Git knows a file of the working tree."""
    return bool(_git(top, "ls-files", "--", f":(literal){file}"))


def is_added(top: Path, path: Path, revision: str) -> bool:
    """Return whether a path that a revision lacks is in Git, and was not moved there."""
    renames = ("diff-index", "--cached", "--find-renames", "--diff-filter=R", "--name-only", "-z")
    moved = _git(top, *renames, "--end-of-options", revision, "--").split("\0")
    return is_tracked(top, path) and not any(Path(name).is_relative_to(path) for name in moved)


def export(path: Path, revision: str, scratch: Path) -> Tree:
    """Write a revision of the repository around a path into a temporary folder.

    Raises:
        GitFailed: there is no such revision.
    """
    repository, missing = Repository(path), f"--from: {revision} is no file or folder"
    if not repository.has_git:
        raise GitFailed(f"{missing}, and no revision either, as {path} is in no Git repository")
    top = repository.root
    try:
        name = f"{revision}^{{commit}}"
        commit = _git(top, "rev-parse", "--quiet", "--verify", "--end-of-options", name).strip()
    except GitFailed as problem:
        if str(problem):
            raise GitFailed(f"{missing}, and Git cannot look for it: {problem}") from None
        is_shallow = _git(top, "rev-parse", "--is-shallow-repository").strip() == "true"
        advice = "This clone is shallow: fetch" if is_shallow else "Correct the name, or fetch"
        raise GitFailed(f"{missing}, and no commit in {top}. {advice} it with git fetch") from None
    tree = Tree(scratch.resolve() / (top.name or "repository"), revision)
    try:
        _write(top, commit, tree.top)
    except (GitFailed, OSError) as problem:
        raise GitFailed(f"--from: the files of {revision} cannot be read: {problem}") from None
    # Applications name their repository by its URL. These have no credentials.
    remotes = [f'[remote "{n}"]\nurl = "{url}"\n' for n, url in enumerate(repository.remotes)]
    (tree.top / ".git/config").write_bytes(os.fsencode("".join(remotes)))
    return tree


def _write(top: Path, commit: str, copy: Path) -> None:
    """Check out a commit with an index of its own; ``git archive`` would obey ``export-ignore``."""
    for name in ("objects", "refs"):
        (copy / ".git" / name).mkdir(parents=True)
    (copy / ".git/HEAD").write_text("ref: refs/heads/main\n", "utf-8")
    # Git LFS would download into the user's repository.
    variables = {"GIT_INDEX_FILE": str(copy / ".git/index"), "GIT_LFS_SKIP_SMUDGE": "1"}
    _git(top, "read-tree", commit, **variables)
    _git(top, f"--work-tree={copy}", "checkout-index", "--all", "--force", **variables)
    store = top / _git(top, "rev-parse", "--git-common-dir").strip() / "lfs/objects"
    charts = []
    for entry in filter(None, _git(top, "ls-tree", "-r", "-z", commit).split("\0")):
        header, _, name = entry.partition("\t")
        mode, _, identity = header.split()
        if mode == _SUBMODULE:
            _write_submodule(top / name, identity, copy / name)
        elif mode == _LINK:
            _redirect_link(name, top, copy)
        else:
            _fill_pointer(copy / name, top / name, store)
            if Path(name).name == "Chart.yaml":
                charts.append(Path(name).parent)
    for chart in charts:
        with suppress(OSError):  # the chart's reader reports what is missing
            _add_dependencies(top / chart, copy / chart)


def _write_submodule(top: Path, commit: str, copy: Path) -> None:
    if not (top / ".git").exists():  # it is empty in the working tree, too
        return
    try:
        _write(top, commit, copy)
    except GitFailed:
        say(f"warning: the submodule {top} lacks the commit {commit} of --from: fetch it there")


def _redirect_link(name: str, top: Path, copy: Path) -> None:
    """Let a link lead to the old file if that is in the repository, and else where it led."""
    if (link := copy / name).is_symlink():
        target = Path(os.path.normpath((top / name).parent / link.readlink()))
        link.unlink()
        link.symlink_to(copy / target.relative_to(top) if target.is_relative_to(top) else target)


def _fill_pointer(file: Path, present: Path, store: Path) -> None:
    """Replace a pointer of Git LFS by its content, if that is on this machine."""
    if file.stat().st_size > _LFS_POINTER_MAX:
        return
    if match := _LFS_POINTER.match(file.read_bytes()):
        digest = match[1].decode()
        for source in filter(Path.is_file, (present, store / digest[:2] / digest[2:4] / digest)):
            if sha256(source.read_bytes()).hexdigest() == digest:
                shutil.copyfile(source, file)


def _add_dependencies(present: Path, old: Path) -> None:
    """Share what ``helm dependency build`` has downloaded, if the old chart asks for the same."""
    if not (archives := sorted(present.glob("charts/*.tgz"))) or any(old.glob("charts/*.tgz")):
        return
    names = ("Chart.yaml", "Chart.lock", "requirements.yaml", "requirements.lock")
    files = [name for name in names if (old / name).is_file()]
    wanted = [entry for name in files for entry in dependencies_in(old / name)]
    given = [entry for name in files for entry in dependencies_in(present / name)]
    # An archive of a chart in this repository has the new files.
    remote = [e.get("name") for e in wanted if not str(e.get("repository")).startswith("file:")]
    for archive in archives if wanted == given else ():
        if any(re.match(rf"{re.escape(str(name))}-v?\d", archive.name) for name in remote):
            (old / "charts").mkdir(exist_ok=True)
            shutil.copyfile(archive, old / "charts" / archive.name)
