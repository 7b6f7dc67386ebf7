"""The references between the applications of a cluster that a change breaks, at either end."""

import re
from collections.abc import Collection, Iterator, Mapping
from functools import cached_property
from typing import Final, NamedTuple

import attrs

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
#: The full host name of a Service, with its port.
_ADDRESS: Final = re.compile(r"(?<![\w.-])([a-z0-9-]+)\.([a-z0-9-]+)\.svc\b[a-z.]*(?::(\d+)\b)?")


class Offer(NamedTuple):
    """An object, or one of its keys or ports, to which other applications may refer."""

    target: Identity
    part: str = ""


class Provider(NamedTuple):
    """The application with an offer, and the object's manifest; that is empty for an operator's."""

    application: str
    manifest: Object


class _Use(NamedTuple):
    holder: Object
    offer: Offer
    cause: Cause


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


def offered_objects(release: Release) -> dict[Identity, set[str]]:
    """Return the objects of a release to which others may refer, with their keys or ports."""
    objects: dict[Identity, set[str]] = {}
    for target, part in _offers_of(release):
        objects.setdefault(target, set()).update(filter(None, [part]))
    return objects


@attrs.frozen(eq=False, slots=False)
class Neighbourhood:
    """Some applications of one cluster, each by its present name.

    Attributes:
        before: the old releases of those that are changed or removed.
        after: the new releases.
        edited: those that are changed or added.
    """

    before: Mapping[str, Release]
    after: Mapping[str, Release]
    edited: Collection[str]

    @cached_property
    def _offers(self) -> dict[Offer, Provider]:
        return _providers_in(self.after)

    @cached_property
    def _withdrawn(self) -> dict[Offer, Provider]:
        return {
            offer: provider
            for offer, provider in _providers_in(self.before).items()
            if offer not in self._offers and not self._may_be_created(offer.target)
            # An object stays as it is if it is exempt from pruning.
            if Offer(offer.target) in self._offers or not _is_exempt(provider.manifest)
        }

    def _may_be_created(self, target: Identity) -> bool:
        return any(release.custom.may_create(*target) for release in self.after.values())

    @property
    def withdrawn_names(self) -> set[str]:
        """The names of the objects that are gone, or have lost a key or a port."""
        return {offer.target[2] for offer in self._withdrawn}

    @property
    def wanted_names(self) -> set[str]:
        """The names in the new references that another application can prove wrong."""
        offers = (use.offer for name in self.edited for use in self._added_uses(name))
        return {offer.target[2] for offer in offers if offer.part or offer.target[0] == "Service"}

    def dangling_references(self, name: str) -> tuple[Diagnosis, ...]:
        """Return a diagnosis for each reference of an application that the change has broken."""
        workloads, diagnoses = self.after[name].workloads, {}
        for (holder, offer, cause), clause, remedy in (*self._lost(name), *self._misled(name)):
            (kind, _, target), part = offer
            noun = "port" if kind == "Service" else "key"
            subject = f"the {noun} {part} of " if part else ""
            title = f"{title_of(holder)} needs {subject}{kind} {target}{clause}"
            diagnoses[title] = Diagnosis(
                Severity.BROKEN,
                cause,
                title,
                holder,
                workload=next((w.label for w in workloads if w.manifest is holder), ""),
                effect="the reference leads nowhere",
                detail=f"{kind}/{target} {part}".strip(),
                remedy=remedy,
            )
        return tuple(diagnoses.values())

    def _lost(self, name: str) -> Iterator[tuple[_Use, str, str]]:
        """Yield the uses of what others no longer offer, each with a clause and a remedy."""
        side = Side(self.after[name])
        for use in (*_uses_in(side), *self._calls_of_withdrawn_ports(side.release)):
            provider, whole = self._withdrawn.get(use.offer), Offer(use.offer.target)
            if not provider or side.provides(whole.target):
                continue
            if provider.application == name and whole in self._withdrawn:
                continue  # its own check reports what it deletes, but not what it hands over
            # The pods that a binding is for have gone with their application.
            is_binding = use.cause is Cause.PERMISSIONS and whole.target[0] == "ServiceAccount"
            if not is_binding or provider.application in self.after:
                yield (
                    use._replace(offer=whole) if whole in self._withdrawn else use,
                    f", which the change takes from the application {provider.application}",
                    f"keep it in {provider.application}, or change the reference",
                )

    def _calls_of_withdrawn_ports(self, release: Release) -> Iterator[_Use]:
        for owner in (*release.workloads, *release.jobs):
            settings = release.settings_of(owner)
            for offer, provider in self._withdrawn.items():
                kind, namespace, name = offer.target
                is_near = namespace == owner.namespace or f"{name}.{namespace}" in settings
                if is_near and kind == "Service" and offer.part.isdecimal():
                    heir = self._offers.get(Offer(offer.target), Provider("", {})).manifest
                    if _misses_port(settings, provider.manifest, heir, int(offer.part)):
                        yield _Use(owner.manifest, offer, Cause.ADDRESS)

    def _old_offers_used_by(self, name: str) -> set[Offer]:
        old = Side(self.before.get(name) or Release(()))
        return {use.offer for use in (*_uses_in(old), *_addresses_in(old.release))}

    def _added_uses(self, name: str) -> list[_Use]:
        """Return the references to the outside that only the new version of an application has."""
        if name not in self.edited:
            return []
        side, known = Side(self.after[name]), self._old_offers_used_by(name)
        uses = (*_uses_in(side), *_addresses_in(side.release))
        return [u for u in uses if u.offer not in known and not side.provides(u.offer.target)]

    def _misled(self, name: str) -> Iterator[tuple[_Use, str, str]]:
        """Yield the new uses that the objects of others contradict, like `_lost`."""
        former = [offer.target for offer in sorted(self._old_offers_used_by(name))]
        for use in self._added_uses(name):
            offer, (kind, namespace, target) = use.offer, use.offer.target
            is_settled = offer in self._offers or offer in self._withdrawn
            if is_settled or self._may_be_created(offer.target):
                continue
            if provider := self._offers.get(Offer(offer.target)):
                if _lists_its_parts(provider.manifest):
                    clause = f", which it lacks in the application {provider.application}"
                    yield use, clause, f"add it to {provider.application}, or change the reference"
                continue
            for meant in (t for t in former if t[0] == kind == "Service" and t[2] == target):
                if provider := self._offers.get(Offer(meant)):
                    yield (
                        use._replace(offer=Offer(offer.target)),
                        f" in {namespace}, but {provider.application} has it in {meant[1]}",
                        f"name the namespace {meant[1]}",
                    )


