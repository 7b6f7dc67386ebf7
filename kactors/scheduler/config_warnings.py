"""Warns about the parts of a configuration that are ignored, or that work only in kactors.

Mistakes that leave the meaning clear are not refused, because earlier releases accepted them.

Sources: kubernetes pkg/scheduler/apis/config/validation/validation.go,
pkg/scheduler/framework/runtime/framework.go.
"""

from collections.abc import Iterator
from typing import Final

from kactors.api.field_errors import (
    FieldError,
    duplicate,
    forbidden,
    invalid,
    not_supported,
    required,
)
from kactors.api.objects import Object, field
from kactors.api.times import duration_or_none
from kactors.evidence.notice import Notice
from kactors.scheduler.config import PointChoice, SchedulerConfig
from kactors.scheduler.config_validation import (
    API_VERSION,
    ARGUMENTS,
    FIT,
    GROUP_POINTS,
    enables_fit,
    plugin_names,
)
from kactors.scheduler.framework.expansion import missing_preparations, names_at
from kactors.scheduler.resources import is_extended

_REMOVED: Final = ("AzureDiskLimits", "CinderLimits", "EBSLimits", "GCEPDLimits")
_WITHOUT_ARGUMENTS: Final = (
    "DefaultBinder", "GangScheduling", "ImageLocality", "NodeDeclaredFeatures", "NodeName",
    "NodePorts", "NodeUnschedulable", "NodeVolumeLimits", "PrioritySort", "SchedulingGates",
    "TaintToleration", "VolumeRestrictions", "VolumeZone",
)  # fmt: skip


def configuration_warnings(config: Object) -> Iterator[Notice]:
    """Yield the warnings about a ``KubeSchedulerConfiguration`` that kactors accepts."""
    for fault in tolerated_faults(config):
        yield _warning(
            fault.field,
            f"kube-scheduler would refuse this configuration: {fault}. Correct that field "
            "before you use it in a real cluster",
        )
    for parsed in SchedulerConfig.from_object(config).profiles:
        for point, name in missing_preparations(parsed):
            yield _warning(
                f"{point}.{name}",
                f"kube-scheduler would fail to schedule pods of {parsed.scheduler_name}: "
                f"enable {name} at {point} too, as kactors has done",
            )
        if config.get("extenders") and "GangScheduling" in names_at("preEnqueue", parsed):
            yield _warning(
                "extenders",
                "with extenders, a PodGroup's pods are placed one by one, so only some of them may "
                "start: remove the extenders to schedule them as a gang",
            )
        binders = names_at("bind", parsed)
        for choice in parsed.points.get("bind", PointChoice()).enabled:
            if "DefaultBinder" in binders[: binders.index(choice.name)]:
                yield _warning(
                    f"bind.{choice.name}",
                    f"kube-scheduler would never run {choice.name} at bind, unlike kactors: "
                    "disable DefaultBinder there, and enable it again last if you need it",
                )
    for profile in config.get("profiles") or ():
        for entry in profile.get("pluginConfig") or ():
            if entry["name"] in _WITHOUT_ARGUMENTS and entry.get("args"):
                text = (
                    f"the arguments of {entry['name']} are ignored: it takes none, so remove them"
                )
                yield _warning(f"{entry['name']}.args", text)
        for point in filter((profile.get("plugins") or {}).get, GROUP_POINTS):
            text = (
                f"the plugins at {point} are ignored, because kactors places pod groups by fixed "
                "rules: test these plugins on a real cluster"
            )
            yield _warning(point, text)
    for extender in config.get("extenders") or ():
        if extender.get("enableHTTPS"):
            yield from _https_warnings(extender["urlPrefix"], extender.get("tlsConfig") or {})


def _warning(setting: str, text: str) -> Notice:
    return Notice("scheduler-setting-differs", text, setting=setting)


def _https_warnings(url: str, tls: Object) -> Iterator[Notice]:
    if not url.startswith("https:"):
        text = f"kube-scheduler would not use TLS for {url}, unlike kactors: begin it with https://"
        yield _warning("urlPrefix", text)
    elif not any(map(tls.get, ("caFile", "caData", "insecure"))):
        yield _warning(
            "tlsConfig",
            f"kube-scheduler would not verify the certificate of {url}, unlike kactors: "
            "set caFile, caData or insecure in its tlsConfig",
        )


