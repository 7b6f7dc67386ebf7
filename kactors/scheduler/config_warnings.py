"""Warns about the parts of a configuration that are ignored, or that work only in kactors.

Source: kubernetes pkg/scheduler/framework/runtime/framework.go.
"""

from collections.abc import Iterator
from typing import Final

from kactors.api.objects import Object
from kactors.evidence.notice import Notice
from kactors.scheduler.config import PointChoice, SchedulerConfig
from kactors.scheduler.config_fields import GROUP_POINTS
from kactors.scheduler.framework.expansion import missing_preparations, names_at

_WITHOUT_ARGUMENTS: Final = (
    "DefaultBinder", "GangScheduling", "ImageLocality", "NodeDeclaredFeatures", "NodeName",
    "NodePorts", "NodeUnschedulable", "NodeVolumeLimits", "PrioritySort", "SchedulingGates",
    "TaintToleration", "VolumeRestrictions", "VolumeZone",
)  # fmt: skip


def configuration_warnings(config: Object) -> Iterator[Notice]:
    """Yield the warnings about a ``KubeSchedulerConfiguration`` that kactors accepts."""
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
