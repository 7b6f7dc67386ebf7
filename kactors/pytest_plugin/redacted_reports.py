"""Redacts pytest's reports, which have tracebacks, assertions and the output of programs."""

import os
import sys
from linecache import getline
from typing import Any, Final
from warnings import WarningMessage

import pytest

lazy from kactors.console.redaction.documents import redact_data, redact_document
lazy from kactors.console.redaction.known import KNOWN, redact

#: Every simulation imports this. A project that only has kactors installed keeps its reports.
_RUNTIME: Final = "kactors.runtime"
_SHOWN: Final = ("longrepr", "sections", "user_properties")


class RedactedReports:
    """A pytest plugin that changes each report before the terminal, JUnit XML or xdist gets it."""

    def __init__(self, config: pytest.Config) -> None:
        self._config = config

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        """Replace the secrets in the report of a test."""
        self._redact(report)

    @pytest.hookimpl(tryfirst=True)
    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        """Replace the secrets in the error of a file that cannot be imported."""
        self._redact(report)

    @pytest.hookimpl(tryfirst=True)
    def pytest_warning_recorded(self, warning_message: WarningMessage) -> None:
        """Replace the secrets in a Python warning, which the summary of the session quotes."""
        if _RUNTIME not in sys.modules:
            return
        KNOWN.add_variables(os.environ)
        text = str(warning_message.message)
        if (shown := redact(text)) != text:
            warning_message.message = shown
        source = getline(warning_message.filename, warning_message.lineno)
        warning_message.line = redact(warning_message.line or source)

    def _redact(self, report: pytest.TestReport | pytest.CollectReport) -> None:
        names = [name for name in _SHOWN if getattr(report, name, None)]
        if _RUNTIME not in sys.modules or not names:
            return
        KNOWN.add_variables(os.environ)
        config, hook = self._config, self._config.hook
        fields: dict[str, Any] = hook.pytest_report_to_serializable(config=config, report=report)
        # A property may be JSON that a command of kactors reads back.
        masks = {"user_properties": redact_document}
        shown = {name: redact_data(fields[name], masks.get(name, redact)) for name in names}
        changed = [name for name in names if shown[name] != fields[name]]
        if changed:
            copy = hook.pytest_report_from_serializable(config=config, data=fields | shown)
            for name in changed:
                setattr(report, name, getattr(copy, name))
