"""The examples and additional texts for the reference of scenarios."""

from collections.abc import Mapping
from typing import Any, Final

#: Words of this project that other tools do not have, or use for something else.
WORDS: Final[Mapping[str, str]] = {
    "actor": "An object that runs on a host and communicates with other actors only by messages. "
    "Every component of a kactors cluster is an actor.",
    "behaviour": "A setting of a simulated container, such as how long it takes to become ready. "
    "In a manifest it is an annotation that begins with `behaviour.kactors.dev/`.",
    "bounce": "A power loss after which the host boots again by itself. After a crash, the host "
    "stays down until it is restarted. In both cases, writes that were not synced can be lost.",
    "cluster boot": "The boot of a simulated cluster, until its workload is ready. To save time, "
    "each block of ten seeds (0 to 9, 10 to 19, and so on) reuses one booted cluster.",
    "digest": "A hash of all messages in a run. Two runs with the same digest did the same.",
    "felt": "The number of faults that had an effect, such as dropping a message. In results, "
    "`armed` is the number of planned faults, and `fired` the number that started.",
    "goal": "An assertion of a scenario: a condition that must be true `Always` or `Eventually` "
    "during a period of time.",
    "held": "The verdict of a test that passed: something was tested, and no check failed.",
    "hunt": "A search for failures that runs a test many times, each time with another seed.",
    "inconclusive": "The verdict of a test in which nothing failed but nothing was tested, for "
    "example because no fault started. The exit status is 3.",
    "knob": "A tunable setting of a component, such as a timeout. You can set it in a topology, "
    "and runs with random faults also try extreme values for it.",
    "live": "Running in real time, with real processes, sockets and files, instead of in a "
    "simulation.",
    "master": "A control plane node. It runs etcd, an API server, a scheduler and a controller "
    "manager.",
    "oracle": "A built-in invariant that is checked in every run, such as that no node is "
    "over-committed.",
    "predicate": "The condition in a goal, such as `Ready('web')`. If it is false, it gives the "
    "reason.",
    "probe": "In coverage reports, a coverage point: a rarely taken branch in a component, for "
    "which kactors counts the runs that reach it. It is unrelated to the probes of containers.",
    "replay file": "A file that reproduces a failed run. It contains the test, its faults and its "
    "seed, and you can read and edit it.",
    "scenario": "A chaos test in Python or YAML: a cluster, a workload, faults, actions of an "
    "administrator, and assertions.",
    "scenario time": "Virtual seconds since the cluster and its workload became ready. All times "
    "of faults, steps and goals are counted from that moment.",
    "schedule": "In tests of Raft and of replicated stores, the sequence of faults and operations "
    "for one run.",
    "seed": "The number from which all random decisions of a run are derived. The same test with "
    "the same seed gives the same run.",
    "shrink": "To simplify a failing run by removing faults and other parts, as long as the same "
    "check still fails.",
    "signature": "The name of a failure without details such as times. Failures with the same "
    "signature are reported once.",
    "stand-in": "A stub: a simple replacement for a program or container, such as a Python "
    "function that answers in place of a database.",
    "step": "An action of an administrator in a scenario, such as scaling a Deployment or draining "
    "a node.",
    "storm": "A random schedule of faults, with random settings of components, that is derived "
    "from the seed of the run.",
    "token": "A string that identifies a run by its scenario, its seed and a hash of its faults. "
    "`kactors replay` accepts it on the same version of kactors.",
    "topology": "The description of a cluster: its control plane nodes, worker nodes, zones and "
    "settings.",
    "tracer": "The small C program under which executables and container images run in a "
    "simulation. It intercepts their system calls, and needs Linux.",
    "violated": "The verdict of a test that failed: an assertion or a built-in invariant was "
    "false. The exit status is 1.",
    "virtual time": "The time in a simulation. It jumps ahead whenever all components are waiting, "
    "so waiting takes no real time.",
    "world": "The environment in which actors run: `World` is a simulation, and `LiveWorld` runs "
    "in real time.",
}

