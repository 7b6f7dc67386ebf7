"""Patterns of message faults: messages that are lost, delayed, or withheld from one component."""

from typing import Final

from kactors.cluster.addresses import APISERVER, CONTROLLER_MANAGER, ETCD, SCHEDULER
from kactors.faults import host as hosts
from kactors.faults import message
from kactors.faults.fault import Fault
from kactors.faults.when import At, FieldValue, Messages
from kactors.scenario.storms.draw import Draw, milliseconds

_WRITERS: Final = (SCHEDULER, CONTROLLER_MANAGER)
#: The resources whose informers may lag behind the others.
_RESOURCES: Final = ("pods", "nodes", "replicasets", "statefulsets", "jobs", "services")


def _draw_message_pattern(draw: Draw) -> Messages:
    """Return a pattern for random messages between a master and another host."""
    master, other = draw.named_master(), draw.host()
    source, target = draw.pick(((master, other), (other, master)))
    return Messages("*", source, target)


def drop(draw: Draw) -> tuple[Fault, ...]:
    """Return a fault that drops a few messages."""
    begin, end = draw.span()
    return (
        message.Drop(
            _draw_message_pattern(draw), count=1 + draw.chance.below(5), start=begin, end=end
        ),
    )


def hold(draw: Draw) -> tuple[Fault, ...]:
    """Return a fault that delays messages."""
    begin, end = draw.span()
    return (message.Hold(_draw_message_pattern(draw), start=begin, end=end),)


def lost_answers(draw: Draw) -> tuple[Fault, ...]:
    """Return a fault that drops responses to one component, whose requests were executed.

    These are all responses, or only those to the creation of a pod, a binding or an event.
    """
    begin, end = draw.span()
    fields: dict[str, FieldValue] = draw.pick(({}, {"code": 201}))
    # A controller is a child of its manager, and sends its own requests.
    answers = Messages("api.response", f"*/{APISERVER}", f"*/{draw.pick(_WRITERS)}*", fields)
    return (message.Drop(answers, count=1 + draw.chance.below(20), start=begin, end=end),)


def late_writes(draw: Draw) -> tuple[Fault, ...]:
    """Return a fault that delays the writes of one component."""
    begin, end = draw.span_of_chaos()
    created = Messages(
        "api.request", f"*/{draw.pick(_WRITERS)}*", f"*/{APISERVER}", {"verb": "create"}
    )
    return (message.Hold(created, start=begin, end=end),)


def late_cache(draw: Draw) -> tuple[Fault, ...]:
    """Return a fault that delays etcd's events to apiservers, so that their caches are outdated."""
    begin, end = draw.span_of_chaos()
    masters = draw.topology.master_names
    late = draw.chance.sample(masters, 1 + draw.chance.below(len(masters)))
    return tuple(
        message.Hold(
            Messages("etcd.watch_response", f"*/{ETCD}", f"{name}/{APISERVER}"),
            start=begin,
            end=end,
        )
        for name in late
    )


def late_informer(draw: Draw) -> tuple[Fault, ...]:
    """Return a restart of a component, with a delayed watch of one resource."""
    begin, end = draw.span_of_chaos()
    of = f"{draw.named_master()}/{draw.pick(_WRITERS)}"
    watch = Messages("api.watch", f"{of}*", "*", {"resource": draw.pick(_RESOURCES)})
    return (
        message.Hold(watch, start=begin, end=end),
        hosts.KillActor(of, start=At(milliseconds(begin.seconds + 0.1))),
    )
