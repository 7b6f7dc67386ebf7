"""The page about mutants names the places where Raft makes its decisions."""

import re
from pathlib import Path


def test_the_guide_names_what_exists() -> None:
    """Every place in the table of decisions can be replaced there."""
    page = (Path(__file__).parents[1] / "mutants" / "README.md").read_text()
    table = page.split("makes each decision")[1].split("\n## ")[0]
    places = re.findall(r"\| ([^|]*`[^|]*) \|$", table, re.MULTILINE)
    assert len(places) > 15

    for place in places:
        owner = ""
        for name in re.findall(r"`([\w.]+)`", place):
            owner, attribute = name.rsplit(".", 1) if "." in name else (owner, name)
            assert exists(owner, attribute), f"{owner}.{attribute} is not there"


def exists(owner: str, attribute: str) -> bool:
    """Answer whether a module or a class of the package has such an attribute."""
    import kactors.raft.core
    import kactors.raft.progress

    package = vars(kactors.raft)
    classes = {
        "RaftLog": package["log"].RaftLog,
        "Progress": kactors.raft.progress.Progress,
    }
    standing_alone = {**vars(kactors.raft.progress), **vars(kactors.raft.core)}
    home = classes.get(owner) or package.get(owner)
    return hasattr(home, attribute) or attribute in standing_alone
