"""The runtime interface on an asyncio event loop: a real one, uvloop, or a simulated one.

Every task is an ordinary `asyncio.Task`, so it can await any asyncio library. In the order of
reading: `task` (how cancellation reaches a task), `scope`, `nursery`, `waiter`, `timers`,
`runtime`, and `bridge` (how a task of another runtime waits for work on the loop). ADR 25 explains
the design.
"""
