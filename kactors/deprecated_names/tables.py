"""The tables of deprecated names, with their present names.

Modules are written without the leading ``kactors.``, and attributes as they are called in the
present module.
"""

from collections.abc import Mapping
from typing import Final

#: Modules: earlier name -> name of today. The entry of a package also covers its modules.
MODULES: Final[Mapping[str, str]] = {
    "api.discovery": "api.registry",
    "api.node_affinity": "api.placement",
    "api.taints": "api.placement",
    "cli.failure_files": "search.failure_files",
    "cli.shrinking": "scenario.campaigns.shrink_file",
    "cluster.live.cri.image_archive": "cluster.live.cri.images",
    "etcd.client.txn": "etcd.client.client",
    "etcd.client_txn": "etcd.client.client",
    "etcd.config": "etcd.server.config",
    "etcd.driver.log_records": "replication.log_records",
    "etcd.driver.peer_batcher": "replication.peer_batcher",
    "etcd.driver.reads": "replication.reads",
    "etcd.driver.storage": "etcd.driver.driver",
    "etcd.member": "etcd.server.member",
    "etcd.wakeup": "replication.wakeup",
    "evidence.delta_debugging": "search.delta_debugging",
    "evidence.forked_process": "forks.forked_process",
    "evidence.output_file": "safe_output",
    "evidence.planting_modules": "search.planting_modules",
    "evidence.waiting_copy": "forks.waiting_copy",
    "node.messages": "api.kubelet_requests",
    "node.proxy.affinity": "node.proxy.routing",
    "node.proxy.tracker": "node.kube_proxy",
    "programs.native.datagrams": "programs.datagrams",
    "programs.native.name_server": "programs.name_server",
    "pytest_plugin.cluster": "operators.scripted.cluster",
    "pytest_plugin.failed_calls": "operators.failed_calls",
    "pytest_plugin.injected_faults": "operators.scripted.injected_faults",
    "pytest_plugin.live": "operators.scripted.live",
    "pytest_plugin.manifests": "operators.manifests",
    "pytest_plugin.near_misses": "operators.scripted.near_misses",
    "pytest_plugin.options": "operators.scripted.options",
    "pytest_plugin.prepared": "operators.scripted.prepared",
    "pytest_plugin.report": "operators.scripted.report",
    "pytest_plugin.run_faults": "operators.scripted.run_faults",
    "pytest_plugin.schedule": "operators.scripted.schedule",
    "pytest_plugin.settling": "operators.scripted.settling",
    "pytest_plugin.text_timeline": "operators.scripted.text_timeline",
    "scenario.campaigns.campaign": "scenario.campaigns.seed_runs",
    "scenario.campaigns.planted_bugs": "corpus.planted_bugs",
    "scenario.perturbation": "operators",
    "scenario.report.campaign": "scenario.report.campaign_page",
    "scenario.run": "scenario.runner.run",
    "scheduler.framework.status": "scheduler.framework.plugin",
    "storage.record": "storage.segment",
    "testing.chaos_manifests": "scenario.chaos_manifests",
    "testing.cpu_limit": "search.cpu_limit",
    "testing.engine": "search",
    "testing.etcd": "etcd_harness",
    "testing.mutants.campaign": "testing.mutants.grading",
    "testing.raft.dances": "testing.raft.fault_scripts",
    "testing.services": "operators.services",
    "testing.user_code": "search.user_code",
    "transport.base": "transport.envelope",
    "transport.certificate": "transport.tls",
}

#: Classes, functions and constants, by their module; ``module:name`` is one of another module.
NAMES: Final[Mapping[str, Mapping[str, str]]] = {
    "actors": {"Asker": "PendingReply", "Inbox": "StreamReader", "Outbox": "StreamWriter"},
    "cli.perturb": {"as_json": "operators.report:as_json"},
    "cluster.live.network.kubelet_server": {"attributes_of": "cluster.kubelet_front:attributes_of"},
    "cluster.traffic": {"Outcome": "CallOutcome"},
    "client": {"SystemAsker": "HostRequester"},
    "etcd.client_errors": {
        "MemberFailed": "replication.errors:MemberFailed",
        "REPLACE_MEMBER": "replication.errors:REPLACE_MEMBER",
    },
    "etcd.driver.driver": {
        "BURST_SECONDS": "replication.driver:BURST_SECONDS",
        "DriverCallbacks": "replication.driver:DriverCallbacks",
        "Installed": "replication.storage:Installed",
        "SNAPSHOT_DIRECTORY": "replication.storage:SNAPSHOT_DIRECTORY",
        "WAL_DIRECTORY": "replication.storage:WAL_DIRECTORY",
    },
    "etcd.errors": {"SnapshotMalformed": "replication.errors:SnapshotMalformed"},
    "etcd.server.applier": {
        "PendingProposal": "replication.applier:PendingProposal",
        "Proposer": "replication.applier:Proposer",
    },
    "images.loading": {"cache_folder": "images.cache:cache_folder"},
    "runtime": {"RuntimeFaceError": "RuntimeInterfaceError"},
    "scenario.campaigns.branches": {"Place": "BranchPoint"},
    "search": {"Outcome": "SubjectOutcome"},
    "search.campaign": {"as_junit": "search.junit:as_junit"},
    "etcd_harness": {"Outcome": "EtcdOutcome", "minimise": "shrink"},
    "etcd_harness.subject": {"minimise": "shrink"},
    "testing.raft": {"Outcome": "RaftOutcome", "minimise": "shrink"},
    "testing.raft.subject": {"minimise": "shrink"},
    "testing.raft.fault_scripts": {"DANCES": "FAULT_SCRIPTS", "Dance": "FaultScript"},
}

#: Attributes of classes: ``module:Class``.
ATTRIBUTES: Final[Mapping[str, Mapping[str, str]]] = {
    "actors.pending_reply:PendingReply": {"_settle": "_mark_answered"},
    "actors.system:System": {"asking": "outgoing"},
    "client.informer:SharedInformerFactory": {"each": "entries"},
    "cluster.live.kubectl.manifests:Manifest": {"place": "location"},
    "faults.network:NetworkFault": {"settings": "rules"},
    "node.kubelet:Kubelet": {"_running": "_running_workers"},
    "raft.core:Raft": {"outbox": "ready_builder"},
    "scenario.runner.view:View": {"clockwork": "clock"},
    "scenario.storms.storm:Storm": {"gusts": "patterns"},
    "transport.link:LinkRules": {"_tell": "_refresh_and_notify"},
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
