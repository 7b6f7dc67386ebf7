"""Finds what an application refers to: in its repository, in ``--charts``, or by ``helm pull``."""

import io
import re
import tarfile
from collections.abc import Iterable, Iterator
from contextlib import suppress
from glob import glob
from pathlib import Path
from typing import Final

from kactors.api.objects import Object
from kactors.evidence.notice import Notice
from kactors.resilience.inputs.gitops.fields import Fields, parse_map
from kactors.resilience.inputs.gitops.repository import plain_url, shortened
from kactors.resilience.inputs.gitops.workspace import Workspace
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.manifest_files import Origin
from kactors.scenario.manifest_rendering import (
    RenderingLost,
    find_program,
    is_chart,
    output_of,
    values_in,
)
from kactors.wire.yaml_writer import yaml_text

_REFERENCE: Final = re.compile(rb'"\$ref"\s*:\s*"[^#]')


def _charts_in(folder: Path, depth: int = 3) -> Iterator[tuple[str, str, Path]]:
    """Yield the name, the version and the path of each readable chart in a folder."""
    with suppress(OSError, EOFError, tarfile.TarError, InvalidScenario):
        if not is_chart(folder):
            for entry in sorted(folder.iterdir()) if depth else ():
                yield from _charts_in(entry, depth - 1)
            return
        if folder.is_dir():
            text = (folder / "Chart.yaml").read_bytes()
        else:
            text = next((data for name, data in _files(folder) if name == Path("Chart.yaml")), b"")
        index = parse_map(text, folder)
        yield str(index.get("name")), str(index.get("version")), shortened(folder)


def is_in_range(version: str, constraints: str) -> bool:
    """Return whether a stable version is in a range of Helm; false for any other syntax."""
    if not re.fullmatch(r"v?\d+\.\d+\.\d+", version):
        return False
    numbers = [*map(int, re.findall(r"\d+", version))]

    def holds(term: str) -> bool:
        if not (match := re.fullmatch(r"([<>]?=?|[~^])v?([\d.xX*]+)(-[\w.-]+)?", term)):
            return False
        operator, bound = match[1] or "=", [*map(int, re.findall(r"\d+", match[2]))]
        if operator in "~^":
            fixed = 2 if operator == "~" else next((i for i, n in enumerate(bound, 1) if n), 3)
            return numbers >= bound and numbers[: len(bound)][:fixed] == bound[:fixed]
        start = numbers[: len(bound)]
        return ("<" if start < bound else ">" if start > bound or match[3] else "=") in operator

    ranges = re.sub(r"(?<=[<>=~^]) +", "", constraints).split("||")
    return any(all(map(holds, re.split(r"[ ,]+", text.strip()))) for text in ranges)


def _allows(constraints: str, version: str) -> bool:
    """Return whether a range allows a locked version; a prerelease needs a range that names one."""
    stable = re.split("[-+]" if "-" in constraints else "[+]", version)[0]
    return version == constraints or is_in_range(stable, constraints)


def _stored_chart(space: Workspace, name: str, version: str) -> Path | None:
    """Return the chart in ``--charts`` with a version, or else the newest that begins like it."""
    charts = (
        {v: path for n, v, path in _charts_in(space.charts) if n == name} if space.charts else {}
    )
    wanted = [*map(int, re.findall(r"\d+", version))]

    def fit(other: str) -> tuple[bool, bool, bool, list[int]]:
        numbers = [*map(int, re.findall(r"\d+", other))]
        if other.lstrip("v") == version.lstrip("v") or is_in_range(other, version):
            return True, True, True, numbers
        return False, numbers[:2] == wanted[:2], numbers[:1] == wanted[:1], numbers

    best = max(charts, key=fit, default="")
    if best and not fit(best)[0]:
        text = (
            f"version {best} of the chart {name} from --charts was used in place of "
            f"{version or 'the latest'}; put that version into the folder of --charts"
        )
        case = "" if version else "assumed"
        space.warnings.append(Notice("source-replaced", text, case=case, source=name))
    return charts.get(best)


def remote_chart(space: Workspace, url: str, name: str, version: str, origin: Origin) -> Path:
    """Return a chart of a Helm repository or an OCI registry, to which ``origin`` refers."""
    title = f"the chart {name} {version}".strip()
    if space.charts is None:
        try:
            chart = _pulled(url, name, version, space.new_folder())
        except (InvalidScenario, RenderingLost) as problem:  # a repository may not answer
            reason = re.sub(r"(?<=://)[^/\s]*@", "", str(problem).split("\n", 1)[-1])
            raise InvalidScenario(
                f"{origin.file}: {title} was not downloaded: {reason}\n"
                "Put the chart into a folder, and give that with --charts."
            ) from None
    elif stored := _stored_chart(space, name.rpartition("/")[2], version):
        chart = stored
    else:
        raise InvalidScenario(
            f"{origin.file} needs {title}, which is not in {space.charts}: add it with "
            "`helm pull`, or leave out --charts to download it"
        )
    space.stand_ins[chart] = origin
    return chart


