"""Explains in words why a fault of a plan did not start, or started and had no effect."""

from collections.abc import Collection, Mapping, Sequence
from difflib import get_close_matches
from fnmatch import fnmatchcase
from typing import Final

import attrs

from kactors.actors.world_host import WorldHost
from kactors.faults.fault import Fault
from kactors.faults.host import KillActor, Restart, StopActor
from kactors.faults.network_fault import NetworkFault
from kactors.faults.services import (
    PacketFault,
    ServiceFault,
    VolumeFull,
    VolumeLost,
    VolumeReadOnly,
    VolumeStuck,
)
from kactors.faults.when import At, Until
from kactors.wire import registered
lazy from kactors.faults.injector import WithoutEffect
lazy from kactors.faults.message import Drop, Hold
lazy from kactors.faults.network import Reset

_CHECK_OR_PROLONG: Final = "check its target, or let it last longer"


def fault_name(fault: Fault) -> str:
    """Return the kind and the targets of a fault, by which the id of a notice names it."""
    selectors = (getattr(fault, field, "") for field in ("pods", "claim"))
    return " ".join((fault.kind, *fault.hosts(), *filter(None, selectors)))


def unchecked_targets(fault: Fault) -> tuple[str, ...]:
    """Return the targets of a fault in which a misspelling raises no error.

    These are its roles, its actor, and a tag that no class of messages has.
    """
    actors = (fault.address,) if isinstance(fault, KillActor | StopActor) else ()
    return (*fault.named_roles(), *actors, *_unknown_tags(fault))


def finds_no_target(missed: "WithoutEffect") -> bool:
    """Return whether a fault without an effect has missed one of its `unchecked_targets`."""
    if missed.began:
        return bool(_unknown_tags(missed.fault))
    return missed.due and bool(unchecked_targets(missed.fault))


def _unknown_tags(fault: Fault) -> tuple[str, ...]:
    messages = getattr(fault, "messages", None)
    return () if messages is None or _is_known(messages.tag) else (messages.tag,)


def _is_known(tag: str) -> bool:
    return any(fnmatchcase(known, tag) for known in registered())


def worth_a_warning(
    missed: Sequence["WithoutEffect"], faults: Sequence[Fault]
) -> list["WithoutEffect"]:
    """Return those of the faults without an effect that have tested nothing.

    Args:
        faults: all faults, with and without an effect.
    """
    without_effect = [entry.fault for entry in missed]
    drops = [fault for fault in faults if isinstance(fault, Drop) and fault not in without_effect]
    return [
        entry
        for entry in missed
        if not (entry.began and (entry.fault.stops_host or _is_part_of(entry.fault, drops)))
    ]


def _is_part_of(fault: Fault, effective: "Sequence[Drop]") -> bool:
    """Return whether a fault only adds another existing kind of message to one that had an effect.

    A pattern has one tag, so `expired_certificate` needs a fault for the API and one for etcd. A
    node sends nothing to etcd, but its certificate was tested. Likewise, a cut between components
    has a fault for each direction, and there are no answers if all requests are lost.
    """
    if not isinstance(fault, Drop):
        return False
    tag, source, target = fault.messages.tag, fault.messages.source, fault.messages.target
    reverse = attrs.evolve(fault.messages, source=target, target=source)
    if attrs.evolve(fault, messages=reverse) in effective:
        return True
    return _is_known(tag) and any(
        attrs.evolve(other, messages=attrs.evolve(other.messages, tag=tag)) == fault
        for other in effective
    )


def needs_one_of(fault: NetworkFault, hosts: Collection[str]) -> bool:
    """Return whether each link of a fault has one of these hosts at one of its ends."""
    return bool(hosts) and all(
        any({*((end,) if isinstance(end, str) else end)} <= {*hosts} for end in ends)
        for ends in (rule[:2] for rule in fault.rules)
    )


def why_missed(missed: "WithoutEffect", hosts: Mapping[str, WorldHost]) -> str:
    """Return what became of a fault without an effect, to follow the words "The fault"."""
    fault = missed.fault
    if missed.began:
        return f"had no effect: it began, but {why_no_effect(fault)}"
    if missed.due:
        return f"never started: {why_not_started(missed, hosts)}"
    if isinstance(fault.start, At):
        return "never started: the world ended or was healed before; let it run for longer"
    late = ", or too late for its delay" if fault.start.delay else ""
    return f"never started: its trigger {fault.start!r} never occurred{late}; choose another"


