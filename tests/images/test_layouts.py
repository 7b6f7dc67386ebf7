"""Indexes may list several platforms and variants, and things that are no images."""

import base64
import json
import struct
from pathlib import Path

import pytest

from kactors.images import ImageError, load_images, write_archive
from kactors.system import platforms
from tests.images.archives import Layout, member, packed, saved, spread, tar

LAYER = tar(member("app"))
MANIFEST = "application/vnd.oci.image.manifest.v1+json"


def file_of(descriptor):
    return f"blobs/sha256/{descriptor['digest'][7:]}"


def docker_manifest(layout, descriptor):
    manifest = json.loads(layout.files[file_of(descriptor)])
    layers = list(map(file_of, manifest["layers"]))
    entry = {"Config": file_of(manifest["config"]), "RepoTags": ["app:1"], "Layers": layers}
    return {"manifest.json": json.dumps([entry]).encode()}


def artifacts(layout):
    def manifest(config_type, layer_type):
        config = layout.blob(b"{}", mediaType=config_type)
        layers = [layout.blob(b"signed", mediaType=layer_type)]
        return layout.blob({"config": config, "layers": layers}, mediaType=MANIFEST)

    bundle = manifest("application/vnd.oci.empty.v1+json", "application/vnd.dev.sigstore.bundle")
    return [
        bundle,
        manifest("application/vnd.oci.image.config.v1+json", "application/vnd.in-toto+json"),
        manifest("application/vnd.cncf.helm.config.v1+json", "application/tar+gzip"),
        layout.blob({"manifests": [bundle]}),
        layout.blob(b"<a/>", mediaType="application/xml"),
        {"digest": f"sha256:{'0' * 64}", "mediaType": MANIFEST},
    ]


def test_an_arm_machine_takes_images_for_arm64(tmp_path, monkeypatch):
    monkeypatch.setattr(platforms, "architecture", lambda: "arm64")
    layout = Layout()
    amd, arm = (layout.image([], architecture=name, Cmd=[name]) for name in ("amd64", "aarch64"))
    arm["platform"]["variant"] = "v8"
    both = layout.index(**{"app:1": layout.blob({"manifests": [amd, arm]})})
    assert load_images(packed(tmp_path / "a.tar", both)).find("app:1").command == ("aarch64",)
    with pytest.raises(ImageError, match=r"is for linux/amd64.*--platform linux/arm64"):
        load_images(packed(tmp_path / "b.tar", layout.index(**{"app:1": amd})))


def test_an_archive_saved_on_arm_gives_its_image_for_amd64(tmp_path):
    layout = Layout()
    arm, amd = (layout.image([tar(member(name))], architecture=name) for name in ("arm64", "amd64"))
    index = layout.blob({"manifests": [arm, amd]})
    files = layout.index(**{"app:1": index}) | docker_manifest(layout, arm)
    images = load_images(packed(tmp_path / "a.tar", files))
    assert Path(images.find("app:1").root, "amd64").exists()
    assert images.find(f"app@{index['digest']}") is images.find("app:1")
    del files[file_of(json.loads(files[file_of(amd)])["layers"][0])]
    with pytest.raises(ImageError, match="--platform linux/amd64"):
        load_images(packed(tmp_path / "b.tar", files))


@pytest.mark.parametrize("of_docker", [False, True])
@pytest.mark.parametrize("nested", [False, True])
def test_signatures_and_unknown_media_types_are_skipped(tmp_path, of_docker, nested):
    layout = Layout()
    image, others = layout.image([LAYER]), artifacts(layout)
    top = layout.blob({"manifests": [*others, image]}) if nested else image
    named = {**top, "annotations": {"io.containerd.image.name": "app:1"}}
    files = layout.files | {"index.json": json.dumps({"manifests": [*others, named]}).encode()}
    files |= docker_manifest(layout, image) if of_docker else {}
    images = load_images(packed(tmp_path / "a.tar", files))
    assert list(images) == [images.find(f"app@{top['digest']}")] == [images.find("app:1")]


@pytest.mark.parametrize("nested", [False, True])
def test_the_basic_variant_is_chosen_also_among_entries_without_a_platform(tmp_path, nested):
    layout = Layout()
    arm = layout.image([], architecture="arm64")
    del arm["platform"]
    fast, basic = layout.image([], Cmd=["v3"]), layout.image([], architecture="x86_64", Cmd=["v1"])
    fast["platform"]["variant"] = "v3"
    entries = [arm, fast, basic, fast]
    entries = [layout.blob({"manifests": entries})] if nested else entries
    named = [{**entry, "annotations": {"io.containerd.image.name": "app:1"}} for entry in entries]
    files = layout.files | {"index.json": json.dumps({"manifests": named}).encode()}
    assert load_images(packed(tmp_path / "a.tar", files)).find("app:1").command == ("v1",)


def test_a_blob_may_be_in_its_descriptor_and_a_folder_may_have_any_name(tmp_path):
    layout = Layout()
    image = layout.image([LAYER], Env=["A=1", "UNSET"])
    image["data"] = base64.b64encode(layout.files.pop(file_of(image))).decode()
    folder = spread(tmp_path / "_my image", layout.index(latest=image))
    assert load_images(f"app:1={folder}").find("app:1").environment == {"A": "1"}


def test_layers_may_have_impossible_times_needless_whiteouts_and_capabilities(tmp_path):
    attribute = struct.pack("<5I", 0x2000001, 1 << 10 | 1 << 7, 0, 1, 0)
    headers = {"SCHILY.xattr.security.capability": attribute.decode(errors="surrogateescape")}
    lower = tar(
        member("folder/file"), member("late", mtime=10**20),
        member("server", pax_headers=headers), member("replaced", pax_headers=headers),
    )  # fmt: skip
    upper = tar(member("folder"), member("folder/.wh.file"), member("replaced"))
    image = load_images(packed(tmp_path / "a.tar", saved([lower, upper]))).find("app:1")
    assert Path(image.root, "folder").is_file()
    assert Path(image.root, "late").stat().st_mtime == 0
    assert image.file_capabilities == {"/server": 1 << 32 | 1 << 10 | 1 << 7}
    write_archive(tmp_path / "b.tar", [image])
    assert (
        load_images(tmp_path / "b.tar").find("app:1").file_capabilities == image.file_capabilities
    )
