"""Programs written against an earlier release keep working: what it offered can be found."""

import importlib
import pickle
import subprocess
import sys
from pathlib import Path
from pkgutil import resolve_name
from typing import Any

import attrs
import pytest

from kactors.deprecated_names import ARGUMENTS, ATTRIBUTES, MODULES, NAMES
from kactors.etcd.server.member import EtcdMember
from kactors.raft import Config
from kactors.runtime import stream
from kactors.scenario import Storm
from tests.released_api import broken_promises

#: The interface that the releases showed; see `tests.released_api`.
RELEASED = Path(__file__).with_name("released_api.txt")

#: Differences that no shown program meets.
HARMLESS = [
    # Programs read records, and make none.
    "bench.record.Record takes its arguments in another order",
    # Messages reach these methods, callers do not.
    "etcd.member.EtcdMember.put has lost its argument asker",
    "etcd.member.EtcdMember.put has come to require reply",
    "etcd.member.EtcdMember.txn has lost its argument asker",
    "etcd.member.EtcdMember.txn has come to require reply",
]


def test_every_shown_call_is_understood() -> None:
    """Modules, names and members are there, and take the arguments that they took."""
    assert list(broken_promises(RELEASED.read_text(), ARGUMENTS)) == HARMLESS


@pytest.mark.parametrize(
    ("released", "problem"),
    [
        ("vanished(text)", "is missing"),
        ("without(obj *path strict=)", "has lost its argument strict"),
        ("without(*path)", "has come to require obj"),
        ("without(obj= *path)", "has come to require obj"),
    ],
)
def test_a_broken_call_is_noticed(released: str, problem: str) -> None:
    """A lost name, a lost argument, and one that has to be given as of today."""
    found = list(broken_promises(f"api.objects\n {released}\n", {}))

    assert found == [f"api.objects.{released.partition('(')[0]} {problem}"]


def test_an_earlier_name_of_a_module_is_the_module_itself() -> None:
    """So a patch of the one is a patch of the other, and the module keeps its own spec."""
    earlier = importlib.import_module("kactors.scenario.run")
    today = importlib.import_module("kactors.scenario.runner.run")

    assert earlier is today
    assert today.__spec__ is not None
    assert today.__spec__.name == today.__name__ == "kactors.scenario.runner.run"


def test_the_modules_of_a_moved_package_move_with_it() -> None:
    """The earlier name must not load a second copy, whose classes would differ."""
    earlier = importlib.import_module("kactors.testing.engine.subject")

    assert earlier is importlib.import_module("kactors.search.subject")
    with pytest.raises(ModuleNotFoundError, match="nonsense"):
        importlib.import_module("kactors.testing.engine.nonsense")


@pytest.mark.parametrize(
    ("module", "name"),
    [
        ("api.schema.written", "fill_written"),
        ("api.service_ranges", "AddressRange"),
        ("cluster.ingress", "ingress_manifests"),
        ("etcd.peer_batcher", "PeerBatcher"),
        ("etcd.recording", "History"),
        ("storage.scan", "scan"),
        ("storage.sync_executor", "SyncExecutor"),
    ],
)
def test_a_module_that_a_manual_named_in_prose_keeps_its_contents(module: str, name: str) -> None:
    assert callable(getattr(importlib.import_module(f"kactors.{module}"), name))


@pytest.mark.parametrize(
    ("module", "names"),
    [
        ("cli.interrupts", "Requests interrupts no_lost_ctrl_c sigterm_as_ctrl_c"),
        ("cli.interrupts", "inconclusive_if_interrupted"),
        ("cli.main", "keep_lists"),
        ("cli.output", "refuse_replaced_inputs"),
        ("entities.store", "BatchedStore Batches"),
        ("operators.findings", "Evidence"),
        ("pytest_plugin.examples", "fork_examples has_examples"),
        ("pytest_plugin.protocol", "run_item"),
        ("pytest_plugin.regression_test", "regression_test"),
        ("pytest_plugin.run", "CURRENT Running cluster_of run_once"),
        ("pytest_plugin.runs", "detach_copy prepare_for_copies reserved_cores"),
        ("runtime.live.world", "GUEST_LOOP"),
        ("search.campaign", "FurtherViolation cpu_s run_of run_schedules"),
        ("search.signatures", "without_details"),
        ("search.user_code", "is_foreign"),
    ],
)
def test_a_name_that_has_moved_is_still_in_its_released_module(module: str, names: str) -> None:
    released = importlib.import_module(f"kactors.{module}")

    assert [name for name in names.split() if not hasattr(released, name)] == []


