"""The tables of deprecated names, with their present names.

Modules are written without the leading ``kactors.``, and attributes as they are called in the
present module. A name belongs here only if a release has offered it, or if users' files contain it.
"""

from collections.abc import Mapping
from typing import Final

#: Modules: earlier name -> name of today. The entry of a package also covers its modules.
MODULES: Final[Mapping[str, str]] = {
    "api.discovery": "api.registry",
    "api.node_affinity": "api.placement",
    "api.schema.written": "api.schema.types",
    "api.service_ranges": "api.service_addresses",
    "api.taints": "api.placement",
    "cluster.ingress": "cluster.manifests",
    "cluster.live.cri.image_archive": "cluster.live.cri.images",
    "corpus": "scenario.corpus",
    "etcd.client.txn": "etcd.client.client",
    "etcd.client_txn": "etcd.client.client",
    "etcd.config": "etcd.server.config",
    "etcd.driver.peer_batcher": "replication.peer_batcher",
    "etcd.member": "etcd.server.member",
    "etcd.peer_batcher": "replication.peer_batcher",
    "etcd.peer_mail": "replication.peer_batcher",
    "etcd.recording": "etcd.client.recording",
    "etcd_harness": "testing.etcd",
    "node.messages": "api.kubelet_requests",
    "node.proxy.affinity": "node.proxy.routing",
    "node.proxy.tracker": "node.kube_proxy",
    "programs.blocked": "programs.processes.blocked",
    "programs.datagrams": "programs.network.datagrams",
    "programs.garbage": "programs.processes.garbage",
    "programs.host_files": "programs.files.host_files",
    "programs.host_loop": "programs.loops.host_loop",
    "programs.loop": "programs.loops.loop",
    "programs.module_space": "programs.imports.module_space",
    "programs.modules": "programs.imports.modules",
    "programs.name_server": "programs.network.name_server",
    "programs.open_files": "programs.files.open_files",
    "programs.output": "programs.processes.output",
    "programs.process": "programs.processes.process",
    "programs.resolver": "programs.network.resolver",
    "programs.sockets": "programs.network.sockets",
    "programs.surviving_files": "programs.files.surviving_files",
    "programs.thread": "programs.processes.thread",
    "programs.wires": "programs.network.sockets",
    "scenario.branches": "scenario.campaigns.branches",
    "scenario.campaigns.planted_bugs": "scenario.corpus.planted_bugs",
    "scenario.perturbation": "operators",
    "scenario.run": "scenario.runner.run",
    "scheduler.framework.status": "scheduler.framework.plugin",
    "storage.record": "storage.segment",
    "storage.scan": "storage.recovery",
    "storage.sync_executor": "storage.live_disk",
    "storage.sync_place": "storage.live_disk",
    "testing.chaos_manifests": "scenario.chaos_manifests",
    "testing.engine": "search",
    "testing.raft.dances": "testing.raft.fault_scripts",
    "testing.services": "operators.services",
    "testkit": "testing.actors",
    "transport.base": "transport.envelope",
    "transport.certificate": "transport.tls",
    "whatif.dump": "api.dumps.dump",
}


def _kinds(*names: str) -> dict[str, str]:
    return {name: f"api.kinds.on_demand:{name}" for name in names}


