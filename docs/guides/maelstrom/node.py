"""A node of Maelstrom's protocol in a few lines: handlers for messages, requests, and a timer."""

import json
import os
import select
import sys
import time


class Node:
    """Reads messages from standard input, and calls the handler of their type."""

    def __init__(self):
        self.name = ""
        self.others = []
        self.handlers = {}
        self.waiting = {}
        self.last_id = 0
        self.every = []

    def on(self, kind):
        """Let a function answer messages of one type; what it returns is the answer."""

        def register(function):
            self.handlers[kind] = function
            return function

        return register

    def each(self, seconds):
        """Call a function again and again."""

        def register(function):
            self.every.append([seconds, time.monotonic() + seconds, function])
            return function

        return register

    def send(self, target, body):
        """Send a message."""
        print(json.dumps({"src": self.name, "dest": target, "body": body}), flush=True)

    def ask(self, target, body, then):
        """Send a request, and call ``then`` with the answer if there is one."""
        self.last_id += 1
        self.waiting[self.last_id] = then
        self.send(target, {**body, "msg_id": self.last_id})

    def answer(self, request, body):
        """Answer a request."""
        self.send(request["src"], {**body, "in_reply_to": request["body"]["msg_id"]})

    def run(self):
        """Handle messages until standard input ends."""
        unfinished = b""
        while True:
            due = min((timer[1] for timer in self.every), default=None)
            wait = None if due is None else max(0, due - time.monotonic())
            if select.select([sys.stdin], [], [], wait)[0]:
                # readline() would keep further lines in a buffer, where select() does not see them.
                data = os.read(sys.stdin.fileno(), 65536)
                if not data:
                    return
                *lines, unfinished = (unfinished + data).split(b"\n")
                for line in lines:
                    self.handle(json.loads(line))
            for timer in self.every:
                if timer[1] <= time.monotonic():
                    timer[1] = time.monotonic() + timer[0]
                    timer[2]()

    def handle(self, message):
        """Handle one message."""
        body = message["body"]
        if body["type"] == "init":
            self.name = body["node_id"]
            self.others = [name for name in body["node_ids"] if name != self.name]
            self.answer(message, {"type": "init_ok"})
        elif "in_reply_to" in body:
            then = self.waiting.pop(body["in_reply_to"], None)
            if then is not None:
                then(body)
        else:
            answer = self.handlers[body["type"]](message)
            if answer is not None:
                self.answer(message, answer)
