"""Correct Rafts pass, however they do their I/O and keep their state."""

import copyreg
import json
import pickle
import re
import signal
import sys
from importlib import import_module

import attrs
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from hypothesis.stateful import run_state_machine_as_test

from kactors.search.campaign import Campaign
from kactors.search.run_summary import run_of
from kactors.search.runner import Runner
from kactors.testing.raft import PROFILES, Calm, Kind, Knobs, RaftFault, RaftMachine, Schedule, run
from kactors.testing.raft.adapters.load import NoImplementation
from kactors.testing.raft.hosted.glue import command_text, commands_in
from kactors.testing.raft.hosted.network import readable
from kactors.testing.raft.hosted.state import Layout, LogShape, StateReader
from kactors.testing.raft.report.hunt_report import conclude
from kactors.testing.raft.report.transcript import transcript
from kactors.testing.raft.simulation.recorder import Recorder
from kactors.testing.raft.source import RaftSource
from kactors.testing.raft.subject import RaftSubject, Scope
from tests.seeds import usually
from tests.testing.raft.hosted.variants import GUIDES, MISTAKES, STYLES, load_variant, write_variant

pytestmark = pytest.mark.filterwarnings("ignore::kactors.testing.raft.NotChecked")

STORM = Schedule(
    faults=(
        RaftFault(Kind.PROPOSE_AND_ISOLATE, span_ms=2000),
        RaftFault(Kind.DUPLICATE, span_ms=2000),
        RaftFault(Kind.BOUNCE, after_ms=2500),
        RaftFault(Kind.DROP, after_ms=1500),
    ),
    warm_up_ms=2000,
)


@pytest.mark.slow
@pytest.mark.parametrize("style", STYLES)
def test_a_style_is_observed_and_passes(tmp_path, monkeypatch, style):
    """The timeout is measured by default only for one way to talk and one way to name roles."""
    glue, *replacements = STYLES[style]
    measures = style in usually(("rpc", "flags as roles"), nightly=STYLES)
    raft = load_variant(tmp_path, monkeypatch, *replacements, glue=glue, measures=measures)

    outcome = run(STORM, raft)

    assert outcome.violation is None
    assert outcome.limits == ()
    assert outcome.acknowledged > 5
    assert outcome.terms > 2
    assert 250 < raft.timeout_ms < 1000


@pytest.mark.slow
@pytest.mark.parametrize(
    "style",
    [
        "rpc",
        pytest.param("threads and UDP", marks=pytest.mark.nightly),
        pytest.param("numbers as roles", marks=pytest.mark.nightly),
        "compaction",
    ],
)
def test_a_mistake_is_found_in_a_style(tmp_path, monkeypatch, style):
    glue, *replacements = STYLES[style]
    wrong = MISTAKES["minority commits"]
    raft = load_variant(tmp_path, monkeypatch, wrong, *replacements, glue=glue.replace(*wrong))

    assert "on a quorum" in run(STORM, raft).violation.invariant


@pytest.mark.slow
def test_rules_whose_state_is_missing_are_named_and_the_others_still_run(tmp_path, monkeypatch):
    hidden = "STATE = {'log': None, 'role': None}\n"
    raft = load_variant(tmp_path, monkeypatch, glue=hidden)
    local = ("(await self.execute(None)).get(key)", "self.data.get(key)")
    stale = load_variant(tmp_path, monkeypatch, local, glue=hidden)

    outcome = run(STORM, raft)

    assert outcome.violation is None
    assert raft.summary.endswith("not observed: role, log, commit index")
    assert any("log" in text and "log matching" in text for text in outcome.limits)
    assert any("role" in text and "one leader in a term" in text for text in outcome.limits)
    assert "linearizability" in run(Schedule(Knobs(load_ms=20)), stale).violation.invariant


@pytest.mark.slow
def test_a_raft_that_writes_no_file_is_not_restarted(tmp_path, monkeypatch):
    raft = load_variant(tmp_path, monkeypatch, glue="Node.save = lambda self: None")

    schedule = raft.fit(STORM)

    assert Kind.BOUNCE not in {fault.kind for fault in schedule.faults}
    assert "only --fault restarts its members" in " ".join(run(schedule, raft).limits)


@pytest.mark.slow
def test_a_call_that_cannot_be_simulated_ends_a_run_early(tmp_path, monkeypatch):
    late = (
        "    def see(self, term):\n",
        "    def see(self, term):\n        term < 2 or os.fork()\n",
    )
    raft = load_variant(tmp_path, monkeypatch, late)

    outcome = run(STORM, raft)

    assert outcome.violation is None
    assert "a member calls os.fork" in " ".join(outcome.limits)


