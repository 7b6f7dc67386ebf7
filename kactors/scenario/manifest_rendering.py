"""Runs the user's own ``helm`` and ``kubectl``, which render charts and kustomizations.

Neither contacts the user's cluster. Both have template functions and transformers that change with
every release, so only the programs themselves render what the user will deploy.
"""

import errno
import os
import re
import shutil
import subprocess
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from enum import StrEnum
from functools import cache, partial
from pathlib import Path
from typing import Any, Final

from kactors.api.meta import annotations_of
from kactors.api.objects import Object
from kactors.api.releases import DEFAULT_RELEASE
from kactors.console.redaction.passwords import REDACTED
from kactors.interpreter import classes
from kactors.scenario.errors import InvalidScenario, ScenarioError
from kactors.wire.documents import MalformedDocument, decoded
lazy from kactors.forks.forked_process import death_of
lazy from kactors.scenario.charts.api import Lookup
lazy from kactors.scenario.manifest_files import Source

#: The annotation by which Helm knows the objects of a release.
RELEASE_NAME: Final = "meta.helm.sh/release-name"
_TIMEOUT_S: Final = 300
_ERROR_LINES: Final = 12
_NOISE: Final = re.compile("found symbolic link|subcharts contains CRDs")
_OF_CLUSTERS: Final = re.compile("KUBE|HELM_(KUBE|DRIVER|NAMESPACE|DEBUG|QPS)")
#: The patches, literals and mistaken YAML that errors of kustomize and helm quote.
_QUOTED_INPUT: Final = re.compile(
    r"""(?<=with config: `)[^`]*|(?<=\[patch: ).*(?=\])|(?<=literal sources \[).*(?=, expected)"""
    r"""|(?<=unknown anchor ')[^']*|(?<=invalid map key: ).*"""
    r"|\[[\d ]+\](?= has invalid utf8)|(?<=invalid utf8 bytes : ).*"
    r'|(?<=--set data: key ").*(?=" has no value)'
)
#: helm's error for a part of ``--set`` without ``=``. The part may be the end of a password.
_NO_VALUE: Final = f'--set data: key "{REDACTED}" has no value'
_SET_ADVICE: Final = (
    "Commas separate the parts of --set, and each part needs the form KEY=VALUE. Escape a comma "
    "in a value with a backslash, as in --set 'hosts=a\\,b'."
)
#: What helm prints before the manifests when it pulls a chart or dependencies, or in a dry run.
_PREAMBLE: Final = re.compile(
    rb"\A(?:Pulled: |Getting updates for |Hang tight while |Saving \d+ charts|Dependency \S+ did "
    rb"|Warning: chart media type |WARNING: |NAME: \S+\r?\nLAST DEPLOYED: |Release \"\S+\" ).*?"
    rb"(?=^---|\Z)",
    re.DOTALL | re.MULTILINE,
)
_OF_DRY_RUNS: Final = re.compile(rb"^MANIFEST:\r?$|^NOTES:\r?$.*", re.DOTALL | re.MULTILINE)


class RenderingLost(ScenarioError):
    """The program that renders was killed or ran out of time, which says nothing about its input.

    It is no `InvalidScenario`, after which the checks of charts leave the input out, or blame it.
    Users' code gets `ManifestsNotRendered` instead.
    """


class ManifestsNotRendered(RenderingLost, InvalidScenario):
    """A `RenderingLost` in users' code, which may catch it as either of its bases."""


class RenderingRefused(InvalidScenario):
    """The program that renders has ended with an error.

    Attributes:
        lookups: the calls of ``lookup`` that a chart had made until then.
    """

    lookups: "Sequence[Lookup]" = ()


class Deployer(StrEnum):
    """The tool that installs a release."""

    HELM = "Helm"
    ARGO_CD = "Argo CD"
    FLUX = "Flux"


@classes.frozen(kw_only=True)
class ChartOptions:
    """The values of a chart, and the cluster for which it is rendered.

    Attributes:
        values: files with values; later ones override earlier ones.
        settings: single values, each as ``KEY=VALUE``.
        namespace: the namespace of the release; ``default`` if empty.
        release: the name of the release.
        kubernetes: the release of Kubernetes that the templates see.
        overrides: further values, which win over the files and the settings.
        is_upgrade: whether to render for ``helm upgrade``, with the revision 2.
        definitions: the API versions that CRDs add to the cluster's, with and without their kinds.
        installed: the objects that the function ``lookup`` finds, with their namespaces.
        cluster: further objects that it finds; nodes and a default StorageClass replace the usual.
        deployer: Argo CD renders without a cluster, and never for an upgrade.
        post_render: changes each rendering, as an application of Argo CD or Flux may.
        earlier: an installation of the same chart, whose CRDs and kinds save runs of helm. For an
            upgrade it must have the same values.
        upgrade_crds: Flux's policy for the folder ``crds`` in an upgrade, which Helm skips.
    """

    values: Sequence[str | Path] = ()
    settings: Sequence[str] = ()
    namespace: str = ""
    release: str = "release"
    kubernetes: str = DEFAULT_RELEASE
    overrides: Sequence[Mapping[str, Any]] = ()
    is_upgrade: bool = False
    definitions: Sequence[str] = ()
    installed: Sequence[Object] = ()
    cluster: Sequence[Object] = ()
    deployer: Deployer = Deployer.HELM
    post_render: "Callable[[Source], Source] | None" = None
    earlier: "Source | None" = None
    upgrade_crds: str = "Skip"


