"""Renders Helm charts and kustomizations with the user's own ``helm`` and ``kubectl``.

Neither command contacts a cluster. Both have template functions and transformers that change with
every release, so only the programs themselves render what the user will deploy.
"""

import codecs
import re
import shutil
import subprocess
from collections.abc import Sequence
from contextlib import ExitStack, suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

import attrs

from kactors.api.redaction import REDACTED, Redactor
from kactors.api.releases import DEFAULT_RELEASE
from kactors.safe_output import shell_command
from kactors.scenario.errors import InvalidScenario
from kactors.wire.documents import MalformedDocument, decoded, read_documents

_KUSTOMIZATIONS: Final = ("kustomization.yaml", "kustomization.yml", "Kustomization")
_TIMEOUT_S: Final = 300
_ERROR_LINES: Final = 12
#: The patches, literals and mistaken YAML that errors of kustomize and helm quote.
_QUOTED_INPUT: Final = re.compile(
    r"""(?<=with config: `)[^`]*|(?<=\[patch: ).*(?=\])|(?<=literal sources \[).*(?=, expected)"""
    r"""|(?<=unknown anchor ')[^']*|(?<=invalid map key: ).*"""
    r"|\[[\d ]+\](?= has invalid utf8)|(?<=invalid utf8 bytes : ).*"
    r'|(?<=--set data: key ").*(?=" has no value)'
)


@attrs.frozen(kw_only=True)
class ChartOptions:
    """The arguments of ``helm template``.

    Attributes:
        values: files with values; later ones override earlier ones.
        settings: single values, each as ``KEY=VALUE``.
        namespace: the namespace of the release; ``default`` if empty.
        release: the name of the release.
        kubernetes: the release of Kubernetes that the templates see.
    """

    values: Sequence[str | Path] = ()
    settings: Sequence[str] = ()
    namespace: str = ""
    release: str = "release"
    kubernetes: str = DEFAULT_RELEASE


def is_chart(path: Path) -> bool:
    """Return whether a path is the folder of a chart, or a packaged one."""
    return (path / "Chart.yaml").is_file() or (path.suffix == ".tgz" and path.is_file())


def is_kustomization(path: Path) -> bool:
    """Return whether a path is the file of a kustomization, or its folder."""
    if path.is_file():
        return path.name in _KUSTOMIZATIONS
    return any((path / name).is_file() for name in _KUSTOMIZATIONS)


def render_chart(chart: Path, options: ChartOptions) -> bytes:
    """Return the manifests of a chart with its CRDs, but without its tests.

    Raises:
        InvalidScenario: ``helm`` is missing, or refuses the chart or the values.
    """
    helm = _program(("helm",), chart, "a Helm chart", "https://helm.sh/docs/intro/install/")
    # Absolute paths, because helm takes other words for options or for names in repositories.
    command = [helm, "template", "--include-crds", "--skip-tests"]
    command += [f"--kube-version={options.kubernetes}.0"]
    command += [f"--namespace={options.namespace or 'default'}"]
    command += [f"--set={setting}" for setting in options.settings]
    try:
        with ExitStack() as copies:
            command += [f"--values={_in_utf8(Path(file), copies)}" for file in options.values]
            return _output_of([*command, "--", options.release, str(chart.resolve())], chart)
    except InvalidScenario as problem:
        text = _redactor_of(chart, options).mask(str(problem))
        if "missing in charts/" in text:
            build = shell_command("helm", "dependency", "build", chart)
            text += f"\nDownload the dependencies with `{build}`."
        raise InvalidScenario(text) from None


def _redactor_of(chart: Path, options: ChartOptions) -> Redactor:
    """Return a redactor for the values of a chart, which the errors of helm may quote."""
    redactor = Redactor()
    for setting in options.settings:
        # A comma begins another setting, unless helm complains that it does not.
        for part in re.split(r",(?=[^,=]+=)", setting):
            redactor.add_settings(dict([part.partition("=")[::2]]))
    for file in (chart / "values.yaml", *map(Path, options.values)):
        with suppress(OSError, MalformedDocument):  # then helm has quoted nothing from it
            redactor.add_settings([part.value for part in read_documents(file.read_bytes(), [])])
    return redactor


def _in_utf8(values: Path, copies: ExitStack) -> Path:
    """Return the path of a values file, or of a private copy in UTF-8: Helm 4 misreads UTF-16."""
    try:
        data = values.read_bytes() if values.is_file() else b""
        if not data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
            return values.resolve()
        copy = Path(copies.enter_context(TemporaryDirectory()), values.name)
        copy.write_bytes(decoded(data).encode())
    except OSError as problem:
        raise InvalidScenario(f"{values}: {problem.strerror}") from problem
    except MalformedDocument as problem:
        raise InvalidScenario(f"{values}:{problem.line}: {problem.problem}") from problem
    return copy


def render_kustomization(path: Path) -> bytes:
    """Return the manifests of a kustomization.

    Raises:
        InvalidScenario: ``kubectl`` is missing, or refuses the kustomization.
    """
    names = ("kubectl", "kustomize")
    program = _program(names, path, "a kustomization", "https://kubernetes.io/docs/tasks/tools/")
    folder = path if path.is_dir() else path.parent
    verb = "kustomize" if Path(program).stem == "kubectl" else "build"
    return _output_of([program, verb, str(folder.resolve())], path)


def _program(names: Sequence[str], path: Path, subject: str, address: str) -> str:
    program = next(filter(None, map(shutil.which, names)), None)
    if program is None:
        raise InvalidScenario(
            f"{path} is {subject}, which needs `{names[0]}` to be rendered, but there is none on "
            f"the PATH. Install it ({address}), or give a file with the rendered manifests."
        )
    return program


def _output_of(command: Sequence[str], path: Path) -> bytes:
    name = f"{Path(command[0]).name} {command[1]}"
    try:
        result = subprocess.run(  # noqa: S603 - the user's own program, without a shell
            command, capture_output=True, stdin=subprocess.DEVNULL, timeout=_TIMEOUT_S, check=False
        )
    except (OSError, subprocess.TimeoutExpired) as problem:
        raise InvalidScenario(f"`{name}` did not render {path}: {problem}") from None
    if result.returncode:
        text = _QUOTED_INPUT.sub(REDACTED, result.stderr.decode(errors="replace"))
        lines = text.strip().splitlines()[-_ERROR_LINES:]
        raise InvalidScenario("\n".join((f"`{name}` did not render {path}:", *lines)))
    return result.stdout
