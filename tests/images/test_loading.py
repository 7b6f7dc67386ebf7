"""Archives, folders and files of commands become images."""

import gzip
import json
import lzma
import os
import random  # noqa: TID251 - seeded
import subprocess
import sys
from compression import zstd
from pathlib import Path

import pytest

from kactors.images import Image, ImageError, Images, load_images, write_archive
from tests.images.archives import (
    FOLDER,
    HARD_LINK,
    LINK,
    Layout,
    digest,
    member,
    packed,
    saved,
    spread,
    tar,
)

LAYER = tar(member("etc", kind=FOLDER), member("etc/motd", b"hello"))


def files_of(image):
    root = Path(image.root)
    return {
        str(path.relative_to(root)): str(path.readlink())
        if path.is_symlink()
        else path.read_bytes()
        for path in root.rglob("*")
        if path.is_symlink() or path.is_file()
    }


def unpacked(tmp_path, *layers):
    return load_images(packed(tmp_path / "app.tar", saved(layers))).find("app:1")


def test_a_written_archive_is_read_back(tmp_path):
    root = spread(tmp_path / "root", {"bin/app": b"code"})
    settings = {
        "entrypoint": ("app",), "command": ("-v",), "directory": "/srv", "user": "7:8",
        "stop_signal": "SIGQUIT", "volumes": ("/data",), "environment": {"PATH": "/bin", "A": "b="},
    }  # fmt: skip
    both = [Image(names=["shop:1.4"], root=root, **settings), Image(names=["b"], root=root)]
    write_archive(tmp_path / "images.tar", both)
    for _ in ("unpacked", "from the cache"):
        images = load_images([tmp_path / "images.tar"])
        shop = images.find("docker.io/library/shop:1.4")
        assert {name: getattr(shop, name) for name in settings} == settings
        assert files_of(shop) == {"bin/app": b"code"}
        assert images.find("b:latest").root == shop.root
        assert images.find("shop:1.5") is images.find("b:1") is None


@pytest.mark.parametrize("compress", [bytes, gzip.compress, zstd.compress, lzma.compress])
@pytest.mark.parametrize("as_folder", [False, True])
def test_the_oci_layout_is_read_with_any_compression(tmp_path, compress, as_folder):
    layout = Layout()
    images = {"7": layout.image([LAYER], compress), "quay.io/a/b:2": layout.image([], Cmd=["b"])}
    files = layout.index(**images)
    path = tmp_path / "redis"
    loaded = load_images(spread(path, files) if as_folder else packed(path, files, compress))
    assert files_of(loaded.find("redis:7")) == {"etc/motd": b"hello"}
    assert loaded.find("quay.io/a/b:2").command == ("b",)
    assert loaded.find(f"redis@{images['7']['digest']}") is loaded.find("redis:7")


def test_an_index_of_platforms_gives_the_image_for_this_machine(tmp_path):
    layout = Layout()
    others = [layout.image([], architecture=name, Cmd=[name]) for name in ("arm64", "unknown")]
    index = layout.blob({"manifests": [*others, layout.image([LAYER], Cmd=["amd64"])]})
    images = load_images(packed(tmp_path / "a.tar", layout.index(**{"web:1": index})))
    assert images.find(f"web@{index['digest']}").command == ("amd64",)
    foreign = layout.index(**{"web:1": layout.blob({"manifests": others})})
    with pytest.raises(ImageError, match=r"is for linux/arm64.*--platform linux/amd64"):
        load_images(packed(tmp_path / "b.tar", foreign))


def test_docker_25_has_names_in_its_manifest_and_digests_in_its_index(tmp_path):
    layout = Layout()
    image = layout.image([LAYER], bytes)
    manifest = json.loads(layout.files[f"blobs/sha256/{image['digest'][7:]}"])
    blobs = [
        f"blobs/sha256/{blob['digest'][7:]}" for blob in (manifest["config"], *manifest["layers"])
    ]
    entry = {"Config": blobs[0], "RepoTags": ["redis:7", "redis:7.2"], "Layers": blobs[1:]}
    files = {**layout.index(**{"7": image}), "manifest.json": json.dumps([entry]).encode()}
    images = load_images(packed(tmp_path / "a.tar", files))
    assert len(images) == 1
    assert images.find("redis:7.2") is images.find(f"redis@{image['digest']}") is not None


def test_a_folder_of_skopeo_has_one_manifest_and_its_blobs_beside_it(tmp_path):
    layout = Layout()
    image = layout.image([LAYER])
    files = {Path(name).name: data for name, data in layout.files.items() if "blobs" in name}
    files["manifest.json"] = files.pop(image["digest"][7:])
    images = load_images(spread(tmp_path / "web", files))
    assert files_of(images.find("web:1")) == {"etc/motd": b"hello"}


