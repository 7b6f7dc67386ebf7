"""Shortcuts of the simulated transport: messages that take the same time, but less work.

On a healthy link nothing but latency happens to a message. So it need not be encoded, remembered as
a possible duplicate, acknowledged or guarded by a timer of its own. `ways` decides for each pair of
hosts whether that is so; `requests` and `streams` do without that work.

A message on a shortcut draws its latency from the same link as any other, and keeps its place on
it. The way is checked again when the message arrives, and when its answer leaves. If a fault has
begun meanwhile, the message is encoded and continues as an ordinary envelope, so faults always meet
the real protocols.
"""
