"""Settings for the tests that other tests write and run in a new interpreter."""

from tests.seeds import usually

#: A ``conftest.py`` with which hypothesis draws no literals from the imported modules, as in our
#: own. In a new folder it has no cache of them, and parses all of kactors again.
WITHOUT_LITERALS = usually(
    """
from hypothesis.internal.conjecture import providers

providers._get_local_constants = lambda: providers._local_constants
""",
    nightly="",
)
