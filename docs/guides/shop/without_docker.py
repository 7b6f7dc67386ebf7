"""Writes images.tar and fixed.tar from this machine's Debian packages, in place of Docker.

apt-get install redis-server postgresql python3-redis python3-pg8000
"""

import os
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

from kactors.cluster import Image, write_archive

HERE = Path(__file__).parent
UNUSED = re.compile(r"/usr/share/(doc|info|locale|man)|bitcode|llvmjit|/etc/")
USERS = "root:x:0:0::/root:/bin/sh\ndatabase:x:999:999::/tmp:/bin/sh\n"


def output_of(*command: str) -> str:
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout


def files_of(package: str) -> list[str]:
    """Return the files of a Debian package; none if it is not installed."""
    return output_of("dpkg-query", "--listfiles", package).splitlines()


def with_python_dependencies(*packages: str) -> list[str]:
    """Return packages with the parts of Python that they need in this release of Debian."""
    found = list(packages)
    for package in found:  # the list grows meanwhile
        depends = output_of("dpkg-query", "--show", "-f", "${Pre-Depends} ${Depends}", package)
        for name in re.findall(r"(?:lib)?python3[\w.-]*", depends):
            if name not in found and files_of(name):
                found.append(name)
    return found


def newest_postgresql() -> str:
    """Return the package of the server that build.sh uses."""
    servers = Path("/usr/lib/postgresql").glob("*/bin/initdb")
    releases = [int(server.parents[1].name) for server in servers]
    return f"postgresql-{max(releases)}" if releases else "postgresql"


def copy(path: Path, root: Path) -> None:
    """Copy a file into a root file system, with its compiled form or the target of its link."""
    path = path.parent.resolve() / path.name
    copied = root / path.relative_to("/")
    if path.exists() and not copied.is_symlink() and not copied.exists():
        copied.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy2(path, copied, follow_symlinks=False)
        if path.is_symlink():
            copy(path.parent / path.readlink(), root)
        elif path.suffix == ".py":
            for compiled in path.parent.glob(f"__pycache__/{path.stem}.cpython-3??.pyc"):
                copy(compiled, root)


def lay_out(root: Path, packages: list[str]) -> None:
    """Make a root file system with the files of installed packages, and their libraries."""
    for name in ("bin", "lib", "lib64"):
        (root / "usr" / name).mkdir(parents=True)
        (root / name).symlink_to(f"usr/{name}")
    (root / "tmp").mkdir()
    (root / "tmp").chmod(0o1777)
    (root / "etc").mkdir()
    (root / "etc/passwd").write_text(USERS)
    names = ["/etc/ld.so.cache"]  # by which programs find libraries outside the usual folders
    for package in packages:
        listed = files_of(package)
        if not listed:
            raise SystemExit(f"The Debian package {package} is not installed.")
        names += [name for name in listed if not UNUSED.search(name) and Path(name).is_file()]
    programs = [name for name in names if re.search(r"/bin/|\.so$", name)]
    for name in [*names, *set(re.findall(r"\s(/\S+) \(0x", output_of("ldd", *programs)))]:
        copy(Path(name), root)


def empty_database(target: Path) -> None:
    """Run build.sh, as the Dockerfile does; PostgreSQL refuses to run as root."""
    with tempfile.TemporaryDirectory() as folder:
        Path(folder).chmod(0o777)
        script, user = (HERE / "postgres/build.sh").read_text(), os.getuid() or "nobody"
        command = ["sh", "-c", script, "build.sh", "empty"]
        subprocess.run(command, cwd=folder, user=user, stdout=subprocess.DEVNULL, check=True)
        shutil.copytree(Path(folder, "empty"), target)


def main() -> None:
    if shutil.which("dpkg-query") is None:
        raise SystemExit("dpkg is not installed: this script needs Debian.")
    with tempfile.TemporaryDirectory() as folder:
        shop, redis, postgres = (Path(folder, name) for name in ("shop", "redis", "postgres"))
        lay_out(shop, with_python_dependencies("python3-redis", "python3-pg8000"))
        lay_out(redis, ["redis-server", "redis-tools"])
        lay_out(postgres, [newest_postgresql(), "dash", "coreutils"])
        shutil.copytree(HERE / "app", shop / "app")
        shutil.copytree(HERE / "postgres", postgres / "app")
        empty_database(postgres / "app/empty")
        start = ["sh", "/app/start.sh"]
        python = {"entrypoint": ["python3", "-u"], "directory": "/app"}
        images = [
            Image(names=["shop:dev"], root=shop, user="999", **python),
            Image(names=["shop-redis:dev"], root=redis, user="999", entrypoint=["redis-server"]),
            Image(names=["shop-postgres:dev"], root=postgres, user="999", entrypoint=start),
        ]
        write_archive("images.tar", images)
        shutil.copy(HERE / "fixed/worker.py", shop / "app")
        write_archive("fixed.tar", images)


if __name__ == "__main__":
    main()
