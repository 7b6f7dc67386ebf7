"""The framework and the harnesses work where the Kubernetes model cannot be imported."""

import configparser

import pytest

from tools import without_kubernetes
from tools.without_kubernetes import KUBERNETES_PACKAGES, ROOT


def test_the_packages_are_those_of_the_import_contract():
    settings = configparser.ConfigParser()
    settings.read(ROOT / "setup.cfg")

    forbidden = settings["importlinter:contract:harnesses"]["forbidden_modules"].split()
    assert forbidden == [f"kactors.{name}" for name in KUBERNETES_PACKAGES]


@pytest.mark.slow
def test_the_model_cannot_be_imported_in_the_copy(tmp_path, capfd):
    without_kubernetes.copy_without_kubernetes(tmp_path)

    assert without_kubernetes.run_python(tmp_path, ["-c", "import kactors.api.meta"]) == 1
    assert "kactors.api belongs to the Kubernetes model" in capfd.readouterr().err


@pytest.mark.nightly
def test_all_their_tests_are_collected_and_a_sample_passes():
    """``tox -e framework`` runs all of them, which takes minutes."""
    assert without_kubernetes.main(["-k", "test_survive.py or test_supervision.py"]) == 0
