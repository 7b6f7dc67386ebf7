"""Finds the accepted ids that no test of a session has needed."""

from fnmatch import fnmatchcase

import pytest

from kactors.evidence.acceptance import Acceptance, Rule
from kactors.evidence.notice import Notice


class UnusedIds:
    """Knows which tests have run, and which of their findings and warnings were accepted."""

    def __init__(self, config: pytest.Config, acceptance: Acceptance) -> None:
        self._config, self._acceptance = config, acceptance
        self._accepted: list[Notice] = []
        self._has_passed: dict[str, bool] = {}

    def add(self, report: pytest.TestReport, scope: dict[str, str]) -> None:
        """Note a phase of a test, which has these fields in its ids."""
        self._accepted += map(Notice.from_json, getattr(report, "kactors_accepted", ()))
        test = Notice("test-failed", "", **scope).id.partition(":")[2]
        if report.when == "call" or not report.passed:
            self._has_passed[test] = self._has_passed.get(test, True) and report.passed

    def warnings(self, session: pytest.Session) -> list[Notice]:
        """Return a warning for each id that did not occur, although it had the chance."""
        has_ended = session.exitstatus in {pytest.ExitCode.OK, pytest.ExitCode.TESTS_FAILED}
        if not has_ended or session.shouldfail or session.shouldstop:
            return []
        if not self._has_passed or self._config.getoption("--kactors-replay"):
            return []
        rules = tuple(filter(self._had_chance, self._acceptance.rules))
        return Acceptance(rules).unused(self._accepted, ())

    def _had_chance(self, rule: Rule) -> bool:
        """Return whether all tests that a rule may be meant for have run to their end."""
        config = self._config
        pattern = ":".join([*rule.value.split(":"), "*", "*"][1:3])
        named = [passed for test, passed in self._has_passed.items() if fnmatchcase(test, pattern)]
        if not all(named):
            return False
        typed = {word.removeprefix("--kactors-accept=") for word in config.invocation_params.args}
        if named and ("*" not in pattern or rule.value in typed):
            return True
        filters = ("keyword", "markexpr", "deselect", "ignore", "ignore_glob", "lf", "stepwise")
        return (
            config.args_source is not config.ArgsSource.ARGS
            and config.invocation_params.dir == config.rootpath
            and not any(config.getoption(name, None) for name in filters)
        )