#: Classes, functions and constants, by their module; ``module:name`` is one of another module.
NAMES: Final[Mapping[str, Mapping[str, str]]] = {
    "actors": {
        "Asker": "PendingReply",
        "Inbox": "StreamReader",
        "Outbox": "StreamWriter",
        "Restart": "RestartCondition",
    },
    "actors.supervision": {"Restart": "RestartCondition"},
    "api.kinds.admission_registration": _kinds(
        "MUTATING_ADMISSION_POLICY",
        "MUTATING_ADMISSION_POLICY_BINDING",
        "MUTATING_WEBHOOK_CONFIGURATION",
        "VALIDATING_ADMISSION_POLICY",
        "VALIDATING_ADMISSION_POLICY_BINDING",
        "VALIDATING_WEBHOOK_CONFIGURATION",
    ),
    "api.kinds.batch": _kinds("JOB", "CRON_JOB"),
    "api.kinds.extensions": _kinds("CUSTOM_RESOURCE_DEFINITION", "API_SERVICE"),
    "api.kinds.flow_control": _kinds("FLOW_SCHEMA", "PRIORITY_LEVEL_CONFIGURATION"),
    "api.kinds.networking": _kinds(
        "INGRESS", "INGRESS_CLASS", "NETWORK_POLICY", "SERVICE_CIDR", "IP_ADDRESS"
    ),
    "api.kinds.pod_classes": {
        **_kinds("RUNTIME_CLASS"),
        "RuntimeClassStrategy": "api.kinds.runtime_class:RuntimeClassStrategy",
    },
    "api.kinds.resource_claims": _kinds(
        "RESOURCE_CLAIM",
        "RESOURCE_CLAIM_TEMPLATE",
        "DEVICE_CLASS",
        "RESOURCE_SLICE",
        "DEVICE_TAINT_RULE",
    ),
    "api.kinds.storage_migration": _kinds("STORAGE_VERSION_MIGRATION"),
    "api.patch": {"UnknownDirective": "api.errors:UnknownDirective"},
    "bench": {"Record": "WorkloadRecord"},
    "bench.record": {"Record": "WorkloadRecord"},
    "checking": {"Delete": "DeleteKey"},
    "checking.actions": {"Delete": "DeleteKey"},
    "client": {"OutcomeUnknown": "WriteOutcomeUnknown", "SystemAsker": "HostRequester"},
    "client.errors": {"OutcomeUnknown": "WriteOutcomeUnknown"},
    "cluster": {"Target": "TrafficTarget", "connect": "connect_to_cluster"},
    "cluster.live.access": {"connect": "connect_to_cluster"},
    "cluster.traffic": {"Outcome": "CallOutcome", "Target": "TrafficTarget"},
    "runtime": {"RuntimeFaceError": "RuntimeInterfaceError"},
    "runtime.live": {"LiveWorld": "LiveHostGroup"},
    "runtime.live.world": {"LiveWorld": "LiveHostGroup"},
    "scenario.storms.storm": {"STORM_FAULTS": "scenario.storms.selection:STORM_FAULTS"},
    "search": {"Outcome": "SubjectOutcome", "shrink": "shrink_schedule"},
    "search.subject": {"shrink": "shrink_schedule"},
    "testing": {
        "Delete": "DeleteKey",
        "EtcdClient": "EtcdGatewayClient",
        "shrink": "shrink_schedule",
    },
    "testing.etcd": {"Outcome": "EtcdOutcome", "minimise": "shrink"},
    "testing.maelstrom.workloads": {"LinearizableStore": "Registers"},
    "testing.raft": {"Outcome": "RaftOutcome", "Refused": "CommandRefused", "minimise": "shrink"},
    "testing.raft.answers": {"Refused": "CommandRefused"},
    "testing.raft.fault_scripts": {"DANCES": "FAULT_SCRIPTS", "Dance": "FaultScript"},
    "testing.stores.ready_made": {"EtcdClient": "EtcdGatewayClient"},
}

#: Attributes of classes: ``module:Class``.
ATTRIBUTES: Final[Mapping[str, Mapping[str, str]]] = {
    "actors.system:System": {"asking": "outgoing"},
    "client.informer:SharedInformerFactory": {"each": "entries"},
    "cluster.live.kubectl.manifests:Manifest": {"place": "location"},
    "faults.network:NetworkFault": {"settings": "rules"},
    "raft.core:Raft": {"outbox": "ready_builder"},
    "scenario.runner.view:View": {"clockwork": "clock"},
    "scenario.storms.storm:Storm": {"gusts": "patterns"},
}

#: Arguments that can be given by name: ``module:function`` or ``module:Class.method``.
ARGUMENTS: Final[Mapping[str, Mapping[str, str]]] = {
    "api.patch.three_way:create_three_way_patch": {
        "said_before": "original",
        "said_now": "modified",
    },
    "client.rest:Client.connect": {"asker": "requester"},
    "cluster.live.kubectl.manifests:read_manifests": {"where": "source"},
    "etcd.client.client:EtcdClient.__init__": {"asker": "requester"},
    "scenario.runner.view:View.__init__": {"clockwork": "clock"},
    "scenario.storms.storm:Storm.__init__": {"gusts": "patterns"},
}
