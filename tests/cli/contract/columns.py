"""The commands that the contract is tried with, and the reasons for all that it leaves out."""

import shlex
from pathlib import Path

import attrs

from tests.cli.contract import users_code as code


@attrs.frozen
class Column:
    """One use of a command.

    Attributes:
        line: the command line, with ``{}`` for the user's code.
        traits: words that select the rows. It ``loads`` Python code, ``calls`` its `at_work`,
            ``passes`` without the bug and ``fails`` with it, has a ``verdict``, prints a command
            to ``replay``, and can be ``stopped``. Its options select further rows.
        short, long: the options for one run, and for work that goes on until it is interrupted.
        reads: a file that it reads.
    """

    name: str
    line: str
    code: str = attrs.field(repr=False)
    traits: str
    short: str = ""
    long: str = ""
    reads: str = "mine.py"


_TEST = "loads calls passes fails verdict stopped"
_ONE = "-j1 --runs 1 --no-shrink"
_MANY = "-j1 --runs 100000"
#: The journal of the first run is the event for a signal where `at_work` cannot be: simulated
#: programs create no real files, and a Raft is called before there is any result to keep.
_JOURNAL = f"{_MANY} --resume at_work"
_MANAGER = shlex.join(
    ["python3", f"{Path(__file__).parents[2]}/programs/control_plane.py", "manager"]
)
_BENCH = "kactors bench scheduler --nodes 2"
#: Rows that are not tried: ``calls`` where the code is a simulated program, which may exit, or
#: where pytest reports the error; ``fails`` for `verify`, `perturb` and `compare`, which look for
#: other bugs than a wrong goal; and ``stopped`` for commands without a verdict.
COLUMNS = (
    Column("run", "kactors run {}", code.SCENARIO, f"{_TEST} replay"),
    Column(
        "manifests",
        "kactors run app",
        "",
        "fails verdict stopped",
        "-j1 --event drain --no-fixes",
        "-j2 --detail exact --accept no-controller",
        "app/web.json",
    ),
    Column("hunt", "kactors hunt {}", code.SCENARIO, f"{_TEST} replay", _ONE, _MANY),
    Column("subject", "kactors hunt {}", code.SUBJECT, f"{_TEST} replay", _ONE, _MANY),
    Column("script", "python {}", code.SUBJECT, "calls fails verdict stopped replay", _ONE, _MANY),
    Column(
        "raft",
        "kactors raft hunt --members 3 --implementation {}",
        code.RAFT,
        f"{_TEST} replay",
        _ONE,
        _JOURNAL,
    ),
    Column(
        "store",
        "kactors store {}",
        code.STORE,
        "loads passes fails verdict stopped replay",
        _ONE,
        _JOURNAL,
    ),
    Column(
        "maelstrom",
        "kactors maelstrom -w echo --node-count 1 --time-limit 2 --bin {}",
        code.NODE,
        "passes fails verdict stopped replay",
        _ONE,
        _JOURNAL,
    ),
    Column("check", "kactors check history.jsonl --model {}", code.MODEL, _TEST),
    Column("bench", _BENCH + " --pods 2 --plugin {}", code.PLUGIN, _TEST),
    Column("trace", _BENCH + " --trace jobs.csv --policy own={}", code.PLUGIN, _TEST),
    Column("replay", "kactors replay {}", code.SCENARIO, _TEST),
    Column("shrink", "kactors shrink {}", code.SCENARIO, "loads calls passes"),
    Column("verify", "kactors verify {}", code.SCENARIO, "loads calls passes verdict stopped"),
    Column("why", "kactors why {} web", code.OPERATED, "loads calls passes"),
    Column(
        "perturb",
        "kactors perturb {} --controller deployment-controller -j1",
        code.OPERATED,
        "loads calls passes verdict stopped",
        "--runs 1",
    ),
    Column(
        "compare",
        f"kactors compare {{}} --kind pods --controllers {shlex.quote(_MANAGER)}",
        code.SCENARIO,
        "loads calls passes verdict stopped",
    ),
    Column("whatif", "kactors whatif dump.json --removable", "", "passes", reads="dump.json"),
    Column("explain", "kactors explain dump.json web", "", "passes", reads="dump.json"),
    Column(
        "pytest",
        "pytest -q {} --kactors-jobs 1 --kactors-fault kill --kactors-keep-going",
        code.SWEEP,
        "passes fails stopped replay",
    ),
)

#: The commands and the groups that have no column.
WITHOUT_COLUMN = {
    "They serve or operate a cluster, and test nothing.": (
        "up",
        "join",
        "get",
        "apply",
        "delete",
        "kubeconfig",
        "certs",
        "etcd",
        "etcdctl",
    ),
    "It is a session that its user ends, and has the status of the user's command.": ("play",),
    "They test kactors itself, with the options and the runner of `hunt`.": ("corpus", "mutants"),
    "It prints what is built in.": ("list",),
    "The column of `raft hunt` runs it as a printed command.": ("raft replay",),
}

# The cells that deviate. Each is tested for what it does instead.

#: The bug ends every run, so that evidence is missing even if the finding is accepted.
INCONCLUSIVE_IF_ACCEPTED = ("bench",)
#: It repeats one run that has ended before, so it has no ``--max-time``.
WITHOUT_TIME_LIMIT = ("replay",)
#: It has a single finding, so that nothing would be left to test with ``--accept``.
WITHOUT_ACCEPT = ("verify",)
