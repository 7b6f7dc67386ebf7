"""The reader of a state sees each change of a log, although it keeps what it has read before."""

from dataclasses import dataclass
from types import SimpleNamespace

import attrs
import pytest
from hypothesis import given
from hypothesis import strategies as st

from kactors.testing.raft.hosted.state import Layout, LogShape, StateReader

_LAYOUT = Layout({"log": None}, shape=LogShape(("term",), None, 0))
_CHANGES = st.tuples(
    st.sampled_from(["append", "truncate", "replace", "edit"]), st.integers(0, 9), st.integers(1, 3)
)


@dataclass
class _Plain:
    term: int


@attrs.define
class _Slotted:
    term: int


@attrs.frozen
class _Frozen:
    term: int


@pytest.mark.slow
@pytest.mark.parametrize("entry", [_Plain, _Slotted, _Frozen])
@given(changes=st.lists(_CHANGES, min_size=8))
def test_every_change_of_a_log_is_seen(entry, changes):
    member = SimpleNamespace(log=(log := []))
    reader = StateReader(_LAYOUT, {"log": "log"}, member)

    for change, place, term in changes:
        if change == "append" or not log:
            log.append(entry(term))
        elif change == "truncate":
            del log[place % len(log) :]
        elif change == "replace" or entry is _Frozen:
            log[place % len(log)] = entry(term)
        else:
            log[place % len(log)].term = term

        assert [one.term for one in reader.read().log] == [one.term for one in log]
