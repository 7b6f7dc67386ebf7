"""For each mode of each command of the core, what each option does there.

The files are those of `inputs`. A word that begins with ``$`` is one of `PRODUCTS`.
"""

import shlex
from functools import partial

from tests.cli.options.inputs import GUIDES
from tests.cli.options.rows import Changes, Mode, Refused, ShownBy, Warned, Writes, shows

#: The commands of the extras, which need no rows.
EXEMPT = (
    "play", "whatif", "explain", "perturb", "compare", "up", "join", "get", "apply", "delete",
    "kubeconfig", "etcd", "etcdctl",
)  # fmt: skip

_QUICKLY = "--assume=start=1s --no-fixes --jobs=1"
_ROLLOUT = f"--event=rollout {_QUICKLY}"
_SMALL = "--nodes=2 --pods=3"
_ON_TRACE = "--trace=t.csv --nodes=3 --node-size=cpu=4,gpu=4 --priority=low=0"
_GENERATED = "--generate=rate=2/s,duration=exponential(5s),cpu=choice(1,8),gpu=0.5 --pods=9"
#: The results of earlier commands: the command line, and the pattern of the result in its output.
PRODUCTS = {
    "$TOKEN": ("run probed.py", r"kactors-\S+"),
    "$TOY": ("hunt option_toy.py --no-shrink --replays=kept", r"kept/\S+json"),
    "$STORE": ("store late_store.py --seed=1 --no-shrink --replays=kept", r"kept/\S+json"),
    "$CHECKED": (f"run web.yaml {_ROLLOUT} --json=kept/web.json", ""),
    "$MEASURED": (f"bench scheduler {_SMALL} --json=kept/speed.json", ""),
    "$REPLAYED": (f"bench scheduler {_ON_TRACE} --json=kept/trace.json", ""),
    "$PKI": ("certs kept/pki m1", r"kept/pki"),
}

_ENGINE = "--engine=dask://workers.invalid:1"
_JOBS = {"--jobs=997": "workers: 997"}
_STRICT = {"--strict": "strict mode"}
#: Accepts the gap of tiny.py, and an id that matches nothing.
_ONLY_A_WARNING = "--accept=fault-never-started --accept=gone"
_ACCEPT = {"--accept=gone": "gone matches no", "--accept-file=known.txt": "known.txt:1"}
_DETAIL = {"--detail=exact": "exact", "--lean": "lean"}
_ON_DASK = shows({_ENGINE: "workers.invalid"})
_FILES = "--resume --report --junit --json --replays"

_OF_SCENARIOS = (
    "--lean --replays=out --trace=out --timeline=out --logs=out --paranoid --fault-plan=pause.yaml "
    "--reference --keep-going --why=web --live --runtime=simulated"
)
_OF_MANIFESTS = (
    "--values=one.yaml --set=a=1 --from=web.yaml --from-values=one.yaml --from-set=a=1 --release=a "
    "--charts=charts --namespace=a --kubernetes=1.33 --cluster=dump.yaml --event=rollout "
    "--custom-resources=one.yaml --assume=start=1s --max-outage=1s --max-lost=1% --no-fixes "
    "--fail-on=mistake --jobs=1 --baseline=one.yaml "
    "--markdown=out --sarif=out --patches=out --write-events=out --all"
)
#: A value that breaks the template shows that it reaches the chart, and costs no cluster.
_NOT_RENDERED = "YAML parse error"
_UPGRADE = "charts/web --from=charts/web --max-time=0"
_GITOPS_TESTS = "tests/resilience/test_gitops.py"

