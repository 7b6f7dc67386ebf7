# ruff: noqa: INP001 - a program for the tests, not a module
"""Facts about the sockets of Linux, each a function; the program prints those that hold.

It uses only loopback addresses, so it also runs on plain Linux, in a new network namespace:
``unshare -rn sh -c 'ip link set lo up; python3 socket_facts.py'``.
"""

import array
import ctypes
import errno
import fcntl
import os
import resource
import select
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import termios
import threading
import time
import traceback
from pathlib import Path
from socket import AF_INET, AF_INET6, IPPROTO_IP, IPPROTO_IPV6, IPPROTO_TCP, SOCK_DGRAM, SOL_SOCKET

HOME = "127.0.0.1"
IP_PKTINFO = 8
UDP_CORK = 1
UDP_SEGMENT = 103
ABORT = struct.pack("ii", 1, 0)
HALF_A_SECOND = struct.pack("ll", 0, 500_000)


def error_of(call, *arguments):
    try:
        call(*arguments)
    except OSError as error:
        return error.errno
    return 0


def bound(address=HOME, port=0, *, kind=socket.SOCK_STREAM, option=None):
    made = socket.socket(AF_INET6 if ":" in address else AF_INET, kind)
    if option:
        made.setsockopt(*option, 1)
    made.bind((address, port))
    return made


def listening(address=HOME, port=0, *, backlog=128, option=None):
    made = bound(address, port, option=option)
    made.listen(backlog)
    return made


def port_of(made):
    return made.getsockname()[1]


def pair():
    with listening() as server:
        return socket.create_connection(server.getsockname()), server.accept()[0]


def events_of(made):
    poll = select.poll()
    poll.register(made, select.POLLIN | select.POLLOUT | select.POLLPRI | select.POLLRDHUP)
    return sum(events for _, events in poll.poll(0))


def later(function, *arguments):
    threading.Timer(0.1, function, arguments).start()


def fact_a_port_is_bound_at_several_addresses():
    first = listening()
    second = listening("127.0.0.2", port_of(first))
    client = socket.create_connection(second.getsockname())
    assert second.accept()[0].getsockname() == client.getpeername() == second.getsockname()
    assert error_of(bound, "0.0.0.0", port_of(first)) == errno.EADDRINUSE
    assert error_of(bound, "192.0.2.1") == errno.EADDRNOTAVAIL
    assert error_of(first.bind, (HOME, 0)) == errno.EINVAL


def fact_a_port_is_free_at_once_after_close():
    for _ in range(3):
        listening(HOME, 18_000).close()


def fact_reuse_of_an_address_ends_with_listening():
    reuse = SOL_SOCKET, socket.SO_REUSEADDR
    first = bound(option=reuse)
    second = bound(HOME, port_of(first), option=reuse)
    first.listen()
    assert error_of(second.listen) == errno.EADDRINUSE


def fact_listeners_share_a_port():
    reuse = SOL_SOCKET, socket.SO_REUSEPORT
    first = listening(option=reuse)
    second = listening(HOME, port_of(first), option=reuse)
    clients = [socket.create_connection(first.getsockname()) for _ in range(40)]
    assert clients
    assert events_of(first) == events_of(second) == select.POLLIN


def fact_ipv6_takes_mapped_addresses_unless_it_is_told_not_to():
    both = listening("::")
    client = socket.create_connection((HOME, port_of(both)))
    assert both.accept()[1][:2] == (f"::ffff:{HOME}", port_of(client))
    only = listening("::", option=(IPPROTO_IPV6, socket.IPV6_V6ONLY))
    assert error_of(socket.create_connection, (HOME, port_of(only))) == errno.ECONNREFUSED
    assert socket.create_connection(("::1", port_of(only))).getsockname()[0] == "::1"
    listening("0.0.0.0", port_of(only))


def fact_a_client_keeps_the_address_that_it_has_bound():
    server, client = listening(), bound("127.0.0.3")
    client.connect(server.getsockname())
    assert server.accept()[1] == client.getsockname()


