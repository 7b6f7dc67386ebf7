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

lazy from kactors.checking.actions import Cas as Cas
lazy from kactors.checking.actions import Compare as Compare
lazy from kactors.checking.actions import DeleteKey as DeleteKey
lazy from kactors.checking.actions import Get as Get
lazy from kactors.checking.actions import Put as Put
lazy from kactors.checking.actions import Txn as Txn
lazy from kactors.checking.actions import TxnResult as TxnResult
lazy from kactors.checking.errors import CheckingError as CheckingError
lazy from kactors.checking.errors import MalformedHistory as MalformedHistory
lazy from kactors.checking.errors import MalformedLog as MalformedLog
lazy from kactors.checking.history import read_history as read_history
lazy from kactors.checking.history import write_history as write_history
lazy from kactors.checking.linearizability import Check as Check
lazy from kactors.checking.linearizability import Failure as Failure
lazy from kactors.checking.linearizability import Verdict as Verdict
lazy from kactors.checking.linearizability import check as check
lazy from kactors.checking.model import REFUSED as REFUSED
lazy from kactors.checking.model import KeyValue as KeyValue
lazy from kactors.checking.model import Model as Model
lazy from kactors.checking.model import Part as Part
lazy from kactors.checking.operation import Operation as Operation