@pytest.mark.slow
@pytest.mark.parametrize(("caught", "warning"), [("OSError", "did without"), ("()", "ended early")])
def test_a_late_import_may_probe_for_a_call(tmp_path, monkeypatch, caught, warning):
    (tmp_path / "probing.py").write_text(f"import os\ntry: os.fork()\nexcept {caught}: pass")
    late = ("if term > self.term:", "if term > self.term and (term < 2 or __import__('probing')):")
    raft = load_variant(tmp_path, monkeypatch, late, glue="ELECTION_TIMEOUT = 0.5")

    outcome = run(Schedule(faults=(RaftFault(Kind.ISOLATE, span_ms=1500),), warm_up_ms=1000), raft)

    assert outcome.violation is None
    assert warning in outcome.limits[-1]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("glue", "warning"),
    [
        ("try: os.fork()\nexcept OSError: pass", "did without a call: a member calls os.fork"),
        ("async def read(node, key): return 'NOT_FOUND'", "results of read() had no value"),
        ("STATE = {'vote': lambda node: 1 // (node.term != 2)}", "state could not be read"),
        (
            "STATE = {'role': lambda node: node.role == 'leader'}",
            "no member was seen as a candidate",
        ),
        ("STATE = {'log': lambda n: n.log[n.commit_index // 12 * 8 :]}", "the log was compacted"),
        (
            "STATE = {'log': lambda node: [*enumerate(node.log)][node.commit_index // 8 * 8 :]}",
            "the log was compacted",
        ),
    ],
)
def test_what_is_not_checked_is_named(tmp_path, monkeypatch, glue, warning):
    snapshot = ("self.server =", "self.snapshot = self.server =")
    raft = load_variant(tmp_path, monkeypatch, snapshot, glue=f"{glue}\nELECTION_TIMEOUT = 0.5")

    outcome = run(attrs.evolve(STORM, calm=Calm.NONE), raft)

    assert outcome.violation is None
    assert warning in " ".join(outcome.limits)


@pytest.mark.slow
def test_a_leader_may_compact_its_log_while_it_has_a_backlog(tmp_path, monkeypatch):
    # What remains is longer than the commit index, and none of it is committed.
    glue = """
def log(node):
    if len(node.log) > 2 * node.commit_index + 4:
        node.snapshot = node.commit_index
    return node.log[node.snapshot :]

STATE, ELECTION_TIMEOUT = {"log": log}, 0.5
"""
    snapshot = ("self.role, self.commit", "self.snapshot = 0\n        self.role, self.commit")
    raft = load_variant(tmp_path, monkeypatch, snapshot, glue=glue)
    faults = (RaftFault(Kind.ISOLATE, span_ms=3000), *[RaftFault(Kind.BURST, after_ms=20)] * 3)

    outcome = run(Schedule(faults=faults, warm_up_ms=1000, wind_down_ms=200), raft)

    assert outcome.violation is None
    assert "the log was compacted" in " ".join(outcome.limits)


@pytest.mark.slow
def test_a_package_that_kactors_shares_is_named_if_the_raft_brings_its_own(tmp_path, monkeypatch):
    (tmp_path / "pinned").mkdir()
    (tmp_path / "pinned" / "msgpack.py").touch()
    glue = f"import sys\nsys.path.insert(0, {str(tmp_path / 'pinned')!r})\nimport msgpack"

    raft = load_variant(tmp_path, monkeypatch, glue=glue)

    assert any("and not their own: msgpack. If the versions" in text for text in raft.limits)


@pytest.mark.slow
def test_an_exception_crosses_rpc_although_another_module_reduces_it(tmp_path, monkeypatch):
    def rebuilt():
        return TimeoutError("was a KeyError")

    monkeypatch.setitem(copyreg.dispatch_table, KeyError, lambda _: (rebuilt, ()))
    glue = STYLES["rpc"][0].replace(
        "node.see(term)", "node.see(term); random.random() < 0.9 or {}[1]"
    )
    raft = load_variant(tmp_path, monkeypatch, glue=glue)

    outcome = run(Schedule(warm_up_ms=2000), raft)

    assert outcome.violation.finding.id.startswith("member-exception:KeyError:")