def _pulled(url: str, name: str, version: str, folder: Path) -> Path:
    if not url:
        raise InvalidScenario("the URL of its repository is not known")
    helm = find_program(("helm",), Path(name), "a chart", "https://helm.sh/docs/intro/install/")
    if url.startswith(("oci://", "@", "alias:")):
        place = ["--", f"{re.sub('^(@|alias:)', '', url).rstrip('/')}/{name}"]
    else:
        place = [f"--repo={url}", "--", name]
    output_of([helm, "pull", "--untar", f"--version={version}", *place], Path(name), str(folder))
    for *_, chart in _charts_in(folder):
        return chart
    raise InvalidScenario("the download contains no chart")


def prepared(space: Workspace, chart: Path) -> Path:
    """Return a chart that helm can render, which may be a temporary copy."""
    try:
        chart = _with_dependencies(space, chart, ())
        files = dict(_files(chart)) if space.charts or chart.is_file() else {}
    except EOFError, tarfile.TarError:
        raise InvalidScenario(
            f"an archive of the chart {chart} is damaged: download it again"
        ) from None
    # Helm would download the schemas to which these refer.
    schemas = [n for n in files if n.name == "values.schema.json" and _REFERENCE.search(files[n])]
    if not schemas or not space.charts:
        return chart
    text = (
        "with --charts, values were not validated against remote schemas; leave out --charts to "
        "validate them"
    )
    space.warnings.append(Notice("values-not-validated", text))
    copy = space.new_folder() / chart.resolve().name
    _write(((name, data) for name, data in files.items() if name not in schemas), copy)
    space.stand_ins[copy] = chart
    return copy


def with_build_metadata(space: Workspace, chart: Path, metadata: str) -> Path:
    """Return a copy of a `prepared` chart whose version ends with a plus sign and a text."""
    files, copy = dict(_files(chart)), space.new_folder() / chart.resolve().name
    index = parse_map(files.get(Path("Chart.yaml"), b""), chart / "Chart.yaml")
    version = str(index.get("version")).partition("+")[0].removeprefix("v")
    files[Path("Chart.yaml")] = yaml_text(index | {"version": f"{version}+{metadata}"}).encode()
    _write(files.items(), copy)
    space.stand_ins[copy] = chart
    return copy


def _with_dependencies(space: Workspace, chart: Path, dependents: tuple[Path, ...]) -> Path:
    def declared(*names: str) -> Iterator[Fields]:
        for file in filter(Path.is_file, map(chart.joinpath, names)):
            yield from Fields(parse_map(values_in(file), file), str(file)).maps("dependencies")

    present = {name for name, *_ in _charts_in(chart / "charts")}
    entries = list(declared("Chart.yaml", "requirements.yaml"))
    wanted = {entry.text("name"): entry for entry in entries}
    if wanted.keys() <= present:
        return chart
    if chart in dependents:
        raise InvalidScenario(f"the chart {chart} depends on itself: remove that dependency")
    locks = {entry.text("name"): entry for entry in declared("Chart.lock", "requirements.lock")}
    copy = space.new_folder() / chart.resolve().name
    _write(_files(chart), copy)
    for number, name in enumerate(sorted(wanted.keys() - present)):
        url = wanted[name].text("repository")
        version = locks.get(name, wanted[name]).text("version")
        if url.startswith("file://"):
            part = shortened(chart / url.removeprefix("file://"))
            if not is_chart(part):
                raise InvalidScenario(
                    f"{chart} depends on {part}, which is not a chart: correct the dependency in "
                    "its Chart.yaml"
                )
        else:
            part = remote_chart(space, url, name, version, Origin(chart / "Chart.yaml"))
            ranges = [entry.text("version") for entry in entries if entry.text("name") == name]
            if others := [r for r in ranges if r and not _allows(r, version)]:
                text = (
                    f"version {version} of the chart {name} was used in place of {others[0]}, as "
                    f"the lock file of {chart} or another alias has it; make these versions agree"
                )
                space.warnings.append(Notice("source-replaced", text, source=name))
        target = copy / "charts" / f"dependency-{number}"
        _write(_files(_with_dependencies(space, part, (*dependents, chart))), target)
        # Helm ignores the alias and the condition of a dependency that has another version.
        for file in filter(Path.is_file, (copy / "Chart.yaml", copy / "requirements.yaml")):
            index = Fields(parse_map(values_in(file), file), str(file))
            for entry in index.maps("dependencies"):
                if entry.text("name") == name:
                    entry.data["version"] = ">=0.0.0-0"
            file.write_text(yaml_text(index.data), "utf-8")
    space.stand_ins[copy] = chart
    return copy


