"""Tests of merging what several managers apply, without a server."""

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kactors.api.objects import Object
from kactors.api.patch.apply import ownership
from kactors.api.patch.apply.compare import compare, fields_in
from kactors.api.patch.apply.managers import (
    Manager,
    Managers,
    Owned,
    fields_of,
    order_of,
    print_path,
    to_fields_v1,
    with_named,
)
from kactors.api.patch.apply.merge import find_fault, merge, without_fields
from kactors.api.patch.apply.ownership import ApplyConflict, Writer, applied, updated
from kactors.api.patch.apply.shapes import shape_of

POD = shape_of("core.v1.Pod")
MAP = shape_of("core.v1.ConfigMap")

NAMES = st.sampled_from("abc")
ENV = st.lists(
    st.fixed_dictionaries({"name": NAMES}, optional={"value": st.sampled_from("12")}),
    min_size=1,
    max_size=3,
    unique_by=lambda member: member["name"],
)
CONTAINERS = st.lists(
    st.fixed_dictionaries({"name": NAMES}, optional={"image": st.sampled_from("xy"), "env": ENV}),
    min_size=1,
    max_size=3,
    unique_by=lambda member: member["name"],
)
PODS = st.fixed_dictionaries(
    {
        "metadata": st.fixed_dictionaries(
            {}, optional={"labels": st.dictionaries(NAMES, NAMES, min_size=1)}
        )
    },
    optional={
        "spec": st.fixed_dictionaries(
            {},
            optional={
                "containers": CONTAINERS,
                "nodeSelector": st.dictionaries(NAMES, NAMES, min_size=1),
            },
        )
    },
)


def writer(name: str) -> Writer:
    """Return an author of writes."""
    return Writer(name, "v1", "", "2026-01-01T00:00:00Z")


def apply(
    live: Object, config: Object, managers: Managers, name: str, force: bool = True
) -> tuple[Object, Managers]:
    """Apply a configuration to a pod."""
    return applied(POD, live, config, Managers(managers), writer(name), force=force)


@given(PODS)
def test_field_sets_survive_their_form_in_objects(pod: Object) -> None:
    """The set of a fieldsV1 is the one that it was made of."""
    fields = fields_in(POD, pod)
    assert fields_of(to_fields_v1(fields)) == fields


@given(PODS, PODS)
def test_what_was_applied_is_there(live: Object, config: Object) -> None:
    """Every field that a configuration has is in the result, and owned; again changes nothing."""
    made, managers = apply(live, config, Managers(), "one")
    again, same = apply(made, config, managers, "one")

    assert with_named(fields_in(POD, config), POD) <= with_named(fields_in(POD, made), POD)
    assert not compare(POD, made, merge(POD, made, config)).modified
    assert not compare(POD, made, again)
    assert same == managers


@pytest.mark.slow
@given(PODS, PODS, PODS)
def test_managers_leave_each_other_what_they_own(
    first: Object, second: Object, last: Object
) -> None:
    """Fields of one manager survive later applies of another that do not name them."""
    made, managers = apply({"metadata": {}}, first, Managers(), "one")
    made, managers = apply(made, second, managers, "two")
    theirs = next(
        (owned.fields for who, owned in managers.items() if who.name == "two"), frozenset()
    )

    after, _ = apply(made, last, managers, "one")

    changes = compare(POD, made, after)
    assert not theirs & changes.removed
    assert theirs & changes.modified <= fields_in(POD, last)


@pytest.mark.slow
@given(PODS, PODS)
def test_nothing_is_left_of_a_manager_that_gives_everything_up(
    live: Object, config: Object
) -> None:
    """Fields that it added to an object without managers go; older fields stay."""
    made, managers = apply(live, config, Managers(), "one")
    after, managers = apply(made, {"metadata": {}}, managers, "one")

    assert not managers
    assert not compare(POD, live, after).added


@pytest.mark.slow
@given(PODS, PODS, PODS)
def test_an_updated_field_has_one_owner(first: Object, second: Object, third: Object) -> None:
    """After updates alone no field belongs to two, and none is owned that is not there."""
    managers, before = Managers(), {"metadata": {}}
    for name, pod in (("one", first), ("two", second), ("three", third)):
        managers = updated(POD, before, pod, managers, writer(name))
        before = pod

    sets = [manager.fields for manager in managers.values()]
    leaves = [path for fields in sets for path in fields]
    assert len(leaves) == len(set(leaves))
    assert all(sets)


def test_lists_are_merged_in_the_order_of_the_configuration() -> None:
    """Items of other managers keep their places among their neighbours."""

    def names(*container_names: str) -> Object:
        return {"spec": {"containers": [{"name": name} for name in container_names]}}

    assert merge(POD, names("a", "x", "b"), names("b", "a")) == names("x", "b", "a")
    assert merge(POD, names("a", "b"), names("c", "b")) == names("a", "c", "b")
    assert merge(POD, names("a"), names("a", "b")) == names("a", "b")


def test_without_fields_leaves_what_they_were_in() -> None:
    """A map whose only item is taken out stays: whether it goes, too, is the question of another.

    Source: `doMap` in structured-merge-diff's ``typed/remove.go``.
    """
    maps: Any = {"data": {"a": "1"}, "metadata": {"name": "x"}}
    path = ("f:data", "f:a")
    assert without_fields(MAP, maps, [path]) == {"data": {}, "metadata": {"name": "x"}}


