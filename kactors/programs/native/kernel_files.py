"""The files of /proc and /sys that describe a simulated host: the same on every machine."""

from pathlib import Path
from typing import Final

_MEMORY_KB: Final = {
    "MemTotal": 8388608,
    "MemFree": 6291456,
    "MemAvailable": 7340032,
    "Buffers": 0,
    "Cached": 1048576,
    "SwapTotal": 0,
    "SwapFree": 0,
    "Shmem": 0,
    "Hugepagesize": 2048,
}
_SETTINGS: Final = {
    "fs/aio-max-nr": "65536",
    "fs/file-max": "1048576",
    "fs/file-nr": "1024\t0\t1048576",
    "fs/inotify/max_queued_events": "16384",
    "fs/inotify/max_user_watches": "65536",
    "fs/nr_open": "1048576",
    "fs/pipe-max-size": "1048576",
    "kernel/cap_last_cap": "40",
    "kernel/core_pattern": "core",
    "kernel/hostname": "",  # proc.c answers this one, uuid and uptime
    "kernel/ngroups_max": "65536",
    "kernel/osrelease": "6.1.0",
    "kernel/ostype": "Linux",
    "kernel/pid_max": "4194304",
    "kernel/random/boot_id": "00000000-0000-4000-8000-000000000001",
    "kernel/random/entropy_avail": "256",
    "kernel/random/uuid": "",
    "kernel/threads-max": "65536",
    "net/core/somaxconn": "4096",
    "net/ipv4/ip_local_port_range": "32768\t60999",
    "vm/max_map_count": "262144",
    "vm/overcommit_memory": "0",
    "vm/swappiness": "60",
}
_EMPTY: Final = (
    "diskstats interrupts kallsyms key-users keys kpagecgroup kpagecount kpageflags modules "
    "partitions slabinfo timer_list uptime vmallocinfo vmstat"
)
KERNEL_FILES: Final = {
    "proc/cgroups": "#subsys_name\thierarchy\tnum_cgroups\tenabled\n"
    + "".join(
        f"{name}\t0\t1\t1\n" for name in ["cpuset", "cpu", "cpuacct", "blkio", "memory", "pids"]
    ),
    "proc/cmdline": "root=/dev/vda\n",
    "proc/cpuinfo": "processor\t: 0\nmodel name\t: simulated\ncpu cores\t: 1\n\n",
    "proc/filesystems": "nodev\ttmpfs\n\text4\n",
    "proc/loadavg": "0.00 0.00 0.00 1/100 100\n",
    "proc/meminfo": "".join(f"{name}: {size} kB\n" for name, size in _MEMORY_KB.items()),
    "proc/stat": "cpu  0 0 0 0 0 0 0 0 0 0\ncpu0 0 0 0 0 0 0 0 0 0 0\nbtime 1700000000\n",
    "proc/version": "Linux version 6.1.0\n",
    **{f"proc/{name}": "" for name in _EMPTY.split()},
    **{f"proc/sys/{name}": f"{value}\n" for name, value in _SETTINGS.items()},
    "sys/devices/system/cpu/online": "0\n",
    "sys/devices/system/cpu/possible": "0\n",
    "sys/devices/system/cpu/present": "0\n",
    "sys/fs/cgroup/cgroup.controllers": "",  # a container has its limits mounted over this folder
    "sys/kernel/mm/transparent_hugepage/enabled": "always madvise [never]\n",
}


def write_kernel_files(base: Path) -> None:
    """Make the folders ``proc`` and ``sys``, readable by all users whatever the umask is."""
    created = {base}
    for name, text in KERNEL_FILES.items():
        file = base / name
        if file.parent not in created:
            for folder in reversed(file.parents[: name.count("/")]):
                if folder not in created:
                    folder.mkdir()
                    folder.chmod(0o755)
                    created.add(folder)
        file.write_bytes(text.encode())
        file.chmod(0o444)