RUN = (
    Mode("run", "a scenario", "tiny.py", [
        shows({"--max-time=0": "time limit"}),
        shows(_ACCEPT),
        shows({"--seed=3": "seed 3", **_DETAIL, "--why=web": "was restarted"}),
        shows(_STRICT, beside=_ONLY_A_WARNING),
        Changes("--fault-plan=pause.yaml --live"),
        Changes("--images=stubs.py", on="probed.py"),
        Changes("--paranoid", on="picky.py"),
        Changes("--reference", on="bare.py"),
        Changes("--keep-going", on="failing.py"),
        Writes("--json --report --replays --trace --timeline --junit --logs", on="talking.py"),
        Warned("--runtime=simulated"),
        Refused(_OF_MANIFESTS),
    ]),
    Mode("run", "live", "tiny.py --live", like="a scenario", rows=[
        shows({"--seed=3": "seed 3", "--runtime=containerd": "runtime: containerd"}),
        Changes("--images=stubs.py"),
        shows({"--keep-going": "27 virtual s"}, on="failing.py --live"),
        Warned("--paranoid --trace=out --reference --why=web --detail=exact --no-lean"),
    ]),
    Mode("run", "manifests", f"web.yaml {_ROLLOUT} --json=out", [
        shows(_ACCEPT),
        shows({
            "--seed=3": "seed 3", "--detail=exact": "detail exact", **_JOBS,
            "--kubernetes=1.33": "Kubernetes 1.33", "--cluster=dump.yaml": "nodes of the dump",
            "--namespace=shop": '"namespace": "shop"', "--assume=start=2s": "listen 2 s",
        }),
        Changes(
            "--images=stubs.py --event=bad-rollout --fail-on=broken --fixes "
            "--accept=stops-too-early --max-time=0 --baseline=$CHECKED"
        ),
        Changes("--max-outage=any", on=f"recreated.yaml {_ROLLOUT}"),
        shows({"--max-lost=100%": "INCONCLUSIVE", **_STRICT}),
        ShownBy(
            "--custom-resources",
            f"{_GITOPS_TESTS}::test_the_command_takes_the_effects_of_custom_resources_from_a_file",
        ),
        shows({"--from=nothing.yaml": "has no objects"}),
        Writes(
            "--json --report --junit --markdown --sarif --patches --write-events",
            on=f"sound.yaml {_ROLLOUT} --fixes",
        ),
        Warned("--charts=charts", beside="--max-time=0"),
        Refused("--values=one.yaml --set=a=1 --release=a --from-values=one.yaml --from-set=a=1"),
        Refused("--all"),
        Refused(_OF_SCENARIOS),
    ]),
    Mode("run", "a chart", f"charts/web {_ROLLOUT} --json=out", like="manifests", rows=[
        shows({"--set=replicas=1": '"replicas": 1'}),
        shows({"--values=broken.yaml": _NOT_RENDERED}),
        shows({"--release=Not_A_Name": "Not_A_Name"}),
        shows({"--from-values=broken.yaml": _NOT_RENDERED}, on=_UPGRADE),
        shows({"--from-set=replicas=[": _NOT_RENDERED}, on=_UPGRADE),
        ShownBy(
            "--charts",
            f"{_GITOPS_TESTS}::test_a_remote_chart_is_downloaded_and_has_its_manifest_as_origin",
        ),
    ]),
    Mode(
        "run", "GitOps", f"apps.yaml --release=web --charts=charts {_ROLLOUT} --json=out",
        like="a chart", rows=[
            shows({"--set=replicas=1": '"replicas": 1', "--release=shop": "--release shop"}),
            shows({"--values=broken.yaml": _NOT_RENDERED}),
            shows({"--charts=mine": "which is not in mine"}),
            Warned("--namespace=other", beside="--max-time=0"),
            ShownBy(
                "--from", f"{_GITOPS_TESTS}::test_an_application_is_upgraded_from_its_old_version"
            ),
        ],
    ),
    Mode("run", "a repository", f"charts/web --all {_ROLLOUT}", like="manifests", rows=[
        shows({"--from=charts/web": "1 unchanged"}),
        shows({"--max-time=0": "time limit"}),
        Writes("--json --junit --markdown --sarif"),
        Refused(
            "--values=one.yaml --set=a=1 --release=a --from-values=one.yaml --from-set=a=1 "
            "--patches=out --write-events=out --report=out"
        ),
    ]),
)  # fmt: skip