def test_a_conflict_names_its_fields_and_their_managers() -> None:
    """One in a line, several as a list by manager."""
    live = {"data": {"a": "1", "b": "1"}}
    managers = updated(MAP, {"metadata": {}}, live, Managers(), writer("first"))
    alone, both = {"data": {"a": "2"}}, {"data": {"a": "2", "b": "2"}}

    with pytest.raises(ApplyConflict) as one:
        applied(MAP, live, alone, Managers(managers), writer("me"), force=False)
    with pytest.raises(ApplyConflict) as two:
        applied(MAP, live, both, Managers(managers), writer("me"), force=False)

    assert str(one.value) == (
        'Apply failed with 1 conflict: conflict with "first" using v1: .data.a'
    )
    assert str(two.value) == (
        'Apply failed with 2 conflicts: conflicts with "first" using v1:\n- .data.a\n- .data.b'
    )


def test_faults_of_configurations() -> None:
    """Unknown fields and items that stand twice are found, wherever they are."""
    twice = {"spec": {"containers": [{"name": "a"}, {"name": "a"}]}}
    misspelt = {"spec": {"containers": [{"name": "a", "arguments": []}]}}
    plain = {"spec": {"containers": "a"}}

    assert find_fault(POD, twice) == '.spec.containers: duplicate entries for key [name="a"]'
    assert find_fault(POD, misspelt) == (
        '.spec.containers[name="a"].arguments: field not declared in schema'
    )
    assert find_fault(POD, plain) == ".spec.containers: expected list, got &{a}"


def test_paths_are_printed_as_upstream_does() -> None:
    """Keys of items in brackets, values of sets after an equals sign."""
    path = ("f:spec", 'k:{"containerPort":80,"protocol":"TCP"}', "f:name")
    assert print_path(path) == '.spec[containerPort=80,protocol="TCP"].name'
    assert print_path(("f:metadata", 'v:"x"')) == '.metadata[="x"]'


def test_items_that_cannot_be_told_apart_have_one_owner() -> None:
    """Upstream's `TestDuplicatesInAssociativeLists` (apply_test.go, Apache License 2.0)."""

    def pod(*env: tuple[str, str]) -> Object:
        items = [{"name": name, "value": value} for name, value in env]
        return {"spec": {"containers": [{"name": "a", "env": items}]}}

    first = pod(("HOME", "/"), ("PATH", "/bin"), ("PATH", "/usr/bin"))
    managers = updated(POD, {"metadata": {}}, first, Managers(), writer("one"))
    path = ("f:spec", "f:containers", 'k:{"name":"a"}', "f:env", 'k:{"name":"PATH"}')
    (one,) = managers.values()
    assert [field for field in one.fields if field[:5] == path] == [path]

    second = pod(("HOME", "/"), ("PATH", "/sbin"), ("PATH", "/usr/bin"))
    managers = updated(POD, first, second, managers, writer("two"))
    owners = [who.name for who, owned in managers.items() if path in owned.fields]
    assert owners == ["two"]


def test_conflicts_are_in_upstream_s_order() -> None:
    """Fields come before what is deeper in their neighbours; ports by their number."""
    first = ("f:spec", "f:rules")
    second = ("f:spec", "f:backend", "f:name")
    ports = [("f:ports", f'k:{{"port":{number}}}') for number in (443, 80)]
    assert sorted([second, first], key=order_of) == [first, second]
    assert sorted(ports, key=order_of) == ports[::-1]


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("1:v1:a 2:v1:b 3:v1:c 4:v1:d", "old:v1:ab 3:v1:c 4:v1:d"),
        ("old:v1:ab 3:v1:c 4:v1:d 5:v1:e", "old:v1:abc 4:v1:d 5:v1:e"),
        ("1:v1:a 2:v2:b 3:v1:c 4:v1:d 5:v1:e", "2:v2:b old:v1:acd 5:v1:e"),
        ("2:v2:b old:v1:acd 5:v1:e 6:v3:f 7:v2:g", "old:v1:acde 6:v3:f old:v2:bg"),
        ("old:v1:acde 6:v3:f old:v2:bg 8:v3:h", "old:v1:acde old:v2:bg old:v3:fh"),
        ("old:v1:acde 6:v3:f old:v2:bg 8:v4:h", "old:v1:acde 6:v3:f old:v2:bg 8:v4:h"),
    ],
)
def test_the_oldest_managers_become_one(
    monkeypatch: pytest.MonkeyPatch, before: str, after: str
) -> None:
    """Upstream's `TestCapUpdateManagers` (capmanagers_test.go, Apache License 2.0)."""
    monkeypatch.setattr(ownership, "_UPDATERS_MAX", 3)
    managers = Managers()
    for time, text in enumerate(before.split()):
        name, version, letters = text.split(":")
        who = Manager("Update", "ancient-changes" if name == "old" else name, version, "")
        managers[who] = Owned(frozenset((f"f:{letter}",) for letter in letters), version, str(time))
    ownership._cap(managers)
    found = []
    for who, owned in sorted(managers.items(), key=lambda pair: pair[1].time):
        letters = "".join(sorted(path[0][2:] for path in owned.fields))
        name = "old" if who.name == "ancient-changes" else who.name
        found.append(f"{name}:{who.api_version}:{letters}")
    assert " ".join(found) == after


def test_conflicts_through_a_subresource_come_first() -> None:
    one, live = {"data": {"a": "1"}}, {"data": {"a": "1", "b": "1"}}
    managers = updated(MAP, {"metadata": {}}, one, Managers(), writer("m"))
    managers = updated(MAP, one, live, managers, Writer("m", "v1", "scale", ""))
    with pytest.raises(ApplyConflict, match=r"(?s)data\.b.*data\.a"):
        applied(MAP, live, {"data": {"a": "2", "b": "2"}}, managers, writer("me"), force=False)


def test_the_name_of_a_pull_secret_is_empty_by_default() -> None:
    secrets = shape_of("core.v1.PodSpec").child("imagePullSecrets")
    assert secrets is not None
    assert secrets.defaults == {"name": ""}
