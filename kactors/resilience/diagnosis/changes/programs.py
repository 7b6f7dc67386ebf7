"""The ports, probes and variables that only the new release expects its programs to have.

A tag says nothing about a program's ports, so an image with another tag counts as the same program.
"""

import re
from collections.abc import Iterator
from typing import Final, NamedTuple

from kactors.api.meta import name_of
from kactors.api.objects import Object, field
from kactors.node.runtime.addresses import port_of_probe
from kactors.resilience.diagnosis.changes.change import (
    Change,
    NewAssumption,
    container_pairs,
    is_typo,
)
from kactors.resilience.inputs.program_settings import has_port, is_auxiliary, repository_of
from kactors.resilience.inputs.release import Release, Workload
from kactors.resilience.runs.assumptions import allowed_start_s
from kactors.resilience.runs.real_programs import PROBES
from kactors.resilience.terms import Cause

#: A setting that has a port, and no host before it.
_PORT_SETTING: Final = re.compile(r"(?i)(port|listen|addr|bind)(?!.*[a-z]:\d)")
#: Before ``port`` or ``address``, these words mean the program itself, and not one that it calls.
_OWN_WORDS: Final = (
    "", "app", "application", "container", "grpc", "health", "http", "https", "metrics", "probe",
    "secure", "server", "web",
)  # fmt: skip
#: Each of these exists, however close its name is to another one.
_REGISTRIES: Final = ("docker.io", "gcr.io", "ghcr.io", "icr.io", "lscr.io", "nvcr.io", "quay.io")
_VARIABLE: Final = re.compile(r"(?<!\$)\$\((\w+)\)")


class _Call(NamedTuple):
    """A port of a container that a probe or a Service calls."""

    cause: Cause
    subject: Object
    number: int

    @property
    def is_of_service(self) -> bool:
        return self.cause is Cause.TARGET_PORT


class _Program(NamedTuple):
    """A container in one of the two releases."""

    release: Release
    workload: Workload
    container: Object

    @property
    def name(self) -> str:
        return f"container {self.container['name']} of {self.workload.label}"

    @property
    def settings(self) -> str:
        return self.release.settings_of(self.workload)

    @property
    def calls(self) -> dict[str, _Call]:
        """The calls to it, by the names of their callers."""
        calls, workload = {}, self.workload
        for kind in PROBES:
            ports = tuple(self.container.get("ports") or ())
            if (number := port_of_probe(self.container.get(kind, {}), ports) or 0) > 0:
                calls[f"the {kind}"] = _Call(Cause.PROBE_PORT, workload.manifest, number)
        for port in self.release.all_ports:
            is_known = isinstance(port.target, int) or port.is_declared
            if workload in port.workloads and is_known:
                container, number = port.served_by(workload)
                if container is self.container:
                    caller = f"Service {name_of(port.service)}:{port.port['port']}/{port.protocol}"
                    calls[caller] = _Call(Cause.TARGET_PORT, port.service, number)
        return calls

    def declared(self, number: int) -> list[Object]:
        return [p for p in self.container.get("ports") or () if p["containerPort"] == number]


def assumed_programs(change: Change) -> Iterator[NewAssumption]:
    """Yield the new assumptions about the images of simulated containers."""
    for workload, former in change.predecessors.items():
        for before, after in container_pairs(former, workload):
            if before is None or change.installation.is_real(after["image"]):
                continue
            old, new = _Program(change.old, former, before), _Program(change.new, workload, after)
            yield from _lost_variables(change, old, new)
            was, image = repository_of(before), repository_of(after)
            if is_typo(image, was) and not _is_other_registry(image, was):
                yield change.mistake(
                    Cause.DOES_NOT_START,
                    workload.manifest,
                    f"{new.name} now has the image {image}, where it had {was}",
                    effect="the image cannot be pulled",
                    remedy=f"use the image {was}",
                    detail=after["name"],
                )
            elif image.rpartition("/")[2] == was.rpartition("/")[2]:  # a mirror has the same one
                yield from _of_ports(change, old, new)
                yield from _moved_listeners(change, old, new)
                yield from _of_probes(change, old, new)
                yield from _of_start(change, old, new)