SCENARIOS = (
    Mode("hunt", "scenarios", "tiny.py --runs=1", [
        shows(_ACCEPT),
        shows({**_JOBS, "--detail=exact": "1 exact", "--lean": "lean"}),
        shows(_STRICT, beside=_ONLY_A_WARNING),
        shows({_ENGINE: "workers.invalid", "--runs=2": "2 runs", "--fault=pause": "Pause"}),
        Changes("--futures=1"),
        shows({"--max-time=0": "time limit", "--runs=9": "of 9"}),
        shows({"--seed=3": "seed 3", "--keep-going": "27 virtual s"}, on="failing.py --runs=1"),
        shows({"--seeds=3:4": "seed 3"}, on="failing.py --runs=1"),
        ShownBy("--shrink", "tests/cli/test_hunt.py::test_a_hunt_finds_failures_once_each"),
        ShownBy("--images", "tests/cli/test_images.py::test_the_workers_of_a_hunt_get_the_images"),
        ShownBy(
            "--reference",
            "tests/cli/test_hunt.py::test_the_token_of_an_end_that_differs_repeats_the_comparison",
        ),
        Writes(_FILES, on="failing.py --runs=1"),
    ]),
    Mode("hunt", "a Subject", "option_toy.py --runs=9", [
        shows(_ACCEPT, beside="--keep-going"),
        Changes(f"--jobs=997 {_ENGINE} --runs=2 --seed=1 --max-time=0"),
        Changes("--fault=pause --no-shrink --keep-going"),
        Changes("--strict", on="option_sound_toy.py --runs=2"),
        Warned("--jobs=997", beside=_ENGINE),
        Writes(_FILES),
        Refused("--seeds=0:1 --images=stubs.py --detail=fast --lean --reference --futures=1"),
    ]),
    Mode("replay", "a token", "$TOKEN --scenarios=probed.py", [
        shows(_ACCEPT, on="tiny.py"),
        Changes("--images=stubs.py --keep-going"),
        shows({"--scenarios=mine": "DeletePods", "--why=web": "was restarted"}),
        shows(_STRICT, on="tiny.py", beside=_ONLY_A_WARNING),
        Writes("--json --report --logs", on="talking.py"),
        Refused("--subject=option_toy.py"),
    ]),
    Mode("replay", "a scenario", "tiny.py", like="a token", rows=[
        Warned("--scenarios=others"),
    ]),
    Mode("replay", "a saved failure", "$TOY", [
        shows(_ACCEPT),
        Changes("--subject=option_sound_toy.py"),
        Changes("--strict", beside="--subject=option_sound_toy.py"),
        Writes("--json --report --logs", on="$STORE"),
        Refused("--scenarios=others --images=stubs.py --keep-going --why=web"),
    ]),
    Mode("shrink", "a scenario", "failing.py --runs=2", [
        shows({"--seed=3": "SEED = 3", "--max-time=0": "time limit"}),
        Changes("--runs=1"),
        ShownBy("--images", "tests/cli/test_images.py::test_shrinking_keeps_the_images"),
        Writes("--out --report --json"),
        Refused("--subject=option_toy.py"),
    ]),
    Mode("shrink", "a saved failure", "$TOY", [
        Changes("--runs=1 --max-time=0 --subject=option_sound_toy.py"),
        Writes("--out --report --json"),
        Refused("--seed=3 --images=stubs.py"),
    ]),
    Mode("why", "", "picky.py web --json=out", [
        shows({"--seed=3": '"seed": 3', "--detail=exact": "exact"}),
        Changes("--lean --keep-going"),
        Changes("--images=unready.py", on="probed.py web"),
        Writes("--json"),
    ]),
    Mode("verify", "", "probed.py", [
        shows({"--seed=3": "seed 3", "--paranoid": "paranoid=True"}),
        ShownBy("--max-time", "tests/cli/test_verify.py::test_the_time_limit_ends_endless_runs"),
        Changes("--program='sleep 99' --images=stubs.py --detail=exact --lean"),
        Writes("--json"),
        ShownBy("--replays", "tests/cli/test_run.py::assert_that_it_does_not_repeat"),
    ]),
    Mode("list", "the overview", "--scenarios=mine", [
        Changes("--scenarios=others"),
        Changes("--copy=master-loss"),
        Writes("--json"),
    ]),
    Mode("list", "a topic", "goals", like="the overview", rows=[
        Writes("--json"),
        Warned("--scenarios=mine"),
    ]),
    Mode("list", "the schema", "schema", like="the overview", rows=[
        Writes("--json"),
        Warned("--scenarios=mine"),
    ]),
    Mode("list", "a copy", "--copy=master-loss", [
        Changes("--copy=zone-loss"),
        Warned("--scenarios=mine --json=out"),
    ]),
)  # fmt: skip

