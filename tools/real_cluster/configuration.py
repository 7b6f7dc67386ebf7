"""The addresses, files and command lines of a real cluster. All timings are the defaults.

The layout is kubeadm's: each control plane node has one etcd member, which only the API server
beside it uses, and a scheduler and a controller manager, which only use that API server. Kubelets
and proxies reach several API servers through HAProxy.
"""

import json
import secrets
import subprocess
from pathlib import Path
from typing import Final

import attrs

from kactors.cluster.addresses import DNS_IP
from kactors.cluster.topology import Topology
from tools.real_cluster.containers import PAUSE_IMAGE
from tools.real_cluster.programs import Programs

#: The host of the bridge, the load balancer and the recorder.
SWITCH: Final = "switch"
SWITCH_IP: Final = "172.16.0.254"
API_PORT: Final = 6443
ETCD_PORT: Final = 2379
CONTROL_PLANE: Final = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")

_KUBELET: Final = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1",
    "kind": "KubeletConfiguration",
    "containerRuntimeEndpoint": "unix:///run/containerd/containerd.sock",
    "cgroupDriver": "cgroupfs",
    "clusterDNS": [DNS_IP],
    "clusterDomain": "cluster.local",
    "resolvConf": "",
    "volumePluginDir": "/var/lib/kubelet/volume-plugins",
    # The kubelet must neither change nor clean up the machine that all nodes share.
    "protectKernelDefaults": True,
    "enforceNodeAllocatable": ["none"],
    "failSwapOn": False,
    "imageGCHighThresholdPercent": 100,
    "localStorageCapacityIsolation": False,
    "evictionHard": dict.fromkeys(
        ("memory.available", "nodefs.available", "nodefs.inodesFree", "imagefs.available"), "0%"
    ),
    # Other values need CAP_SYS_RESOURCE.
    "oomScoreAdj": 0,
    "maxOpenFiles": 4096,
}
_CONTAINERD: Final = """version = 2
disabled_plugins = [
  "io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs",
  "io.containerd.snapshotter.v1.btrfs", "io.containerd.snapshotter.v1.devmapper",
  "io.containerd.snapshotter.v1.zfs",
]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{pause}"
restrict_oom_score_adj = true
disable_apparmor = true
disable_hugetlb_controller = true
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "{plugins}"
conf_dir = "{disk}/cni"
"""
_HAPROXY: Final = f"""global
  maxconn 500
listen api
  bind {SWITCH_IP}:{API_PORT}
  mode tcp
  balance roundrobin
  option redispatch
  option httpchk GET /healthz
  retries 1
  timeout connect 5s
  timeout client 35s
  timeout server 35s
  default-server check check-ssl verify none
"""


def number_of(host: str) -> int:
    """Return the last byte of a host's addresses."""
    return int(host[1:]) + (200 if host.startswith("m") else 0)


def address_of(host: str) -> str:
    """Return the IP address of a host such as ``m1`` or ``n3``."""
    return f"172.16.0.{number_of(host)}"


def pod_range_of(node: str) -> str:
    """Return the addresses of a node's pods."""
    return f"10.0.{number_of(node)}.0/24"


