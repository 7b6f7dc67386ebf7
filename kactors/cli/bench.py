"""``kactors bench scheduler``: the scheduler's speed, and its decisions on traces."""

import sys
from pathlib import Path
from typing import Any, Final

import click

from kactors.bench.command.options import (
    GENERATED_NODES,
    GENERATED_PODS,
    NODE_SIZE,
    NODES,
    PODS,
    SHIFTS,
    TOLERANCE,
    UPSTREAM_FILTER,
    BenchDisplay,
    BenchOptions,
)
from kactors.cli.common.options import json_file_option, kubernetes_option, seed_option
from kactors.cli.common.output import OutputPath, echo, echo_table
from kactors.cli.common.progress import Terminal
from kactors.cli.common.shared_options import (
    accept_options,
    given_options,
    is_given,
    max_time_option,
    refuse_given,
    report_option,
    warn_given,
)
from kactors.console.terminal_text import printable
from kactors.evidence.acceptance import Acceptance
lazy from kactors.bench.command.external import remove_leftovers
lazy from kactors.bench.command.session import Session
lazy from kactors.bench.command.traces import compare_on_trace
lazy from kactors.bench.command.workloads import measure_workloads
lazy from kactors.bench.errors import BenchError
lazy from kactors.search.limits import TimeUp
lazy from kactors.search.overruns import cut_off_text, killed_if_stuck
lazy from kactors.search.runner import Runner

#: The names of `kactors.bench.workloads.cases.CASES` and `kactors.bench.run.METERS`, which load
#: slowly.
CASES: Final = ("basic", "node-affinity", "spread", "preemption")
METERS: Final = ("algorithm", "end-to-end", "live")
#: The parameters that only traces have, and those that they do not have.
_OF_TRACES: Final = (
    "trace_format",
    "columns",
    "policies",
    "ties",
    "shifts",
    "share_gpus",
    "inflate",
    "node_size",
    "speedup",
    "until",
    "priorities",
    "csv_file",
    "pods_csv_file",
    "kubernetes",
)
_OF_WORKLOADS: Final = (
    "case", "config", "workload", "label_filter", "listed", "meter", "masters", "profile",
    "kubeconfig", "yes", "pids", "remove_leftovers",
)  # fmt: skip
#: The parameters that select the meter ``live``, those that it does not have, and those that only a
#: cluster of --kubeconfig has.
_OF_LIVE: Final = ("schedulers", "kubeconfig")
_NOT_OF_LIVE: Final = ("cluster", "plugins", "profile", "seed")
_OF_KUBECONFIG: Final = ("yes", "pids", "remove_leftovers")


class _Terminal(Terminal, BenchDisplay):
    """Prints the results of a benchmark, and asks its questions."""

    def show(self, result: object) -> None:
        """Print a text or a table."""
        if isinstance(result, str):
            echo(result)
        else:
            echo_table(result)

    def confirm(self, text: str) -> None:
        """Ask on the terminal; without one, end with a usage error."""
        if not sys.stdin.isatty():
            raise click.UsageError(f"{text} There is no terminal to ask on: add --yes to agree.")
        echo(text, err=True)
        click.confirm("Continue?", abort=True, err=True)


@click.group()
def bench() -> None:
    """Measure a scheduler's speed, or compare policies on a trace."""


