"""Variables in files of volumes, by the rows of upstream's tests.

Source: kubernetes pkg/kubelet/util/env/env_util_test.go, pkg/kubelet/kubelet_pods_test.go
(TestMakeEnvironmentVariablesWithFileKeyRef).
"""

import pytest

from kactors.api.objects import Object
from kactors.node.errors import ConfigMissing
from kactors.node.pods.env_file import MalformedLine, variable_in
from kactors.node.pods.environment import environment_of
from tests.node.cluster import NodeCluster
from tests.node.objects import container, pod

QUICK = {"pull-seconds": "1", "up-seconds": "0.1", "stop-seconds": "0.1"}


@pytest.mark.parametrize(
    ("text", "key", "value"),
    [
        ("  KEY1='a'\n\tKEY2='b'\n", "KEY2", "b"),
        ("# x\n\nKEY1='a'\n # y\nKEY2='b'\n", "KEY2", "b"),
        ("KEY1='a'\n", "KEY3", ""), ("KEY1='a#b'\n", "KEY1", "a#b"),
        ("KEY1=' a b '", "KEY1", " a b "),
        ("KEY1='a'\nKEY2=''\n", "KEY2", ""), ("KEY1='a=b=c'\n", "KEY1", "a=b=c"),
        ("KEY1='a' # x\nKEY2='b'", "KEY2", "b"), ("KEY1='$A-${B}\\n'", "KEY1", "$A-${B}\\n"),
        ("KEY1='中文 \"x\" 🌍'", "KEY1", '中文 "x" 🌍'), ("KEY1= 'a'\nKEY2='b'", "KEY1", ""),
        ("KEY1='one\n  two\n\nthree'\nKEY2='b'", "KEY1", "one\n  two\n\nthree"),
        ("KEY1='one\ntwo'\nKEY2='b'", "KEY2", "b"),
    ],
)  # fmt: skip
def test_a_variable_is_read_as_it_is_written(text: str, key: str, value: str) -> None:
    assert variable_in(text, key) == value


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("KEY1 = 'a'", "line 1: whitespace before '=' is not allowed"),
        ("='a'", "line 1: empty variable name"), ("KEY1='a'\nKEY", "line 2: missing '='"),
        ("KEY1=a", "line 1: value must be enclosed in single quotes"),
        ('KEY1="a"', "line 1: value must be enclosed in single quotes"),
        ("KEY1='a''b'", "line 1: unexpected content after closing quote"),
        ("KEY1='a\nKEY3='b'", "line 2: unexpected content after closing quote"),
        ("KEY1='a", "line 1: unclosed single quote"),
    ],
)  # fmt: skip
def test_other_lines_are_refused(text: str, problem: str) -> None:
    with pytest.raises(MalformedLine, match=problem):
        variable_in(text, "KEY2")


def from_file(key: str, path: str = "config.env", **more: object) -> Object:
    """Return a variable that is read from a file."""
    selector = {"volumeName": "config", "path": path, "key": key, **more}
    return {"name": key, "valueFrom": {"fileKeyRef": selector}}


def test_a_missing_variable_stops_a_container_unless_it_is_optional() -> None:
    files = {"config.env": b"A='one'\n", "bad.env": b"A = 'one'\n"}

    def made(*variables: Object) -> dict[str, str]:
        one = container(env=list(variables))
        return environment_of(
            pod(containers=[one]), one, lambda _: None, read_file=lambda _, path: files[path]
        )

    assert made({"name": "B", "value": "x"}, from_file("A")) == {"A": "one", "B": "x"}
    assert made(from_file("C", optional=True)) == {}
    with pytest.raises(ConfigMissing, match='key "C" not found in file'):
        made(from_file("C"))
    with pytest.raises(ConfigMissing, match="couldn't parse env file"):
        made(from_file("A", "bad.env"))


def test_an_init_container_gives_variables_to_the_others() -> None:
    mounts = [{"name": "config", "mountPath": "/config"}]
    hook = {"exec": {"command": ["sh", "-c", "echo \"A='one'\" > /config/config.env"]}}
    first = container("side", restartPolicy="Always", volumeMounts=mounts,
                      lifecycle={"postStart": hook})  # fmt: skip
    with NodeCluster() as cluster:
        cluster.run_pod(
            behaviour=QUICK,
            volumes=[{"name": "config", "emptyDir": {}}],
            initContainers=[first],
            containers=[container(env=[from_file("A")])],
        )
        cluster.until_ready("web")
        main = next(container for container in cluster.containers() if container.name == "main")
        assert cluster.life().runtime.environment(main.id)["A"] == "one"
