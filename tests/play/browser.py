"""A headless Chromium that tests look into, over the pipe of its DevTools protocol."""

import base64
import json
import os
import select
import shutil
import subprocess
import time  # noqa: TID251 - real time
from collections.abc import Callable
from pathlib import Path
from typing import Any, Self

CHROMIUM = shutil.which("chromium") or shutil.which("google-chrome")
_END = b"\0"


class Browser:
    """One page of a headless browser; a context manager that ends it."""

    def __init__(self, profile: Path, width: int = 1400, height: int = 900) -> None:
        assert CHROMIUM is not None, "the caller looks"
        to_browser, self._write = os.pipe()
        self._read, from_browser = os.pipe()

        def connect() -> None:  # the browser reads from 3 and writes to 4
            os.dup2(to_browser, 103)
            os.dup2(from_browser, 104)
            os.dup2(103, 3)
            os.dup2(104, 4)

        command = [CHROMIUM, "--headless=new", "--disable-gpu", "--hide-scrollbars",
                   "--remote-debugging-pipe", f"--user-data-dir={profile}",
                   f"--window-size={width},{height}"]  # fmt: skip
        if os.geteuid() == 0:  # it does not start otherwise
            command.append("--no-sandbox")
        self._process = subprocess.Popen(
            command,
            preexec_fn=connect,  # noqa: PLW1509 - there is one thread
            close_fds=False,
            stderr=subprocess.DEVNULL,
        )
        os.close(to_browser)
        os.close(from_browser)
        self._numbers = 0
        self._buffer = b""
        self.problems: list[str] = []
        found = self._call("Target.getTargets")["targetInfos"]
        page = next(target["targetId"] for target in found if target["type"] == "page")
        self._session = ""
        attached = self._call("Target.attachToTarget", targetId=page, flatten=True)
        self._session = attached["sessionId"]
        self._call("Runtime.enable")
        self.size(width, height)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._process.kill()
        self._process.wait()
        os.close(self._write)
        os.close(self._read)

    def _call(self, method: str, **parameters: Any) -> Any:
        self._numbers += 1
        message = {"id": self._numbers, "method": method, "params": parameters}
        if getattr(self, "_session", ""):
            message["sessionId"] = self._session
        os.write(self._write, json.dumps(message).encode() + _END)
        deadline = time.monotonic() + 200
        while True:
            while _END not in self._buffer:
                ready = select.select([self._read], [], [], deadline - time.monotonic())[0]
                assert ready, f"the browser does not answer {method}"
                self._buffer += os.read(self._read, 1 << 20)
            line, _, self._buffer = self._buffer.partition(_END)
            answer = json.loads(line)
            if answer.get("method") == "Runtime.exceptionThrown":
                details = answer["params"]["exceptionDetails"]
                self.problems.append(details.get("exception", {}).get("description", str(details)))
            if answer.get("id") == self._numbers:
                assert "error" not in answer, answer["error"]
                return answer["result"]

    def size(self, width: int, height: int, *, mobile: bool = False, scale: float = 1) -> None:
        """Set the size of the window."""
        self._call("Emulation.setDeviceMetricsOverride", width=width, height=height,
                   deviceScaleFactor=scale, mobile=mobile)  # fmt: skip

    def scheme(self, name: str) -> None:
        """Prefer ``light`` or ``dark``."""
        feature = {"name": "prefers-color-scheme", "value": name}
        self._call("Emulation.setEmulatedMedia", features=[feature])

    def open(self, url: str) -> None:
        """Go to an address."""
        self._call("Page.navigate", url=url)

    def run(self, script: str) -> Any:
        """Return what an expression of JavaScript comes to."""
        found = self._call("Runtime.evaluate", expression=script, returnByValue=True,
                           awaitPromise=True)  # fmt: skip
        assert "exceptionDetails" not in found, found["exceptionDetails"]
        return found["result"].get("value")

    def until(self, condition: str, seconds: float = 200) -> Any:
        """Wait until an expression is true; return its value. It may fail before."""
        patient = f"(() => {{ try {{ return {condition}; }} catch {{ return null; }} }})()"
        return wait(lambda: self.run(patient), seconds, condition)

    def click(self, x: float, y: float, *, to: tuple[float, float] | None = None) -> None:
        """Click, or drag to another place."""
        end = to or (x, y)
        mouse = {"button": "left", "clickCount": 1}
        self._call("Input.dispatchMouseEvent", type="mouseMoved", x=x, y=y)
        self._call("Input.dispatchMouseEvent", type="mousePressed", x=x, y=y, **mouse)
        if to:
            middle = ((x + end[0]) / 2, (y + end[1]) / 2)
            for place in (middle, end):
                self._call("Input.dispatchMouseEvent", type="mouseMoved", x=place[0], y=place[1],
                           button="left", buttons=1)  # fmt: skip
        self._call("Input.dispatchMouseEvent", type="mouseReleased", x=end[0], y=end[1], **mouse)

    def picture(self, path: Path) -> None:
        """Write a screenshot."""
        data = self._call("Page.captureScreenshot", format="png")["data"]
        path.write_bytes(base64.b64decode(data))


def wait(condition: Callable[[], Any], seconds: float, what: str) -> Any:
    """Return the first true value of a condition that is asked again and again."""
    deadline = time.monotonic() + seconds
    while not (found := condition()):
        assert time.monotonic() < deadline, f"not within {seconds:g} s: {what}"
        time.sleep(0.1)
    return found
