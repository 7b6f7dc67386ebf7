"""The termination messages of real containers.

Source: kubernetes pkg/kubelet/kuberuntime/kuberuntime_container.go (getTerminationMessage).
"""

import json
from contextlib import suppress
from typing import Any, Final

import attrs

from kactors.api.objects import Object
from kactors.cluster.live.cri.log import tail
from kactors.cluster.live.cri.node_filesystem import NodeFilesystem
from kactors.cluster.live.cri.volumes import PodVolumes

_PATH: Final = "/dev/termination-log"
_BYTES: Final = 4096
_LOG_BYTES: Final = 2048
_LOG_LINES: Final = 80
_OPEN: Final = 0o666


@attrs.frozen
class TerminationMessages:
    """The termination messages of one node's containers.

    Attributes:
        filesystem: the location of the containers' files.
        volumes: the volumes of the node; the messages are beside them.
    """

    filesystem: NodeFilesystem
    volumes: PodVolumes

    def mount(self, pod: Object, container: Object, attempt: int) -> dict[str, Any]:
        """Create the file for a container's termination message; return its mount."""
        note = {"policy": container.get("terminationMessagePolicy") or "File"}
        name = f"messages/{container['name']}.{attempt}"
        self.volumes.file(pod, f"{name}.json", json.dumps(note))
        path = container.get("terminationMessagePath") or _PATH
        return {"container_path": path, "host_path": self.volumes.file(pod, name, mode=_OPEN)}

    def read(self, pod_uid: str, name: str, attempt: int, exit_code: int) -> str:
        """Return the termination message of a container, or the end of its log if configured."""
        directory = self.filesystem.seen(self.volumes.directory(pod_uid)) / "messages"
        with suppress(OSError, ValueError):
            data = (directory / f"{name}.{attempt}").read_bytes()[-_BYTES:]
            policy = json.loads((directory / f"{name}.{attempt}.json").read_text("utf-8"))
            if not data and exit_code and policy["policy"] == "FallbackToLogsOnError":
                logs = self.filesystem.seen(self.filesystem.logs).glob(
                    f"*_{pod_uid}/{name}/{attempt}.log"
                )
                data = b"".join(tail(log, _LOG_LINES) for log in logs)[-_LOG_BYTES:]
            return data.decode("utf-8", "replace")
        return ""