def fact_options_read_back():
    made = socket.socket()
    for option in ((IPPROTO_TCP, socket.TCP_NODELAY), (SOL_SOCKET, socket.SO_KEEPALIVE)):
        assert made.getsockopt(*option) == 0
        made.setsockopt(*option, 7)
        assert made.getsockopt(*option) == 1
    made.setsockopt(SOL_SOCKET, socket.SO_RCVBUF, 10_000)
    assert made.getsockopt(SOL_SOCKET, socket.SO_RCVBUF) == 20_000
    made.setsockopt(SOL_SOCKET, socket.SO_LINGER, ABORT)
    assert made.getsockopt(SOL_SOCKET, socket.SO_LINGER, 8) == ABORT
    assert error_of(made.setsockopt, IPPROTO_TCP, socket.TCP_KEEPCNT, 0) == errno.EINVAL
    assert error_of(made.setsockopt, IPPROTO_TCP, 9999, 1) == errno.ENOPROTOOPT
    made.listen()
    client = socket.create_connection((HOME, port_of(made)))
    accepted = made.accept()[0]
    assert accepted.getsockopt(IPPROTO_TCP, socket.TCP_NODELAY) == 1
    assert client.getsockopt(IPPROTO_TCP, socket.TCP_INFO, 1) == b"\x01"


def fact_a_reset_ends_a_read_that_waits():
    client, server = pair()
    client.setsockopt(SOL_SOCKET, socket.SO_LINGER, ABORT)
    later(client.close)
    assert error_of(server.recv, 9) == errno.ECONNRESET
    assert server.recv(9) == b""
    assert error_of(server.send, b"x") == errno.EPIPE
    assert error_of(server.getpeername) == errno.ENOTCONN


def fact_a_close_with_unread_bytes_resets():
    client, server = pair()
    server.sendall(b"not read")
    client.close()
    assert events_of(server) & select.POLLERR
    assert server.getsockopt(SOL_SOCKET, socket.SO_ERROR) == errno.ECONNRESET
    assert not events_of(server) & select.POLLERR


def fact_the_second_write_to_a_closed_peer_fails_with_a_signal():
    client, server = pair()
    signals = []
    before = signal.signal(signal.SIGPIPE, lambda number, _: signals.append(number))
    server.close()
    assert client.send(b"x") == 1
    assert error_of(client.send, b"x") == errno.EPIPE
    assert error_of(client.send, b"x", socket.MSG_NOSIGNAL) == errno.EPIPE
    signal.signal(signal.SIGPIPE, before)
    assert signals == [signal.SIGPIPE]


def fact_each_direction_ends_by_itself():
    client, server = pair()
    client.shutdown(socket.SHUT_WR)
    assert events_of(server) == select.POLLIN | select.POLLOUT | select.POLLRDHUP
    assert server.recv(9) == b""
    server.sendall(b"answer")
    server.shutdown(socket.SHUT_WR)
    assert client.recv(9) == b"answer"
    assert events_of(client) & select.POLLHUP
    assert client.getsockname()[0] == HOME


def fact_data_still_arrive_after_shutdown_of_reading():
    client, server = pair()
    client.sendall(b"before ")
    server.shutdown(socket.SHUT_RD)
    client.sendall(b"after")
    assert server.recv(99, socket.MSG_PEEK) == server.recv(99) == b"before after"
    assert server.recv(99) == b""


def fact_a_connection_that_both_sides_have_ended_is_gone():
    client, server = pair()
    client.sendall(b"not read")
    for end in (client, server):
        end.shutdown(socket.SHUT_WR)
    assert error_of(client.getpeername) == errno.ENOTCONN
    server.close()
    assert not client.getsockopt(SOL_SOCKET, socket.SO_ERROR)


def fact_an_unconnected_socket_is_hung_up():
    made = socket.socket()
    assert events_of(made) == select.POLLOUT | select.POLLHUP
    assert select.select([made], [], [], 0)[0] == select.select([made], [], [], 1)[0] == [made]


def fact_a_refused_socket_can_connect_again():
    server, client = bound(), socket.socket()
    assert client.connect_ex(server.getsockname()) == errno.ECONNREFUSED
    client.setblocking(False)
    epoll = select.epoll()
    epoll.register(client, select.EPOLLOUT)
    assert client.connect_ex(server.getsockname()) == errno.EINPROGRESS
    assert events_of(client) & select.POLLERR
    assert client.connect_ex(server.getsockname()) == errno.ECONNREFUSED
    server.listen()
    assert client.connect_ex(server.getsockname()) == errno.EINPROGRESS
    assert [client.connect_ex(server.getsockname()) for _ in "ab"] == [0, errno.EISCONN]
    assert epoll.poll(0) == [(client.fileno(), select.EPOLLOUT)]
    client.send(b"x")
    assert server.accept()[0].recv(9) == b"x"