@pytest.mark.slow
def test_an_entry_that_is_changed_in_place_is_read_again(tmp_path, monkeypatch):
    overwrites = (
        "        if start",
        "        self.log[8:] and self.log[1].update(command=None)\n        if start",
    )
    raft = load_variant(tmp_path, monkeypatch, overwrites)

    assert "state machine safety" in run(STORM, raft).violation.invariant


@pytest.mark.slow
def test_a_raft_that_never_replicates_says_why(tmp_path, monkeypatch):
    broken = ("    def see(self, term):\n", "    def see(self, term):\n        self.trem\n")
    slow = "TIMEOUT = 30"

    raft = load_variant(tmp_path, monkeypatch, broken, glue=slow, measures=True)

    assert "No command was replicated even without faults" in raft.summary
    assert "AttributeError" in raft.summary


@pytest.mark.slow
def test_ctrl_c_ends_the_test_although_the_raft_catches_it(tmp_path, monkeypatch):
    pressed = (
        "    def see(self, term):\n",
        (
            "    def see(self, term):\n"
            "        try: __import__('ctypes').pythonapi.PyErr_SetInterrupt(); len([])\n"
            "        except KeyboardInterrupt: pass\n"
        ),
    )
    before = signal.signal(signal.SIGINT, signal.default_int_handler)

    try:
        with pytest.raises(KeyboardInterrupt):
            load_variant(tmp_path, monkeypatch, pressed)
    finally:
        signal.signal(signal.SIGINT, before)


@pytest.mark.slow
def test_a_stub_of_a_module_does_not_make_the_members_share_theirs(tmp_path, monkeypatch):
    stubs = """
import sys, types
STARTS, plain_start = [], start
sys.modules["stub_a"], sys.modules["stub_b"] = types.ModuleType("stub_a"), types.SimpleNamespace()
sys.modules["stub_a"].function = plain_start

async def start(address, peers, folder):
    STARTS.append(address)
    assert len(STARTS) == 1
    return await plain_start(address, peers, folder)
"""
    for name in ("stub_a", "stub_b"):
        monkeypatch.setitem(sys.modules, name, None)

    assert load_variant(tmp_path, monkeypatch, glue=stubs).limits == []


@pytest.mark.slow
def test_a_member_shows_its_vote_after_a_restart(tmp_path, monkeypatch):
    raft, recorder = load_variant(tmp_path, monkeypatch), Recorder()

    run(Schedule(faults=(RaftFault(Kind.REBOOT),), wind_down_ms=500), raft, recorder=recorder)

    after_restart = transcript(recorder, raft, most_lines=999).split("start boot 2")[1]
    assert re.search(r"vote (.),", after_restart)[1] != "-"


@pytest.mark.slow
def test_a_library_with_real_sockets_is_refused_wherever_it_is_installed(tmp_path, monkeypatch):
    (tmp_path / "gevent").mkdir()
    (tmp_path / "gevent" / "monkey.py").write_text("def patch_all(): ...")

    with pytest.raises(NoImplementation, match="use threads or asyncio"):
        load_variant(tmp_path, monkeypatch, glue="from gevent import monkey\nmonkey.patch_all()")


@pytest.mark.slow
def test_members_whose_start_has_not_returned_count_for_a_quorum(tmp_path, monkeypatch):
    late = ("    return node\n", "    await asyncio.sleep(2 * address.number)\n    return node\n")
    raft = load_variant(tmp_path, monkeypatch, late, glue="ELECTION_TIMEOUT = 0.5")

    for seed in range(usually(1, nightly=3)):
        assert run(Schedule(warm_up_ms=7000, wind_down_ms=0, seed=seed), raft).violation is None


@pytest.mark.slow
def test_a_raft_for_five_members_is_surveyed_with_five(tmp_path, monkeypatch):
    raft = load_variant(
        tmp_path, monkeypatch, ("await node.start()", "peers[3]\n    await node.start()")
    )

    assert "may need five" in raft.summary
    assert run(Schedule(Knobs(members=5), warm_up_ms=0), raft).violation is None


class _Slotted:
    __slots__ = ("command", "term")

    def __init__(self, parts):
        self.term, self.command = parts


@pytest.mark.parametrize(("base", "term"), [(tuple, 0), (list, 0), (_Slotted, "term")])
def test_a_replaced_entry_is_read_again_whatever_its_class(base, term):
    kind = type("Row", (base,), {})
    member = {"log": [kind((1, command_text(1)))]}
    reader = StateReader(Layout({"log": ("log",)}, shape=LogShape((term,), None, 0)), {}, member)
    reader.read()

    member["log"][0] = kind((2, command_text(2)))

    assert reader.read().log == ((2, command_text(2)),)