def tolerated_faults(config: Object) -> Iterator[FieldError]:
    """Yield the reasons for which kube-scheduler refuses a configuration that kactors accepts."""
    if (burst := field(config, "clientConnection", "burst") or 0) < 0:
        yield invalid("clientConnection.burst", burst, "must be non-negative")
    yield from _election_faults(config.get("leaderElection") or {})
    profiles, ignores = config.get("profiles") or [], False
    for index, extender in enumerate(config.get("extenders") or ()):
        for resource in extender.get("managedResources") or ():
            ignores |= bool(resource.get("ignoredByScheduler"))
            if not is_extended(resource["name"]):
                path = f"extenders[{index}].managedResources"
                yield invalid(path, resource["name"], "is an invalid extended resource name")
    for index, profile in enumerate(profiles):
        path, scheduler = f"profiles[{index}].", profile.get("schedulerName")
        if not scheduler and (scheduler is not None or len(profiles) > 1):
            yield required(f"{path}schedulerName")
        if _queue_sort(profile) != _queue_sort(profiles[0]):
            yield forbidden(f"{path}plugins.queueSort", "must be the same for all profiles")
        if ignores and not (enables_fit(profile) or FIT in plugin_names(profile, "pluginConfig")):
            yield required(f"{path}pluginConfig", f"ignoredByScheduler of an extender needs {FIT}")
        yield from _plugin_faults(f"{path}plugins", profile.get("plugins") or {})
        yield from _argument_faults(f"{path}pluginConfig", profile)


def _plugin_faults(path: str, plugins: Object) -> Iterator[FieldError]:
    for point in plugins:
        names = plugin_names(plugins, point, "enabled")
        for name in dict.fromkeys(names):
            if names.count(name) > 1:
                yield duplicate(f"{path}.{point}.enabled", name)
            if (point, name) == ("preScore", "DynamicResources"):
                yield invalid(f"{path}.{point}.enabled", name, "does not implement that")


def _argument_faults(path: str, profile: Object) -> Iterator[FieldError]:
    for index, entry in enumerate(profile.get("pluginConfig") or ()):
        plugin, args = entry["name"], entry.get("args") or {}
        if plugin in _REMOVED:
            yield invalid(f"{path}[{index}]", plugin, "was removed: leave it out")
        for name, wanted in (("apiVersion", API_VERSION), ("kind", f"{plugin}Args")):
            if plugin in ARGUMENTS and (args.get(name) or wanted) != wanted:
                yield not_supported(f"{path}[{index}].args.{name}", args[name], (wanted,))
        scoring = args.get("scoringStrategy") if plugin == FIT and enables_fit(profile) else None
        if scoring is not None and not scoring.get("type"):
            yield required(f"{path}[{index}].args.scoringStrategy.type", "LeastAllocated is used")


def _queue_sort(profile: Object) -> object:
    """Return what upstream compares of the profiles' ``queueSort``."""
    point = field(profile, "plugins", "queueSort") or {}
    weights = [plugin.get("weight") or 0 for plugin in field(point, "enabled") or ()]
    return plugin_names(point, "enabled"), weights, plugin_names(point, "disabled")


def _election_faults(election: Object) -> Iterator[FieldError]:
    if election.get("leaderElect") is False:
        return
    times = {
        name: (duration_or_none(election.get(name) or "0s") or 0) / 1e9 or default
        for name, default in (("leaseDuration", 15), ("renewDeadline", 10), ("retryPeriod", 2))
    }
    for name, seconds in times.items():
        if seconds < 0:
            yield invalid(f"leaderElection.{name}", election[name], "must be greater than zero")
    if times["leaseDuration"] <= times["renewDeadline"]:
        lease = f"{times['leaseDuration']:g}s"
        yield invalid("leaderElection.leaseDuration", lease, "must be greater than renewDeadline")
    if (lock := election.get("resourceLock") or "leases") != "leases":
        yield not_supported("leaderElection.resourceLock", lock, ("leases",))
