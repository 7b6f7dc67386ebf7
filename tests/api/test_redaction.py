"""The data of Secrets and the values of variables are replaced, and nothing else is."""

import json
from base64 import b64encode
from urllib.parse import quote

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kactors.api.go_text import json_text
from kactors.api.patch.three_way import with_last_applied
from kactors.api.redaction import Redactor, is_sensitive, redacted
from kactors.console.redaction.passwords import REDACTED

MARK = "hunter2xyz"


def pod(**container):
    """Return a pod with one container."""
    containers = [{"name": "db", "image": "postgres:16", **container}]
    return {"kind": "Pod", "metadata": {"name": "db"}, "spec": {"containers": containers}}


def secret(**fields):
    """Return a Secret."""
    return {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "login"}, **fields}


@pytest.mark.parametrize(
    "value",
    [
        secret(data={"password": MARK}),
        secret(stringData={"name": MARK}),
        secret(stringdata=[MARK]),
        {"kind": "List", "items": [secret(data={"password": MARK})]},
        {"kind": "ClusterSecret", "data": {"password": MARK}},
        {"kind": "Database", "spec": {"exporter": {"extraEnvVars": {"DSN": MARK}}}},
        pod(env=[{"name": "PASSWORD", "value": MARK}]),
        pod(env=[{"name": "PASSWORD", "values": MARK}]),
        pod(env={"PASSWORD": MARK}),
        pod(env=[f"PASSWORD={MARK}"]),
        pod(env=f"PASSWORD={MARK}"),
        [{"op": "add", "path": "/spec/containers/0/env/-", "value": {"name": "A", "value": MARK}}],
        [{"op": "test", "path": "/spec/containers/0/env/1/value", "value": MARK}],
    ],
    ids=str,
)
def test_a_sensitive_value_is_replaced_in_objects_and_in_text(value) -> None:
    assert MARK not in repr(redacted(value))
    assert REDACTED in repr(redacted(value))
    assert MARK not in Redactor(value).mask(f"refused: {MARK}")


@pytest.mark.parametrize(
    "patch", [{"data": {"a": MARK}}, [{"op": "add", "path": "/data/a", "value": MARK}]]
)
def test_a_patch_is_sensitive_if_its_target_is_a_secret(patch) -> None:
    assert redacted(patch) == patch
    assert MARK not in repr(redacted(patch, "Secret"))


@pytest.mark.parametrize(
    "value",
    [
        secret(type="Opaque", immutable=True),
        {"kind": "ConfigMap", "metadata": {"labels": {"env": "prod"}}, "data": {"env": "prod"}},
        pod(env=[{"name": "A", "valueFrom": {"secretKeyRef": {"name": "login", "key": "a"}}}]),
        pod(envFrom=[{"secretRef": {"name": "login"}}]),
    ],
    ids=str,
)
def test_names_and_references_stay(value) -> None:
    assert redacted(value) == value


def test_the_copy_that_kubectl_keeps_in_an_annotation_is_replaced() -> None:
    applied = with_last_applied(pod(env=[{"name": "PASSWORD", "value": MARK}]))

    assert repr(redacted(applied)).count(REDACTED) == repr(applied).count(MARK) == 2


def test_paths_of_differences_are_recognized() -> None:
    assert is_sensitive("spec.template.spec.containers[db].env[PASSWORD].value")
    assert not is_sensitive("spec.template.spec.containers[db].env[PASSWORD].name")


@given(st.text(st.characters(codec="utf-8"), max_size=10))
def test_a_value_is_masked_however_a_program_prints_it(ending: str) -> None:
    password = MARK + ending
    encoded = b64encode(password.encode()).decode()
    for obj in (secret(data={"key": encoded}), pod(env=[{"name": "A", "value": password}])):
        mask = Redactor(obj).mask
        for printed in (password, encoded, repr(password), json.dumps(password), quote(password)):
            assert MARK not in mask(printed)
            assert encoded not in mask(printed)
        assert mask(repr(password.encode()))[2:-1].startswith("<redacted ")


