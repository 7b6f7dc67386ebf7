"""The configuration of admission plugins, from a file as upstream's option has it.

Source: ``staging/src/k8s.io/apiserver/pkg/admission/config.go`` of Kubernetes, for the option
``--admission-control-config-file``.
"""

from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

import attrs

from kactors.api.names import is_dns1123_label, is_dns1123_subdomain
from kactors.api.pod_security import LEVELS
from kactors.apiserver.admission.plugin import Plugin
from kactors.apiserver.admission.pod_security import (
    MODES,
    VERSION,
    PodSecurity,
    PodSecurityConfiguration,
    Policy,
    Standard,
)
from kactors.apiserver.errors import BadServerConfig
from kactors.apiserver.registry.quotas import LimitedResource
from kactors.interpreter import classes
from kactors.wire.documents import MalformedDocument, read_documents

_FILES: Final = ("apiserver.config.k8s.io/v1", "apiserver.k8s.io/v1alpha1")
_QUOTAS: Final = (
    ("apiserver.config.k8s.io/v1", "ResourceQuotaConfiguration"),
    ("resourcequota.admission.k8s.io/v1beta1", "Configuration"),
    ("resourcequota.admission.k8s.io/v1alpha1", "Configuration"),
)
_PODS: Final = tuple(
    (f"pod-security.admission.config.k8s.io/{version}", "PodSecurityConfiguration")
    for version in ("v1", "v1beta1", "v1alpha1")
)
_OPERATORS: Final = ("In", "NotIn", "Exists", "DoesNotExist")


@classes.frozen(kw_only=True)
class AdmissionConfiguration:
    """The configuration of all plugins that have one.

    Attributes:
        limited_resources: see `ApiServerConfig`.
        pod_security: the defaults and exemptions of Pod Security.
    """

    limited_resources: tuple[LimitedResource, ...] = ()
    pod_security: PodSecurityConfiguration = attrs.Factory(PodSecurityConfiguration)

    def configured(self, plugins: Sequence[type[Plugin]]) -> list[type[Plugin]]:
        """Return admission plugins with their configurations."""

        class Configured(PodSecurity):
            configuration = self.pod_security

        return [Configured if plugin is PodSecurity else plugin for plugin in plugins]


def load_admission_configuration(path: Path) -> AdmissionConfiguration:
    """Read an ``AdmissionConfiguration`` from a file.

    Raises:
        BadServerConfig: the file, or one that it names, cannot be read or is invalid.
    """
    configuration = _Values(_read_single_object(path), str(path))
    configuration.check_kind([(version, "AdmissionConfiguration") for version in _FILES])
    configuration.check_names("plugins")
    read: dict[str, Any] = {}
    for plugin in configuration.objects("plugins"):
        plugin.check_names("name", "path", "configuration")
        name, inner = plugin.text("name"), plugin.value.get("configuration")
        if name not in _READERS:
            raise plugin.error("name", f"is {name!r}: give one of {', '.join(_READERS)}")
        field_path = f"{plugin.place}.configuration"
        if inner is None:
            file = path.parent / plugin.text("path")
            inner, field_path = _read_single_object(file), str(file)
        field, read_plugin = _READERS[name]
        read.setdefault(field, read_plugin(_Values(inner, field_path)))
    return AdmissionConfiguration(**read)


def limited_resources(resources: Sequence[Any]) -> tuple[LimitedResource, ...]:
    """Return limited resources, which may be given as in the configuration of ``ResourceQuota``.

    Raises:
        BadServerConfig: a quota configuration is invalid.

    Example:
        >>> limited_resources([{"resource": "pods", "matchContains": ["cpu"]}])
        (LimitedResource(api_group='', resource='pods', match_contains=('cpu',), match_scopes=()),)
    """
    if isinstance(resources, (str, Mapping)) or not isinstance(resources, Sequence):
        raise BadServerConfig(f"limited_resources is {resources!r}: give a list")
    return tuple(
        resource
        if isinstance(resource, LimitedResource)
        else _parse_limited_resource(_Values(resource, f"limited_resources[{index}]"))
        for index, resource in enumerate(resources)
    )


def _parse_limited_resource(values: "_Values") -> LimitedResource:
    values.check_names("apiGroup", "resource", "matchContains", "matchScopes")
    if not values.text("resource"):
        raise values.error("resource", "is missing: give a plural name, such as pods")
    for scope in values.objects("matchScopes"):
        scope.check_names("scopeName", "operator", "values")
        scope.texts("values")
        if not scope.text("scopeName"):
            raise scope.error("scopeName", "is missing: give one, such as PriorityClass")
        if scope.text("operator") not in _OPERATORS:
            raise scope.error("operator", f"is unknown: give one of {', '.join(_OPERATORS)}")
    return LimitedResource(
        api_group=values.text("apiGroup"),
        resource=values.text("resource"),
        match_contains=values.texts("matchContains"),
        match_scopes=tuple(values.value.get("matchScopes") or ()),
    )


