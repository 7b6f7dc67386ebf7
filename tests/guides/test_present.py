"""The manual describes the present product. History belongs in the changelog and in commits."""

import re

import pytest

from tests.guides.programs import ROOT

PAGES = [
    *(ROOT / name for name in ("README.md", "ARCHITECTURE.md", "CONTRIBUTING.md")),
    *sorted((ROOT / "docs").rglob("*.md")),
]
#: Our released and measured commits. Commits of other projects are conditions of results.
OUR_COMMITS = ("5152313", "66866b6", "a6926f8", "421a7c1", "d45aed9")
HISTORY_AND_TARGETS = re.compile(
    "|".join(
        (
            *OUR_COMMITS,
            r"(previous|earlier|older) (release|version|commit)s? of `?kactors",
            r"\b(than|as) in (earlier|older|previous) (releases|versions)",
            r"\b(older|earlier) versions (saved|wrote|had)",
            r"\b(before|since) this (version|release)\b|\| this version \|",
            r"\b(formerly|previously,|used to be)",
            r"\b(goal|target)s? (was|were) (to|half|\d)|\b(project's|performance) (goal|target)",
            r"\b(goal|target)s\b[^.]* not met|narrowly missed",
            r"\b(blind|working) half|\bheld[- ]out\b",
        )
    ),
    re.IGNORECASE,
)


def history_and_targets(text):
    return [found[0] for found in HISTORY_AND_TARGETS.finditer(" ".join(text.split()))]


@pytest.mark.slow
def test_no_page_has_a_commit_of_kactors_an_earlier_version_or_a_target():
    found = {
        str(page.relative_to(ROOT)): phrases
        for page in PAGES
        if (phrases := history_and_targets(page.read_text(encoding="utf-8")))
    }

    assert found == {}


@pytest.mark.parametrize(
    "sentence",
    [
        "Commit 66866b69 found twelve.",
        "They were tested with an earlier\nrelease of kactors.",
        "The goal was half of them.",
        "The targets for 1,000 nodes are not met.",
        "The blind half was run only afterwards.",
    ],
)
def test_history_and_targets_are_objected_to(sentence):
    assert history_and_targets(sentence)


def test_the_releases_and_commits_of_other_projects_are_allowed():
    assert not history_and_targets("RabbitMQ's operator at 4f13b9a9 needs an older release.")
