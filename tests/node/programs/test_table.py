"""Users observe the same in virtual time as in `tests.cluster.live.cri.test_compared`."""

import os
from pathlib import Path

import pytest

from kactors.actors.requester import HostRequester
from kactors.cluster import SimulatedCluster
from kactors.cluster.topology import Topology
from kactors.images import load_images
from kactors.programs.native import NativeUnavailable
from tests.node.programs.conftest import needs_all_users
from tests.node.programs.table import EXPECTED, observe
from tests.node.programs.user import PLAIN, write_images
from tests.programs.native.accounts import ACCOUNTS, NOBODY, run_as

OF_USERS = ("users", "security-context", "nested-volumes")


def in_virtual_time(images, rows):
    with SimulatedCluster(Topology.of(1, 1), seed=1, images=images) as cluster:
        cluster.wait_until_ready()
        requester = HostRequester(cluster.world.hosts["admin"].system, "user")
        return cluster.call(lambda client: observe(client, requester, rows))


@pytest.fixture(scope="module")
def observed(images):
    return in_virtual_time(images, EXPECTED)


@pytest.mark.slow
@pytest.mark.parametrize("row", EXPECTED)
def test_virtual_time_gives_the_expected_observations(row, observed):
    if row in OF_USERS:
        needs_all_users()
    assert observed[row] == EXPECTED[row]


@pytest.mark.slow
@pytest.mark.usefixtures("observed")
@pytest.mark.parametrize("account", ["ordinary user", "ordinary user with subuid"])
def test_an_ordinary_user_unpacks_images_and_runs_them(account, tmp_path):
    """Without a range of further users, all files are those of the container's user."""
    has_range = ACCOUNTS[account].subordinate_users
    rows = ["variables", "volumes", "exit-codes", "memory-limit", *(OF_USERS if has_range else ())]

    def run(folder):
        os.environ["XDG_CACHE_HOME"] = str(folder)
        images = load_images(folder / "images.tar")
        return Path(images.find(PLAIN).root, "srv").stat().st_uid, in_virtual_time(images, rows)

    write_images(tmp_path / "images.tar")
    owner, observed = run_as(ACCOUNTS[account], run, tmp_path / "images.tar")

    assert owner == (3_000_100 if has_range else NOBODY)
    assert observed == {row: EXPECTED[row] for row in rows}


def test_a_machine_without_namespaces_refuses_images_at_once(images):
    def run(_folder):
        with pytest.raises(NativeUnavailable) as caught:
            in_virtual_time(images, ())
        return str(caught.value)

    assert "real images need user namespaces" in run_as(ACCOUNTS["this user with Landlock"], run)
