#!/usr/bin/env python3
"""A counter that repeats what was not confirmed. Its bug: the receiver counts repetitions again."""

from node import Node

node = Node()
total = 0
unconfirmed = {}


@node.on("add")
def add(message):
    global total
    total += message["body"]["delta"]
    for other in node.others:
        unconfirmed[other, message["src"], message["body"]["msg_id"]] = message["body"]["delta"]
    replicate()
    return {"type": "add_ok"}


@node.each(0.5)
def replicate():
    for key, delta in list(unconfirmed.items()):
        node.ask(key[0], {"type": "replicate", "delta": delta}, lambda _, key=key: confirm(key))


def confirm(key):
    unconfirmed.pop(key, None)


@node.on("replicate")
def replicated(message):
    global total
    total += message["body"]["delta"]
    return {"type": "replicate_ok"}


@node.on("read")
def read(message):
    return {"type": "read_ok", "value": total}


node.run()