#: This store has no network, so faults cannot affect it.
_WAIVED = "sound_store.py --runs=1 --accept=missing-evidence"
_FORGETFUL = "--implementation=option_raft:Mine --members=3"
_TRANSACTIONS = "--bin=./node.py --workload=txn-list-append --time-limit=3 --rate=10"
_SPLIT = f"{_TRANSACTIONS} --node-count=2 --no-shrink"
_BROADCAST = (
    f"--bin={shlex.quote(str(GUIDES / 'maelstrom' / 'broadcast.py'))} --workload=broadcast "
    "--time-limit=2 --rate=20 --node-count=2 --latency=300"
)

_CORPUS = "--corpus=option_corpus --runs=1 --no-shrink --json=-"
_CAUGHT = f"{_CORPUS} --only=fragile"
_TOYS = "--corpus=tests.cli.planted --tries=1 --runs=2 --json=-"
_REAL_MUTANT = "--only=vote-forgotten-at-restart --tries=1 --runs=9 --no-shrink --json=-"

PROTOCOLS = (
    Mode("raft hunt", "", "--runs=2 --members=3", [
        shows(_ACCEPT),
        _ON_DASK,
        shows({**_JOBS, **_STRICT}),
        Changes("--runs=1 --seed=1 --max-time=0 --fault=reboot --members=1 --only=safety --spec"),
        Changes("--implementation=minimal_raft:MinimalRaft"),
        Changes("--shrink --keep-going", on=f"{_FORGETFUL} --runs=9 --no-shrink"),
        Writes("--resume --report --junit --json"),
        Writes("--replays", on=f"{_FORGETFUL} --runs=9 --no-shrink"),
    ]),
    Mode("raft replay", "a schedule", "1 --members=3", [
        shows(_ACCEPT),
        Changes("--seed=1 --fault=reboot --members=1 --only=safety --spec --aimed --check"),
        Changes("--implementation=minimal_raft:MinimalRaft"),
        Changes("--shrink", on=f"1 --aimed {_FORGETFUL} --no-shrink"),
        Writes("--trace"),
        Writes("--pages", on=f"1 --aimed {_FORGETFUL} --no-shrink"),
    ]),
    Mode("raft replay", "a check", "1 --check", like="a schedule", rows=[
        Changes("--members=5"),
        Warned("--seed=1 --aimed"),
    ]),
    Mode("store", "a hunt", "late_store.py --runs=2 --no-shrink", [
        shows(_ACCEPT, on=_WAIVED),
        _ON_DASK,
        Changes("--jobs=997 --seed=1 --fault=pause --shrink --keep-going --operation=snapshot"),
        Changes("--logs"),
        Changes("--schedule=1 --no-faults", on="sound_store.py --runs=1"),
        Changes("--runs=2", on=_WAIVED),
        Changes("--strict", on=f"{_WAIVED} --accept=fault-without-effect:Delay"),
        Changes("--max-time=0", on="sound_store.py --runs=1 --runs=2"),
        Writes(f"{_FILES} --history"),
    ]),
    Mode("store", "one schedule", "late_store.py --schedule=0", like="a hunt", rows=[
        Changes("--seed=1 --fault=pause --no-faults --operation=snapshot --logs"),
        Writes("--replays --history --report --junit --json"),
        Warned(f"--runs=2 --jobs=997 {_ENGINE} --resume=out --no-shrink --keep-going"),
        Warned("--fault=stop", beside="--no-faults"),
    ]),
    Mode("maelstrom", "transactions", f"{_TRANSACTIONS} --node-count=1 --no-shrink", [
        shows(_ACCEPT),
        shows({_ENGINE: "workers.invalid", "--seed=1": "append-1"}),
        shows({**_JOBS, "--runs=2": "all 2 tests", "--test-count=2": "all 2 tests"}),
        Changes(
            "--workload=txn-rw-register --bin=./mute.py --node-count=2 --concurrency=3 --rate=5 "
            "--time-limit=2 --key-count=2 --max-txn-length=1 --max-writes-per-key=1"
        ),
        Changes("--max-time=0", beside="--runs=2"),
        Changes("--fault=pause --nemesis=pause", beside="--nemesis-interval=1"),
        Changes("--nemesis-interval=1", beside="--fault=pause"),
        Changes("--strict", beside="--accept=nothing"),
        Changes("--availability=total", beside="--fault=bounce --nemesis-interval=1"),
        Changes("--consistency-models=read-uncommitted", on=_SPLIT),
        Changes("--log-stderr --fault-plan=plan.yaml", on=_SPLIT),
        Changes("--shrink", on=f"{_SPLIT} --fault-plan=plan.yaml"),
        Changes("--keep-going", on=f"{_SPLIT} --runs=2"),
        Writes(f"{_FILES} --store", on=_SPLIT),
        Warned("--topology=line --latency-dist=uniform --nemesis-interval=1"),
        Warned("--nemesis-interval=1", on=f"{_SPLIT} --fault-plan=plan.yaml"),
        Refused("--nemesis=pause", on=f"{_SPLIT} --fault-plan=plan.yaml"),
        Changes("--latency=900", on=_BROADCAST),
    ]),
    Mode("maelstrom", "broadcast", _BROADCAST, like="transactions", rows=[
        Changes("--latency-dist=uniform"),
        Changes("--topology=total", on=f"{_SPLIT} --workload=broadcast --node-count=3 --rate=1"),
        Warned(
            "--consistency-models=serializable --key-count=2 --max-txn-length=1 "
            "--max-writes-per-key=1"
        ),
    ]),
    Mode("check", "operations", "good.jsonl", [
        shows(_ACCEPT),
        Changes("--max-steps=9 --max-time=0", on="hard.jsonl --max-steps=99"),
        Changes("--initial=0", on="early.jsonl"),
        ShownBy("--model", "tests/cli/test_check.py::test_a_model_of_ones_own_is_used"),
        Writes("--report --json"),
        Refused("--isolation=serializable"),
    ]),
    Mode("check", "transactions", "skew.jsonl", [
        shows(_ACCEPT),
        Changes("--isolation=snapshot-isolation --max-time=0"),
        Writes("--report --json"),
        Refused("--model=queue --initial=0 --max-steps=9"),
    ]),
    Mode("certs", "a new authority", "pki m1", [shows({"--name=shop": "shop"})]),
    Mode("certs", "a known authority", "$PKI m2", [Warned("--name=shop")]),
    Mode("corpus", "", f"{_CORPUS} --only=harmless", [
        _ON_DASK,
        shows({**_JOBS, "--runs=2": '"runs": 2'}),
        Changes("--corpus=tests.cli.harmless --only=harmless", on=f"{_CORPUS} --fault=pause"),
        Changes("--max-time=0", on=f"{_CORPUS} --fault=pause"),
        Changes("--fault=pause", on=_CAUGHT),
        shows({"--seed=3": '"seed": 3', "--detail=exact": '"detail": "exact"'}, on=_CAUGHT),
        shows({"--seeds=3:4": '"seed": 3', "--shrink": '"shrink_runs": 2'}, on=_CAUGHT),
        Writes(f"{_FILES} --markdown", on=_CAUGHT),
    ]),
    Mode("mutants", "", f"{_TOYS} --only=toy-second", [
        Changes(f"--jobs=997 {_ENGINE}"),
        Changes("--only=toy-blind --tries=2 --cpu-time-per-try=0 --runs=1 --seed=1 --no-shrink"),
        Changes("--max-time=0", beside="--tries=2"),
        Changes("--fault=reboot", on=_REAL_MUTANT),
        shows({"--corpus=tests.mutants": "vote-given-twice"}),
        Writes(f"{_FILES} --markdown"),
    ]),
)  # fmt: skip