def test_a_password_in_a_url_and_a_line_of_a_key_are_masked_alone() -> None:
    data = {"url": f"postgres://shop:{MARK}@db", "tls.key": "-----\nMIIEvQIBADANBg+/\n-----"}

    masked = Redactor(secret(stringData=data)).mask(f"postgres: {MARK}, MIIEvQIBADANBg+/")

    assert masked == "postgres: <redacted url>, <redacted tls.key>"


@pytest.mark.parametrize("user", ["a", "ab", "abc"])
def test_a_password_is_masked_in_the_header_of_basic_authentication(user: str) -> None:
    header = b64encode(f"{user}:{MARK}".encode()).decode()

    assert "<redacted key>" in Redactor(secret(stringData={"key": MARK})).mask(header)


def test_a_password_is_masked_as_go_escapes_it_and_if_it_is_a_word_in_a_url() -> None:
    mask = Redactor(secret(stringData={"a": "a b c d &", "b": "db://app:swordfish@db"})).mask

    assert mask(r"a b c d \u0026, swordfish") == "<redacted a>, <redacted b>"


def test_a_value_is_not_masked_inside_of_a_name_or_a_number() -> None:
    values = {"APP": "shop-api", "HOST": "0.0.0.0", "LIMIT": "100000", "KEYSPACE": "cluster"}
    variables = [{"name": name, "value": value} for name, value in values.items()]
    mask = Redactor(pod(name="shop-api-server", env=variables)).mask
    text = "the cluster has deployments/shop-api-server, 10.0.0.0/8 and 1000000 calls"

    assert mask(text) == text
    assert mask("at 0.0.0.0:80") == "at <redacted HOST>:80"


def test_ordinary_words_short_values_and_names_stay_readable() -> None:
    values = {"MODE": "cluster", "PORT": "8080", "HOST": "postgres", "PASSWORD": "password"}
    variables = [{"name": name, "value": value} for name, value in values.items()]
    mask = Redactor(pod(env=variables), secret(stringData={"user": "postgres"})).mask
    text = "the cluster refused postgres:8080"

    assert mask(text) == text
    assert mask(mask("wrong password")) == "wrong <redacted PASSWORD>"
    assert mask('{"Name":"PORT","Value":"8080"}') == '{"Name":"PORT","Value":"<redacted>"}'


def test_the_end_of_a_value_that_yaml_has_taken_for_a_key_is_a_value():
    split = pod(env=[{"name": "PASSWORD", "value": "Zq7", MARK: None}])

    assert MARK not in json.dumps(redacted(split))
    assert MARK not in Redactor(split).mask(f"unknown field spec.containers[0].env[0].{MARK}")


def test_a_pod_with_a_known_spec_adds_its_name_and_one_with_another_spec_its_values():
    first = pod(env=[{"name": "PASSWORD", "value": "db-twin"}])
    twin = {**first, "metadata": {"name": "db-twin"}}
    other = pod(env=[{"name": "PASSWORD", "value": MARK}])

    redactor = Redactor()
    redactor.add([first, twin, other], is_input=False)

    assert redactor.mask(f"db-twin {MARK}") == "db-twin <redacted PASSWORD>"


@pytest.mark.parametrize("password", ['ab"cd-e', "ab\\cd-e", "é&b'c\"d", "ab\ncd-e"])
def test_a_value_is_masked_at_any_depth_of_quoting(password):
    mask = Redactor(secret(stringData={"key": password})).mask
    text = password
    for quoted in (json.dumps, json_text, repr, json.dumps, json.dumps):
        text = quoted(text)
        assert mask(text).strip("\\\"'") == "<redacted key>"


def test_the_backslashes_of_a_value_count_for_its_length():
    assert Redactor(secret(stringData={"key": r"ab\c-d"})).mask(r"ab\c-d") == "<redacted key>"


@pytest.mark.parametrize("quoted", [str, repr, json.dumps])
@pytest.mark.parametrize("dump", [json.dumps({"pin": 'a": 1'}), "map[stringData:map[pin:1]]"])
def test_the_error_about_a_patch_keeps_its_reason_and_loses_the_object(dump, quoted):
    error, shown = (f'patch: Invalid value: {json.dumps(v)}: "a": why' for v in (dump, REDACTED))

    assert Redactor().mask(quoted(error)) == quoted(shown)
    assert "pin" not in Redactor().mask(error[: error.index("1")])
