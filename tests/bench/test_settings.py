"""The settings of the measured scheduler."""

import pytest

from kactors.bench.settings import Settings
from kactors.scheduler.framework.plugin import Plugin


class Broken(Plugin):
    """Has a bug in its constructor."""

    name = "Broken"

    def __init__(self, args=None, handle=None):
        self.weight = 1 if args is None else int(args.get("weight"))


def test_an_error_in_the_constructor_of_a_plugin_is_not_hidden():
    factory = Settings(plugins=[Broken]).registry()["Broken"]

    with pytest.raises(TypeError, match="NoneType"):
        factory({}, None)
