"""``kactors etcd`` and ``kactors certs``: usage is checked before anything is done."""

import shutil
from pathlib import Path

import pytest
from click.testing import CliRunner, Result

from kactors.cli.main import main

CLUSTER = "m1=127.0.0.1:2380,m2=127.0.0.1:2381"


def run(*arguments: str) -> Result:
    """Run a command; a traceback fails the test."""
    result = CliRunner().invoke(main, list(arguments))
    assert result.exception is None or isinstance(result.exception, SystemExit)
    return result


def test_commands_are_listed_without_being_loaded() -> None:
    """The help names every command."""
    assert all(name in run("--help").output for name in ("certs", "check", "etcd", "etcdctl"))
    assert run("nonsense").exit_code == 2


def test_certificates_are_issued_once_and_again(tmp_path: Path) -> None:
    """The authority is made the first time and used the second."""
    first = run("certs", str(tmp_path), "m1", "client-0")
    assert first.exit_code == 0
    assert "(new certificate authority)" in first.output
    assert "(new certificate authority)" not in run("certs", str(tmp_path), "m2").output
    of_hosts = {f"{name}.{kind}" for name in ("m1", "m2", "client-0") for kind in ("crt", "key")}
    assert {path.name for path in tmp_path.iterdir()} == {"authority", "ca.crt", *of_hosts}


def test_a_key_beside_the_certificates_issues_further_ones_and_is_moved(tmp_path: Path) -> None:
    run("certs", str(tmp_path), "m1")
    certificate, key = (tmp_path / "ca.crt").read_bytes(), tmp_path / "authority/ca.key"
    secret = key.rename(tmp_path / "ca.key").read_bytes()
    shutil.rmtree(key.parent)

    result = run("certs", str(tmp_path), "m2")

    assert (result.exit_code, f"{key} (moved here" in result.output) == (0, True)
    assert ((tmp_path / "ca.crt").read_bytes(), key.read_bytes()) == (certificate, secret)
    assert not (tmp_path / "ca.key").exists()


def test_certificates_that_cannot_be_written_are_an_error(tmp_path: Path) -> None:
    (tmp_path / "file").touch()

    result = run("certs", str(tmp_path / "file/certificates"), "m1")

    assert (result.exit_code, "cannot write" in result.output) == (2, True)


def test_new_certificates_are_ignored_by_git(tmp_path: Path) -> None:
    run("certs", str(tmp_path / "new"), "m1")

    assert "*" in (tmp_path / "new/.gitignore").read_text().splitlines()


def test_a_second_copy_of_the_authority_s_key_is_refused(tmp_path: Path) -> None:
    run("certs", str(tmp_path), "m1")
    shutil.copy(tmp_path / "authority/ca.key", tmp_path)

    result = run("certs", str(tmp_path), "m2")

    assert result.exit_code != 0
    assert "ca.key would get into a Secret" in result.output


@pytest.mark.parametrize(
    ("arguments", "says"),
    [
        (["--name", "m3", "--initial-cluster", CLUSTER, "--insecure"], "not among the initial"),
        (["--name", "m1", "--initial-cluster", CLUSTER], "--certs"),
        (["--name", "m1", "--initial-cluster", "m1", "--insecure"], "NAME=ADDRESS:PORT"),
        (["--name", "m1", "--initial-cluster", "m1=x:1,m1=y:2", "--insecure"], "twice"),
        (["--name", "m1", "--initial-cluster", "m1=nowhere", "--insecure"], "host:port"),
    ],
)
def test_wrong_usage_exits_2(tmp_path: Path, arguments: list[str], says: str) -> None:
    """Invalid options are refused with a remedy, and no directory is touched."""
    data = tmp_path / "data"
    result = run("etcd", "--data-dir", str(data), *arguments)
    assert result.exit_code == 2
    assert says in result.output
    assert not data.exists()


def test_a_certificate_of_another_is_refused(tmp_path: Path) -> None:
    """A member without a certificate of its own name does not start."""
    run("certs", str(tmp_path / "certs"), "other")
    arguments = ["--name", "m1", "--initial-cluster", CLUSTER, "--certs", str(tmp_path / "certs")]
    result = run("etcd", "--data-dir", str(tmp_path / "data"), *arguments)
    assert result.exit_code == 1
    assert "m1.crt" in result.output
