"""Cells of tables, as upstream's apiserver writes them.

Facts from ``pkg/printers/internalversion/printers.go`` of Kubernetes (Apache 2.0).
"""

from typing import Any

import pytest

from kactors.api.objects import Object
from kactors.api.printers.tables import columns_of
from kactors.api.registry import REGISTRY

GONE = {"metadata": {"name": "x", "deletionTimestamp": "2006-01-02T15:04:05Z"}}
CASES: list[tuple[str, Object, dict[str, Any]]] = [
    ("cronjobs", {"spec": {"suspend": False}}, {"Suspend": "False", "Active": 0}),
    ("nodes", {"status": {"addresses": [{}, {"type": "InternalIP"}]}}, {"Internal-IP": ""}),
    ("csidrivers", {"spec": {"tokenRequests": [{"audience": ""}]}}, {"TokenRequests": ""}),
    ("pvc", {"spec": {"volumeAttributesClassName": ""}}, {"VolumeAttributesClass": ""}),
    ("events", {"series": {}, "lastTimestamp": "1970-01-01T00:00:00Z"}, {"Last Seen": "<unknown>"}),
    ("cronjobs", {"spec": {}}, {"Suspend": "<unset>"}),
    (
        "storageclasses",
        {"metadata": {"name": "x", "annotations": {"storageclass.kubernetes.io/is-default-class":
                                                   "true"}}},
        {"Name": "x (default)"},
    ),
    (
        "ingressclasses",
        {"metadata": {"name": "x", "annotations": {"ingressclass.kubernetes.io/is-default-class":
                                                   "true"}}},
        {"Name": "x (default)"},
    ),
    ("persistentvolumes", {**GONE, "status": {"phase": "Bound"}},
     {"Status": "Terminating", "Capacity": "0"}),
    (
        "persistentvolumeclaims",
        {
            "metadata": {"name": "x", "annotations": {"volume.beta.kubernetes.io/storage-class":
                                                      "old"}},
            "spec": {"storageClassName": "new", "volumeName": "v"},
            "status": {"phase": "Bound", "accessModes": ["ReadWriteMany", "ReadWriteOnce"]},
        },
        {"Status": "Bound", "StorageClass": "old", "Access Modes": "RWO,RWX"},
    ),
    ("poddisruptionbudgets", {"spec": {"minAvailable": 2}},
     {"Min Available": "2", "Max Unavailable": "N/A"}),
    (
        "services",
        {"spec": {"type": "LoadBalancer", "externalIPs": ["9.9.9.9"]},
         "status": {"loadBalancer": {"ingress": [{"ip": "2.2.2.2"}, {"hostname": "a.b"},
                                                 {"ip": "1.1.1.1"}, {"ip": "2.2.2.2"}]}}},
        {"External-IP": "1.1.1.1,2.2.2.2,a.b,9.9.9.9"},
    ),
    ("services", {"spec": {"type": "LoadBalancer"}}, {"External-IP": "<pending>"}),
    (
        "endpoints",
        {"subsets": [{"addresses": [{"ip": "1.1.1.1"}, {"ip": "2.2.2.2"}],
                      "ports": [{"port": 80}, {"port": 443}]}]},
        {"Endpoints": "1.1.1.1:80,2.2.2.2:80,1.1.1.1:443 + 1 more..."},
    ),
    ("endpoints", {"subsets": [{"notReadyAddresses": [{"ip": "1.1.1.1"}]}]}, {"Endpoints": ""}),
    (
        "horizontalpodautoscalers",
        {"spec": {"metrics": [{"type": "Resource",
                               "resource": {"name": "cpu", "target": {"averageValue": "2"}}}]},
         "status": {"currentMetrics": [
             {"resource": {"current": {"averageValue": "1", "averageUtilization": 50}}}]}},
        {"Targets": "cpu: 1/2"},
    ),
    ("endpointslices", {"ports": [{"port": 80}, {"name": "web"}, {}]}, {"Ports": "80,web,*"}),
    (
        "ingresses",
        {"spec": {"rules": [{"host": "a"}, {"host": "b"}, {"host": "c"}, {}, {"host": "d"}]}},
        {"Hosts": "a,b,c + 2 more..."},
    ),
    (
        "networkpolicies",
        {"spec": {"podSelector": {"matchLabels": {"m": "1", "a": "2"},
                                  "matchExpressions": [{"key": "b", "operator": "In",
                                                        "values": ["y", "x"]}]}}},
        {"Pod-Selector": "a=2,b in (x,y),m=1"},
    ),
    ("networkpolicies", {"spec": {}}, {"Pod-Selector": "<none>"}),
    ("events", {"involvedObject": {"kind": "Pod"}, "reportingInstance": "n1"},
     {"Object": "pod", "Source": ", n1", "Last Seen": "<unknown>", "Count": 1}),
    (
        "prioritylevelconfigurations",
        {"spec": {"type": "Exempt", "exempt": {"nominalConcurrencyShares": 0}}},
        {"NominalConcurrencyShares": "<none>"},
    ),
    ("apiservices", {"status": {"conditions": [{"type": "Available", "status": "False"}]}},
     {"Available": "False"}),
    (
        "validatingadmissionpolicybindings",
        {"spec": {"paramRef": {"selector": {"matchLabels": {"a": "b"}, "matchExpressions": [
            {"key": "k", "operator": "In", "values": ["x", "y"]}]}}}},
        {"ParamRef": "&LabelSelector{MatchLabels:map[string]string{a: b,},MatchExpressions:"
                     "[]LabelSelectorRequirement{LabelSelectorRequirement{Key:k,Operator:In,"
                     "Values:[x y],},},}"},
    ),
    (
        "pods",
        {"status": {"phase": "Running", "containerStatuses": [
            {"name": "a", "state": {"terminated": {"reason": "Completed"}}},
            {"name": "b", "state": {"terminated": {"reason": "Error", "exitCode": 1}}}]}},
        {"Status": "Error"},
    ),
]  # fmt: skip


@pytest.mark.parametrize(("kind", "obj", "expected"), CASES)
def test_cells(kind: str, obj: Object, expected: dict[str, Any]) -> None:
    resource = REGISTRY.by_name(kind)
    whole = {"kind": resource.kind, "metadata": {"name": "x"}, **obj}
    columns = columns_of(resource, wide=True, listed=[whole])
    cells = {column.name: column.cell(whole, 0) for column in columns}
    assert {name: cells[name] for name in expected} == expected