def _is_other_registry(image: str, was: str) -> bool:
    registry = image.partition("/")[0]
    return registry in _REGISTRIES and registry != was.partition("/")[0]


def _of_ports(change: Change, old: _Program, new: _Program) -> Iterator[NewAssumption]:
    # The containers of a pod share their ports, and a Service may have called any of them.
    siblings = (old._replace(container=container).calls for container in old.workload.containers)
    before = {k: call for calls in siblings for k, call in calls.items() if call.is_of_service}
    before |= old.calls
    known = {call.number for call in before.values()}
    known |= {port["containerPort"] for c in old.workload.containers for port in c.get("ports", ())}
    others = [c for c in new.workload.containers if c is not new.container]
    of_others = {
        port["containerPort"] for container in others for port in container.get("ports", ())
    }
    for caller, call in new.calls.items():
        cause, subject, number = call
        former = before[caller].number if caller in before else None
        is_told = has_port(old.settings, number) or has_port(new.settings, number)
        if number in known or number in of_others or is_told:
            is_for_clients = call.is_of_service and former not in {None, number}
            was_served = not any(map(is_auxiliary, old.declared(former or 0)))
            if not (is_for_clients and was_served and any(map(is_auxiliary, old.declared(number)))):
                continue
            why = "it serves only metrics or probes there, to judge by the port's name"
        elif _may_listen(old, new, call, is_moved=former is not None) or not known:
            yield NewAssumption(f"{new.name} listens on the port {number}")
            continue
        else:
            why = "it did not listen there, and no setting tells it to"
        right = former or min(known)
        yield change.mistake(
            cause,
            subject,
            f"{caller} now calls {new.name} at the port {number}, but {why}",
            effect="these calls fail",
            detail=f"{new.container['name']}/{number}",
            remedy=f"use the port {right}, or give the new one to the program in its settings",
        )


def _may_listen(old: _Program, new: _Program, call: _Call, *, is_moved: bool) -> bool:
    """Return whether a port is a further one, or other settings may have moved the program."""
    is_declared = bool(new.declared(call.number))
    if is_moved:
        return is_declared and _has_other_settings(old, new)
    return is_declared or call.is_of_service


def _has_other_settings(old: _Program, new: _Program) -> bool:
    return {*old.settings.splitlines()} != {*new.settings.splitlines()}


def _moved_listeners(change: Change, old: _Program, new: _Program) -> Iterator[NewAssumption]:
    """Yield the setting that moves a program away from a port which is still called."""
    for number in dict.fromkeys(call.number for call in new.calls.values()):
        for line in () if has_port(new.settings, number) else old.settings.splitlines():
            if not (_PORT_SETTING.search(line) and has_port(line, number)):
                continue
            pattern = r"(\d+)".join(map(re.escape, line.split(str(number))))
            if not (moved := re.search(f"(?m)^{pattern}$", new.settings)):
                continue
            if not _is_about_itself(line, new):
                yield NewAssumption(f"{new.name} still listens on the port {number}")
                continue
            yield change.mistake(
                Cause.TARGET_PORT,
                new.workload.manifest,
                f"a setting moves {new.name} from the port {number} to {moved[1]}, but "
                "a probe or a Service still calls the old one",
                effect="these calls fail",
                detail=new.container["name"],
                remedy="change the port in the container, its probes and its Services, too",
            )


def _is_about_itself(setting: str, program: _Program) -> bool:
    """Return whether a setting is one like ``SERVER_PORT``, and not like ``BACKEND_PORT``."""
    container, setting = program.container, setting.lower()
    names = [container["name"], repository_of(container).rpartition("/")[2]]
    names += [port.get("name", "") for port in container.get("ports") or ()]
    own = {*_OWN_WORDS, *re.findall("[a-z]+", " ".join(names))}
    owners = re.findall(r"([a-z]*?)[-_.]?(?:port|addr)", setting)
    return bool(re.search("listen|bind", setting)) or not own.isdisjoint(owners)


