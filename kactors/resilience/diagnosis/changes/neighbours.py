"""The references of one application to what a change takes from another one in its cluster."""

import re
from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

from kactors.api.meta import name_of
from kactors.api.objects import Object, field
from kactors.resilience.diagnosis.changes.objects import Side, cause_of
from kactors.resilience.diagnosis.changes.selections import called_ports, is_proxied
from kactors.resilience.inputs.custom_resources import ANY, title_of
from kactors.resilience.inputs.program_settings import has_address
from kactors.resilience.inputs.release import Identity, Release
from kactors.resilience.terms import Cause, Diagnosis, Severity
from kactors.scenario.manifest_files import keys_of
from kactors.scenario.script.hooks import is_kept

#: The kinds that a release may need from outside.
_KINDS: Final = (
    "ClusterRole", "ConfigMap", "IngressClass", "Namespace", "PersistentVolumeClaim",
    "PriorityClass", "Role", "Secret", "Service", "ServiceAccount", "StorageClass",
)  # fmt: skip


class Offer(NamedTuple):
    """An object, or one of its keys or ports, to which other applications may refer."""

    target: Identity
    part: str = ""


class Provider(NamedTuple):
    """The application that had an offer.

    Attributes:
        manifest: the old version of the object; empty for an operator's.
        heir: its new version; empty if there is none.
    """

    application: str
    is_removed: bool
    manifest: Object
    heir: Object


def _offers_of(release: Release) -> dict[Offer, Object]:
    offers: dict[Offer, Object] = {
        Offer((product.kind, product.namespace, product.name)): {}
        for product in release.custom.products
        if product.kind in _KINDS and ANY not in product.name
    }
    for target, obj in Side(release).own.items():
        if obj["kind"] == "Service":
            ports = field(obj, "spec", "ports", default=())
            parts = [str(port.get(key, "")) for port in ports for key in ("port", "name")]
        else:
            parts = list(keys_of(obj)) if obj["kind"] in {"ConfigMap", "Secret"} else []
        if obj["kind"] in _KINDS:
            offers |= {Offer(target, part): obj for part in ("", *parts)}
    return offers


def offered_objects(release: Release) -> set[Identity]:
    """Return the objects of a release to which others may refer."""
    return {offer.target for offer in _offers_of(release)}


def withdrawn_offers(
    before: Mapping[str, Release], after: Mapping[str, Release]
) -> dict[Offer, Provider]:
    """Return the offers of some old releases that no new one has; both are given by name."""
    kept = {offer: obj for release in after.values() for offer, obj in _offers_of(release).items()}
    return {
        offer: Provider(name, name not in after, obj, kept.get(Offer(offer.target), {}))
        for name, release in before.items()
        for offer, obj in _offers_of(release).items()
        if offer not in kept
        # An object stays as it is if it is exempt from pruning.
        if Offer(offer.target) in kept or not (obj and is_kept(obj))
        if not any(other.custom.may_create(*offer.target) for other in after.values())
    }


def dangling_references(release: Release, withdrawn: Mapping[Offer, Provider]) -> list[Diagnosis]:
    """Return a diagnosis for each object of a release that refers to a withdrawn offer."""
    side, diagnoses = Side(release), {}
    for holder, offer, cause in _uses(side, withdrawn):
        if offer in withdrawn and not side.provides(offer.target):
            whole = Offer(offer.target)
            (kind, _, name), part = whole if whole in withdrawn else offer
            subject = f"the {'port' if kind == 'Service' else 'key'} {part} of " * bool(part)
            provider = withdrawn[offer].application
            title = (
                f"{title_of(holder)} needs {subject}{kind} {name}, which the change takes from "
                f"the application {provider}"
            )
            diagnoses[title] = Diagnosis(
                Severity.BROKEN, cause, title, holder,
                workload=next((w.label for w in release.workloads if w.manifest is holder), ""),
                effect="the reference leads nowhere", detail=f"{kind}/{name} {part}".strip(),
                remedy=f"keep it in {provider}, or change the reference",
            )  # fmt: skip
    return list(diagnoses.values())


def _uses(side: Side, withdrawn: Mapping[Offer, Provider]) -> Iterator[tuple[Object, Offer, Cause]]:
    release = side.release
    # The pods that a binding is for have gone with their application.
    removed = (offer.target for offer, provider in withdrawn.items() if provider.is_removed)
    idle = {target for target in removed if target[0] == "ServiceAccount"}
    for reference in side.references:
        is_harmless = reference.is_optional or (reference.target in idle and not reference.is_need)
        for key in () if is_harmless else ("", *reference.keys):
            yield reference.holder, Offer(reference.target, key), cause_of(reference)
    for backend in release.backends:
        if not (backend.is_guess or backend.by_target):
            target = "Service", backend.namespace, backend.name
            yield backend.caller, Offer(target, backend.port), Cause.BACKEND
    for owner in (*release.workloads, *release.jobs):
        settings = release.settings_of(owner)
        for offer, provider in withdrawn.items():
            kind, namespace, name = offer.target
            is_near = namespace == owner.namespace or f"{name}.{namespace}" in settings
            is_port = kind == "Service" and offer.part.isdecimal()
            if is_near and is_port and _misses_port(settings, provider, int(offer.part)):
                yield owner.manifest, offer, Cause.ADDRESS


def _misses_port(settings: str, provider: Provider, port: int) -> bool:
    """Return whether settings mean a port of a Service that can no longer be reached."""
    service, heir = provider.manifest, provider.heir
    if not has_address(settings, service, port) or (heir and not is_proxied(heir)):
        return False
    # A host alone may be meant for one of the ports that remain.
    is_spelt_out = re.search(rf"{name_of(service)}(\.[\w.-]+)?:{port}\b", settings)
    return bool(is_spelt_out or not (heir and called_ports(settings, heir)))
