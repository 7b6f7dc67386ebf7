"""The two commands with which helm renders a chart. Both return the text of ``helm template``."""

import json
import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from os import fsdecode
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

from kactors.api.redaction import Redactor
from kactors.api.releases import full_version, minor_of, public_registry
from kactors.console.terminal_text import shell_command
from kactors.scenario.charts.api import RenderingApi
from kactors.scenario.charts.loopback import KUBECONFIG, run_client
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.manifest_rendering import (
    ChartOptions,
    Deployer,
    RenderingLost,
    RenderingRefused,
    find_program,
    helm_environment,
    helm_version,
    output_of,
    values_in,
)
from kactors.wire.documents import MalformedDocument, read_documents

#: A comma begins another setting, unless helm complains that it does not.
_NEXT_SETTING: Final = re.compile(r"(?<!\\),(?=[^,=]+=)")
_DRY_RUN: Final = ("--dry-run=server", "--disable-openapi-validation")
_HEADER: Final = b"---\n# Source: %s\n"


def _helm_for(chart: Path) -> str:
    return find_program(("helm",), chart, "a Helm chart", "https://helm.sh/docs/intro/install/")


def require_lookup(chart: Path) -> None:
    """Refuse a helm without ``--dry-run=server``, with which kept passwords would seem to change.

    Raises:
        InvalidScenario: ``helm`` is missing or too old.
    """
    major, minor = helm_version(_helm_for(chart))
    if (3, 0) <= (major, minor) < (3, 13):
        raise InvalidScenario(
            f"{chart} needs Helm 3.13 or later, because `lookup` finds nothing with Helm "
            f"{major}.{minor}: install a newer helm"
        )


def helm_template(chart: Path, options: ChartOptions, api: RenderingApi) -> bytes:
    """Return the manifests of revision 1 with the folder ``crds``, but without the tests.

    Helm writes them to a folder, because it then checks neither their kinds nor their metadata.
    Such mistakes are findings, and must not end the check.

    Source: helm pkg/action/action.go, ``renderResources``; pkg/cmd/template.go.

    Raises:
        InvalidScenario: ``helm`` is missing, or refuses the chart or the values.
    """
    arguments = ["template", "--include-crds", "--skip-tests"]
    with _private_folder(chart) as folder:
        if options.deployer is not Deployer.ARGO_CD:
            if options.is_upgrade:
                arguments.append("--is-upgrade")
            connected = [*arguments, *_DRY_RUN]
            # Without this, Helm 3 does not ask for the capabilities. Helm 4 refuses it.
            if helm_version(_helm_for(chart))[0] == 3:
                connected.append("--validate")
            log = _run([*connected, "--output-dir=out"], chart, options, api, folder)
            return _documents_in(folder / "out", log)
        minor = minor_of(options.kubernetes)
        arguments += [f"--kube-version={full_version(minor)}"]
        # Older versions of Helm 3 do not split this option at commas.
        versions = dict.fromkeys((*_api_versions(minor), *options.definitions))
        arguments += [f"--api-versions={version}" for version in versions]
        return _run(arguments, chart, options, api, folder)


def helm_upgrade(chart: Path, options: ChartOptions, api: RenderingApi) -> bytes:
    """Return the manifests of revision 2, without the folder ``crds`` and the tests.

    Raises:
        InvalidScenario: as `helm_template`; also for unexpected kinds and invalid metadata.
    """
    with _private_folder(chart) as folder:
        output = _run(["upgrade", *_DRY_RUN, "--output=json"], chart, options, api, folder)
    try:
        release = json.loads(output.rstrip().rpartition(b"\n")[2])  # warnings may come first
    except ValueError:
        raise InvalidScenario(f"`helm upgrade` printed no release for {chart}") from None
    hooks = [
        _HEADER % hook["path"].encode() + f"{hook['manifest']}\n".encode()
        for hook in release.get("hooks") or ()
        if "test" not in hook.get("events", ())
    ]
    return b"".join((release.get("manifest", "").encode(), *hooks))


def _documents_in(folder: Path, log: bytes) -> bytes:
    """Return the written documents in the order of helm's log."""
    names = re.findall(rb"(?m)^wrote out/(.+)", log)
    documents = {
        name: (folder / fsdecode(name)).read_bytes().split(_HEADER % name, count)[1:]
        for name, count in Counter(names).items()
    }
    return b"".join(_HEADER % name + documents[name].pop(0) for name in names)


