"""The settings of a program: its arguments, variables and ConfigMaps, read as text."""

import re
from collections.abc import Iterable
from typing import Final

from kactors.api.meta import name_of, namespace_of
from kactors.api.objects import Object
from kactors.scenario.manifest_files import leaves_of

MONITORING: Final = re.compile("metrics|servicemonitor|telemetry|pprof|exporter")
_LEADER_ELECTION: Final = re.compile(r"(?im)leader[-_.]?elect(?!.*[=:] ?\"?false)")
#: Its switch in the position "off", beside which further settings of the election mean nothing.
_NO_ELECTION: Final = re.compile(
    r"""(?i)(disable|(?<![a-z])no)[-_]?leader[-_.]?elect(ion)?+(?!"?[=:] *["']?(false|0)\b)"""
    r"""|(?<!disable)(?<!disable[-_])leader[-_.]?elect(ion)?(\W*_?enabled?)?"""
    r""""?[=:] *["']?(false|0|no|off)\b"""
)
#: What comes before a number that is no port of the pod: a quantity's name, or a public host.
_NO_PORT: Final = re.compile(
    r"(?i)(?<![a-z])(percent(age)?|ratio|limit|size|timeout|interval|seconds|threshold|count|max)"
    r"(?![a-z]|[\w.-]*(port|addr))[\w.-]*\"?[=:] *\"?\Z"
    r"|://(?![\w.-]*\.(svc|local))[\w.-]+\.[a-z]+:\Z"
)


def settings_in(container: Object) -> str:
    """Return the command line of a container and its variables as ``NAME=value``, one a line."""
    variables = [f"{v['name']}={v.get('value', '?')}" for v in container.get("env") or ()]
    return "\n".join([*container.get("command", ()), *container.get("args", ()), *variables])


def settings_of_pod(spec: Object, config_maps: Iterable[Object]) -> str:
    """Return the settings of a pod's containers, and the entries of ConfigMaps that it uses."""
    lines = list(map(settings_in, (*spec["containers"], *spec.get("initContainers", ()))))
    data = {name_of(config_map): config_map.get("data", {}) for config_map in config_maps}
    for path, source in leaves_of(spec):
        if path[-1] in {"configMap", "configMapRef", "configMapKeyRef"}:
            keys = [item["key"] for item in (source, *source.get("items", ())) if "key" in item]
            entries = data.get(source.get("name"), {}).items()
            lines += [f"{key}={value}" for key, value in entries if key in keys or not keys]
    return "\n".join(lines)


def has_name(text: str, name: str) -> bool:
    """Return whether a text contains the name of an object, and not just as a part of another."""
    return bool(re.search(rf"(?<![\w-]){re.escape(name)}(?![\w-])", text))


def has_address(settings: str, service: Object, port: int) -> bool:
    """Return whether settings name a port of a Service, or its host where the port is clear."""
    if name_of(service) not in settings:
        return False
    name, namespace = re.escape(name_of(service)), re.escape(namespace_of(service))
    host = rf"(?<![\w-]){name}(\.{namespace}(\.svc[a-z.]*)?)?"
    is_implied = port in {80, 443} or len(service["spec"]["ports"]) == 1
    scheme = {80: "(?<!https)", 443: "(?<!http)"}.get(port, "")
    alone = rf"""({scheme}://|(?i:host|hostname|addr|address)"?[=:] ?["']?){host}(?![\w.:-])"""
    return bool(
        re.search(rf"{host}:{port}\b", settings)
        or ((is_implied or has_port(settings, port)) and re.search(alone, settings))
    )


def has_port(settings: str, port: int) -> bool:
    """Return whether settings have a number in a place where it may be a port of the program."""
    return any(
        not _NO_PORT.search(settings[max(0, match.start() - 100) : match.start()])
        for match in re.finditer(rf"(?<![\d.]){port}(?![\d%]|\.\d|[KMG]i|m?s\b)", settings)
    )


def repository_of(container: Object) -> str:
    """Return the image of a container without its tag and its digest."""
    return re.sub(r"(:[^/]*)?(@.*)?$", "", container["image"])


def program_of(container: Object) -> list[str]:
    """Return the image and the command line of a container."""
    return [repository_of(container), *container.get("command", ()), *container.get("args", ())]


def elects_leader(settings: str) -> bool:
    """Return whether settings mention leader election, and do not switch it off."""
    return bool(_LEADER_ELECTION.search(settings)) and not _NO_ELECTION.search(settings)


def is_auxiliary(port: Object) -> bool:
    """Return whether the name of a container's port says that it is for metrics or probes."""
    name = port.get("name", "")
    return bool(MONITORING.search(name) or re.search("health|probe|read[iy]|live", name))