def _providers_in(releases: Mapping[str, Release]) -> dict[Offer, Provider]:
    return {
        offer: Provider(name, obj)
        for name, release in releases.items()
        for offer, obj in _offers_of(release).items()
    }


def _is_exempt(manifest: Object) -> bool:
    return bool(manifest) and is_kept(manifest)


def _lists_its_parts(manifest: Object) -> bool:
    """Return whether an object has only the keys or ports of its manifest."""
    if manifest.get("kind") == "Service":
        return bool(manifest.get("spec")) and is_proxied(manifest)
    return bool(keys_of(manifest))  # a program may fill an empty one


def _uses_in(side: Side) -> Iterator[_Use]:
    for reference in side.references:
        for key in () if reference.is_optional else ("", *reference.keys):
            yield _Use(reference.holder, Offer(reference.target, key), cause_of(reference))
    for backend in side.release.backends:
        if not (backend.is_guess or backend.by_target or backend.port == "use-annotation"):
            target = "Service", backend.namespace, backend.name
            yield _Use(backend.caller, Offer(target, backend.port), Cause.BACKEND)


def _addresses_in(release: Release) -> Iterator[_Use]:
    for owner in (*release.workloads, *release.jobs):
        for name, namespace, port in _ADDRESS.findall(release.settings_of(owner)):
            yield _Use(owner.manifest, Offer(("Service", namespace, name), port), Cause.ADDRESS)


def _misses_port(settings: str, service: Object, heir: Object, port: int) -> bool:
    """Return whether settings mean a port of a Service that can no longer be reached."""
    if not has_address(settings, service, port) or (heir and not is_proxied(heir)):
        return False
    # A host alone may be meant for one of the ports that remain.
    is_spelt_out = re.search(rf"{name_of(service)}(\.[\w.-]+)?:{port}\b", settings)
    return bool(is_spelt_out or not (heir and called_ports(settings, heir)))
