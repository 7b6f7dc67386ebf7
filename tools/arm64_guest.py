"""Runs tests on arm64 Linux, in a QEMU guest that is assembled from Debian's packages.

    python -m tools.arm64_guest FOLDER [--zig] [--cpu MODEL] [ARGUMENT OF PYTEST...]

The first run downloads the guest into FOLDER, and later runs reuse it. Nothing needs root, and the
guest has no network. Emulation is about 35 times slower than the machine, so the tracer, the
programs of the tests and Python's bytecode are all compiled outside of the guest.

Debian's Python is too old for kactors, so pytest runs with one from conda-forge. Debian's is there
only for the tests that trace /usr/bin/python3.
"""

import argparse
import compileall
import configparser
import getpass
import importlib.util
import lzma
import os
import shlex
import shutil
import subprocess
import sys
import sysconfig
import warnings
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from kactors.programs.native import build

_REPOSITORY: Final = Path(__file__).parents[1]
_SOURCES: Final = _REPOSITORY / "tests/programs/native/sources"
#: Debian 13 has Linux 6.12, the first that can trap reads of the processor's counter on arm64.
_RELEASE: Final = "trixie"
#: The minor version of its glibc, which decides what wheels the guest can load.
_GLIBC: Final = 41
_PYTHON: Final = "3.15"
_KERNEL: Final = "linux-image-cloud-arm64"
_PACKAGES: Final = (
    *("python3", "libstdc++6", "linux-libc-dev", "busybox-static"),
    *("bash", "coreutils", "dash", "findutils", "grep", "mawk", "procps", "sed", "util-linux"),
)
_KEYRING: Final = Path("/usr/share/keyrings/debian-archive-keyring.gpg")
_GCC: Final = "aarch64-linux-gnu-gcc"
#: The programs that this script needs, and the packages of Debian that have them.
_TOOLS: Final = {
    "qemu-system-aarch64": "qemu-system-arm",
    _GCC: "gcc-aarch64-linux-gnu libc6-dev-arm64-cross",
    "mkfs.ext4": "e2fsprogs",
    "apt-get": "apt",
    "go": "golang-go",
}
_MICROMAMBA_GUIDE: Final = (
    "https://mamba.readthedocs.io/en/latest/installation/micromamba-installation.html"
)
#: What depends on the processor. All tests of the tracer would take hours under emulation.
_DEFAULT_TESTS: Final = (
    "tests/programs/native/test_processors.py",
    "tests/programs/native/test_waits.py",
    "tests/programs/native/test_network.py",
    "tests/programs/native/test_repeating.py",
    "tests/programs/native/test_sockets.py::test_a_fact_of_linux_holds",
    "tests/programs/native/test_boundary.py::test_threads_open_their_own_files",
    "tests/node/programs/test_processors.py",
)
_LAST_LINE: Final = "pytest has ended with status "
_INIT: Final = """\
#!/bin/sh
export PATH=/opt/python/bin:/usr/bin:/usr/sbin HOME=/root PYTHONPATH=/opt/packages:/opt/kactors
export KACTORS_TEST_PROGRAMS=/opt/programs PYTEST_DISABLE_PLUGIN_AUTOLOAD=1
busybox mount -t proc proc /proc
busybox mount -t sysfs sys /sys
busybox mount -t devtmpfs dev /dev
mkdir -p /dev/shm /dev/pts
ln -s /proc/self/fd /dev/fd
busybox mount -t tmpfs shm /dev/shm
busybox mount -t devpts pts /dev/pts
busybox mount -t tmpfs tmp /tmp
busybox insmod /opt/overlay.ko
busybox ip link set lo up
uname -srm
cd /opt/kactors
python3 -m pytest -p pytest_timeout --color=no {arguments} </dev/null
echo "{last_line}$?"
busybox poweroff -f
"""


def _run(*command: str | Path, folder: Path | None = None, **variables: str) -> str:
    """Run a command and return its output; end the script if it fails."""
    done = subprocess.run(  # noqa: S603 - this script's own commands
        command, cwd=folder, env=os.environ | variables, stdout=subprocess.PIPE, check=False
    )
    if done.returncode:
        sys.exit(f"This command has failed: {shlex.join(map(str, command))}")
    return done.stdout.decode()


def missing_requirements(*, zig: bool) -> list[str]:
    """Return a line for each thing that this machine lacks, with the way to get it."""
    missing = [
        f"{tool}: apt-get install {packages}"
        for tool, packages in _TOOLS.items()
        if not shutil.which(tool)
    ]
    if not _KEYRING.exists():
        missing.append("Debian's keys: apt-get install debian-archive-keyring")
    if not shutil.which("micromamba"):
        missing.append(f"micromamba: see {_MICROMAMBA_GUIDE}")
    if zig and not importlib.util.find_spec("ziglang"):
        missing.append("zig: pip install ziglang")
    if sysconfig.get_python_version() != _PYTHON:
        missing.append(f"Python {_PYTHON}, whose bytecode the guest reads: run this with it")
    return missing