def _files(path: Path, name: Path = Path()) -> Iterator[tuple[Path, bytes]]:
    """Yield the files of a chart, as if it and its dependencies were unpacked."""
    if path.is_file():
        yield from _unpacked(name, path.read_bytes())
    elif path.is_dir() and path.name != ".git":
        for entry in sorted(path.iterdir()):
            yield from _files(entry, name / entry.name)


def _unpacked(name: Path, data: bytes) -> Iterator[tuple[Path, bytes]]:
    if name.parts and not name.match("charts/*.tgz"):
        yield name, data
        return
    with tarfile.open(fileobj=io.BytesIO(data)) as archive:
        for member in filter(tarfile.TarInfo.isfile, archive):
            parts = Path(member.name).parts[1:]
            if parts and ".." not in parts and (file := archive.extractfile(member)):
                yield from _unpacked(name.parent.joinpath(name.stem, *parts), file.read())


def _write(files: Iterable[tuple[Path, bytes]], folder: Path) -> None:
    for name, data in files:
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(data)


def git_path(
    space: Workspace, url: str, revision: str, path: str, origin: Origin, *, is_branch: bool = False
) -> tuple[Path, Path]:
    """Return the root of a Git repository and a path in it; an empty URL is this repository.

    Args:
        is_branch: whether the revision is known to follow the repository, unlike a tag.
    """
    repository, address = space.repository, plain_url(url)
    root, path = repository.root_with(path), path.lstrip("/")
    name, last = address.rpartition("/")[2], Path(path).name
    is_foreign = bool(url) and address not in repository.remotes
    # The working tree is what a branch will have when the change is merged.
    is_main = revision in {"", "HEAD", "main", "master"}
    is_pinned = not (is_main or is_branch or repository.follows(revision))
    clones = [f"{name}-{revision}", f"{name}-{revision.lstrip('v')}"]
    if is_foreign:
        clones.append(name)
    for folder in clones if is_foreign or is_pinned else ():
        if space.charts and ((clone := shortened(space.charts / folder)) / path).exists():
            space.stand_ins[clone] = origin
            return clone, inside(clone, clone / path)
    if is_foreign:
        is_here = (root / path).exists() and bool(last or not repository.remotes)
        chart_name = last or re.sub(r"^helm-|(-helm)?(-charts?)?$", "", name)
        if not (is_here and last) and (chart := _stored_chart(space, chart_name, revision)):
            space.stand_ins[chart] = origin
            return chart, chart
        if not is_here:
            raise InvalidScenario(
                f"{origin.file} needs {path or '.'} of {address}, which is not this repository: "
                f"clone it to DIR/{name}, and give --charts DIR"
            )
        text = (
            f"this checkout was used for {address}, which is not its remote; if that is another "
            "repository, clone it and give it with --charts"
        )
        space.warnings.append(Notice("source-replaced", text, case="assumed", source=address))
    if not is_main:
        case, advice = "assumed", "check out that revision if it differs"
        if is_pinned:
            case = ""
            advice = (
                f"clone it to DIR/{name}-{revision} and give --charts DIR, or fetch that branch"
            )
        text = f"the working tree was used in place of the revision {revision}; {advice}"
        space.warnings.append(
            Notice("source-replaced", text, case=case, source=f"revision of {address}")
        )
    return root, inside(root, root / path)


def inside(root: Path, path: Path) -> Path:
    """Return a path that must not leave its repository."""
    if not path.resolve().is_relative_to(root.resolve()):
        raise InvalidScenario(f"{path} is outside the repository {root}")
    return shortened(path)


def values_files(
    chart: Path, file: Path, fields: Fields, *, may_be_missing: bool
) -> list[Path | Object]:
    """Return the values at a path, which may be a pattern or lead into a packaged chart."""
    values: list[Path | Object] = [file]
    if chart.is_file() and file.is_relative_to(chart):
        values = [parse_map(text, file) for name, text in _files(chart) if chart / name == file]
    elif not file.is_file():
        values = [*map(Path, sorted(glob(str(file), recursive=True)))]  # noqa: PTH207 - it is absolute
    if not values and not may_be_missing:
        raise InvalidScenario(
            f"{fields.owner}: there is no values file {file}: add it, or correct the path"
        )
    return values
