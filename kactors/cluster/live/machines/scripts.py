"""The shell scripts that create machines."""

from collections.abc import Iterable, Mapping, Sequence
from shlex import quote
from typing import Final
from zlib import crc32

import attrs

from kactors.api.service_addresses import IPV6, family_of
from kactors.cluster.live.machines.namespaces import ADDRESS, PORT

BRIDGE: Final = "switch"
#: The name of the device in a network that the cluster does not own.
DEVICE: Final = "kactors"
#: Small enough that packets fit into the VXLAN packets between machines.
MTU: Final = 1450
#: A machine ends with its first process, and that with its standard input: its supervisor has the
#: other end.
_WAIT: Final = "echo ready; read -r _"
#: Nodes have files of their own in these places, so that nothing is left on the machine.
_PRIVATE: Final = """
set -e
echo {name} > /proc/sys/kernel/hostname
mount --make-rshared /
cd {directory}
mount -t tmpfs -o mode=755 tmpfs /run
mkdir -p /run/node /run/volumes /run/images /run/upper /run/work /run/lock
mount -c --bind . /run/node
cd ../../volumes
mount -c --bind . /run/volumes
cd ../images
mount -c --bind . /run/images
mount -t overlay -o lowerdir=/var/lib,upperdir=/run/upper,workdir=/run/work overlay /var/lib
cd /
"""
#: The first process reaps all orphans, so that nothing of a container is left.
_RUN: Final = """
set +e
trap 'exit 0' TERM
exec 3<&0 </dev/null
{ cat <&3 >/dev/null; kill -TERM 1; } &
export http_proxy={proxy} https_proxy={proxy} no_proxy=localhost,127.0.0.0/8,172.16.0.0/12
while :; do containerd --config /run/node/containerd.toml >&2; sleep 0.2; done &
echo ready
exec >&2
while :; do wait; done
"""


def switch_script() -> str:
    """Return the script for the network between the hosts."""
    bridge = f"ip link add {BRIDGE} type bridge; ip link set {BRIDGE} up"
    return f"ip link set lo up; {bridge}; ip addr add {ADDRESS}/12 dev {BRIDGE}; {_WAIT}"


def master_script() -> str:
    """Return the script for a master's machine."""
    return _WAIT


def guest_script() -> str:
    """Return the script for a node that uses an existing container runtime."""
    return _WAIT


def node_script(directory: str) -> str:
    """Return the script for a node's machine."""
    private = _PRIVATE.replace("{directory}", quote(directory))
    private = private.replace("{name}", quote(directory.rpartition("/")[2]))
    return private + _RUN.replace("{proxy}", f"http://{ADDRESS}:{PORT}")


@attrs.frozen
class Wiring:
    """The network configuration of one host.

    Attributes:
        ips: its addresses, each with the length of the network's prefix.
        routes: gateways of other nodes by the ranges of their pods.
        services: ranges of Services; the host's own rules send their packets elsewhere.
        own: further addresses of the host, of its DNS server.
        guest: whether the network is somebody else's: then one device more is all that changes.
    """

    ips: Sequence[str]
    routes: Mapping[str, str]
    services: Iterable[str]
    own: Iterable[str] = ()
    guest: bool = False


def wire_scripts(host: str, switch: int, wiring: Wiring) -> tuple[str, str]:
    """Return the scripts that connect a host to the bridge: one for each side.

    Args:
        host: the name of the host, and of its port at the switch.
        switch: the process in whose network that is.
    """
    device, loopback = (DEVICE, DEVICE) if wiring.guest else ("eth0", "lo")
    lines = [
        f"ip link del {device} 2>/dev/null" if wiring.guest else "ip link set lo up",
        "set -e",
        f"ip link add {device} mtu {MTU} type veth peer name {host} mtu {MTU} netns {switch}",
        f"ip link set {device} up",
    ]
    lines += [f"ip addr add {ip} dev {device}{_no_dad_option(ip)}" for ip in wiring.ips]
    lines += [f"ip addr add {ip} dev {loopback}{_no_dad_option(ip)}" for ip in wiring.own]
    routes = [f"route add {cidr} via {gateway}" for cidr, gateway in wiring.routes.items()]
    lines += ["ip -batch - <<END", *routes, "END"]
    lines += [f"ip route add {cidr} dev {device}" for cidr in wiring.services]
    settings = {
        "ipv4/ip_forward": 1,
        "ipv4/conf/all/route_localnet": 1,
        "ipv4/conf/all/rp_filter": 0,
        "ipv6/conf/all/forwarding": 1,
    }
    if wiring.guest:
        settings.clear()
    lines += [
        f"[ ! -e /proc/sys/net/{name} ] || echo {value} > /proc/sys/net/{name}"
        for name, value in settings.items()
    ]
    return "\n".join(lines), f"ip link set {host} master {BRIDGE} up"


def extension_scripts(switch: int, own: str, peer: str, number: int) -> tuple[str, str]:
    """Return the scripts that connect the networks of two machines by VXLAN.

    The device is moved to the bridge's namespace, but its packets still use the machine's own
    network.

    Args:
        switch: the process whose network namespace contains the bridge.
        own: the address of this machine.
        peer: the address of the other machine.
        number: the VXLAN identifier, the same on both machines.
    """
    name = f"kactors{crc32(peer.encode()) % 10**8}"
    kind = f"vxlan id {number} dstport 4789 local {quote(own)} remote {quote(peer)}"
    here = (
        f"ip link add {name} mtu {MTU} type {kind} && "
        f"{{ ip link set {name} netns {switch} || {{ ip link del {name}; false; }}; }}"
    )
    return here, f"ip link set {name} master {BRIDGE} up"


def _no_dad_option(ip: str) -> str:
    """Return the option that makes an IPv6 address usable immediately."""
    return " nodad" if family_of(ip) == IPV6 else ""
