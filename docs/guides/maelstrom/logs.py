#!/usr/bin/env python3
"""Logs in the service lin-kv. Its bug: two nodes that read an offset at one time both take it."""

from node import Node

node = Node()
committed = {}


@node.on("send")
def send(message):
    key, value = message["body"]["key"], message["body"]["msg"]

    def append(reply):
        log = reply.get("value", [])

        def written(_):
            node.answer(message, {"type": "send_ok", "offset": len(log)})

        node.ask("lin-kv", {"type": "write", "key": key, "value": [*log, value]}, written)

    node.ask("lin-kv", {"type": "read", "key": key}, append)


@node.on("poll")
def poll(message):
    offsets = message["body"]["offsets"]
    messages = {}

    def take(key, answer):
        log = answer.get("value", [])
        messages[key] = [[at, log[at]] for at in range(offsets[key], len(log))]
        if len(messages) == len(offsets):
            node.answer(message, {"type": "poll_ok", "msgs": messages})

    for key in offsets:
        node.ask("lin-kv", {"type": "read", "key": key}, lambda body, key=key: take(key, body))
    return None if offsets else {"type": "poll_ok", "msgs": {}}


@node.on("commit_offsets")
def commit(message):
    committed.update(message["body"]["offsets"])
    return {"type": "commit_offsets_ok"}


@node.on("list_committed_offsets")
def list_committed(message):
    keys = message["body"]["keys"]
    return {
        "type": "list_committed_offsets_ok",
        "offsets": {key: committed[key] for key in keys if key in committed},
    }


node.run()
