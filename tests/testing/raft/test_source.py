"""``--resume`` knows a Raft by the code of all its modules."""

import shutil

import pytest

from kactors.testing.raft.source import RaftSource
from tests.testing.raft.hosted.variants import GUIDES, MEASURED

HOSTED = (GUIDES / "tcp_raft_hunt.py").read_text().replace("from tcp_raft ", "from inner_tcp ")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "text", "inner", "original"),
    [
        ("outer_plain:Raft", "from inner_plain import Raft", "inner_plain.py", "plain_raft.py"),
        ("outer_tcp", HOSTED + MEASURED, "inner_tcp.py", "tcp_raft.py"),
    ],
    ids=["class", "hosted"],
)
def test_the_fingerprint_changes_with_an_imported_module(
    name, text, inner, original, tmp_path, monkeypatch
):
    (tmp_path / f"{name.partition(':')[0]}.py").write_text(text)
    file = shutil.copy(GUIDES / original, tmp_path / inner)
    monkeypatch.syspath_prepend(tmp_path)
    source = RaftSource(name)
    before = source.fingerprint()
    assert source.fingerprint() == before

    file.write_text(file.read_text() + "CHANGED = True\n")

    assert source.fingerprint() != before