def fact_a_full_backlog_holds_clients():
    server = listening(backlog=1)
    clients = [socket.socket() for _ in range(3)]
    for client in clients:
        client.setblocking(False)
        client.connect_ex(server.getsockname())
    assert [events_of(client) for client in clients] == [select.POLLOUT, select.POLLOUT, 0]
    server.accept()
    assert select.select([], clients[2:], [], 5)[1]


def fact_closing_a_listener_resets_its_backlog():
    server = listening()
    client = socket.create_connection(server.getsockname())
    server.close()
    assert error_of(client.recv, 9) == errno.ECONNRESET


def fact_shutdown_ends_accept():
    server = listening()
    later(server.shutdown, socket.SHUT_RDWR)
    assert error_of(server.accept) == errno.EINVAL


def fact_reads_writes_and_accept_have_timeouts():
    (client, _server), listener = pair(), listening()
    for made in (client, listener):
        made.setsockopt(SOL_SOCKET, socket.SO_RCVTIMEO, HALF_A_SECOND)
    client.setsockopt(SOL_SOCKET, socket.SO_SNDTIMEO, HALF_A_SECOND)
    begun = time.monotonic()
    assert error_of(client.recv, 9) == error_of(listener.accept) == errno.EAGAIN
    assert 0.99 < time.monotonic() - begun < 1.3
    assert 0 < client.send(bytes(30_000_000)) < 30_000_000
    assert not events_of(client) & select.POLLOUT


def fact_a_large_write_waits_for_its_reader():
    client, server = pair()
    data = os.urandom(1000) * 10_000
    later(client.sendall, data)
    assert server.recv(5, socket.MSG_PEEK | socket.MSG_WAITALL) == data[:5]
    assert server.recv(len(data), socket.MSG_WAITALL) == data


def fact_urgent_data_come_apart():
    client, server = pair()
    client.send(b"ab!", socket.MSG_OOB)
    client.send(b"cd")
    assert events_of(server) & select.POLLPRI
    assert [server.recv(1, socket.MSG_OOB), server.recv(9), server.recv(9)] == [b"!", b"ab", b"cd"]


def fact_files_and_pipes_are_sent():
    client, server = pair()
    with tempfile.TemporaryFile() as file:
        file.write(b"0123456789")
        file.flush()
        assert os.sendfile(client.fileno(), file.fileno(), 2, 100) == 8
    assert fcntl.ioctl(server, termios.FIONREAD, bytes(4)) == struct.pack("i", 8)
    reading, writing = os.pipe()
    assert os.splice(server.fileno(), writing, 100) == 8
    assert os.splice(reading, server.fileno(), 100) == 8
    assert client.recv(100) == b"23456789"


def fact_a_pipe_is_spliced_with_files_and_local_sockets():
    (first, second), (reading, writing) = socket.socketpair(), os.pipe()
    later(first.send, b"data")
    assert os.splice(second.fileno(), writing, 100) == os.splice(reading, second.fileno(), 9) == 4
    assert os.splice(first.fileno(), writing, 100) == 4
    with tempfile.TemporaryFile() as file:
        assert os.splice(reading, file.fileno(), 100) == 4
        assert os.splice(file.fileno(), writing, 100, 1) == 3
    assert os.read(reading, 9) == b"ata"


def fact_a_socket_lives_while_any_descriptor_does():
    client, server = pair()
    sender, receiver = socket.socketpair()
    socket.send_fds(sender, [b"x"], [server.fileno()])
    server.close()
    (passed,) = socket.recv_fds(receiver, 1, 1)[1]
    child = subprocess.Popen(["head", "-c", "2"], stdin=passed, stdout=passed)
    os.close(passed)
    client.sendall(b"hi")
    assert [client.recv(9), client.recv(9), child.wait()] == [b"hi", b"", 0]