class _Equal(_Slotted):
    __slots__ = ()
    __hash__ = None

    def __eq__(self, other):
        return True


def _protobuf(parts):
    return import_module("google.protobuf.type_pb2").Field(number=parts[0], name=parts[1])


@pytest.mark.parametrize(("kind", "field"), [(_Equal, "command"), (_protobuf, "name")])
def test_entries_without_a_dictionary_are_read_again_after_any_change(kind, field):
    log = [kind((1, command_text(1)))]
    layout = Layout({"log": ("log",)}, shape=LogShape(("term",), None, 0))
    reader = StateReader(layout, {}, {"log": log})
    reader.read()

    log[0] = kind((1, command_text(2)))
    assert reader.read().log[0].commands == command_text(2)
    setattr(log[0], field, command_text(3))
    assert reader.read().log[0].commands == command_text(3)


def test_an_entry_may_leave_a_slot_empty():
    log = [_Slotted((1, command_text(1))), _Slotted((2, None))]
    del log[1].command
    layout = Layout({"log": ("log",)}, shape=LogShape(("term",), None, 0))

    assert StateReader(layout, {}, {"log": log}).read().log == ((1, command_text(1)), (2, ""))


@pytest.mark.slow
def test_a_change_in_the_middle_of_a_log_is_seen_without_faults(tmp_path, monkeypatch):
    copies = "  if self.commit_index > 6: self.log[2] = self.log[3]\n        if start"
    raft = load_variant(tmp_path, monkeypatch, ("  if start", copies))

    assert "replaced the committed entry 3" in run(Schedule(), raft).violation.text


@pytest.mark.slow
def test_a_member_may_restart_with_a_placeholder_for_its_snapshot(tmp_path, monkeypatch):
    glue, *replacements = STYLES["compaction with a placeholder"]
    raft = load_variant(tmp_path, monkeypatch, *replacements, glue=glue)

    outcome = run(Schedule(faults=(RaftFault(Kind.BOUNCE_ALL),), warm_up_ms=5000), raft)

    assert (outcome.violation, outcome.limits) == (None, ())


@pytest.mark.slow
def test_files_of_an_earlier_run_are_named(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "state.json").write_text("[7, null, []]")

    raft = load_variant(tmp_path, monkeypatch, ("Path(folder, ", "Path("))

    assert f"already exist, such as {tmp_path}/state.json" in raft.limits[0]


@pytest.mark.slow
def test_a_long_log_of_an_earlier_run_is_refused(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "state.json").write_text(json.dumps([1, None, [{"term": 1, "command": {}}] * 1001]))

    with pytest.raises(NoImplementation, match="move these files away"):
        load_variant(tmp_path, monkeypatch, ("Path(folder, ", "Path("))


@pytest.mark.slow
def test_parameters_with_defaults_are_left_alone(tmp_path, monkeypatch):
    glue = (
        "del read\nplain = submit\ndef submit(node, text, key='k'): return plain(node, key, text)"
    )

    raft = load_variant(
        tmp_path, monkeypatch, ("peers, folder):", "peers, folder, a=1):"), glue=glue
    )

    assert raft.limits == []


@pytest.mark.slow
def test_a_wrong_call_of_rpc_after_a_fault_is_no_pass(tmp_path, monkeypatch):
    glue = STYLES["rpc"][0].replace('"handle", term', '"handle" if term < 3 else "absent", term')
    raft = load_variant(tmp_path, monkeypatch, glue=f"{glue}\nELECTION_TIMEOUT = 0.5")

    assert "absent" in run(STORM, raft).violation.text


def test_a_hunt_in_which_a_run_ends_early_is_inconclusive(tmp_path, monkeypatch):
    late = (
        "    def see(self, term):\n",
        "    def see(self, term):\n        len(self.log) < 12 or os.fork()\n",
    )
    name = write_variant(tmp_path, late, glue="ELECTION_TIMEOUT = 0.5")
    monkeypatch.syspath_prepend(tmp_path)
    source, runner = RaftSource(name, Scope(members=(3,))), Runner(until=0)
    campaign = Campaign(name)
    subject = RaftSubject(name, source.scope)

    assert source.failed_check(runner) is None
    campaign.add(run_of(subject, 0, run(STORM, subject.implementation)))
    short = Schedule(calm=Calm.NONE, warm_up_ms=1500, wind_down_ms=0)
    campaign.add(run_of(subject, 1, run(short, subject.implementation)))
    _, judgement = conclude(source, campaign, runner, 1, "")

    assert judgement.verdict == "inconclusive"
    assert judgement.reason.startswith("a run was ended early: a member calls os.fork")
    assert "ended the first checks after 0 of" in judgement.warnings[0]