def _parse_quota_config(values: "_Values") -> tuple[LimitedResource, ...]:
    values.check_kind(_QUOTAS)
    values.check_names("limitedResources")
    return tuple(map(_parse_limited_resource, values.objects("limitedResources")))


def _parse_pod_security_config(values: "_Values") -> PodSecurityConfiguration:
    values.check_kind(_PODS)
    values.check_names("defaults", "exemptions")
    defaults, exempt = values.object("defaults"), values.object("exemptions")
    defaults.check_names(*MODES, *(f"{mode}-version" for mode in MODES))
    exempt.check_names("usernames", "namespaces", "runtimeClasses")
    standards = []
    for mode in MODES:
        level = defaults.text(mode) or "privileged"
        version = defaults.text(f"{mode}-version") or "latest"
        if level not in LEVELS:
            raise defaults.error(mode, f"is {level!r}: give one of {', '.join(LEVELS)}")
        if not VERSION.fullmatch(version):
            raise defaults.error(f"{mode}-version", f'is {version!r}: give "latest" or "v1.x"')
        standards.append(Standard(level, version))
    return PodSecurityConfiguration(
        defaults=Policy(*standards),
        usernames=exempt.names("usernames", lambda name: [] if name else ["must not be empty"]),
        namespaces=exempt.names("namespaces", is_dns1123_label),
        runtime_classes=exempt.names("runtimeClasses", is_dns1123_subdomain),
    )


#: For each plugin, its field of `AdmissionConfiguration` and its parser.
_READERS: Final[Mapping[str, tuple[str, Callable[["_Values"], Any]]]] = {
    "PodSecurity": ("pod_security", _parse_pod_security_config),
    "ResourceQuota": ("limited_resources", _parse_quota_config),
}


@classes.frozen
class _Values:
    """An object of a configuration, with its path for error messages."""

    value: dict[str, Any] = attrs.field()
    place: str

    def __attrs_post_init__(self) -> None:
        if not isinstance(self.value, dict):
            raise BadServerConfig(f"{self.place} is {self.value!r}: give an object")

    def error(self, name: str, why: str) -> BadServerConfig:
        """Return the error for a field."""
        return BadServerConfig(f"{self.place}.{name} {why}")

    def check_kind(self, known: Sequence[tuple[str, str]]) -> None:
        """Check ``apiVersion`` and ``kind``."""
        if (self.value.get("apiVersion"), self.value.get("kind")) not in known:
            version, kind = known[0]
            raise BadServerConfig(
                f"{self.place}: give an object of the apiVersion {version} and the kind {kind}"
            )

    def check_names(self, *known: str) -> None:
        """Refuse unknown fields."""
        for name in self.value:
            if name not in {"apiVersion", "kind", *known}:
                raise self.error(name, f"is unknown: give {', '.join(known)}")

    def text(self, name: str) -> str:
        """Return a string; empty if it is missing."""
        text = self.value.get(name) or ""
        if not isinstance(text, str):
            raise self.error(name, f"is {text!r}: give a string")
        return text

    def texts(self, name: str) -> tuple[str, ...]:
        """Return a list of strings."""
        items = self.value.get(name) or []
        if not isinstance(items, list) or not all(isinstance(item, str) for item in items):
            raise self.error(name, f"is {items!r}: give a list of strings")
        return tuple(items)

    def names(self, name: str, faults_of: Callable[[str], Sequence[str]]) -> tuple[str, ...]:
        """Return a list of valid names, each once."""
        texts = self.texts(name)
        for index, text in enumerate(texts):
            faults = faults_of(text)
            if not faults and text in texts[:index]:
                faults = ["it is listed twice, so remove one"]
            if faults:
                raise self.error(f"{name}[{index}]", f"is {text!r}: {', '.join(faults)}")
        return texts

    def object(self, name: str) -> "_Values":
        """Return an object; empty if it is missing."""
        return _Values(self.value.get(name) or {}, f"{self.place}.{name}")

    def objects(self, name: str) -> list["_Values"]:
        """Return a list of objects."""
        items = self.value.get(name) or []
        if not isinstance(items, list):
            raise self.error(name, f"is {items!r}: give a list")
        return [_Values(item, f"{self.place}.{name}[{index}]") for index, item in enumerate(items)]


def _read_single_object(path: Path) -> Any:
    try:
        documents = [document.value for document in read_documents(path.read_bytes())]
    except OSError as problem:
        raise BadServerConfig(f"{path} cannot be read: {problem.strerror}") from problem
    except MalformedDocument as problem:
        raise BadServerConfig(f"{path}: {problem}") from problem
    if len(documents) != 1:
        raise BadServerConfig(f"{path} has {len(documents)} objects: give one")
    return documents[0]
