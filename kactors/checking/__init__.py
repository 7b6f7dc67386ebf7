"""Checkers that verify the guarantees of a run from its records.

All checkers are pure functions without clocks or random numbers, and independent of the source of
the records. A violated guarantee is returned as a value, never raised as an exception.

* `history` reads and writes the JSON-lines format of ``docs/reference/histories.md``;
* `linearizability` checks whether a history of client operations is linearizable;
* `drawing` renders a failed check as an HTML page;
* `ground_truth` compares responses with the state at their revision, if the order of writes is
known;
* `watch` checks recorded watch responses against the guarantees of etcd's watch.
"""

from typing import TYPE_CHECKING

from kactors.interpreter.exports import export_on_demand

if TYPE_CHECKING:
    from kactors.checking.actions import Cas as Cas
    from kactors.checking.actions import Compare as Compare
    from kactors.checking.actions import DeleteKey as DeleteKey
    from kactors.checking.actions import Get as Get
    from kactors.checking.actions import Put as Put
    from kactors.checking.actions import Txn as Txn
    from kactors.checking.actions import TxnResult as TxnResult
    from kactors.checking.errors import CheckingError as CheckingError
    from kactors.checking.errors import MalformedHistory as MalformedHistory
    from kactors.checking.errors import MalformedLog as MalformedLog
    from kactors.checking.history import read_history as read_history
    from kactors.checking.history import write_history as write_history
    from kactors.checking.linearizability import Check as Check
    from kactors.checking.linearizability import Failure as Failure
    from kactors.checking.linearizability import Verdict as Verdict
    from kactors.checking.linearizability import check as check
    from kactors.checking.model import REFUSED as REFUSED
    from kactors.checking.model import KeyValue as KeyValue
    from kactors.checking.model import Model as Model
    from kactors.checking.model import Part as Part
    from kactors.checking.model import Refused as Refused
    from kactors.checking.operation import Operation as Operation
else:
    export_on_demand(__name__)