# -- the part of the guest that is made once ------------------------------------------------------


def _apt_options(folder: Path, mirror: str | None) -> list[str]:
    """Return options that give apt a state of its own, so that the machine's stays as it is."""
    query = ("indextargets", "--format", "$(REPO_URI)", "Origin: Debian", "Label: Debian")
    if not (mirror := mirror or _run("apt-get", *query).partition("\n")[0]):
        sys.exit("apt knows no mirror of Debian: run 'apt-get update', or give --mirror URL")
    for name in ("lists/partial", "archives/partial", "empty"):
        (folder / name).mkdir(parents=True)
    (folder / "sources.list").write_text(f"deb [signed-by={_KEYRING}] {mirror} {_RELEASE} main\n")
    (folder / "status").touch()
    settings = {
        "APT::Architecture": "arm64",
        "APT::Architectures": "arm64",
        "APT::Install-Recommends": "false",
        "APT::Sandbox::User": getpass.getuser(),
        "Acquire::Languages": "none",
        "Dir::Cache": folder,
        "Dir::Etc::SourceList": folder / "sources.list",
        "Dir::Etc::SourceParts": folder / "empty",
        "Dir::State::Lists": folder / "lists",
        "Dir::State::extended_states": folder / "extended",
        "Dir::State::status": folder / "status",
    }
    return [f"-o{name}={value}" for name, value in settings.items()]


def _unpack_debian(guest: Path, mirror: str | None) -> None:
    """Unpack the kernel and the packages. Their scripts cannot run here, and are not needed."""
    root, downloads = guest / "root", guest / "downloads"
    apt = _apt_options(downloads, mirror)
    _run("apt-get", *apt, "update")
    _run("apt-get", *apt, "--yes", "--download-only", "install", *_PACKAGES)
    for package in sorted(downloads.glob("archives/*.deb")):
        _run("dpkg-deb", "--extract", package, root)
    for name in ("bin", "sbin", "lib"):
        if not (root / name).is_symlink():
            (root / name).symlink_to(f"usr/{name}")
    (root / "usr/bin/awk").symlink_to("mawk")
    for name in ("dev", "opt", "proc", "root", "run", "sys", "tmp"):
        (root / name).mkdir(exist_ok=True)
    (root / "etc/passwd").write_text("root:x:0:0::/root:/bin/sh\n")
    (root / "etc/group").write_text("root:x:0:\n")

    # The cloud kernel has ext4 and NVMe built in, so it needs no initramfs.
    image = _run("apt-cache", *apt, "depends", _KERNEL).partition("Depends:")[2].split()[0]
    _run("apt-get", *apt, "download", image, folder=downloads)
    _run("dpkg-deb", "--extract", next(downloads.glob("*.deb")), downloads / "kernel")
    next(downloads.glob("kernel/boot/vmlinuz-*")).rename(guest / "kernel")
    overlay = next(downloads.glob("kernel/**/overlay.ko.xz"))
    (root / "opt/overlay.ko").write_bytes(lzma.decompress(overlay.read_bytes()))
    shutil.rmtree(downloads)


def _requirements() -> list[str]:
    """Return the packages of Python that the guest needs."""
    setup = configparser.ConfigParser()
    setup.read(_REPOSITORY / "setup.cfg")
    return [*setup["options"]["install_requires"].strip().splitlines(), "pytest", "pytest-timeout"]


def _set_up(guest: Path, mirror: str | None) -> None:
    """Make the guest, unless an earlier run has completed one with the same packages."""
    contents = "\n".join((_RELEASE, _PYTHON, *_PACKAGES, *_requirements()))
    stamp = guest / "contents"
    if stamp.exists() and stamp.read_text() == contents:
        return
    sys.stderr.write(f"Downloading Debian {_RELEASE} and Python {_PYTHON} for arm64 into {guest}\n")
    shutil.rmtree(guest, ignore_errors=True)
    _unpack_debian(guest, mirror)
    root = guest / "root"
    _run(
        *("micromamba", "create", "--yes", "--quiet", "--no-pyc", "--platform=linux-aarch64"),
        *("--override-channels", "--channel=conda-forge", f"python={_PYTHON}"),
        # Some files contain the prefix, which has to be the one that the guest sees.
        *(f"--prefix={root}/opt/python", "--relocate-prefix=/opt/python"),
    )
    _run(
        *(sys.executable, "-m", "pip", "install", "--no-compile", "--only-binary=:all:"),
        # pip does not infer the tags of older versions of glibc from that of a newer one.
        *(f"--platform=manylinux_2_{minor}_aarch64" for minor in range(_GLIBC, 16, -1)),
        "--platform=manylinux2014_aarch64",
        *(f"--target={root}/opt/packages", *_requirements()),
    )
    for name in ("opt/packages", f"opt/python/lib/python{_PYTHON}"):
        _compile_bytecode(root, name)
    stamp.write_text(contents)


def _compile_bytecode(root: Path, name: str) -> None:
    with warnings.catch_warnings(action="ignore"):
        compileall.compile_dir(root / name, quiet=2, stripdir=str(root), prependdir="/")


