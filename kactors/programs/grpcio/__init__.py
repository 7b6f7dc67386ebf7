"""A replacement for the C core of grpcio, which speaks HTTP/2 over the simulated network.

grpcio's Python layer stays the original. `replacements` leads its calls of the core to `blocking`,
`aio_channel` and `aio_server`, which share the `channels`, `servers` and `calls` below them. All
input and output of a process goes through one `engine`. See ADR 50.
"""
