"""The files that the table of options names, and stand-ins for what would leave the process."""

import json
import sys
from pathlib import Path

import attrs
import click
import yaml

from kactors.bench.meters.algorithm import AlgorithmRun
from kactors.bench.meters.end_to_end import EndToEndRun
from kactors.bench.settings import Settings
from kactors.bench.traces.simulation.policies import read_policies
from kactors.checking.actions import Get
from kactors.resilience.runs import trial
from kactors.scenario.campaigns import verify
from kactors.scenario.runner.run import Options, run
from kactors.search.workers import JobResult
from tests.checking.histories import hopeless, op
from tests.cli import test_bench, test_bench_effects, test_check
from tests.cli.test_hunt import BARE_POD
from tests.cli.test_run import FAILING
from tests.cli.test_saved_failures import PLAN, RAFT
from tests.guides.programs import ROOT
from tests.resilience.checkouts import application, resource, write, write_chart
from tests.resilience.releases import Web
from tests.scenario.tiny import QUICK_LINES

GUIDES = ROOT / "docs" / "guides"

#: A leader that rarely renews its Lease halves the cost of a run.
_STEADY = '{"client.ping": 600, "election.lease_duration": 600, "election.renew_deadline": 300, '
_STEADY += '"election.retry_period": 60}'
#: Its second fault matches no pod, which is a gap.
TINY = QUICK_LINES.replace(
    "end=For(3)),", 'end=For(3)), DeletePods("default/app=none", start=At(1)),'
).replace("import At,", "import At, DeletePods,")
#: Its goal objects to Events that their receivers share, so --lean and --paranoid let it go on.
PICKY = FAILING.replace('Running("web", 2)', "Picky()").replace(
    "SCENARIO =",
    """from kactors.api.codec import is_paranoid
from kactors.scenario import Predicate

class Picky(Predicate):
    def missing(self, view):
        return "shared" * (any(view.truth.in_namespace("events", "default")) and not is_paranoid())

SCENARIO =""",
)
#: An image that answers the readiness probe.
STUBS = """
from kactors.cluster import StandIn

class Web(StandIn):
    image = "web"

    def answer(self, call):
        return 200
"""
#: Two bugs, of which the scenario reveals only the first.
CORPUS = """
import attrs
from contextlib import nullcontext
from pathlib import Path
from tests.cli.fragile import every_host

BUG = attrs.evolve(every_host.PLANTED[0], scenario=Path("fragile.py"))
PLANTED = (BUG, attrs.evolve(BUG, id="harmless", apply=nullcontext))
"""
#: Every third schedule fails. `Sound` never does, and has a warning for ``--strict``.
TOY = """
import attrs
from kactors.faults import At, Bounce, FaultPlan, For, Pause
from kactors.faults.injector import Counts
from kactors.search import Subject, items_of

@attrs.frozen
class Schedule:
    plan: FaultPlan

@attrs.frozen
class Outcome:
    schedule: Schedule
    violation: str | None
    limits = ("the toy was hardly used",)
    faults = {"Pause": Counts(1, 1, 1)}

class Toy(Subject):
    name = "toy"
    parts = (items_of("plan"),)

    def draw(self, seed, number):
        kinds = (Pause, Bounce if (seed + number) % 3 == 2 else Pause, Pause)
        faults = (kind("a", start=At(at), end=For(1)) for at, kind in enumerate(kinds))
        return Schedule(FaultPlan(tuple(faults)))

    def run(self, schedule):
        bounced = any(isinstance(fault, Bounce) for fault in schedule.plan)
        return Outcome(schedule, "it has lost its data" if bounced else None)
"""
SOUND_TOY = TOY.replace('"it has lost its data" if bounced else None', "None")
#: Its member prints more than a failure shows, and its client objects after four seconds.
STORE = """
import time
from kactors.testing.stores import BrokenPromise, Store

VALUES = {}

class Client:
    def __init__(self, member):
        self.began = time.time()
    def read(self, key):
        time.sleep(0.5)
        return VALUES.get(key)
    def write(self, key, value):
        time.sleep(0.5)
        VALUES[key] = value
        if time.time() > self.began + 4:
            raise BrokenPromise("it is too late")
    def snapshot(self):
        pass

STORE = Store(
    members={"m1": "sh -c 'seq 30; exec sleep 1000'"}, client=Client, faults=("slow", "stop"),
    start=1, recovery=2,
)
"""
SOUND_STORE = STORE.replace("self.began + 4", "self.began + 999")
#: Each node has its own lists, so only a single node is correct.
NODE = f"""#!{sys.executable} -S
import json, sys
lists = {{}}
for line in sys.stdin:
    message = json.loads(line)
    body = message["body"]
    print(line, end="", file=sys.stderr, flush=True)
    for step in body.get("txn", ()):
        if step[0] == "r":
            step[2] = [*lists.get(step[1], ())]
        else:
            lists.setdefault(step[1], []).append(step[2])
    body |= {{"type": body["type"] + "_ok", "in_reply_to": body["msg_id"]}}
    print(json.dumps({{"src": message["dest"], "dest": message["src"], "body": body}}), flush=True)
"""
#: Two transactions that each miss the write of the other: write skew.
SKEW = [
    {
        "process": process,
        "type": kind,
        "f": "txn",
        "value": [["r", read, []], ["append", written, 1]],
    }
    for kind in ("invoke", "ok")
    for process, (read, written) in enumerate(("xy", "yx"))
] + [
    {"process": 2, "type": kind, "f": "txn", "value": [["r", "x", [1]], ["r", "y", [1]]]}
    for kind in ("invoke", "ok")
]
TRACE = "arrival,duration,cpu,gpu,replicas,priority,extra\n0,100,1,0.5,4,low,2\n9,10,1,1,1,0,3\n"
PLUGIN = test_bench_effects.PLUGIN.replace('gpu")', 'gpu").clip(0, 1) * 100')
SCHEDULER_CONFIG = {
    "apiVersion": "kubescheduler.config.k8s.io/v1",
    "kind": "KubeSchedulerConfiguration",
    "profiles": [{"schedulerName": "default-scheduler", **test_bench_effects.most("cpu")}],
}
#: No request is made, so the server need not exist.
KUBECONFIG = {
    "current-context": "c",
    "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
    "clusters": [{"name": "c", "cluster": {"server": "https://cluster.invalid"}}],
    "users": [{"name": "u", "user": {"token": "t"}}],
}