def why_not_started(missed: "WithoutEffect", hosts: Mapping[str, WorldHost]) -> str:
    """Return why a fault could not start at its time or trigger, as a sentence in lower case."""
    fault = missed.fault if isinstance(missed.fault, Restart) else missed.attempted or missed.fault
    symbols = fault.named_roles()
    opening = "its time came" if isinstance(fault.start, At) else "its trigger occurred"
    match fault:
        case Restart(host=role) if symbols:
            return (
                f"{opening} when no host that was down was {role}; Bounce restarts one that is up"
            )
        case _ if symbols:
            also_names_hosts = len(symbols) < len(fault.hosts())
            nobody = "no other host" if also_names_hosts else "no host"
            reason = f"{opening} when {nobody} was {' or '.join(symbols)}"
            if isinstance(fault.end, Until) and not isinstance(fault.start, At):
                reason += f", or after {fault.end!r}"
            return f"{reason}; check its target and its start"
        case _ if isinstance(fault.end, Until) and not missed.attempted:
            return f"{opening} too late: {fault.end!r} was over by then; give a later end"
        case KillActor(address=address) | StopActor(address=address):
            host, _, name = address.partition("/")
            # The hosts of a live cluster have their actors in other processes.
            names = list(getattr(getattr(hosts.get(host), "system", None), "cells", ()))
            if name in names:
                return f"{opening} when {address} was down or starting; choose another start"
            topmost = sorted(names, key=lambda actor: (actor.count("/"), actor))
            near = get_close_matches(name, names, n=3) or topmost[:10]
            others = f"; there are {', '.join(near)}" if near else ""
            advice = "check the name, or start the fault later"
            return f"{opening} when no actor {name} ran on {host}{others}; {advice}"
        case Restart(host=host):
            reason = f"{opening} when {host} was up"
            if host in hosts and not hosts[host].machine.up:
                reason += ", or switched off by a cloud"
            return f"{reason}; crash it first, or use Bounce"
        case _ if fault.stops_host:
            return f"{opening} when {fault.hosts()[0]} was down; start it while the host is up"
        case ServiceFault():
            return f"{opening} when there was nothing that it could affect; check its target"
    return f"{opening} when its target was not there; check the target, or start it later"


def why_no_effect(fault: Fault) -> str:
    """Return why a fault that has started had no effect, to follow the words "It began, but"."""
    match fault:
        case Drop() | Hold():
            return "no message matched it; check its pattern, or let it last longer"
        case NetworkFault() if getattr(fault, "probability", 1) < 1:
            return (
                "nothing was sent over these links while it lasted, or chance spared all of it; "
                "raise its probability, or let it last longer"
            )
        case NetworkFault():
            return f"nothing was sent over these links while it lasted; {_CHECK_OR_PROLONG}"
        case PacketFault():
            return (
                "it selected no pod with a network of its own, or affected no packet; "
                f"{_CHECK_OR_PROLONG}"
            )
        case ServiceFault() if query := getattr(fault, "pods", ""):
            return f"it found nothing to strike in a running pod of `{query}`; check its target"
        case VolumeFull() | VolumeLost() | VolumeReadOnly():
            return (
                "it affected no call while it lasted; simulated containers do not read or write "
                "their volumes by themselves, so run the real image to test that. A volume also "
                "has to be in a container's volumeMounts"
            )
        case VolumeStuck():
            return (
                "no pod with that volume in its volumeMounts ended while it lasted; delete such a "
                "pod during the fault"
            )
        case ServiceFault():
            return f"it affected no call while it lasted; {_CHECK_OR_PROLONG}"
        case Reset():
            return (
                "these hosts had no open TCP connection; actors outside a cluster need none, so "
                "use Cut for them, or else start it later"
            )
    reason = f"it affected nothing on {', '.join(fault.hosts())}"
    if fault.lasting:
        return f"{reason} while it lasted; {_CHECK_OR_PROLONG}"
    return f"{reason}; check its target, or choose another start"