_OF_TRACES = (
    "--format=swf --column=cpu=a --policy=default --ties=first --share-gpus --inflate=gpu=9% "
    "--kubernetes=1.33 --node-size=cpu=1 --speedup=2 --until=1s --priority=a=1 --csv=out "
    "--pods-csv=out --shifts=1"
)
_OF_KUBECONFIG = "--yes --pid=1 --remove-leftovers"
_OF_EXECUTABLES = "--scheduler-name=mine --scheduler-manifests=needs.yaml"
_WITH_PODS = f"{_ON_TRACE} --pods-csv=pods"
_CLUSTER = "--kubeconfig=kubeconfig --yes"
_GATE = "--fail-on-regression --tolerance"
_PLUGIN = "--plugin=option_plugin:Fill"
_TIME_LIMIT_TEST = (
    "tests/cli/contract/test_contract.py::test_a_time_limit_before_the_first_run_is_inconclusive"
)
_LIVE_TESTS = "tests/bench/test_live.py"
_TRACE_TESTS = "tests/cli/test_bench_traces.py"
#: Releases differ in their scores for the balance of processor and memory.
_UNBALANCED = (
    "--generate=rate=2/s,cpu=choice(1,8,16),memory=choice(1Gi,64Gi) --pods=20 --nodes=3 "
    "--pods-csv=pods"
)

