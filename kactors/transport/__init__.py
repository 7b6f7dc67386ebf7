"""Transports that carry messages between hosts: TCP with TLS, Unix sockets, or your own.

This package transports bytes between addresses, and does not depend on actors. Other packages use
the interface in `kactors.transport.envelope`, and are given one of its implementations.
`kactors.transport.custom` is the starting point for a new one.
"""

from typing import TYPE_CHECKING

from kactors.interpreter.exports import export_on_demand

if TYPE_CHECKING:
    from kactors.transport.ca import Authority as Authority
    from kactors.transport.custom import BaseTransport as BaseTransport
    from kactors.transport.envelope import Envelope as Envelope
    from kactors.transport.envelope import Transport as Transport
    from kactors.transport.errors import TransportError as TransportError
    from kactors.transport.framing import FrameDecoder as FrameDecoder
    from kactors.transport.framing import FrameEncoder as FrameEncoder
    from kactors.transport.link import LinkRule as LinkRule
    from kactors.transport.memory import MemoryHub as MemoryHub
    from kactors.transport.streams import ByteStream as ByteStream
    from kactors.transport.streams import Listener as Listener
    from kactors.transport.streams import StreamError as StreamError
    from kactors.transport.streams import connect as connect
    from kactors.transport.streams import listen as listen
    from kactors.transport.streams import network_of as network_of
    from kactors.transport.tcp import TcpTransport as TcpTransport
    from kactors.transport.tls import load_tls as load_tls
    from kactors.transport.unix import UnixTransport as UnixTransport
else:
    export_on_demand(__name__)