# -- the part that follows the working tree -------------------------------------------------------


def _copy_sources(root: Path) -> None:
    """Replace the guest's copy of the repository, and keep the bytecode of unchanged files."""
    target = root / "opt/kactors"
    for old in list(target.rglob("*")):
        if old.is_file() and old.suffix != ".pyc":
            old.unlink()
    ignored = shutil.ignore_patterns("__pycache__")
    for name in ("docker", "docs", "kactors", "scenarios", "tests"):
        shutil.copytree(_REPOSITORY / name, target / name, ignore=ignored, dirs_exist_ok=True)
    shutil.copy(_REPOSITORY / "pyproject.toml", target)
    _compile_bytecode(root, "opt/kactors/kactors")


def _add_tracer(guest: Path, *, zig: bool) -> None:
    """Put the tracer where a wheel has it."""
    compiler = build.cross_compiler("aarch64") if zig else [_GCC]
    tracer = guest / build.file_name("aarch64", compiler)
    if not tracer.exists():
        _run(*build.command(compiler, "aarch64", tracer))
    package = guest / "root/opt/kactors/kactors/programs/native"
    shutil.copy(tracer, package / build.file_name("aarch64"))


def _add_test_programs(root: Path) -> None:
    """Compile the programs that the fixtures ``c_program`` and ``go_program`` return."""
    folder = root / "opt/programs"
    folder.mkdir(exist_ok=True)
    headers = list(_SOURCES.glob("*.h"))
    for source in (*_SOURCES.glob("*.c"), *_SOURCES.glob("*.go")):
        program = folder / source.stem
        changed = max(path.stat().st_mtime for path in (source, *headers))
        if source.stem == "lmdb_counter" or (
            program.exists() and program.stat().st_mtime > changed
        ):
            continue  # the first needs a library that the guest does not have
        if source.suffix == ".c":
            _run(_GCC, "-O1", "-w", "-pthread", "-o", program, source)
        else:
            variables = {"GOARCH": "arm64", "CGO_ENABLED": "0", "GOTOOLCHAIN": "local"}
            _run("go", "build", "-ldflags=-w", "-o", program, source, folder=None, **variables)


def _boot(guest: Path, cpu: str, arguments: Sequence[str]) -> int:
    """Run pytest in the guest, show its output, and return its status."""
    init, disk = guest / "root/init", guest / "disk"
    init.write_text(_INIT.format(arguments=shlex.join(arguments), last_line=_LAST_LINE))
    init.chmod(0o755)
    disk.unlink(missing_ok=True)
    _run("mkfs.ext4", "-q", "-O", "^has_journal", "-d", guest / "root", disk, "2G")
    command = [
        *("qemu-system-aarch64", "-machine", "virt", "-cpu", cpu, "-smp", "1", "-m", "4G"),
        # The guest's clock counts instructions, so that a busy machine causes no timeouts in it.
        *("-icount", "shift=2,sleep=off"),
        *("-nic", "none", "-nographic", "-no-reboot", "-kernel", "kernel"),
        *("-drive", "file=disk,format=raw,if=none,id=disk,cache=unsafe"),
        *("-device", "nvme,drive=disk,serial=1"),
        *("-append", "root=/dev/nvme0n1 rw rootwait init=/init quiet panic=-1"),
    ]
    status = None
    with subprocess.Popen(  # noqa: S603 - this script's own command
        command, cwd=guest, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, errors="replace"
    ) as qemu:
        for line in qemu.stdout or ():
            sys.stdout.write(line)
            sys.stdout.flush()
            if line.startswith(_LAST_LINE):
                status = int(line.removeprefix(_LAST_LINE))
    disk.unlink()
    if status is None:
        sys.exit("The guest has stopped before the end of the tests")
    return status


def main() -> int:
    """Set the guest up and run the tests."""
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0], allow_abbrev=False)
    parser.add_argument("folder", type=Path, help="where the guest is kept (about 700 MB)")
    parser.add_argument("--zig", action="store_true", help="compile the tracer as for a wheel")
    parser.add_argument("--cpu", default="neoverse-n1", help="the processor that QEMU emulates")
    parser.add_argument("--mirror", help="the URL of a mirror of Debian, if apt knows none")
    options, arguments = parser.parse_known_args()
    os.environ["PATH"] += f"{os.pathsep}/usr/sbin"  # for mkfs.ext4
    if missing := missing_requirements(zig=options.zig):
        sys.exit("\n  ".join(("The arm64 guest needs what this machine lacks:", *missing)))
    guest = options.folder.resolve() / "arm64-guest"
    _set_up(guest, options.mirror)
    _copy_sources(guest / "root")
    _add_tracer(guest, zig=options.zig)
    _add_test_programs(guest / "root")
    if not any(argument.startswith("tests") for argument in arguments):
        arguments += _DEFAULT_TESTS
    return _boot(guest, options.cpu, ["-v", "-v", *arguments])


if __name__ == "__main__":
    sys.exit(main())