@bench.command()
@click.option(
    "--nodes",
    type=click.IntRange(1, 100_000),
    help=f"Number of nodes.  [default: {NODES}; {GENERATED_NODES} with --generate; none but the "
    "trace's with --trace]",
)
@click.option(
    "--pods",
    type=click.IntRange(min=1),
    help=f"Number of measured pods.  [default: {PODS}; {GENERATED_PODS} with --generate; all with "
    "--trace]",
)
@click.option(
    "--case", type=click.Choice(CASES), help="Kind of pods to schedule.  [default: basic]"
)
@click.option(
    "--config",
    type=click.Path(exists=True, dir_okay=False, path_type=Path),
    help="Run workloads of this scheduler_perf file instead of --nodes, --pods and --case.",
)
@click.option(
    "--workload",
    metavar="CASE[/WORKLOAD]",
    help="Run this test case, or one workload of it, of the --config file.",
)
@click.option(
    "--label-filter",
    metavar="LABEL,-LABEL,...",
    help="Run the workloads of the --config file that have these labels, and not those after a "
    f"minus sign.  [default: {UPSTREAM_FILTER}, or all with --workload]",
)
@click.option(
    "--list", "listed", is_flag=True, help="List the workloads of the --config file and exit."
)
@click.option(
    "--trace",
    "traces",
    multiple=True,
    type=click.Path(exists=True, dir_okay=False, allow_dash=True, path_type=Path),
    help="Replay the pods and nodes in this file in virtual time: CSV, a public trace such as "
    "Alibaba's or Google's, SWF, or the output of sacct or of `kubectl get pods --watch -o json`. "
    "Can be repeated.",
)
@click.option(
    "--format",
    "trace_format",
    metavar="NAME|FILE",
    help="Format of the --trace files, if it is not recognized: a name such as swf or sacct, or a "
    "YAML file that maps columns.",
)
@click.option(
    "--column",
    "columns",
    multiple=True,
    metavar="FIELD=COLUMN[:UNIT]",
    help="Meaning of a column of a --trace file, as in cpu=req_cpu:millicores or ignore=gpu_util. "
    "Can be repeated.",
)
@click.option(
    "--generate",
    metavar="KEY=VALUE,...",
    help="Replay a random workload, as in 'rate=2/s,duration=exponential(10m),gpu=choice(0,1,8)'.",
)
@click.option(
    "--policy",
    "policies",
    multiple=True,
    metavar="[NAME=]POLICY",
    help="Replay the trace with this policy: default, bin-packing, random-ties, first-ties, a "
    "KubeSchedulerConfiguration file, a plugin as for --plugin, or several of these joined by '+'. "
    "Can be repeated.",
)
@click.option(
    "--ties",
    type=click.Choice(("random", "first")),
    help="Rule by which policies choose among equally good nodes.  [default: random, as "
    "kube-scheduler does]",
)
@click.option(
    "--shifts",
    type=click.IntRange(0, 20),
    help="Number of further replays with slightly shifted arrivals that a difference between "
    f"policies must survive to be called firm; 0 skips the ranking.  [default: {SHIFTS}]",
)
@click.option(
    "--share-gpus",
    is_flag=True,
    help="Let pods that request a fraction of a GPU share one, instead of taking a whole GPU.",
)
@click.option(
    "--inflate",
    metavar="RESOURCE=PERCENT",
    help="Replay random jobs of the trace, which never end, until they request this much of the "
    "nodes' capacity, as in gpu=130%.",
)
@kubernetes_option
@click.option(
    "--node-size",
    metavar="RESOURCE=AMOUNT,...",
    help=f"Capacity of each of the --nodes of a trace.  [default: {NODE_SIZE}]",
)
@click.option(
    "--speedup",
    type=click.FloatRange(min=0.001),
    metavar="FACTOR",
    help="Let the pods of the trace arrive this many times as fast; they run as long as before.",
)
@click.option(
    "--until",
    metavar="DURATION",
    help="Stop the replay after this virtual time, such as 6h.  [default: at its end]",
)
@click.option(
    "--priority",
    "priorities",
    multiple=True,
    metavar="NAME=NUMBER",
    help="Priority of the pods with this name in the trace's priority or qos column. Can be "
    "repeated.",
)
@click.option(
    "--cluster",
    type=click.Path(exists=True, dir_okay=False, path_type=Path),
    help="Schedule the pods onto the cluster in this dump (see `kactors whatif`).",
)
@click.option(
    "--scheduler-config",
    type=click.Path(exists=True, dir_okay=False, path_type=Path),
    help="KubeSchedulerConfiguration file.  [default: the configuration of the workload]",
)
@click.option(
    "--plugin",
    "plugins",
    multiple=True,
    metavar="PLUGIN",
    help="Enable your own scheduler plugin in every profile: FILE.py, FILE.py:CLASS or "
    "MODULE:CLASS. Can be repeated.",
)
@click.option(
    "--scheduler",
    "schedulers",
    multiple=True,
    metavar="[NAME=]COMMAND",
    help="Measure this executable, such as kube-scheduler: on a trace in virtual time, and "
    "otherwise live. Repeat it to compare several.",
)
@click.option(
    "--scheduler-name",
    metavar="NAME",
    help="The schedulerName of the pods.  [default: the one in the configuration or the flags of "
    "--scheduler, or default-scheduler]",
)
@click.option(
    "--scheduler-manifests",
    multiple=True,
    type=click.Path(exists=True, path_type=Path),
    help="File or folder with objects that the scheduler needs, such as its CRDs. Can be repeated.",
)
@click.option(
    "--meter",
    type=click.Choice(METERS),
    default="algorithm",
    help="Measure only the scheduling algorithm, the scheduler with a simulated API server and "
    "etcd, or real processes over HTTPS.  [default: algorithm; live with --scheduler or "
    "--kubeconfig]",
)
@click.option(
    "--kubeconfig",
    type=click.Path(exists=True, dir_okay=False, path_type=Path),
    help="Measure the running cluster of this file's current context; $KUBECONFIG is never used.  "
    "[default: a new control plane of kactors]",
)
@click.option("--yes", is_flag=True, help="Do not ask before using the cluster of --kubeconfig.")
@click.option(
    "--pid",
    "pids",
    multiple=True,
    type=click.IntRange(min=1),
    metavar="PID",
    help="Count the CPU time of this process of the cluster, and of its children. Can be repeated.",
)
@click.option(
    "--remove-leftovers",
    is_flag=True,
    help="Remove the objects that killed runs have left in the cluster of --kubeconfig, and exit.",
)
@click.option(
    "--masters",
    type=click.IntRange(1, 7),
    default=1,
    show_default=True,
    help="Number of control plane nodes with --meter end-to-end or live.",
)
@seed_option
@click.option(
    "--rounds",
    type=click.IntRange(1, 20),
    default=1,
    show_default=True,
    help="Number of runs of each workload; use 4 to tell differences from noise, and 6 or more to "
    "compare executables.",
)
@click.option(
    "--baseline",
    type=click.Path(exists=True, dir_okay=False, path_type=Path),
    help="Compare with this file, which an earlier run has written with --json.",
)
@click.option(
    "--fail-on-regression",
    is_flag=True,
    help="Exit with 1 if a result is significantly worse than in the --baseline.",
)
@click.option(
    "--tolerance",
    type=click.IntRange(min=0),
    metavar="PERCENT",
    help=f"Percentage by which a result may be worse than the baseline.  [default: {TOLERANCE}]",
)
@click.option(
    "--profile",
    is_flag=True,
    help="Measure the time spent in each plugin, which slows down the run.",
)
@max_time_option()
@accept_options
@report_option
@json_file_option(
    "Write the result as JSON to FILE, as perfdash DataItems unless it is that of a trace; '-' "
    "prints it instead of the text."
)
@click.option(
    "--csv",
    "csv_file",
    type=OutputPath(),
    metavar="FILE",
    help="Write the figures of a trace as CSV to FILE; '-' prints them instead of the text.",
)
@click.option(
    "--pods-csv",
    "pods_csv_file",
    type=OutputPath(),
    metavar="FILE",
    help="Write one row for each pod of each replay to FILE, with its node and its times.",
)
@click.pass_context
def scheduler(
    context: click.Context, /, max_time: float | None, acceptance: Acceptance, **values: Any
) -> None:
    """Measure a scheduler's speed, or compare policies on a trace.

    The results of each workload are checked, such as the placement of the pods, and written to the
    files of --json and --report. Ctrl-C and --max-time end the command with the results so far.

    Examples:
      kactors bench scheduler --nodes 5000 --pods 10000
      kactors bench scheduler --config performance-config.yaml --workload SchedulingBasic
      kactors bench scheduler --trace jobs.csv --nodes 20 --policy default --policy bin-packing
      kactors bench scheduler --trace jobs.csv --nodes 20 --scheduler kube-scheduler
      kactors bench scheduler --nodes 1000 --pods 3000 --kubeconfig test-cluster.yaml
      kactors bench scheduler --rounds 4 --json before.json
      kactors bench scheduler --rounds 4 --baseline before.json --fail-on-regression

    Exit status:
      0  all workloads were measured, and their results are valid
      1  a check of the results failed
      2  usage error, or an invalid file
      3  inconclusive: the measurement was ended early, or something was not measured as asked
    """
    replays = bool(values["traces"]) or values["generate"] is not None
    if not replays and not is_given("meter") and given_options(_OF_LIVE):
        values["meter"] = "live"
    terminal = _Terminal()
    runner = Runner(display=terminal, acceptance=acceptance)
    runner.limit(max_time)
    options = BenchOptions(display=terminal, runner=runner, **values)
    _check_combination(options, replays=replays)
    try:
        if options.remove_leftovers and options.kubeconfig is not None:
            remove_leftovers(options, options.kubeconfig)
            return
        with killed_if_stuck(runner):
            judgement = compare_on_trace(options) if replays else measure_workloads(options)
    except TimeUp as problem:  # before the first run
        runner.out_of_time, session = True, Session(options)
        session.warn([cut_off_text("the command", problem)])
        session.write_json({}, is_final=True)
        judgement = session.conclude()
    except BenchError as problem:
        raise click.UsageError(printable(str(problem)), context) from None
    if judgement is not None:
        context.exit(judgement.exit_status)


