"""Generated configurations mean the same to our scheduler as to a real kube-scheduler 1.34."""

import json
import shutil
import subprocess

import attrs
import pytest

from kactors.scheduler.config import SchedulerConfig
from kactors.scheduler.core import SchedulerCore
from kactors.scheduler.errors import ConfigurationError
from kactors.scheduler.framework.expansion import missing_preparations
from kactors.scheduler.framework.framework import EXTENSION_POINTS
from kactors.wire.documents import read_documents
from tests.scheduler.configurations import Configurations
from tests.scheduler.test_config import VERSION
from tests.seeds import usually

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(
        not (shutil.which("kube-scheduler") and shutil.which("unshare")),
        reason="kube-scheduler or unshare is not installed",
    ),
]

#: What we have in every release, but 1.34 lacks.
NEWER = {
    ("preFilter", "NodeDeclaredFeatures"),
    ("filter", "NodeDeclaredFeatures"),
    ("preScore", "DynamicResources"),
    ("score", "DynamicResources"),
}
#: The attributes in which plugins keep their arguments.
ARGUMENTS = {
    "DefaultPreemption": "min_percentage min_absolute",
    "InterPodAffinity": "hard_weight ignore_existing",
    "NodeAffinity": "added added_preferences",
    "NodeResourcesBalancedAllocation": "resources",
    "NodeResourcesFit": "resources ignored ignored_groups",
    "PodTopologySpread": "system_defaults defaults",
    "VolumeBinding": "timeout_ns",
}


def kube_scheduler(*flags):
    command = ["unshare", "--net", "kube-scheduler", *flags]
    return subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)


def frameworks_of(config):
    config = attrs.evolve(SchedulerConfig.from_object(config), minor=34)
    return SchedulerCore(config, vector=False).frameworks.values()


def plugins_of(framework, profile):
    only_ours = {*NEWER, *missing_preparations(profile)}
    weights = [weight for _, weight in framework.plugins.score]
    return {
        point: [
            (name, weights[index] if point == "score" else 0)
            for index, name in enumerate(names)
            if (point, name) not in only_ours
        ]
        for point, names in framework.plugins.names.items()
    }


def arguments_of(framework):
    arguments = {
        (plugin.name, name): repr(getattr(plugin, name))
        for plugin in framework.plugins
        for name in ARGUMENTS.get(plugin.name, "").split()
    }
    if fit := framework.plugins.get("NodeResourcesFit"):
        arguments["scores"] = [fit.strategy(used, 10) for used in range(11)]
    return arguments


def ours(config):
    """Return the plugins and the arguments of each profile, or why upstream must refuse them."""
    try:
        frameworks = frameworks_of(config)
    except ConfigurationError as problem:
        return str(problem)
    profiles = SchedulerConfig.from_object(config).profiles
    return [*map(plugins_of, frameworks, profiles, strict=True)], [*map(arguments_of, frameworks)]


def theirs(config, folder):
    """Return the same as `ours`: plugins from the log, and arguments from the completed file."""
    (folder / "given").write_text(json.dumps(config))
    done = kube_scheduler(
        f"--config={folder / 'given'}",
        f"--write-config-to={folder / 'written'}",
        *("--master=http://127.0.0.1:1", "--secure-port=0", "--logging-format=json", "-v=2"),
    )
    if done.returncode:
        return done.stderr[-600:]
    lines = done.stderr.splitlines()
    tables = [json.loads(line)["Plugins"] for line in lines if "with those plugins" in line]
    plugins = [
        {
            point: [
                (plugin["Name"], plugin["Weight"])
                for plugin in table[point[0].upper() + point[1:]]["Enabled"] or ()
            ]
            for point in EXTENSION_POINTS
        }
        for table in tables
    ]
    (written,) = read_documents((folder / "written").read_bytes())
    return plugins, [*map(arguments_of, frameworks_of({**written.value, "extenders": []}))]


def default_plugins(folder):
    (plugins,), _ = theirs(VERSION, folder)
    return {point: [name for name, _ in pairs] for point, pairs in plugins.items()}


@pytest.fixture(scope="module")
def defaults(tmp_path_factory):
    if " v1.34." not in kube_scheduler("--version").stdout:
        pytest.skip("it needs kube-scheduler 1.34, and the right to create a network namespace")
    return default_plugins(tmp_path_factory.mktemp("defaults"))


@pytest.mark.parametrize("seed", range(usually(5, nightly=500)))
def test_a_configuration_is_invalid_for_both_or_gives_the_same_profiles(defaults, seed, tmp_path):
    config = Configurations(seed, defaults).configuration()

    expected, actual = theirs(config, tmp_path), ours(config)

    assert type(actual) is type(expected), (actual, expected)
    assert isinstance(expected, str) or actual == expected