def test_a_raft_driver_may_still_number_its_disk() -> None:
    assert Config(member=1, boot=1, chance=lambda term, _: stream(term), disk=7).disk == 7


def test_a_name_that_never_was_is_missed() -> None:
    with pytest.raises(AttributeError, match="Nonsense"):
        importlib.import_module("kactors.actors").Nonsense  # noqa: B018
    with pytest.raises(ModuleNotFoundError, match="nonsense"):
        importlib.import_module("kactors.actors.nonsense")


def test_every_alias_leads_somewhere() -> None:
    """Each entry of the tables names something that is there."""
    for name in MODULES.values():
        importlib.import_module(f"kactors.{name}")
    for module, names in NAMES.items():
        for old, new in names.items():
            today = new if ":" in new else f"{module}:{new}"
            assert resolve_name(f"kactors.{module}:{old}") is resolve_name(f"kactors.{today}")
    for path, attributes in ATTRIBUTES.items():
        module, _, qualname = path.partition(":")
        found = getattr(importlib.import_module(f"kactors.{module}"), qualname)
        assert all(isinstance(vars(found)[old], property) for old in attributes), path
    for path, arguments in ARGUMENTS.items():
        module, _, qualname = path.partition(":")
        found = importlib.import_module(f"kactors.{module}")
        for part in qualname.split("."):
            found = getattr(found, part)
        code = found.__wrapped__.__code__
        assert set(arguments.values()) <= set(code.co_varnames[: code.co_argcount + 30]), path


@pytest.mark.parametrize(
    ("module", "old", "new"),
    [
        ("actors", "Restart", "RestartCondition"),
        ("checking", "Delete", "DeleteKey"),
        ("testing.raft", "Fault", "RaftFault"),
    ],
)
def test_a_star_import_brings_earlier_names_too(module: str, old: str, new: str) -> None:
    names: dict[str, object] = {}
    exec(f"from kactors.{module} import *", names)

    assert names[old] is names[new]


def test_no_private_name_has_an_alias() -> None:
    tables = (*NAMES.values(), *ATTRIBUTES.values(), *ARGUMENTS.values())

    assert [name for table in tables for name in table if name.startswith("_")] == []


def test_earlier_arguments_and_attributes_are_understood() -> None:
    """Positional, by the earlier name, and by today's."""
    make: Any = Storm
    storm = make(gusts=("crash",))

    assert storm == make(("crash",)) == make(patterns=("crash",))
    assert storm.gusts == storm.patterns == ("crash",)
    assert attrs.evolve(storm, gusts=("bounce",)) == make(("bounce",))


def test_pickles_with_earlier_names_open() -> None:
    """A pickle names the module as it was."""
    earlier = pickle.dumps(EtcdMember, protocol=0).replace(b"etcd.server.member", b"etcd.member")

    assert pickle.loads(earlier) is EtcdMember


def test_nothing_is_imported_for_the_aliases() -> None:
    """The package itself imports no other module of its own."""
    code = (
        "import kactors, sys; print(*(name for name in sys.modules if name.startswith('kactors.')))"
    )
    printed = subprocess.run(
        [sys.executable, "-c", code], capture_output=True, text=True, check=True
    )

    aliases = {"kactors.deprecated_names", "kactors.deprecated_names.tables"}
    assert set(printed.stdout.split()) == aliases


@pytest.mark.slow
def test_the_earlier_name_of_a_module_does_not_replace_a_function_of_that_name():
    code = "import kactors.testing.raft.storm; assert callable(kactors.testing.raft.storm)"
    subprocess.run([sys.executable, "-c", code], check=True)


def test_a_module_of_a_moved_package_does_not_replace_a_function_of_its_name() -> None:
    importlib.import_module("kactors.etcd_harness.storm")

    assert callable(importlib.import_module("kactors.etcd_harness").storm)