@contextmanager
def _private_folder(chart: Path) -> Iterator[Path]:
    try:
        with TemporaryDirectory() as folder:
            yield Path(folder)
    except OSError as problem:
        raise RenderingLost(
            f"{problem.filename or chart}: {problem.strerror}; correct that, and run the command "
            "again"
        ) from problem


def _run(
    arguments: Sequence[str], chart: Path, options: ChartOptions, api: RenderingApi, folder: Path
) -> bytes:
    """Return the output of helm for a chart with its values; errors have no secrets."""
    # The option wins even if helm is a script that sets KUBECONFIG.
    command = [_helm_for(chart), *arguments, f"--kubeconfig={KUBECONFIG}"]
    command += [f"--namespace={options.namespace or 'default'}"]
    command += [f"--set={setting}" for setting in _settings_left(options)]
    # Helm splits the path of a values file at commas and parses it as a URL, so it gets copies.
    files = [*map(Path, options.values)]
    texts = [*map(values_in, files), *map(json.dumps, options.overrides)]
    names = [f"kactors-values-{number}.yaml" for number in range(len(texts))]
    for name, text in zip(names, texts, strict=True):
        (folder / name).write_text(text, encoding="utf-8")
        command += [f"--values={name}"]
    # An absolute path, because helm takes other words for options or names in repositories.
    command += ["--", options.release, str(chart.resolve())]
    run = partial(run_client, folder=folder, environment=helm_environment(), answer=api.answer)
    try:
        return output_of(command, chart, run=run)
    except RenderingRefused as problem:
        # On an overloaded machine, helm may give up on this process after 32 s of real time.
        if re.search(r'Get ".*(context deadline|Client\.Timeout) exceeded', str(problem)):
            raise RenderingLost(
                f"`helm {command[1]}` did not render {chart}: kactors answered it too late; "
                "try again when the machine is less busy"
            ) from None
        redactor = _redactor_of(chart, options.settings, texts)
        redactor.add([*options.installed, *(obj for call in api.lookups for obj in call.objects)])
        text = redactor.mask(str(problem)).replace("UPGRADE FAILED: ", "")
        for name, file in zip(names, files, strict=False):
            text = text.replace(name, str(file))
        if "missing in charts/" in text:
            build = shell_command("helm", "dependency", "build", chart)
            text += f"\nDownload the dependencies with `{build}`."
        refusal = RenderingRefused(text)
        refusal.lookups = api.lookups
        raise refusal from None


def _api_versions(minor: int) -> list[str]:
    """Return what Helm discovers in a cluster: each version, alone and with each of its kinds."""
    resources = public_registry(minor).served()
    names = ((r.api_version, f"{r.api_version}/{r.kind}") for r in resources)
    return list(dict.fromkeys(name for pair in names for name in pair))


def _settings_left(options: ChartOptions) -> Iterator[str]:
    """Yield the settings, without those that an override replaces; in helm they would win."""
    for setting in options.settings:
        for part in _NEXT_SETTING.split(setting) if options.overrides else [setting]:
            if not any(_sets(values, _key_of(part)) for values in options.overrides):
                yield part


def keys_set_by(settings: Sequence[str]) -> list[tuple[str, ...]]:
    """Return the path of each value that ``--set`` gives, as far as the first list."""
    return [_key_of(part) for setting in settings for part in _NEXT_SETTING.split(setting)]


def _key_of(setting: str) -> tuple[str, ...]:
    names = re.split(r"(?<!\\)\.", setting.partition("=")[0].partition("[")[0])
    return tuple(name.replace("\\.", ".") for name in names)


def _sets(values: Any, keys: Sequence[str]) -> bool:
    if not keys or not isinstance(values, Mapping):
        return True
    return keys[0] in values and _sets(values[keys[0]], keys[1:])


def _redactor_of(chart: Path, settings: Sequence[str], values: Sequence[str]) -> Redactor:
    """Return a redactor for the values of a chart, which the errors of helm may quote."""
    redactor, texts = Redactor(), list[str | bytes](values)
    for setting in settings:
        for part in _NEXT_SETTING.split(setting):
            redactor.add_settings(dict([part.partition("=")[::2]]))
    with suppress(OSError):
        texts.append((chart / "values.yaml").read_bytes())
    for text in texts:
        with suppress(MalformedDocument):  # then helm has quoted nothing from it
            redactor.add_settings([part.value for part in read_documents(text, [])])
    return redactor
