"""Transports that carry messages between hosts: TCP with TLS, Unix sockets, or your own.

This package transports bytes between addresses, and does not depend on actors. Other packages use
the interface in `kactors.transport.envelope`, and are given one of its implementations.
`kactors.transport.custom` is the starting point for a new one.
"""

from kactors.interpreter.exports import declare_exports
lazy from kactors.transport.ca import Authority as Authority
lazy from kactors.transport.custom import BaseTransport as BaseTransport
lazy from kactors.transport.envelope import Envelope as Envelope
lazy from kactors.transport.envelope import Transport as Transport
lazy from kactors.transport.errors import TransportError as TransportError
lazy from kactors.transport.framing import FrameDecoder as FrameDecoder
lazy from kactors.transport.framing import FrameEncoder as FrameEncoder
lazy from kactors.transport.link import LinkRule as LinkRule
lazy from kactors.transport.memory import MemoryHub as MemoryHub
lazy from kactors.transport.streams import ByteStream as ByteStream
lazy from kactors.transport.streams import Listener as Listener
lazy from kactors.transport.streams import StreamError as StreamError
lazy from kactors.transport.streams import connect as connect
lazy from kactors.transport.streams import listen as listen
lazy from kactors.transport.streams import network_of as network_of
lazy from kactors.transport.tcp import TcpTransport as TcpTransport
lazy from kactors.transport.tls import load_tls as load_tls
lazy from kactors.transport.unix import UnixTransport as UnixTransport

declare_exports(globals())