@attrs.frozen
class Configuration:
    """The files of one cluster, in the folder ``work``."""

    topology: Topology
    work: Path
    admin_token: str = attrs.Factory(secrets.token_hex)

    @property
    def endpoint(self) -> str:
        """The address at which nodes and the administrator reach the API."""
        return SWITCH_IP if self.topology.masters > 1 else address_of("m1")

    def write(self, programs: Programs) -> None:
        """Write all files."""
        self._write_credentials()
        (self.work / "kubelet.json").write_text(json.dumps(_KUBELET))
        servers = (f"  server {m} {address_of(m)}:{API_PORT}\n" for m in self.topology.master_names)
        (self.work / "haproxy.cfg").write_text(_HAPROXY + "".join(servers))
        for node in self.topology.node_names:
            disk, plugins = self.work / node, programs.debian / "usr/lib/cni"
            containerd = _CONTAINERD.format(pause=PAUSE_IMAGE, plugins=plugins, disk=disk)
            (self.work / f"{node}.toml").write_text(containerd)
            addresses = {
                "type": "host-local",
                "dataDir": "/run/cni-ipam",
                "routes": [{"dst": "0.0.0.0/0"}],
                "ranges": [[{"subnet": pod_range_of(node)}]],
            }
            plugin = {"type": "ptp", "ipam": addresses}
            network = {"cniVersion": "0.3.1", "name": "pods", "plugins": [plugin]}
            (disk / "cni").mkdir(parents=True)
            (disk / "cni/pods.conflist").write_text(json.dumps(network))

    def _write_credentials(self) -> None:
        addresses = (SWITCH_IP, "10.96.0.1", *map(address_of, self.topology.master_names))
        for arguments in (
            "genrsa -out accounts.key 2048",
            (
                "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=real "
                f"-keyout tls.key -out tls.crt -addext subjectAltName=IP:{',IP:'.join(addresses)}"
            ),
        ):
            command = ["openssl", *arguments.split()]
            subprocess.run(command, cwd=self.work, check=True, capture_output=True)
        lines = [
            self._user("admin", "admin", self.endpoint, "system:masters"),
            self._user("kube-proxy", "system:kube-proxy", self.endpoint),
            *(
                self._user(node, f"system:node:{node}", self.endpoint, "system:nodes")
                for node in self.topology.node_names
            ),
            *(
                self._user(f"{master}-{component}", f"system:{component}", address_of(master))
                for master in self.topology.master_names
                for component in CONTROL_PLANE[2:]
            ),
        ]
        (self.work / "tokens.csv").write_text("".join(lines))

    def _user(self, file: str, name: str, address: str, *groups: str) -> str:
        """Write the kubeconfig of a user; return its line in the API server's file of tokens."""
        token = self.admin_token if name == "admin" else secrets.token_hex()
        server = {"server": f"https://{address}:{API_PORT}", "certificate-authority": "tls.crt"}
        kubeconfig = {
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "real",
            "clusters": [{"name": "real", "cluster": server}],
            "users": [{"name": "real", "user": {"token": token}}],
            "contexts": [{"name": "real", "context": {"cluster": "real", "user": "real"}}],
        }
        (self.work / f"{file}.kubeconfig").write_text(json.dumps(kubeconfig))
        return ",".join((token, name, name, *groups)) + "\n"

    def command(self, master: str, component: str) -> list[str]:
        """Return the command line of a component of the control plane."""
        work, address = self.work, address_of(master)
        clients = f"http://{address}:{ETCD_PORT}"
        peers = {name: f"http://{address_of(name)}:2380" for name in self.topology.master_names}
        client = {"kubeconfig": work / f"{master}-{component}.kubeconfig", "secure-port": 0}
        flags: dict[str, dict[str, object]] = {
            "etcd": {
                "name": master,
                "data-dir": f"/run/etcd-{master}",
                "listen-client-urls": clients,
                "advertise-client-urls": clients,
                "listen-peer-urls": peers[master],
                "initial-advertise-peer-urls": peers[master],
                "initial-cluster": ",".join(map("=".join, peers.items())),
                "pre-vote": "true",  # the default from etcd 3.5 on
            },
            "kube-apiserver": {
                "etcd-servers": clients,
                "advertise-address": address,
                "cert-dir": work,
                "tls-cert-file": work / "tls.crt",
                "tls-private-key-file": work / "tls.key",
                "token-auth-file": work / "tokens.csv",
                "authorization-mode": "Node,RBAC",
                "enable-admission-plugins": "NodeRestriction",
                "enable-aggregator-routing": "true",  # no kube-proxy runs on this host
                "service-cluster-ip-range": "10.96.0.0/16",
                "service-account-issuer": "https://kubernetes.default.svc",
                "service-account-key-file": work / "accounts.key",
                "service-account-signing-key-file": work / "accounts.key",
            },
            "kube-controller-manager": {
                **client,
                "use-service-account-credentials": "true",
                "root-ca-file": work / "tls.crt",
                "service-account-private-key-file": work / "accounts.key",
                "flex-volume-plugin-dir": work / "flex",
            },
            "kube-scheduler": client,
        }
        return [component, *(f"--{name}={value}" for name, value in flags[component].items())]
