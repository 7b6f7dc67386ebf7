"""Finds the parts of a configuration that are ignored, or that would work only in kactors.

Source: kubernetes pkg/scheduler/framework/runtime/framework.go.
"""

from collections.abc import Iterator
from typing import Final

from kactors.api.objects import Object
from kactors.evidence.notice import Notice
from kactors.scheduler.config import PointChoice, SchedulerConfig
from kactors.scheduler.config_fields import GROUP_POINTS
from kactors.scheduler.errors import ConfigurationError
from kactors.scheduler.framework.expansion import missing_preparations, names_at

_WITHOUT_ARGUMENTS: Final = (
    "DefaultBinder", "GangScheduling", "ImageLocality", "NodeDeclaredFeatures", "NodeName",
    "NodePorts", "NodeUnschedulable", "NodeVolumeLimits", "PrioritySort", "SchedulingGates",
    "TaintToleration", "VolumeRestrictions", "VolumeZone",
)  # fmt: skip


def as_kube_scheduler_runs(config: Object) -> SchedulerConfig:
    """Return the configuration of a user's file, whose figures must hold for kube-scheduler.

    Raises:
        ConfigurationError: it is invalid, or has a mistake that the framework would correct.
    """
    parsed = SchedulerConfig.from_object(config)
    for profile in parsed.profiles:
        for point, name in missing_preparations(profile):
            raise ConfigurationError(
                f"kube-scheduler would fail to schedule pods of {profile.scheduler_name}: "
                f"enable {name} at {point} too"
            )
        binders = names_at("bind", profile)
        for choice in profile.points.get("bind", PointChoice()).enabled:
            if "DefaultBinder" in binders[: binders.index(choice.name)]:
                raise ConfigurationError(
                    f"kube-scheduler would never run {choice.name} at bind: disable DefaultBinder "
                    "there, and enable it again last if you need it"
                )
    return parsed


def configuration_warnings(config: Object) -> Iterator[Notice]:
    """Yield the gaps of a ``KubeSchedulerConfiguration`` that kactors accepts."""
    for parsed in SchedulerConfig.from_object(config).profiles:
        if config.get("extenders") and "GangScheduling" in names_at("preEnqueue", parsed):
            yield _gap(
                "extenders",
                "with extenders, a PodGroup's pods are placed one by one, so only some of them may "
                "start: remove the extenders to schedule them as a gang",
            )
    for profile in config.get("profiles") or ():
        for entry in profile.get("pluginConfig") or ():
            if entry["name"] in _WITHOUT_ARGUMENTS and entry.get("args"):
                text = (
                    f"the arguments of {entry['name']} are ignored: it takes none, so remove them"
                )
                yield _gap(f"{entry['name']}.args", text)
        for point in filter((profile.get("plugins") or {}).get, GROUP_POINTS):
            text = (
                f"the plugins at {point} are ignored, because kactors places pod groups by fixed "
                "rules: test these plugins on a real cluster"
            )
            yield _gap(point, text)
    for extender in config.get("extenders") or ():
        if extender.get("enableHTTPS"):
            yield from _https_gaps(extender["urlPrefix"], extender.get("tlsConfig") or {})


def _gap(setting: str, text: str) -> Notice:
    return Notice("scheduler-setting-differs", text, setting=setting)


def _https_gaps(url: str, tls: Object) -> Iterator[Notice]:
    if not url.startswith("https:"):
        text = f"kube-scheduler would not use TLS for {url}, unlike kactors: begin it with https://"
        yield _gap("urlPrefix", text)
    elif not any(map(tls.get, ("caFile", "caData", "insecure"))):
        yield _gap(
            "tlsConfig",
            f"kube-scheduler would not verify the certificate of {url}, unlike kactors: "
            "set caFile, caData or insecure in its tlsConfig",
        )