def _check_combination(options: BenchOptions, *, replays: bool) -> None:
    """Refuse options that would have no effect, or warn of them."""
    is_live, has_cluster = options.meter == "live", options.kubeconfig is not None
    rules = (
        (replays, _OF_WORKLOADS, "cannot be combined with --trace or --generate"),
        (not replays, _OF_TRACES, "needs --trace or --generate"),
        (not replays and not is_live, _OF_LIVE, f"cannot be combined with --meter {options.meter}"),
        (
            options.generate is not None,
            ("trace_format", "columns"),
            "cannot be combined with --generate",
        ),
        (
            options.inflate is not None,
            ("speedup", "until", "shifts"),
            "cannot be combined with --inflate, which sets the times",
        ),
        (
            bool(options.schedulers),
            ("share_gpus",),
            "cannot be combined with --scheduler, which would not see single GPUs",
        ),
        (
            bool(options.schedulers) and not options.policies and not options.plugins,
            ("ties",),
            "applies to --policy, and not to --scheduler",
        ),
        (is_live, _NOT_OF_LIVE, "cannot be combined with a live measurement"),
        (not has_cluster, _OF_KUBECONFIG, "needs --kubeconfig"),
        (has_cluster, ("masters",), "cannot be combined with --kubeconfig"),
        (
            not has_cluster and not options.schedulers,
            ("scheduler_name", "scheduler_manifests"),
            "needs --scheduler or --kubeconfig",
        ),
        (options.baseline is None, ("fail_on_regression",), "needs --baseline FILE"),
        (not options.fail_on_regression, ("tolerance",), "needs --fail-on-regression"),
    )
    for applies, names, complaint in rules:
        if applies:
            refuse_given(names, complaint)
    known = click.get_current_context().params.keys()
    if options.remove_leftovers:
        warn_given(known - {"remove_leftovers", "kubeconfig", "yes"}, "with --remove-leftovers")
    elif options.listed:
        warn_given(known - {"listed", "config", "workload", "label_filter"}, "with --list")
    elif options.meter == "algorithm":
        warn_given(["masters"], "with --meter algorithm, which has no control plane")
