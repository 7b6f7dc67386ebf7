"""The environment of a container, from its spec, ConfigMaps, Secrets and pod fields.

Source: kubernetes pkg/kubelet/kubelet_pods.go (makeEnvironmentVariables),
third_party/forked/golang/expansion/expand.go.
"""

import re
from base64 import b64decode
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Final

from kactors.api.meta import namespace_of
from kactors.api.objects import Object
from kactors.node.errors import ConfigMissing
from kactors.node.pods.env_file import MalformedLine, variable_in
from kactors.node.pods.volumes import (
    Reference,
    container_named,
    default_limits,
    pod_field,
    resource_field,
)

Find = Callable[[Reference], Object | None]
ReadFile = Callable[[str, str], bytes]

_FROM = (("configMapRef", "configmaps"), ("secretRef", "secrets"))
_KEY = (("configMapKeyRef", "configmaps"), ("secretKeyRef", "secrets"))
_KINDS: Final = {"configmaps": "ConfigMap", "secrets": "Secret"}
#: An unclosed reference takes the rest of the text, which would otherwise be searched for each.
_REFERENCE: Final = re.compile(r"\$(?:\$|\(([^)]*+)\)|\([^)]*+)")


def _source(source: Object, names: tuple[tuple[str, str], ...]) -> tuple[Reference, Object] | None:
    """Return the ConfigMap or Secret of a variable or ``envFrom`` source, with its selector."""
    for name, resource in names:
        if name in source:
            selector = source[name]
            return Reference(resource, selector["name"], bool(selector.get("optional"))), selector
    return None


def environment_references(container: Object) -> tuple[Reference, ...]:
    """Return the ConfigMaps and Secrets of a container's environment, each once."""

    def all_references() -> Iterator[Reference]:
        for source in container.get("envFrom") or ():
            if selected := _source(source, _FROM):
                yield selected[0]
        for variable in container.get("env") or ():
            if selected := _source(variable.get("valueFrom") or {}, _KEY):
                yield selected[0]

    return tuple(dict.fromkeys(all_references()))


def environment_of(
    pod: Object,
    container: Object,
    find: Find,
    *,
    allocatable: Mapping[str, str] | None = None,
    services: Mapping[str, str] | None = None,
    read_file: ReadFile | None = None,
) -> dict[str, str]:
    """Return the environment variables of a container.

    Args:
        pod: the pod, with the addresses of its sandbox in the status.
        container: the container's entry in the pod's spec.
        find: returns the object of a reference, or ``None`` if it does not exist.
        services: the variables for Services, which the container's own variables override.
        read_file: returns the contents of a file, given the name of its volume and its path; it
            raises `OSError` if there is none. Without it, variables from files are left out.

    Raises:
        ConfigMissing: an object, file or key that is not optional is not there.
    """
    variables: dict[str, str] = {}
    for source in container.get("envFrom") or ():
        if selected := _source(source, _FROM):
            data = _data_of(selected[0], find)
            prefix = source.get("prefix") or ""
            variables.update({f"{prefix}{key}": text for key, text in (data or {}).items()})
    for variable in container.get("env") or ():
        text = variable.get("value") or ""
        if text:
            text = expand(text, {**(services or {}), **variables})
        elif selector := (variable.get("valueFrom") or {}).get("fileKeyRef"):
            text = "" if read_file is None else _value_in_file(selector, read_file)
            if not text:
                continue
        elif variable.get("valueFrom"):
            value = _value_from(variable["valueFrom"], pod, container, find, allocatable or {})
            if value is None:
                continue
            text = value
        variables[variable.get("name") or ""] = text
    return {**(services or {}), **variables}


def _value_from(
    source: Object, pod: Object, container: Object, find: Find, allocatable: Mapping[str, str]
) -> str | None:
    """Return the value of a variable; ``None`` if it is optional and missing."""
    if "fieldRef" in source:
        return pod_field(pod, source["fieldRef"]["fieldPath"])
    if "resourceFieldRef" in source:
        selector = source["resourceFieldRef"]
        name = selector.get("containerName")
        if (about := container_named(pod, name) if name else container) is None:
            raise ConfigMissing(f"container {name} not found")
        return resource_field(about, selector, default_limits(pod, allocatable))
    selected = _source(source, _KEY)
    if selected is None:
        return None
    reference, selector = selected
    data = _data_of(reference, find)
    if data is None:
        return None
    key = selector["key"]
    if key not in data:
        if reference.optional:
            return None
        subject = f"{_KINDS[reference.resource]} {namespace_of(pod)}/{reference.name}"
        raise ConfigMissing(f"couldn't find key {key} in {subject}")
    return data[key]


def _value_in_file(selector: Object, read_file: ReadFile) -> str:
    """Return the value of a variable in a file; empty if it is optional and missing."""
    try:
        text = read_file(selector["volumeName"], selector["path"]).decode(errors="replace")
        value = variable_in(text, selector["key"])
    except (OSError, MalformedLine) as problem:
        raise ConfigMissing(f"couldn't parse env file: {problem}") from problem
    if not value and not selector.get("optional"):
        subject = f'file "{selector["path"]}" of volume "{selector["volumeName"]}"'
        raise ConfigMissing(f'environment variable key "{selector["key"]}" not found in {subject}')
    return value


def _data_of(reference: Reference, find: Find) -> dict[str, str] | None:
    """Return the data of an object; ``None`` if it is optional and missing."""
    obj = find(reference)
    if obj is None:
        if reference.optional:
            return None
        raise ConfigMissing(f'{reference.resource.removesuffix("s")} "{reference.name}" not found')
    data: Mapping[str, str] = obj.get("data") or {}
    if reference.resource == "secrets":
        return {key: b64decode(text).decode(errors="replace") for key, text in data.items()}
    return dict(data)


def names_in(text: str) -> list[str]:
    """Return the names of the variables to which a text refers."""
    return [match[1] for match in _REFERENCE.finditer(text) if match[1] is not None]


def expand(text: str, variables: Mapping[str, str]) -> str:
    """Replace ``$(NAME)`` by the variable's value; unknown names stay, ``$$`` becomes ``$``.

    Example:
        >>> expand("$(HOST):$(PORT) $$(HOST)", {"HOST": "a"})
        'a:$(PORT) $(HOST)'
        >>> expand("$(HOST) $(HOST $$", {"HOST": "a"})
        'a $(HOST $'
    """

    def variable_value(match: re.Match[str]) -> str:
        name = match[1]
        return match[0].replace("$$", "$") if name is None else variables.get(name, match[0])

    return _REFERENCE.sub(variable_value, text)


def command_line(
    container: Object,
    variables: Mapping[str, str],
    entrypoint: Sequence[str],
    default_args: Sequence[str],
) -> list[str]:
    """Return the words that a container executes, from its spec and its image.

    ``ENTRYPOINT [""]`` clears that of a base image. Source: containerd
    internal/cri/opts/spec_opts.go (WithProcessArgs).
    """
    command, args = (
        [expand(word, variables) for word in container.get(key) or ()]
        for key in ("command", "args")
    )
    if command:
        return [*command, *args]
    return [*(() if [*entrypoint] == [""] else entrypoint), *(args or default_args)]