def _node(name):
    labels = {"kubernetes.io/hostname": name, "topology.kubernetes.io/zone": name}
    room = {"cpu": "8", "memory": "16Gi", "pods": "50", "nvidia.com/gpu": "4"}
    metadata, status = {"name": name, "labels": labels}, {"capacity": room, "allocatable": room}
    return {"apiVersion": "v1", "kind": "Node", "metadata": metadata, "status": status}


def _manifests():
    """Return a release that loses calls in a rollout, and has an unknown custom resource."""
    web = Web()
    del web.container["lifecycle"]
    web.add("example.com/v1", "Database", {}, "db")
    return web.objects


def write_inputs():
    """Write the files to the working directory."""
    recreated = Web()
    recreated.spec["strategy"] = {"type": "Recreate"}
    probed = 'WEB = deployment("web", 2)\nWEB["spec"]["template"]["spec"]["containers"] = '
    probed += f"[{Web().container!r}]\nSCENARIO ="
    scenarios = {
        "tiny.py": TINY, "failing.py": FAILING.replace('"tiny"', '"failing"'),
        "bare.py": BARE_POD.replace("converge_s=30", "converge_s=15"), "picky.py": PICKY,
        "mine/tiny.py": TINY, "others/tiny.py": FAILING,
        "probed.py": FAILING.replace('deployment("web", 2)', "WEB").replace("SCENARIO =", probed),
        "talking.py": FAILING.replace("chaos_s=", 'programs=("python hello.py",), chaos_s='),
        "fragile.py": (ROOT / "tests/cli/fragile/every_host.py").read_text(encoding="utf-8"),
    }  # fmt: skip
    steady = f"dns_replicas=0, knobs={_STEADY}"
    write({name: text.replace("dns_replicas=0", steady) for name, text in scenarios.items()})
    write({
        "stubs.py": STUBS, "unready.py": STUBS.replace("200", "503"),
        "hello.py": "import time\nprint('hello')\ntime.sleep(999)",
        "pods.csv": "arrival,cpu\n0,1\n", "nodes.csv": "event,name,arrival,cpu\nadd-node,a,0,4\n",
        "recreated.yaml": recreated.objects,
        "option_corpus/__init__.py": "", "option_corpus/bugs.py": CORPUS,
        "pause.yaml": "faults: [{kind: Pause, host: n1, start: {at: 1}, end: {for: 1}}]",
        "option_toy.py": TOY, "option_sound_toy.py": SOUND_TOY, "option_raft.py": RAFT,
        "late_store.py": STORE, "sound_store.py": SOUND_STORE, "node.py": NODE,
        "mute.py": NODE.replace('print(line, end="", file=sys.stderr, flush=True)', ""),
        "format.yaml": {"columns": {"cpu": "extra"}}, "plan.yaml": PLAN,
        "web.yaml": _manifests(), "sound.yaml": Web().objects,
        "nothing.yaml": "", "known.txt": "fixed-long-ago", "broken.yaml": {"replicas": "["},
        "one.yaml": {"replicas": 1}, "dump.yaml": [_node("a"), _node("b")],
        "apps.yaml": [
            application(name, repoURL="charts.invalid", chart="web", targetRevision="1.0.0")
            for name in ("web", "shop")
        ],
        "good.jsonl": test_check.text(test_check.GOOD), "hard.jsonl": test_check.text(hopeless()),
        "early.jsonl": test_check.text([op(Get("x"), 2, 3, 0)]),
        "skew.jsonl": "\n".join(map(json.dumps, SKEW)),
        "t.csv": TRACE, "perf.yaml": test_bench.CONFIG, "option_plugin.py": PLUGIN,
        "scheduler.yaml": SCHEDULER_CONFIG, "kubeconfig": yaml.safe_dump(KUBECONFIG),
        "scheduler.sh": "#!/bin/sh\necho '  --config string'\n",
        "needs.yaml": resource("ConfigMap", "needed"),
    })  # fmt: skip
    for program in ("node.py", "mute.py", "scheduler.sh"):
        Path(program).chmod(0o755)
    write_chart("charts/web")