@pytest.mark.slow
@pytest.mark.parametrize(("call", "last"), [("os._exit", "bye"), ("os.sys.exit", "SystemExit: 3")])
def test_a_process_that_exits_is_a_failure(tmp_path, monkeypatch, call, last):
    exits = (
        "        self.heard.set()\n        if start",
        (
            f"        self.heard.set()\n        self.term < 2 or {call}(print('bye') or 3)\n"
            "        if start"
        ),
    )
    raft = load_variant(tmp_path, monkeypatch, exits, glue="ELECTION_TIMEOUT = 0.5")

    assert f"exited with status 3: {last} (in variant_" in run(STORM, raft).violation.text


@pytest.mark.slow
def test_an_error_in_a_thread_of_the_loop_is_shown_at_its_line_without_addresses(
    tmp_path, monkeypatch
):
    glue = """
async def start(address, peers, folder):
    await asyncio.to_thread(lambda: first(()))

def first(items):
    return items[0]
"""
    with pytest.raises(NoImplementation, match=r"return items\[0") as raised:
        load_variant(tmp_path, monkeypatch, glue=glue)

    assert " at 0x" not in str(raised.value)


_LOGGING_FOREVER = """
def start(address, peers, folder):
    while True:
        try: len(1)
        except TypeError: __import__("logging").exception("trying again")
        __import__("time").sleep(0.01)
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("glue", "message"),
    [
        ("del submit", "needs a function submit(member, command)"),
        ("def start(address): ...", "needs a function start(address, peers, folder)"),
        ("def start(address, peers, folder): ...", "has to return or yield the member"),
        ("import no_such_module", "No module named 'no_such_module'"),
        ("def start(address, peers, folder): __import__('time').sleep(1e6)", "does not return"),
        ("def start(address, peers, folder): os.system('true')", "a real process would run"),
        (
            "def start(address, peers, folder): yield 1; run_forever()",
            "'run_forever' is not defined",
        ),
        ("import zmq\nwith zmq.Context() as it: it.socket(zmq.REP)", "use sockets or asyncio"),
        (_LOGGING_FOREVER, "does not return: a member printed TypeError: object of type 'int'"),
        ("STATE = {'trem': 'term'}", "with keys of role, term"),
        ("STATE = {'term': 'epoch'}", "STATE['term'] cannot be read: AttributeError"),
        ("ELECTION_TIMEOUT = '1s'", "has to be a number of seconds"),
    ],
)
def test_a_wrong_module_is_refused_with_the_remedy(tmp_path, monkeypatch, glue, message):
    with pytest.raises(NoImplementation, match=re.escape(message)):
        load_variant(tmp_path, monkeypatch, glue=glue)


@pytest.mark.slow
def test_the_state_machine_of_hypothesis_takes_the_module(monkeypatch):
    monkeypatch.syspath_prepend(GUIDES)
    worlds = []

    class Machine(RaftMachine):
        implementation = import_module("tcp_raft_hunt")
        sizes = (3,)

        def teardown(self):
            super().teardown()
            worlds.append(self.world)

    few = settings(PROFILES["quick"], max_examples=2, stateful_step_count=4, derandomize=True)
    run_state_machine_as_test(Machine, settings=few)

    assert all(world.clients.acknowledged for world in worlds)


@given(st.integers(1, 999_999), st.binary(max_size=9))
def test_a_command_is_found_in_any_wrapping(number, noise):
    text = command_text(number)

    assert commands_in({"set": [("key", noise + text.encode() + b"7")]}) == (number,)
    assert commands_in({text: None}) == (number,)


@pytest.mark.slow
@given(st.binary(max_size=40), st.sampled_from([b"", b"\x80\x04", b"GET / HTTP/1.1", b"\x92"]))
def test_any_bytes_are_shown_as_one_line_of_text(data, start):
    assert readable(start + data).isprintable()


@pytest.mark.parametrize("protocol", [2, 5])
def test_a_pickle_is_shown_with_its_repeated_texts_and_without_internals(protocol):
    model = {
        "__dict__": {"term": 2, "entries": [{"term": 1}]},
        "__pydantic_extra__": None,
        "__pydantic_fields_set__": {"term"},
        "__pydantic_private__": None,
    }

    assert readable(pickle.dumps(model, protocol)) == "term 2 entries term 1"