def test_a_layer_that_occurs_twice_is_a_link_in_the_archive(tmp_path):
    files = saved([LAYER, LAYER])
    del files["1/layer.tar"]
    members = [member(f"./{name}", data) for name, data in files.items()]
    (tmp_path / "a.tar").write_bytes(tar(*members, member("1/layer.tar", "../0/layer.tar", LINK)))
    assert files_of(load_images(tmp_path / "a.tar").find("app:1")) == {"etc/motd": b"hello"}


@pytest.mark.parametrize(
    ("name", "reference", "matches"),
    [
        ("redis:7", "docker.io/library/redis:7", True),
        ("docker.io/library/redis:7", "docker.io/redis:7", True),
        ("redis:7", "index.docker.io/library/redis:7", True),
        ("redis:latest", "redis", True),
        ("redis", "redis:6", True),
        ("redis:7", f"redis:7@{digest(b'')}", True),
        ("redis:7", f"redis@{digest(b'')}", False),
        ("redis:7", "redis", False),
        ("redis:7", "quay.io/redis:7", False),
        ("localhost:5000/web", "localhost:5000/web:2", True),
    ],
)
def test_names_are_normalised_as_docker_does(name, reference, matches):
    assert (Images([Image(names=[name], root="")]).find(reference) is not None) == matches


def test_upper_layers_delete_and_replace(tmp_path):
    lower = tar(
        member("gone", b"1"), member("opaque/old", b"2"), member("opaque/sub/old", b"3"),
        member("tree/leaf", b"4"), member("file", b"5"), member("folder/leaf", b"6"),
        member("usr/bin", kind=FOLDER), member("bin", "/usr/bin", LINK),
    )  # fmt: skip
    upper = tar(
        member(".wh.gone"), member("opaque/sub/new", b"7"), member("opaque/.wh..wh..opq"),
        member(".wh.tree"), member("file", kind=FOLDER), member("file/leaf", b"8"),
        member("folder", b"9"), member("bin/sh", b"10"), member("sh", "bin/sh", HARD_LINK),
    )  # fmt: skip
    image = unpacked(tmp_path, lower, b"", upper)
    assert files_of(image) == {
        "opaque/sub/new": b"7", "file/leaf": b"8", "folder": b"9", "bin": "/usr/bin",
        "usr/bin/sh": b"10", "sh": b"10",
    }  # fmt: skip
    assert Path(image.root, "sh").samefile(Path(image.root, "usr/bin/sh"))


def test_modes_owners_and_times_are_kept(tmp_path):
    fields = {"uid": 999, "gid": 998, "mtime": 1234}
    layer = tar(
        member("data", kind=FOLDER, mode=0o555, **fields), member("data/su", mode=0o4755, **fields)
    )
    root = Path(unpacked(tmp_path, layer).root)
    for name, mode in (("data", 0o555), ("data/su", 0o4755)):
        about = (root / name).stat()
        assert (about.st_mode & 0o7777, about.st_mtime) == (mode, 1234)
        assert os.geteuid() or (about.st_uid, about.st_gid) == (999, 998)


def test_no_member_leaves_the_root(tmp_path):
    decoy = spread(tmp_path / "decoy", {"file": b"mine"})
    up = "../" * 20
    before = (decoy / "file").stat()
    layers = [
        [member(f"{up}{decoy}/file", b"x"), member(f"{decoy}/other", b"x")],
        [member("a", str(decoy), LINK), member("a/file", b"x")],
        [member("a", f"{up}{decoy}", LINK), member("a/.wh.file"), member("a/.wh..wh..opq")],
        [member("a", f"{decoy}/file", LINK), member("a", b"x", mode=0o777)],
        [member("a", f"{decoy}/file", LINK), member("b", "a", HARD_LINK, mode=0o777)],
        [member("a/b", b"x"), member("a", str(decoy), LINK), member("a/file", b"x")],
        [member(".wh..."), member(".wh.."), member(".wh.")],
    ]
    for members in layers:
        assert Path(unpacked(tmp_path, tar(*members)).root).is_dir()
    with pytest.raises(ImageError, match="No such file"):
        unpacked(tmp_path, tar(member("b", f"{up}{decoy}/file", HARD_LINK)))
    assert [path.name for path in decoy.iterdir()] == ["file"]
    assert (decoy / "file").stat() == before


def test_a_folder_is_an_image_with_its_name_or_a_given_one(tmp_path):
    root = spread(tmp_path / "Shop", {"bin/app": b"code"})
    assert load_images(root).find("shop:2") == Image(names=["shop"], root=root, size=4)
    assert load_images(f"example.org/a:1={root}").find("example.org/a:1").root == str(root)