#: Parameters that mean the same wherever they are.
EVERYWHERE: Final[Mapping[str, str]] = {
    "at_s": "scenario time at which the step begins",
    "end": "when the fault ends: `For`, `Until` or `When`",
    "forever": "`True` for a fault without an end",
    "messages": "pattern of the messages, such as `Messages('etcd.*', source='m1')`",
    "may_fail": "`True` if the run should not fail when the step does",
    "one_way": "`True` to affect only messages from the source to the target",
    "patience_s": "how long the step is retried while the API does not respond",
    "source": "name of a host or a zone, several names, or `*` for every host",
    "start": "when the fault begins: `At` or `When`",
    "target": "name of a host or a zone, several names, or `*` for every host",
}
#: The meaning of parameters whose docstrings do not describe them.
OTHERWISE: Final[Mapping[str, str]] = {
    "address": "host, zone, role or `*`, and name of the actor, such as `m1/etcd`",
    "direction": "`in`, `out` or `both`: the messages that are lost",
    "factor": "how many times as long an operation takes",
    "high": "longest latency",
    "host": "name of a host or a zone, or `@leader`, `@scheduler`, `@controllers`, "
    "`@pod:NAMESPACE/LABELS`, `@peer:HOST`",
    "kind": "plural name of the object's kind",
    "latency": "distribution, such as `Constant(0.1)`",
    "low": "shortest latency",
    "manifests": "objects, or one of them",
    "members": "hosts in the order of the ring",
    "name": "name of the object",
    "namespace": "namespace of the object",
    "node": "name of a node, of a zone for all its nodes, or `@pod:NAMESPACE/LABELS`",
    "predicate": "the other predicate",
    "predicates": "the other predicates",
    "probability": "share of the operations that are affected, from 0 to 1",
    "seconds": "how many seconds",
}
_WHEN: Final = "start=At(5), end=For(10)"
#: One example of everything that is written as a class or a function.
EXAMPLES: Final[Mapping[str, str]] = {
    # goals
    "Always": "Always('one pod runs', Running('web', 1), after=10, until=60)",
    "Eventually": "Eventually('all pods are ready', Ready('web'), within=30, after=60)",
    "AllOf": "AllOf((NodesReady(), Leads('etcd')))",
    "AnyOf": "AnyOf((Ready('web'), Ready('api')))",
    "ApiAnswers": "ApiAnswers(least=3, over_s=10, writes=True)",
    "Completed": "Completed('import', completions=20)",
    "Gone": "Gone('pods', 'web-0', 'default')",
    "Leads": "Leads('scheduler')",
    "NoPodsDeleted": "NoPodsDeleted('db')",
    "NoTwoLead": "NoTwoLead()",
    "NoWriteAcknowledged": "NoWriteAcknowledged(over_s=5)",
    "NodesReady": "NodesReady(at_least=3)",
    "Not": "Not(Leads('etcd'))",
    "NothingWritten": "NothingWritten(seconds=30)",
    "OnePodEach": "OnePodEach('db')",
    "Ready": "Ready('web', 3, image='web:2')",
    "RolloutFailed": "RolloutFailed('web')",
    "Running": "Running('web', pods=2)",
    "FasterThan": "FasterThan('web', 0.2, share=0.99)",
    "Logged": "Logged('db', 'ready to accept connections')",
    "Restarts": "Restarts('web', at_most=2)",
    "Served": "Served('web', share=0.95, over_s=20)",
    "Pending": "Pending('batch', because='Insufficient cpu')",
    "Waiting": "Waiting('web', 'CrashLoopBackOff')",
    # steps
    "AddMember": "AddMember('m1', at_s=40)",
    "Apply": "Apply(deployment('web', 3), at_s=5)",
    "Cordon": "Cordon('n1', at_s=5)",
    "Delete": "Delete('web', kind='services', at_s=5)",
    "Exec": "Exec('db-0', 'redis-cli bgsave', at_s=5)",
    "Drain": "Drain('n1', at_s=5, patience_s=300)",
    "DrainInTurn": "DrainInTurn(('n1', 'n2', 'n3'), at_s=5, patience_s=900)",
    "HelmUpgrade": "HelmUpgrade(deployment('web', 3), previous=deployment('web', 2), at_s=5)",
    "Patch": "Patch('web', patch={'spec': {'paused': True}}, at_s=5)",
    "PromoteMember": "PromoteMember('m1', at_s=60)",
    "CompactHistory": "CompactHistory(at_s=30)",
    "Defragment": "Defragment(at_s=35)",
    "DisarmAlarms": "DisarmAlarms(at_s=40)",
    "RemoveMember": "RemoveMember('m1', at_s=30)",
    "RollBack": "RollBack('web', at_s=60)",
    "Scale": "Scale('web', replicas=5, at_s=5)",
    "SetImage": "SetImage('web', image='web:2', behaviour={'ready-seconds': 'never'}, at_s=5)",
    "Uncordon": "Uncordon('n1', at_s=60)",
    # faults
    "BitRot": f"BitRot('m1', 0.01, {_WHEN})",
    "Bounce": f"Bounce('@leader', {_WHEN})",
    "Bridge": f"Bridge(('m1',), ('m2',), ('m3',), {_WHEN})",
    "ClockDrift": f"ClockDrift('m1', 500, {_WHEN})",
    "ClockJump": "ClockJump('m1', -60, start=At(5))",
    "Clog": f"Clog('m1', 'm2', {_WHEN})",
    "CloudOutage": f"CloudOutage(0.5, {_WHEN})",
    "CloudQuota": f"CloudQuota(5, {_WHEN})",
    "StaleCaches": f"StaleCaches('m1', {_WHEN})",
    "ConflictingWrites": f"ConflictingWrites('*/deployment', 'deployments', {_WHEN})",
    "Crash": "Crash('m1', start=At(5))",
    "Cut": f"Cut('m1', '*', {_WHEN})",
    "Delay": f"Delay('n1', '*', Uniform(0.05, 0.2), {_WHEN})",
    "DeletePods": "DeletePods('default/app=web?count=1', start=At(5))",
    "DiskFull": f"DiskFull('m1', free_bytes=4096, {_WHEN})",
    "DiskReadError": f"DiskReadError('m1', 0.1, {_WHEN})",
    "DiskSyncError": f"DiskSyncError('m1', 0.1, {_WHEN})",
    "DiskWriteError": f"DiskWriteError('m1', 0.1, {_WHEN})",
    "Drop": f"Drop(Messages('etcd.*', source='m1'), count=3, {_WHEN})",
    "Duplicate": f"Duplicate('m1', 'm2', 0.2, {_WHEN})",
    "Hold": f"Hold(Messages('api.*'), {_WHEN})",
    "Isolate": f"Isolate('m1', 'out', {_WHEN})",
    "Kill": f"Kill('n1', {_WHEN})",
    "KillActor": "KillActor('m1/etcd', start=At(5))",
    "KillContainers": f"KillContainers('default/app=web', 'web', {_WHEN})",
    "KillProcess": "KillProcess('default/app=db', 'postgres', start=At(5))",
    "LoseDisk": f"LoseDisk('m1', {_WHEN})",
    "Loss": f"Loss('*', '*', 0.1, {_WHEN})",
    "LostWrite": f"LostWrite('m1', 0.01, {_WHEN})",
    "MisdirectedWrite": f"MisdirectedWrite('m1', 0.01, {_WHEN})",
    "OutOfMemory": "OutOfMemory('default/app=web', start=At(5))",
    "Partition": f"Partition((('m1',), ('m2', 'm3')), {_WHEN})",
    "Pause": f"Pause('@scheduler', {_WHEN})",
    "PodCorrupt": f"PodCorrupt('default/app=web', 0.05, {_WHEN})",
    "PodDelay": f"PodDelay('default/app=web', Constant(0.2), peers='default/app=db', {_WHEN})",
    "PodDuplicate": f"PodDuplicate('default/app=web', 0.2, {_WHEN})",
    "PodLoss": f"PodLoss('default/app=web?count=1', 0.3, {_WHEN})",
    "PodPartition": f"PodPartition('default/db-0', peers='default/app=db', {_WHEN})",
    "PodReorder": f"PodReorder('default/app=web', 0.2, {_WHEN})",
    "PodThrottle": f"PodThrottle('default/app=web', 10_000, {_WHEN})",
    "Reboot": f"Reboot('n1', {_WHEN})",
    "Reorder": f"Reorder('m1', 'm2', 0.2, {_WHEN})",
    "Reset": "Reset('n1', 'n2', start=At(5))",
    "Restart": "Restart('m1', start=At(30))",
    "Ring": f"Ring(('m1', 'm2', 'm3'), {_WHEN})",
    "SlowDisk": f"SlowDisk('m1', factor=50, {_WHEN})",
    "StalledDisk": f"StalledDisk('m1', {_WHEN})",
    "Stop": f"Stop('@leader', {_WHEN})",
    "StopActor": f"StopActor('m1/kube-apiserver', {_WHEN})",
    "Throttle": f"Throttle('m1', '*', 10_000, {_WHEN})",
    "TornWrite": f"TornWrite('m1', {_WHEN})",
    "VolumeFull": f"VolumeFull('default/data-db-0', {_WHEN})",
    "VolumeLost": f"VolumeLost('default/data-db-0', {_WHEN})",
    "VolumeReadOnly": f"VolumeReadOnly('default/data-db-0', {_WHEN})",
    "VolumeStuck": f"VolumeStuck('default/data-db-0', {_WHEN})",
    "cut_zone": f"cut_zone(Topology(), 'zone-a', {_WHEN})",
    "expired_certificate": f"expired_certificate('n1', {_WHEN})",
    # times
    "ActorDied": "Bounce('m1', start=When(ActorDied('m2/*')), end=For(10))",
    "ActorStarted": "Bounce('m1', start=When(ActorStarted('m2/etcd')), end=For(10))",
    "At": "Crash('m1', start=At(5))",
    "Bimodal": "Bimodal(0.001, 0.002, tail=1.0, slow=0.01)",
    "Constant": "Constant(0.1)",
    "Delivered": "Crash('m1', start=When(Delivered('api.*', target='m1')))",
    "Exponential": "Exponential(mean=0.05)",
    "For": "Pause('m1', start=At(5), end=For(10))",
    "LogNormal": "LogNormal(median=0.05, sigma=0.5)",
    "Point": "Bounce('n1', start=When(Point('sync', 'n1'), occurrence=3), end=For(10))",
    "ProbeHit": "Crash('m1', start=When(ProbeHit('raft: *')))",
    "Sent": "Crash('m1', start=When(Sent('raft.*', source='m1'), occurrence=3))",
    "Uniform": "Uniform(0.05, 0.2)",
    "Until": "Pause('m1', start=At(5), end=Until(15))",
    "When": "Crash('m1', start=When(Sent('api.*', source='m1'), delay=0.5))",
    # workloads, clients and clusters
    "ApiClients": "ApiClients(3, period_s=0.2)",
    "Calls": "Calls('web', period_s=0.5)",
    "Clients": "Clients(my_client, count=2)",
    "CloudOptions": "Topology(cloud=CloudOptions(region='eu-1'))",
    "CustomController": "CustomController(MyController, replicas=2)",
    "CustomPlugin": "CustomPlugin(MyPlugin)",
    "CustomProgram": "CustomProgram('kopf run -A operator.py', name='operator')",
    "Listers": "Listers('agent', count=1000, period_s=60)",
    "Watchers": "Watchers('agent', 'endpointslices', pods_of='agent')",
    "Writers": "Writers('sync', {'apiVersion': 'v1', 'kind': 'ConfigMap', 'metadata': "
    "{'name': 'state'}}, padding_bytes=100_000)",
    "ApiFasterThan": "ApiFasterThan(0.5)",
    "LoadServed": "LoadServed('agent', share=0.9)",
    "NoOutOfMemory": "NoOutOfMemory()",
    "Machine": "Topology(master_machine=Machine(cores=2, memory_gib=8))",
    "NodePool": "NodePool(name='large', count=3, capacity={'cpu': '16'})",
    "Storm": "Storm(most=6, knobs=False)",
    "Topology": "Topology.of(masters=3, nodes=5, zones=('a', 'b'))",
    "autoscaler": "autoscaler('web', 2, 10)",
    "daemon_set": "daemon_set('agent')",
    "deployment": "deployment('web', 3, behaviour={'cpu-milli': 200})",
    "disruption_budget": "disruption_budget('web', min_available=2)",
    "zonal_disks": "zonal_disks()",
    "job": "job('import', 20, parallelism=5, seconds=10)",
    "noisy_client": "noisy_client(writers=20)",
    "pod_template": "pod_template('web', container={'resources': {'requests': {'cpu': '1'}}})",
    "service": "service('web', type='NodePort')",
    "stateful_set": "stateful_set('db', 3)",
}
#: Values for examples, where the default is not instructive.
BEHAVIOURS: Final[Mapping[str, Any]] = {
    "pull-seconds": 10, "pull-failure": 0.2, "ready-seconds": 5, "run-seconds": 60, "exit-code": 1,
    "term-exit-code": 1, "hang-seconds": 30, "liveness-failure": 0.1, "readiness-failure": 0.1,
    "cpu-milli": "uniform(100,900)", "disk-bytes": 10**9, "image-tags": "1 2", "log-seconds": 10,
}  # fmt: skip