def _of_probes(change: Change, old: _Program, new: _Program) -> Iterator[NewAssumption]:
    paths = [_path_of(field(old.container, kind, "httpGet")) for kind in PROBES]
    for kind in PROBES:
        before, after = (field(one.container, kind, "httpGet") for one in (old, new))
        if after is None:
            continue
        calls = [one.calls.get(f"the {kind}") for one in (old, new)]
        is_same_port = len({call and call.number for call in calls}) == 1
        path, was = _path_of(after), _path_of(before)
        has_other_scheme = before and is_same_port and before["scheme"] != after["scheme"]
        if has_other_scheme and not _has_other_settings(old, new):
            cause, what = Cause.PROBE_SCHEME, f"speaks {after['scheme']} to the same port"
            remedy = f"probe with the scheme {before['scheme']}"
        # Programs have /health as often as /healthz.
        elif path not in paths and is_typo(path.rstrip("z"), was.rstrip("z")):
            cause, what = Cause.CONTAINER_CONFIG, f"asks for {path} in place of {was}"
            remedy = f"probe the path {was}"
        else:
            if has_other_scheme or path not in paths:
                yield NewAssumption(f"{new.name} answers {after['scheme']} requests for {path}")
            continue
        yield change.mistake(
            cause,
            new.workload.manifest,
            f"the {kind} in {new.name} now {what}",
            effect="the probe fails",
            remedy=remedy,
            detail=f"{new.container['name']}/{kind}",
        )


def _path_of(request: Object | None) -> str:
    """Return the path of a probe without its query, which may have a token."""
    return str(request["path"]).partition("?")[0] if request else ""


def _of_start(change: Change, old: _Program, new: _Program) -> Iterator[NewAssumption]:
    allowed_s = allowed_start_s(new.container)
    if allowed_s >= allowed_start_s(old.container):
        return
    probes = (one.container.get("readinessProbe", {}) for one in (old, new))
    expected_s = min(probe.get("initialDelaySeconds", 0) for probe in probes)
    if allowed_s >= expected_s:
        yield NewAssumption(f"{new.name} starts within {allowed_s:g} s")
        return
    yield change.mistake(
        Cause.KILLED_AT_START,
        new.workload.manifest,
        f"a probe now kills {new.name} after {allowed_s:g} s, but its readinessProbe expects a "
        f"start of {expected_s} s",
        effect="a start that takes so long never ends",
        detail=new.container["name"],
        remedy="delay the liveness probe, or add a startup probe",
    )


def _lost_variables(change: Change, old: _Program, new: _Program) -> Iterator[NewAssumption]:
    if new.container.get("envFrom"):  # any variable may come from there
        return
    before = _expansions(old.container)
    for name, is_defined in _expansions(new.container).items():
        if before.get(name) and not is_defined:
            yield change.mistake(
                Cause.CONTAINER_CONFIG,
                new.workload.manifest,
                f"{new.name} still uses $({name}), but no longer defines that variable before",
                effect="the program gets the text as it is",
                remedy=f"define {name} before its use",
                detail=f"{new.container['name']}/{name}",
            )


def _expansions(container: Object) -> dict[str, bool]:
    """Return the variables that a container uses, and whether each is defined before all uses."""
    defined: set[str] = set()
    uses: dict[str, bool] = {}
    texts = [(variable.get("value", ""), variable["name"]) for variable in container.get("env", ())]
    texts += [(text, "") for text in (*container.get("command", ()), *container.get("args", ()))]
    for text, name in texts:
        for used in _VARIABLE.findall(text):
            uses.setdefault(used, used in defined)
        defined.add(name)
    return uses