def in_release(obj: Object, namespace: str = "") -> Object:
    """Return an object with the annotation of a release, and with its namespace if it lacks one."""
    metadata = {**obj["metadata"], "annotations": annotations_of(obj) | {RELEASE_NAME: "release"}}
    if namespace and not metadata.get("namespace"):  # which cluster-scoped kinds ignore
        metadata["namespace"] = namespace
    return {**obj, "metadata": metadata}


def is_chart(path: Path) -> bool:
    """Return whether a path is the folder of a chart, or a packaged one."""
    return (path / "Chart.yaml").is_file() or (path.suffix == ".tgz" and path.is_file())


def helm_environment() -> dict[str, str]:
    """Return our environment without the variables that lead helm to a cluster or a database.

    The others stay, since version managers need them. Go uses no proxy for loopback addresses.

    Source: helm pkg/cli/environment.go, ``New``.
    """
    kept = {name: text for name, text in os.environ.items() if not _OF_CLUSTERS.match(name)}
    # Fewer garbage collections save a fifth of helm's time. A cache would hide its discoveries.
    return {"GOGC": "400", **kept, "KUBECACHEDIR": os.devnull, "HELM_BURST_LIMIT": "10000"}


@cache
def helm_version(helm: str) -> tuple[int, int]:
    """Return the major and the minor version of a ``helm``; zeros if they are unknown."""
    with suppress(InvalidScenario):
        run = partial(_run, environment=helm_environment())
        output = output_of([helm, "version", "--short"], Path(), run=run)
        if match := re.search(rb"(\d+)\.(\d+)", output):
            return int(match[1]), int(match[2])
    return 0, 0


def helm_major() -> int:
    """Return the major version of the user's ``helm``; 0 if it is unknown."""
    return helm_version(shutil.which("helm") or "helm")[0]


def without_messages(output: bytes) -> bytes:
    """Return the output of helm with empty lines in place of all that is not a manifest."""
    preamble = _PREAMBLE.match(output)
    if preamble is None:
        return output
    rest = output[preamble.end() :]
    is_dry_run = b"LAST DEPLOYED: " in preamble[0]
    return b"\n" * preamble[0].count(b"\n") + (_OF_DRY_RUNS.sub(b"", rest) if is_dry_run else rest)


def values_in(file: Path) -> str:
    """Return the text of a values file, which may be in UTF-16, unlike those that Helm 4 reads."""
    try:
        return decoded(file.read_bytes() if file.is_file() else _read_once(file))
    except OSError as problem:
        raise InvalidScenario(f"{file}: {problem.strerror}") from problem
    except MalformedDocument as problem:
        raise InvalidScenario(f"{file}:{problem.line}: {problem.problem}") from problem


@cache  # a chart is rendered several times
def _read_once(pipe: Path) -> bytes:
    return pipe.read_bytes()


def find_program(names: Sequence[str], path: Path, subject: str, address: str) -> str:
    """Return the path of the first of some programs that is installed, to render a path."""
    program = next(filter(None, map(shutil.which, names)), None)
    if program is None:
        raise InvalidScenario(
            f"{path} is {subject}, which needs `{names[0]}` to be rendered, but there is none on "
            f"the PATH. Install it ({address}), or give a file with the rendered manifests."
        )
    return str(Path(program).absolute())


def _run(
    command: Sequence[str],
    timeout: float,
    folder: str | None = None,
    environment: Mapping[str, str] | None = None,
) -> subprocess.CompletedProcess[bytes]:
    return subprocess.run(  # noqa: S603 - the user's own program, without a shell
        command,
        capture_output=True,
        stdin=subprocess.DEVNULL,
        timeout=timeout,
        check=False,
        cwd=folder,
        env=environment,
    )


def output_of(
    command: Sequence[str],
    path: Path,
    folder: str | None = None,
    *,
    run: Callable[..., subprocess.CompletedProcess[bytes]] | None = None,
) -> bytes:
    """Return the output of a command that renders a path.

    Args:
        run: runs the command in another way, within the seconds of its argument ``timeout``.

    Raises:
        InvalidScenario: the command does not start; `RenderingRefused` if it fails.
        RenderingLost: it does not come to its end.
    """
    name = f"{Path(command[0]).name} {command[1]}"
    try:
        result = (run or partial(_run, folder=folder))(command, timeout=_TIMEOUT_S)
    except subprocess.TimeoutExpired:  # its text has the arguments, which may be passwords
        raise RenderingLost(
            f"`{name}` did not render {path} within {_TIMEOUT_S} s; run the command again when "
            "the machine is less busy"
        ) from None
    except OSError as problem:
        failure = f"`{name}` did not render {path}: {problem}"
        if problem.errno in {errno.EAGAIN, errno.ENOMEM}:
            advice = "run the command again when the machine is less busy"
            raise RenderingLost(f"{failure}; {advice}") from None
        raise InvalidScenario(failure) from None
    if result.returncode < 0:
        raise RenderingLost(
            f"`{name}` did not render {path}: it {death_of(result.returncode)}; run the command "
            "again"
        )
    if result.returncode:
        text = _QUOTED_INPUT.sub(REDACTED, result.stderr.decode(errors="replace"))
        lines = [line for line in text.strip().splitlines() if not _NOISE.search(line)]
        if _NO_VALUE in text:
            lines.append(_SET_ADVICE)
        raise RenderingRefused(
            "\n".join((f"`{name}` did not render {path}:", *lines[-_ERROR_LINES:]))
        )
    return result.stdout