def _run_series(function, series, workers, *_):
    click.echo(f"workers: {workers}")
    results = (outcome for arguments, _size in series for outcome in function(*arguments))
    for number, result in enumerate(results):
        yield JobResult(number, result)


def _run_live_scenario(scenario, seed, options):
    click.echo(f"runtime: {options.runtime}")
    return run(scenario, seed, Options(keep_going=options.keep_going))[0]


def _measure_live(record, progress, target, masters):
    scheduler = target.scheduler and attrs.evolve(target.scheduler, manifests=())
    click.echo(
        f"masters: {masters}, name: {target.scheduler_name}, {scheduler}, {target.manifests}"
    )
    AlgorithmRun(record, progress, seed=0, settings=Settings()).run()


def _announcing(meter):
    def start(record, progress, **arguments):
        click.echo(arguments)
        return meter(record, progress, **arguments)

    return start


def _replay_externally(contender, trace, seed, progress):
    click.echo(contender)
    return read_policies((), Settings(), None)[0].replay(trace, seed, progress)


def _fingerprints(path, seed, ways, **request):
    click.echo(f"interpreters: {ways}")
    request |= {"path": path, "seed": seed, "keep": None, "paranoid": False, "times": 1}
    report = json.dumps(verify._fingerprint_report(request))
    return [verify._parse_fingerprint(report, path)] * len(ways)


def use_stand_ins(patch):
    """Replace workers, live clusters and other schedulers by functions that print their arguments.

    These would cost seconds for each option, and they have their own tests.
    """

    def run_trial(*arguments, processes, **options):
        click.echo(f"workers: {processes}")
        return trial.run_trial(*arguments, processes=processes, **options)

    patch.setattr("kactors.search.runner.run_series", _run_series)
    patch.setattr("kactors.resilience.check.run_trial", run_trial)
    patch.setattr(verify, "fingerprints", _fingerprints)
    patch.setattr("kactors.search.dask_workers.DaskWorkers.cores", lambda _workers: 1)
    patch.setattr("kactors.cli.chaos.run.run_live", _run_live_scenario)
    patch.setattr("kactors.cli.chaos.run.check_tools", lambda: None)
    patch.setattr("kactors.bench.run.run_live", _measure_live)
    patch.setattr("kactors.bench.meters.live.run.remove_leftovers", lambda _kubeconfig: 0)
    patch.setattr("kactors.bench.run.AlgorithmRun", _announcing(AlgorithmRun))
    patch.setattr("kactors.bench.run.EndToEndRun", _announcing(EndToEndRun))
    patch.setattr("kactors.scenario.corpus.planted_bugs.REPLAYS", 0)
    patch.setattr("kactors.scenario.corpus.campaign.RUNS_MAX", 2)
    contender = "kactors.bench.traces.simulation.external_replay.ExternalContender"
    patch.setattr(f"{contender}.replay", _replay_externally)
