"""An answer never rests on a part of the given objects."""

from collections import Counter

import pytest

from kactors.api.dumps.errors import WhatIfError
from kactors.whatif.additions import read_objects


def test_a_file_of_a_folder_that_cannot_be_read_is_an_error(tmp_path):
    (tmp_path / "web.yaml").symlink_to("moved.yaml")

    with pytest.raises(WhatIfError, match=r"web\.yaml cannot be read"):
        read_objects([tmp_path], "default", Counter())
