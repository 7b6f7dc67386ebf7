"""The manifests of objects that kactors provides itself: StorageClasses, Ingress and others.

The functions only build dictionaries. `kactors.cluster.manifests` applies them to a cluster.
"""

import json
from typing import Any, Final

from kactors.api.objects import Object
lazy from kactors.node.ingress.controller import CONTROLLER, INGRESS_IMAGE, SERVICE

#: The default StorageClass of new clusters, named as those of kind and minikube.
DEFAULT_STORAGE_CLASS: Final = "standard"

# The objects of the Ingress controller.
_NAMESPACE: Final = "kube-system"
_LABELS: Final = {"app.kubernetes.io/name": "ingress"}
_ROLE: Final = "ingress-controller"
_NETWORKING: Final = "networking.k8s.io"


def authentication_config_map(client_ca: str, proxy_ca: str, proxies: list[str]) -> Object:
    """Return the ConfigMap from which extension servers learn whose certificates to trust.

    Args:
        client_ca: the authority of clients, in PEM.
        proxy_ca: the authority of the apiservers that pass requests on.
        proxies: the names in their certificates.
    """
    return {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": "extension-apiserver-authentication", "namespace": "kube-system"},
        "data": {
            "client-ca-file": client_ca,
            "requestheader-allowed-names": json.dumps(proxies),
            "requestheader-client-ca-file": proxy_ca,
            "requestheader-extra-headers-prefix": json.dumps(["X-Remote-Extra-"]),
            "requestheader-group-headers": json.dumps(["X-Remote-Group"]),
            "requestheader-uid-headers": json.dumps(["X-Remote-Uid"]),
            "requestheader-username-headers": json.dumps(["X-Remote-User"]),
        },
    }


def default_storage_class(name: str) -> Object:
    """Return the default StorageClass.

    Its volumes are created as soon as they are claimed, and need not be attached. Source:
    kubernetes cluster/addons/storage-class/local/default.yaml.
    """
    return {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "StorageClass",
        "metadata": {
            "name": name,
            "annotations": {"storageclass.kubernetes.io/is-default-class": "true"},
        },
        "provisioner": "kactors.dev/simulated",
        "reclaimPolicy": "Delete",
        "volumeBindingMode": "Immediate",
    }


def zonal_disks(name: str = "zonal", *, default: bool = True) -> Object:
    """Return a StorageClass like that of a cloud, to be added to a scenario's workload.

    Each volume is a disk in the zone of its first pod, and can be attached to one node at a time.

    Args:
        name: the name of the StorageClass.
        default: whether PVCs without a class use it.
    """
    annotations = {"storageclass.kubernetes.io/is-default-class": "true"} if default else {}
    return {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "StorageClass",
        "metadata": {"name": name, "annotations": annotations},
        "provisioner": "disk.csi.kactors.dev",
        "reclaimPolicy": "Delete",
        "volumeBindingMode": "WaitForFirstConsumer",
    }


def cluster_role_binding(name: str, role: str, account: str, namespace: str) -> Object:
    """Return a ClusterRoleBinding that gives a ClusterRole to a ServiceAccount."""
    return {
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": "ClusterRoleBinding",
        "metadata": {"name": name},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": role},
        "subjects": [{"kind": "ServiceAccount", "name": account, "namespace": namespace}],
    }


def ingress_manifests(replicas: int = 2) -> tuple[Object, ...]:
    """Return the manifests of an Ingress controller, with the default IngressClass."""
    here: Object = {"name": SERVICE, "namespace": _NAMESPACE}
    read = ["get", "list", "watch"]
    main: Any = {"name": "ingress", "image": f"{INGRESS_IMAGE}:1", "ports": [{"containerPort": 80}]}
    return (
        {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": here},
        {
            "apiVersion": "rbac.authorization.k8s.io/v1",
            "kind": "ClusterRole",
            "metadata": {"name": _ROLE},
            "rules": [
                {"apiGroups": [""], "resources": ["services"], "verbs": read},
                {"apiGroups": ["discovery.k8s.io"], "resources": ["endpointslices"], "verbs": read},
                {
                    "apiGroups": [_NETWORKING],
                    "resources": ["ingresses", "ingressclasses"],
                    "verbs": read,
                },
                {
                    "apiGroups": [_NETWORKING],
                    "resources": ["ingresses/status"],
                    "verbs": ["patch", "update"],
                },
            ],
        },
        cluster_role_binding(_ROLE, _ROLE, SERVICE, _NAMESPACE),
        {
            "apiVersion": f"{_NETWORKING}/v1",
            "kind": "IngressClass",
            "metadata": {
                "name": "kactors",
                "annotations": {"ingressclass.kubernetes.io/is-default-class": "true"},
            },
            "spec": {"controller": CONTROLLER},
        },
        {
            "apiVersion": "apps/v1",
            "kind": "Deployment",
            "metadata": {**here, "labels": _LABELS},
            "spec": {
                "replicas": replicas,
                "selector": {"matchLabels": _LABELS},
                "template": {
                    "metadata": {"labels": _LABELS},
                    "spec": {"serviceAccountName": SERVICE, "containers": [main]},
                },
            },
        },
        {
            "apiVersion": "v1",
            "kind": "Service",
            "metadata": here,
            "spec": {"type": "LoadBalancer", "selector": _LABELS, "ports": [{"port": 80}]},
        },
    )
