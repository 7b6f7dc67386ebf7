"""Values in violations read as Python code."""

from kactors.testing.etcd.violation import shown


def test_tuples_of_any_length_are_shown_as_python_writes_them():
    value = [(), (1,), (1, 2), [1]]
    assert shown(value) == repr(value)
