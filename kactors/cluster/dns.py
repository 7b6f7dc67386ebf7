"""The manifests of CoreDNS.

Source: kubernetes cmd/kubeadm/app/phases/addons/dns/manifests.go. Its role and the binding of that
belong to the bootstrap policy of the apiservers.
"""

from typing import Final

from kactors.api.meta import labels_of, namespace_of
from kactors.api.objects import Object
from kactors.cluster.addresses import DNS_IP
from kactors.node.dns.server import COREDNS

COREDNS_NAME: Final = "coredns"
_NAMESPACE: Final = "kube-system"
_IMAGE: Final = f"{COREDNS}:v1.12.1"
_LABELS: Final = {"k8s-app": "kube-dns"}
#: A simulated server keeps answering for five seconds after SIGTERM, as in the Corefile.
_LAMEDUCK: Final = {"behaviour.kactors.dev/stop-seconds": "5"}
_COREFILE: Final = """.:53 {
    errors
    health {
       lameduck 5s
    }
    ready
    kubernetes cluster.local in-addr.arpa ip6.arpa {
       pods insecure
       fallthrough in-addr.arpa ip6.arpa
       ttl 30
    }
    prometheus :9153
    loop
    reload
    loadbalance
}
"""


def dns_manifests(replicas: int, address: str = DNS_IP) -> tuple[Object, ...]:
    """Return the manifests for DNS, as kubeadm creates them."""
    return (
        {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": _coredns_metadata(COREDNS_NAME)},
        {
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": _coredns_metadata(COREDNS_NAME),
            "data": {"Corefile": _COREFILE},
        },
        dns_service(address),
        _coredns_deployment(replicas),
    )


def node_local_dns_manifests() -> tuple[Object, ...]:
    """Return the manifests for a DNS server on every node, which answers that node only.

    As with NodeLocal DNSCache, no drain or loss of one node makes lookups on another one fail. The
    topology must have ``dns_replicas=0``.
    """
    account, config, service, deployment = dns_manifests(1)
    service["spec"]["internalTrafficPolicy"] = "Local"
    template = deployment["spec"]["template"]
    del template["spec"]["affinity"], template["spec"]["nodeSelector"]
    template["spec"]["tolerations"] = [{"operator": "Exists"}]
    # It requests nothing and has no probes, so that it takes no room and little time to simulate.
    for key in ("resources", "livenessProbe", "readinessProbe"):
        del template["spec"]["containers"][0][key]
    spec = {"selector": deployment["spec"]["selector"], "template": template}
    return account, config, service, {**deployment, "kind": "DaemonSet", "spec": spec}


def _coredns_metadata(name: str, **more: Object) -> Object:
    return {"name": name, "namespace": _NAMESPACE, **more}


def dns_service(address: str = DNS_IP) -> Object:
    """Return the Service for DNS, at an address."""
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": _coredns_metadata(
            "kube-dns", labels={**_LABELS, "kubernetes.io/name": "CoreDNS"}
        ),
        "spec": {
            "clusterIP": address,
            "selector": _LABELS,
            "ports": [
                {"name": "dns", "port": 53, "protocol": "UDP", "targetPort": 53},
                {"name": "dns-tcp", "port": 53, "protocol": "TCP", "targetPort": 53},
                {"name": "metrics", "port": 9153, "protocol": "TCP", "targetPort": 9153},
            ],
        },
    }


def _coredns_deployment(replicas: int) -> Object:
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": _coredns_metadata(COREDNS_NAME, labels=_LABELS),
        "spec": {
            "replicas": replicas,
            "strategy": {"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": 1}},
            "selector": {"matchLabels": _LABELS},
            "template": {
                "metadata": {"labels": _LABELS, "annotations": _LAMEDUCK},
                "spec": {
                    "priorityClassName": "system-cluster-critical",
                    "serviceAccountName": COREDNS_NAME,
                    "affinity": {"podAntiAffinity": _anti_affinity()},
                    "tolerations": [
                        {"key": "CriticalAddonsOnly", "operator": "Exists"},
                        {"key": "node-role.kubernetes.io/control-plane", "effect": "NoSchedule"},
                    ],
                    "nodeSelector": {"kubernetes.io/os": "linux"},
                    "dnsPolicy": "Default",
                    "containers": [_coredns_container()],
                    "volumes": [_config_volume()],
                },
            },
        },
    }


def _anti_affinity() -> Object:
    """Return the affinity that places replicas on different nodes."""
    expression = {"key": "k8s-app", "operator": "In", "values": ["kube-dns"]}
    term = {
        "labelSelector": {"matchExpressions": [expression]},
        "topologyKey": "kubernetes.io/hostname",
    }
    weighted = {"weight": 100, "podAffinityTerm": term}
    return {"preferredDuringSchedulingIgnoredDuringExecution": [weighted]}


def _coredns_container() -> Object:
    return {
        "name": COREDNS_NAME,
        "image": _IMAGE,
        "args": ["-conf", "/etc/coredns/Corefile"],
        "resources": {
            "limits": {"memory": "170Mi"},
            "requests": {"cpu": "100m", "memory": "70Mi"},
        },
        "volumeMounts": [{"name": "config-volume", "mountPath": "/etc/coredns", "readOnly": True}],
        "ports": [
            {"containerPort": 53, "name": "dns", "protocol": "UDP"},
            {"containerPort": 53, "name": "dns-tcp", "protocol": "TCP"},
            {"containerPort": 9153, "name": "metrics", "protocol": "TCP"},
            {"containerPort": 8080, "name": "liveness-probe", "protocol": "TCP"},
            {"containerPort": 8181, "name": "readiness-probe", "protocol": "TCP"},
        ],
        "livenessProbe": {
            "httpGet": {"path": "/health", "port": "liveness-probe", "scheme": "HTTP"},
            "initialDelaySeconds": 60,
            "timeoutSeconds": 5,
            "successThreshold": 1,
            "failureThreshold": 5,
        },
        "readinessProbe": {
            "httpGet": {"path": "/ready", "port": "readiness-probe", "scheme": "HTTP"}
        },
    }


def _config_volume() -> Object:
    item = {"key": "Corefile", "path": "Corefile"}
    return {"name": "config-volume", "configMap": {"name": COREDNS_NAME, "items": [item]}}


def is_of_dns(obj: Object) -> bool:
    """Return whether an object is the Deployment, the Service or a pod of CoreDNS."""
    return namespace_of(obj) == _NAMESPACE and _LABELS.items() <= labels_of(obj).items()