def test_a_file_of_commands_gives_images_without_a_root(tmp_path):
    (tmp_path / "a.yaml").write_text("images: {web: {command: [python3], args: [a.py], port: 80}}")
    assert load_images(tmp_path / "a.yaml").find("web:1") == Image(
        names=["web"], root="", entrypoint=["python3"], command=["a.py"], port=80
    )


@pytest.mark.parametrize(
    ("content", "complaint"),
    [
        (b"", "not a complete tar archive.*docker save"),
        (b"FROM debian\n" * 100, "not a complete tar archive"),
        (gzip.compress(LAYER, mtime=0)[:-20], "compressed data is damaged"),
        (LAYER, "neither manifest.json nor index.json"),
        ({"manifest.json": b"[]"}, "has no images"),
        ({"manifest.json": b"["}, "manifest.json is not JSON"),
        ({"manifest.json": b'[{"Config": "../x"}]'}, "'../x' is missing"),
        ({**saved([LAYER]), "0/layer.tar": tar(member("other"))}, "does not have that digest"),
        (saved([LAYER], architecture="arm64"), "app:1 is for linux/arm64"),
        (saved([LAYER], Env="A=b"), "Env has the wrong type"),
        (saved([tar(member("a", "a", LINK), member("a/b"))]), "levels of symbolic links"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_damaged_and_foreign_files_are_refused(tmp_path, cache, content, complaint):
    path = tmp_path / "images.tar"
    path.write_bytes(content) if isinstance(content, bytes) else packed(path, content)
    with pytest.raises(ImageError, match=complaint) as caught:
        load_images(path)
    assert str(path) in str(caught.value)
    assert [path for path in cache.glob("*/images/*") if path.is_dir()] == []


@pytest.mark.slow
def test_mutated_archives_end_in_images_or_in_an_error(tmp_path):
    chance = random.Random(1)
    words = [b"null", b"[]", b"{}", b"7", b'"', b"../", b"\0", b"\xff", b".wh."]

    def mutated(data):
        at = chance.randrange(len(data.rstrip(b"\0")))
        return data[:at] + chance.choice(words) + data[at + chance.randrange(5) :]

    outcomes = set()
    for turn in range(300):
        layer = tar(member("a/b", b"x", mtime=turn), member("c", "a", LINK), member("c/.wh.b"))
        layout = Layout()
        layers = [mutated(layer) if turn % 3 == 0 else layer]
        files = saved(layers) if turn % 2 else layout.index(a=layout.image(layers, Cmd=["a"]))
        if turn % 3 == 1:
            name = chance.choice(sorted(files))
            files[name] = mutated(files[name])
        try:
            load_images(packed(tmp_path / "a.tar", files, mutated if turn % 3 == 2 else bytes))
            outcomes.add("read")
        except ImageError:
            outcomes.add("refused")
    assert outcomes == {"read", "refused"}


@pytest.mark.slow
def test_processes_that_load_at_once_unpack_once(tmp_path):
    layer = tar(*(member(f"file-{number}", b"x") for number in range(300)))
    path = packed(tmp_path / "a.tar", saved([layer]))
    code = "import sys, kactors.images as i; i.load_images(sys.argv[1], print)"
    command = [sys.executable, "-c", code, path]
    workers = [subprocess.Popen(command, stdout=subprocess.PIPE, text=True) for _ in range(3)]
    said = "".join(worker.communicate()[0] for worker in workers)
    assert [worker.returncode for worker in workers] == [0, 0, 0]
    assert said == "Unpacking docker.io/library/app:1 (0 MB)\n"


def test_booleans_and_null_in_a_file_of_commands_are_not_spelled_as_in_python(tmp_path):
    file = tmp_path / "a.yaml"
    file.write_text("images: {web: {command: [true], args: [0], environment: {A: false, B: }}}")
    image = load_images(file).find("web")
    assert (image.entrypoint, image.command) == (("true",), ("0",))
    assert image.environment == {"A": "false", "B": ""}


def test_a_second_document_of_commands_is_refused(tmp_path):
    (tmp_path / "a.yaml").write_text("images: {}\n---\nimages: {web: {command: [a]}}")
    with pytest.raises(ImageError, match="a single YAML document"):
        load_images(tmp_path / "a.yaml")


def test_a_folder_of_archives_is_not_taken_for_a_root_file_system(tmp_path):
    folder = spread(tmp_path / "images", {"app.tar": LAYER, "db.tar.gz": b"", "README": b""})
    with pytest.raises(ImageError, match=r"give each of them.*app\.tar"):
        load_images(folder)
