"""For the tables of `given.py`."""

import pytest


@pytest.fixture
def given(request):
    """A copy of a case's keywords, from which a test may take those that are no facts."""
    return dict(request.param)
