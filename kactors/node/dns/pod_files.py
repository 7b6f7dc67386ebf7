"""The host name of a pod, and its files ``/etc/hosts`` and ``/etc/resolv.conf``.

Source: kubernetes pkg/kubelet/kubelet_pods.go (GeneratePodHostNameAndDomain, makeHostsMount),
pkg/kubelet/network/dns/dns.go.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

from kactors.api.meta import name_of, namespace_of
from kactors.api.objects import Object
from kactors.node.errors import ContainerNotStarted

_NAME_MAX: Final = 63
_HOSTNAME_MAX: Final = 64
_SEARCHES_MAX: Final = 32
_SERVERS_MAX: Final = 3
_HEADER: Final = "# Kubernetes-managed hosts file.\n"
_HEADER_OF_NODE: Final = "# Kubernetes-managed hosts file (host network).\n"
_ALWAYS: Final = (
    ("127.0.0.1", "localhost"),
    ("::1", "localhost ip6-localhost ip6-loopback"),
    ("fe00::0", "ip6-localnet"),
    ("fe00::0", "ip6-mcastprefix"),
    ("fe00::1", "ip6-allnodes"),
    ("fe00::2", "ip6-allrouters"),
)


def _subdomain_of(pod: Object, zone: str) -> str:
    subdomain = pod["spec"].get("subdomain")
    return f"{subdomain}.{namespace_of(pod)}.svc.{zone}" if subdomain else ""


def hostname_of(pod: Object, zone: str = "cluster.local") -> str:
    """Return the host name of a pod."""
    spec = pod["spec"]
    if spec.get("hostnameOverride"):
        return str(spec["hostnameOverride"])
    name: str = spec.get("hostname") or name_of(pod)[:_NAME_MAX].rstrip("-.")
    domain = _subdomain_of(pod, zone)
    return f"{name}.{domain}" if spec.get("setHostnameAsFQDN") and domain else name


def check_hostname(hostname: str) -> None:
    """Raise `ContainerNotStarted` if the kernel would refuse a host name."""
    if len(hostname) > _HOSTNAME_MAX:
        raise ContainerNotStarted(
            "CreateContainerError",
            f"failed to construct FQDN from pod hostname and cluster domain, FQDN {hostname} is "
            f"too long ({_HOSTNAME_MAX} characters is the max, {len(hostname)} requested)",
        )


def hosts_file(pod: Object, ips: Sequence[str], of_node: str, zone: str = "cluster.local") -> str:
    """Return the contents of ``/etc/hosts`` for a pod.

    Args:
        ips: the addresses of the pod.
        of_node: the node's own file, for pods in the host network.
        zone: the cluster domain.
    """
    if pod["spec"].get("hostNetwork"):
        text = _HEADER_OF_NODE + of_node
    else:
        text = _HEADER + "".join(f"{ip}\t{names}\n" for ip, names in _ALWAYS)
        override = pod["spec"].get("hostnameOverride")
        name = override or pod["spec"].get("hostname") or name_of(pod)[:_NAME_MAX].rstrip("-.")
        domain = "" if override else _subdomain_of(pod, zone)
        own = f"{name}.{domain}\t{name}" if domain else name
        text += "".join(f"{ip}\t{own}\n" for ip in ips)
    aliases = pod["spec"].get("hostAliases") or ()
    if aliases:
        text += "\n# Entries added by HostAliases.\n"
        lines = ("\t".join([alias["ip"], *(alias.get("hostnames") or ())]) for alias in aliases)
        text += "".join(f"{line}\n" for line in lines)
    return text


def resolver_settings(text: str) -> dict[str, list[str]]:
    """Parse a ``resolv.conf``; the keys are those of `dns_config`."""
    settings: dict[str, list[str]] = {"servers": [], "searches": [], "options": []}
    for line in text.splitlines():
        words = line.split("#")[0].split()
        match words:
            case ["nameserver", server, *_]:
                settings["servers"].append(server)
            case ["search", *searches]:
                settings["searches"] = searches
            case ["options", *options]:
                settings["options"] = options
    return settings


def _deduplicated(texts: Iterable[str]) -> list[str]:
    return list(dict.fromkeys(texts))


def dns_config(
    pod: Object, servers: Sequence[str], of_node: str, zone: str = "cluster.local"
) -> dict[str, Any]:
    """Return the DNS servers, search domains and options of a pod.

    Args:
        servers: the DNS servers of the cluster; empty if it has none.
        of_node: the contents of the node's ``resolv.conf``.
        zone: the cluster domain.
    """
    spec = pod["spec"]
    policy = spec.get("dnsPolicy") or "ClusterFirst"
    if policy == "ClusterFirst" and spec.get("hostNetwork"):
        policy = "Default"
    settings: dict[str, list[str]] = {"servers": [], "searches": [], "options": []}
    if policy == "Default" or (policy != "None" and not servers):
        settings = resolver_settings(of_node)
    elif policy != "None":
        below = f"svc.{zone}"
        settings["servers"] = list(servers)
        nodes_own = resolver_settings(of_node)["searches"]
        settings["searches"] = [f"{namespace_of(pod)}.{below}", below, zone, *nodes_own]
        settings["options"] = ["ndots:5"]
    own = spec.get("dnsConfig") or {}
    options = dict([option.partition(":")[::2] for option in settings["options"]])
    options |= {option["name"]: option.get("value") or "" for option in own.get("options") or ()}
    return {
        "servers": _deduplicated([*settings["servers"], *(own.get("nameservers") or ())])[
            :_SERVERS_MAX
        ],
        "searches": _deduplicated([*settings["searches"], *(own.get("searches") or ())])[
            :_SEARCHES_MAX
        ],
        "options": [f"{name}:{text}" if text else name for name, text in options.items()],
    }


def resolv_conf(config: Mapping[str, Sequence[str]]) -> str:
    """Return the text of a ``resolv.conf`` with the settings of `dns_config`."""
    lines = [f"search {' '.join(config['searches'])}"] if config["searches"] else []
    lines += [f"nameserver {server}" for server in config["servers"]]
    lines += [f"options {' '.join(config['options'])}"] if config["options"] else []
    return "".join(f"{line}\n" for line in lines)