def fact_a_server_has_more_clients_than_the_first_limit_of_descriptors():
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    listener = listening(backlog=1000)
    clients = [socket.create_connection(listener.getsockname()) for _ in range(700)]
    for number, client in enumerate(clients):
        client.sendall(b"%d" % number)
    assert [int(listener.accept()[0].recv(9)) for _ in clients] == list(range(700))


def fact_a_connected_datagram_socket_hears_only_its_peer_and_refusals():
    ours, peer, stranger = (bound(kind=SOCK_DGRAM) for _ in range(3))
    ours.connect(peer.getsockname())
    stranger.sendto(b"strange", ours.getsockname())
    peer.sendto(b"known", ours.getsockname())
    assert ours.recv(9) == b"known"
    peer.close()
    ours.send(b"x")
    assert error_of(ours.recv, 9) == errno.ECONNREFUSED
    assert error_of(ours.recv, 9, socket.MSG_DONTWAIT) == errno.EAGAIN


def fact_only_a_refusal_by_the_peer_is_an_error_of_a_datagram_socket():
    made, peer, other = (bound(kind=SOCK_DGRAM) for _ in range(3))
    addresses = peer.getsockname(), other.getsockname()
    made.connect(addresses[0])
    peer.close()
    other.close()
    made.sendto(b"x", addresses[1])
    assert events_of(made) == select.POLLOUT
    made.send(b"x")
    assert events_of(made) == select.POLLOUT | select.POLLERR


def fact_a_connected_datagram_socket_has_an_address():
    for family, address in ((AF_INET, HOME), (AF_INET6, "::1")):
        made = socket.socket(family, SOCK_DGRAM)
        made.connect((address, 9))
        assert made.getsockname()[0] == address
        assert port_of(made)


def fact_datagrams_keep_their_bounds():
    receiver, sender = bound(kind=SOCK_DGRAM), socket.socket(AF_INET, SOCK_DGRAM)
    for data in (b"", b"too long"):
        sender.sendto(data, receiver.getsockname())
    assert receiver.recvfrom(9) == (b"", (HOME, port_of(sender)))
    assert receiver.recvmsg(3)[::2] == (b"too", socket.MSG_TRUNC)
    assert not events_of(receiver) & select.POLLIN
    assert error_of(sender.sendto, bytes(65_508), receiver.getsockname()) == errno.EMSGSIZE
    assert error_of(sender.send, b"x") == errno.EDESTADDRREQ


def fact_parts_make_one_datagram():
    receiver, sender = bound(kind=SOCK_DGRAM), socket.socket(AF_INET, SOCK_DGRAM)
    sender.connect(receiver.getsockname())
    sender.send(b"a", socket.MSG_MORE)
    sender.setsockopt(socket.IPPROTO_UDP, UDP_CORK, 1)
    sender.send(b"b")
    sender.setsockopt(socket.IPPROTO_UDP, UDP_CORK, 0)
    assert receiver.recv(9) == b"ab"


def fact_the_table_of_sockets_has_a_listener():
    server = listening()
    rows = [line.split() for line in Path("/proc/net/tcp").read_text().splitlines()]
    assert [f"0100007F:{port_of(server):04X}", "00000000:0000", "0A"] in [row[1:4] for row in rows]


def fact_a_local_socket_can_leave_its_name_open():
    made = socket.socket(socket.AF_UNIX)
    made.bind("")
    assert len(made.getsockname()) == 6
    os.write(1, b"%r\n" % made.getsockname())  # for the comparison of runs


def fact_a_datagram_tells_its_target():
    receiver = bound("0.0.0.0", kind=SOCK_DGRAM, option=(IPPROTO_IP, IP_PKTINFO))
    socket.socket(AF_INET, SOCK_DGRAM).sendto(b"x", ("127.0.0.5", port_of(receiver)))
    about = struct.pack("i", 1) + 2 * socket.inet_aton("127.0.0.5")
    assert receiver.recvmsg(9, 99)[1] == [(IPPROTO_IP, IP_PKTINFO, about)]


