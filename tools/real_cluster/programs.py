"""The programs of a real cluster, which are unpacked from packages into a folder."""

import os
import shutil
import subprocess
from pathlib import Path
from typing import Final

import attrs

KUBERNETES: Final = "1.34.3"
_CONDA: Final = (*(f"kubernetes-{part}={KUBERNETES}" for part in ("server", "client")), "coredns")
_DEBIAN: Final = (
    # conda-forge's etcd 3.4.16 does not repeat a lost ReadIndex request, as later releases do.
    "etcd-server",
    *("containerd", "runc", "containernetworking-plugins"),
    *("iptables", "conntrack", "haproxy", "busybox-static"),
)
_NEEDED: Final = ("micromamba", "apt-get", "dpkg", "ip", "nsenter", "unshare", "openssl")


@attrs.frozen
class Programs:
    """A folder with packages of conda-forge and Debian; nothing is installed on the machine."""

    folder: Path

    @property
    def conda(self) -> Path:
        """The folder with the executables of Kubernetes and CoreDNS."""
        return self.folder / "conda/bin"

    @property
    def debian(self) -> Path:
        """The root of the files of Debian's packages."""
        return self.folder / "debian"

    def fetch(self) -> None:
        """Download and unpack the packages, unless that has been done."""
        if missing := [name for name in _NEEDED if not shutil.which(name)]:
            raise SystemExit(f"recording needs {', '.join(missing)}: install that first")
        wanted, unpacked = " ".join((*_CONDA, *_DEBIAN)), self.folder / "unpacked"
        if unpacked.exists() and unpacked.read_text() == wanted:
            return
        downloads = self.folder / "downloads"
        downloads.mkdir(parents=True, exist_ok=True)
        try:
            self._unpack_conda(downloads)
            self._unpack_debian(downloads)
        except subprocess.CalledProcessError as problem:
            raise SystemExit(
                f"{problem.cmd[0]} has failed to fetch the programs; see above. Check the network, "
                "and run apt-get update"
            ) from problem
        unpacked.write_text(wanted)

    def _unpack_conda(self, downloads: Path) -> None:
        # Otherwise micromamba leaves its cache and a list of environments in the user's home.
        environment = {**os.environ, "HOME": str(downloads), "MAMBA_ROOT_PREFIX": str(downloads)}
        if (settings := Path.home() / ".condarc").exists():  # it may name a mirror
            environment.setdefault("CONDARC", str(settings))
        create = ["micromamba", "create", "--quiet", "--yes", "--channel", "conda-forge"]
        command = [*create, "--prefix", str(self.conda.parent), *_CONDA]
        subprocess.run(command, env=environment, check=True)

    def _unpack_debian(self, downloads: Path) -> None:
        plan = subprocess.check_output(
            ["apt-get", "--simulate", "install", "--no-install-recommends", *_DEBIAN], text=True
        )
        absent = [line.split()[1] for line in plan.splitlines() if line.startswith("Inst ")]
        download = ["apt-get", "-qq", "download", *sorted({*_DEBIAN, *absent})]
        subprocess.run(download, cwd=downloads, check=True)
        for package in sorted(downloads.glob("*.deb")):
            subprocess.run(["dpkg", "--extract", package, self.debian], check=True)

    def environment(self, links: Path) -> dict[str, str]:
        """Return the variables with which the programs run.

        Args:
            links: a new folder for the links that installing iptables would have made.
        """
        links.mkdir()
        for family in ("iptables", "ip6tables"):
            for suffix in ("", "-save", "-restore"):
                (links / (family + suffix)).symlink_to(self.debian / "usr/sbin/xtables-nft-multi")
        libraries = next((self.debian / "usr/lib").glob("*-linux-gnu"))
        folders = (links, self.conda, self.debian / "usr/bin", self.debian / "usr/sbin")
        return {
            "PATH": ":".join(map(str, folders)) + ":/usr/sbin:/usr/bin:/sbin:/bin",
            "LD_LIBRARY_PATH": str(libraries),
            "XTABLES_LIBDIR": str(libraries / "xtables"),
        }
