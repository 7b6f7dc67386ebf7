"""The file that says what images are: read anew when it changes, and refused with a remedy."""

from pathlib import Path

import pytest

from kactors.cluster.live.containers.directories import Mounts
from kactors.cluster.live.containers.images import Image, ImageTable, without_tag
from kactors.cluster.live.errors import ImagesMalformed
from kactors.node.runtime.cri import VolumeDir


def table(tmp_path: Path, text: str) -> ImageTable:
    """Return the images of a file with this text."""
    path = tmp_path / "images.yaml"
    path.write_text(text, encoding="utf-8")
    return ImageTable(path)


def test_an_image_is_found_with_its_tag_before_any_tag(tmp_path: Path) -> None:
    """A registry's port is no tag."""
    text = "images: {'r:5000/web': {command: [a], port: 80}, 'r:5000/web:2': {command: [b, 1]}}"
    found = table(tmp_path, text)
    assert found.find("r:5000/web:1") == Image(("a",), port=80)
    assert found.find("r:5000/web:2") == Image(("b", "1"))
    assert found.find("r:5000/other") is None
    assert without_tag("r:5000/web") == "r:5000/web"


def test_a_changed_file_counts_at_once(tmp_path: Path) -> None:
    """The next container has the new command."""
    found = table(tmp_path, "images: {web: {command: [a]}}")
    assert found.find("web") == Image(("a",))
    found.path.write_text("images: {web: {command: [another]}}")
    assert found.find("web") == Image(("another",))


@pytest.mark.parametrize(
    ("text", "complaint"),
    [
        ("", "a table 'images'"),
        ("images: [web]", "a table 'images'"),
        ("images: {web: python3}", "a table with at least 'command'"),
        ("images: {web: {cmd: [a]}}", "and not cmd"),
        ("images: {web: {command: python3 app.py}}", "list of words"),
        ("images: {web: {command: [[a]]}}", "list of words"),
        ("images: {web: {port: 70000}}", "from 1 to 65535"),
        ("images: {web: {port: '80'}}", "from 1 to 65535"),
        ("images: {web: {environment: [A]}}", "a table of variables"),
        ("images: {", "cannot read"),
        ("images:\n  web: {command: [a]}\n  web: {command: [b]}", "duplicate key 'web'"),
    ],
)
def test_a_malformed_file_is_refused(tmp_path: Path, text: str, complaint: str) -> None:
    """The message names the file and what it needs."""
    with pytest.raises(ImagesMalformed, match=complaint):
        table(tmp_path, text).read()


def test_paths_of_volumes_are_replaced_as_whole_words() -> None:
    """The longest first, and never in the middle of another path."""
    mounts = Mounts({"/etc/web": Path("/x/a"), "/etc": Path("/x/b")}, {})
    text = "--config=/etc/web/c.yaml,/etc /home/etc /etcetera '/etc/web'"
    assert mounts.translate(text) == "--config=/x/a/c.yaml,/x/b /home/etc /etcetera '/x/a'"
    probe = {"exec": {"command": ["cat", "/etc/web/up"]}, "periodSeconds": 1}
    seen = {"exec": {"command": ["cat", "/x/a/up"]}, "periodSeconds": 1}
    assert mounts.translate_command(probe) == seen


def test_a_mount_may_be_a_part_of_a_volume(tmp_path: Path) -> None:
    """The part may have variables in its name, and is there in the whole volume, too."""
    container = {
        "volumeMounts": [
            {"name": "v", "mountPath": "/part", "subPathExpr": "$(POD)/logs"},
            {"name": "v", "mountPath": "/whole"},
        ]
    }
    contents = {path: VolumeDir() for path in ("/part", "/whole")}
    kept = tmp_path / "kept"
    mounts = Mounts.of({"spec": {}}, container, contents, tmp_path, kept, {"POD": "web"})
    assert mounts.translate("/part") == f"{mounts.places['/whole']}/web/logs"
    assert (mounts.places["/whole"] / "web/logs").is_dir()


def test_pods_of_a_node_share_its_files(tmp_path: Path) -> None:
    """A volume of type hostPath is the same directory in each pod."""
    pod = {"spec": {"volumes": [{"name": "v", "hostPath": {"path": "/var/data"}}]}}
    container = {"volumeMounts": [{"name": "v", "mountPath": "/data"}]}
    first, second = (
        Mounts.of(pod, container, {"/data": VolumeDir()}, tmp_path / name, tmp_path / "kept")
        for name in ("a", "b")
    )
    assert first.places == second.places