def fact_multicasts_and_broadcasts_reach_all_sockets():
    reuse, home = (SOL_SOCKET, socket.SO_REUSEADDR), socket.inet_aton(HOME)
    receivers = [bound("0.0.0.0", 18_001, kind=SOCK_DGRAM, option=reuse) for _ in range(2)]
    sender = socket.socket(AF_INET, SOCK_DGRAM)
    sender.setsockopt(IPPROTO_IP, socket.IP_MULTICAST_IF, home)
    for receiver in receivers:
        group = socket.inet_aton("239.1.2.3")
        receiver.setsockopt(IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, group + home)
    sender.sendto(b"other group", ("239.1.2.4", 18_001))
    sender.sendto(b"group", ("239.1.2.3", 18_001))
    assert [receiver.recv(99) for receiver in receivers] == [b"group"] * 2
    assert error_of(sender.sendto, b"all", ("127.255.255.255", 18_001)) == errno.EACCES
    sender.setsockopt(SOL_SOCKET, socket.SO_BROADCAST, 1)
    sender.sendto(b"all", ("127.255.255.255", 18_001))
    assert [receiver.recv(99) for receiver in receivers] == [b"all"] * 2


def fact_an_empty_read_takes_no_datagram():
    receiver = bound(kind=SOCK_DGRAM)
    receiver.sendto(b"kept", receiver.getsockname())
    assert os.read(receiver.fileno(), 0) == b""
    assert receiver.recv(9, socket.MSG_DONTWAIT) == b"kept"


def fact_segments_never_arrive_as_one_datagram():
    receiver = bound(kind=SOCK_DGRAM)
    control = [(socket.IPPROTO_UDP, UDP_SEGMENT, struct.pack("H", 2))]
    error = error_of(receiver.sendmsg, [b"aabb"], control, 0, receiver.getsockname())
    assert error == errno.EINVAL or receiver.recv(9) == b"aa"


def fact_a_write_goes_on_after_its_buffer_was_made_smaller():
    sender, receiver = pair()
    sender.sendall(bytes(500_000))
    sender.setsockopt(SOL_SOCKET, socket.SO_SNDBUF, 65536)
    later(receiver.recv, 500_001, socket.MSG_WAITALL)
    assert sender.send(b"x") == 1


def read_without_waiting(descriptor):
    """Call ``preadv2`` with ``RWF_NOWAIT``, which some builds of Python lack."""
    buffer = ctypes.create_string_buffer(9)
    vector = struct.pack("PN", ctypes.addressof(buffer), len(buffer))
    libc, nowait = ctypes.CDLL(None, use_errno=True), 8
    if libc.preadv2(descriptor, vector, 1, ctypes.c_long(-1), nowait) < 0:
        raise OSError(ctypes.get_errno(), "preadv2")


def fact_a_read_with_rwf_nowait_does_not_wait():
    for end in (*pair(), bound(kind=SOCK_DGRAM), *socket.socketpair()):
        assert error_of(read_without_waiting, end.fileno()) == errno.EAGAIN


def fact_a_local_socket_may_have_a_timeout_of_centuries():
    sender, receiver = socket.socketpair()
    receiver.setsockopt(SOL_SOCKET, socket.SO_RCVTIMEO, struct.pack("ll", 10**10, 0))
    later(sender.send, b"x")
    assert receiver.recv(1) == b"x"


def fact_the_loopback_interface_is_the_first():
    assert socket.if_nameindex()[0] == (socket.if_nametoindex("lo"), "lo") == (1, "lo")
    request = array.array("B", b"lo".ljust(40, b"\0"))
    fcntl.ioctl(socket.socket(), 0x8915, request)  # SIOCGIFADDR
    assert socket.inet_ntoa(request[20:24].tobytes()) == HOME
    passive = socket.getaddrinfo(None, 80, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE)
    assert {entry[4][0] for entry in passive} == {"0.0.0.0", "::"}


def fact_the_peer_of_a_local_socket_is_this_process():
    about = socket.socketpair()[0].getsockopt(SOL_SOCKET, socket.SO_PEERCRED, 12)
    assert struct.unpack("3i", about) == (os.getpid(), os.getuid(), os.getgid())


FACTS = {name[5:]: value for name, value in globals().items() if name.startswith("fact_")}

if __name__ == "__main__":
    for name in sys.argv[1:] or FACTS:
        try:
            FACTS[name]()
            os.write(1, f"holds {name}\n".encode())
        except (AssertionError, OSError):
            traceback.print_exc()