_bench = partial(Mode, "bench scheduler")

BENCH = (
    _bench("the algorithm", _SMALL, [
        ShownBy("--max-time", _TIME_LIMIT_TEST),
        shows(_ACCEPT),
        shows({"--nodes=7": "7Nodes"}),
        shows({"--pods=7": "7Pods"}),
        shows({"--case=spread": "pread"}),
        shows({"--cluster=dump.yaml": "dump"}, on="--pods=3"),
        shows({"--scheduler-config=scheduler.yaml": "MostAllocated"}),
        shows({_PLUGIN: "Fill"}, beside="--profile"),
        shows({"--profile": "time in plugins"}),
        shows({"--meter=end-to-end": "a simulated control plane"}),
        shows({"--seed=1": "'seed': 1"}),
        shows({"--rounds=2": "2 rounds"}),
        shows({"--baseline=$MEASURED": "earlier"}),
        shows({"--scheduler=true": "masters: 1"}),
        shows({"--kubeconfig=kubeconfig": "add --yes"}, beside="--meter=live"),
        shows({"--trace=t.csv": "waiting"}, beside="--priority=low=0"),
        shows({"--generate=rate=1/s": "waiting"}),
        ShownBy(_GATE, f"{_TRACE_TESTS}::test_a_slower_workload_fails_only_with_the_option"),
        Writes("--report --json"),
        Warned("--masters=3"),
        Refused("--config=perf.yaml --workload=A --label-filter=short --list --tolerance=5"),
        Refused(f"{_OF_TRACES} {_OF_KUBECONFIG} {_OF_EXECUTABLES}"),
    ]),
    _bench("end to end", f"{_SMALL} --meter=end-to-end", like="the algorithm", rows=[
        shows({
            "--masters=2": "'masters': 2", "--seed=1": "'seed': 1", "--profile": "time in plugins",
            _PLUGIN: "Fill", "--scheduler-config=scheduler.yaml": "MostAllocated",
        }),
        Refused("--scheduler=true --kubeconfig=kubeconfig"),
    ]),
    _bench("a file of workloads", "--config=perf.yaml", like="the algorithm", rows=[
        shows({"--workload=A/small": "A/small"}),
        shows({"--label-filter=short": "A/small"}),
        shows({"--list": "A/small"}),
        Refused("--nodes=2 --pods=2 --case=spread --cluster=dump.yaml"),
    ]),
    _bench("the list", "--config=perf.yaml --list", like="a file of workloads", rows=[
        Changes("--workload=A/small --label-filter=short"),
        Warned(
            f"--scheduler-config=scheduler.yaml {_PLUGIN} --meter=end-to-end --masters=3 --seed=1 "
            "--rounds=2 --baseline=one.yaml --fail-on-regression --tolerance=5 --profile "
            "--report=page --json=out"
        ),
        Warned(f"--scheduler=true --kubeconfig=kubeconfig --yes --pid=1 {_OF_EXECUTABLES}"),
    ]),
    _bench("live", f"{_SMALL} --scheduler=true", like="the algorithm", rows=[
        shows({"--masters=3": "masters: 3"}),
        shows({"--scheduler-name=mine": "name: mine"}),
        shows({"--scheduler-manifests=needs.yaml": "needed"}),
        shows({"--scheduler-config=scheduler.yaml": "scheduler.yaml"}),
        Refused(f"--cluster=dump.yaml {_PLUGIN} --profile --seed=1 --meter=algorithm"),
    ]),
    _bench("a cluster", f"{_SMALL} {_CLUSTER}", like="live", rows=[
        shows({"--yes": "masters: 1"}, on=f"{_SMALL} --kubeconfig=kubeconfig"),
        shows({"--scheduler-name=mine": "name: mine"}),
        shows({"--scheduler-manifests=needs.yaml": "needed"}),
        shows({"--remove-leftovers": "removed"}),
        ShownBy("--pid", f"{_LIVE_TESTS}::test_a_cluster_is_measured_and_left_as_it_was"),
        Refused("--masters=3 --scheduler-config=scheduler.yaml"),
    ]),
    _bench("leftovers", f"{_CLUSTER} --remove-leftovers", like="a cluster", rows=[
        Warned(
            f"{_SMALL} --case=spread --config=perf.yaml --workload=A --label-filter=short --list "
            f"--scheduler=true --scheduler-config=scheduler.yaml {_OF_EXECUTABLES} --pid=1 "
            "--rounds=2 --baseline=one.yaml --fail-on-regression --tolerance=5 --report=page "
            "--json=out"
        ),
    ]),
    _bench("a trace", _WITH_PODS, [
        ShownBy("--max-time", _TIME_LIMIT_TEST),
        shows(_ACCEPT),
        Changes(
            "--trace=t.csv --nodes=2 --pods=4 --column=cpu=extra --policy=bin-packing --ties=first "
            "--share-gpus --inflate=gpu=130% --node-size=cpu=2,gpu=4 --speedup=2 --until=5s "
            f"--priority=low=7 --cluster=dump.yaml --scheduler-config=scheduler.yaml {_PLUGIN} "
            "--scheduler=true --seed=1 --rounds=2"
        ),
        Changes("--kubernetes=1.33", on=_UNBALANCED),
        Changes("--format=format.yaml"),
        ShownBy("--shifts", "tests/cli/test_bench_ranking.py::test_shifts_change_no_figure"),
        Changes("--baseline=$REPLAYED"),
        ShownBy(_GATE, f"{_TRACE_TESTS}::test_longer_waits_fail_only_with_the_option"),
        Refused("--generate=rate=1/s", on="--trace=pods.csv"),
        Writes("--report --json --csv --pods-csv"),
        Refused(
            "--case=spread --config=perf.yaml --workload=A --label-filter=short --list --masters=3 "
            f"--meter=live --profile --kubeconfig=kubeconfig {_OF_KUBECONFIG} {_OF_EXECUTABLES}"
        ),
    ]),
    _bench("generated", f"{_GENERATED} --nodes=3 --pods-csv=pods", like="a trace", rows=[
        Changes(
            "--generate=rate=9/s --nodes=2 --pods=4 --share-gpus --node-size=cpu=8,gpu=1 "
            "--until=1s --cluster=dump.yaml --seed=1 --inflate=gpu=20%"
        ),
        Changes("--trace=nodes.csv"),
        Refused("--format=swf --column=cpu=a --speedup=2 --priority=a=1"),
    ]),
    _bench("an executable", f"{_WITH_PODS} --scheduler=./scheduler.sh", like="a trace", rows=[
        Changes(
            f"{_OF_EXECUTABLES} --scheduler-config=scheduler.yaml --kubernetes=1.33 {_PLUGIN} "
            "--policy=default --seed=1"
        ),
        Refused("--share-gpus --ties=first"),
    ]),
)  # fmt: skip

MODES = (*RUN, *SCENARIOS, *PROTOCOLS, *BENCH)
