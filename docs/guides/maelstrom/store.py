#!/usr/bin/env python3
"""A store with one primary. Its bug: the others answer reads from copies that may be old."""

from node import Node

node = Node()
store = {}


def primary():
    return min([node.name, *node.others])


@node.on("read")
def read(message):
    key = message["body"]["key"]
    if key not in store:
        return {"type": "error", "code": 20, "text": "not found"}
    return {"type": "read_ok", "value": store[key]}


@node.on("write")
def write(message):
    body = message["body"]
    if node.name != primary():
        return forward(message)
    put(body["key"], body["value"])
    return {"type": "write_ok"}


@node.on("cas")
def compare_and_set(message):
    body = message["body"]
    if node.name != primary():
        return forward(message)
    if store.get(body["key"]) != body["from"]:
        return {"type": "error", "code": 22, "text": "another value"}
    put(body["key"], body["to"])
    return {"type": "cas_ok"}


def forward(message):
    """Let the primary answer in the place of this node."""

    def answered(body):
        node.answer(message, {name: body[name] for name in body if name != "in_reply_to"})

    request = {name: value for name, value in message["body"].items() if name != "msg_id"}
    node.ask(primary(), request, answered)


def put(key, value):
    store[key] = value
    for other in node.others:
        node.send(other, {"type": "copy", "key": key, "value": value})


@node.on("copy")
def copy(message):
    store[message["body"]["key"]] = message["body"]["value"]


node.run()
