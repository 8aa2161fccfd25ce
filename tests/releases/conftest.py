"""Fixtures: the releases, installed once."""

import pytest

from tests.releases.release import FIRST, SECOND, install


@pytest.fixture(scope="session")
def first(tmp_path_factory):
    return install(FIRST, tmp_path_factory.mktemp(FIRST))


@pytest.fixture(scope="session")
def second(tmp_path_factory):
    return install(SECOND, tmp_path_factory.mktemp(SECOND))


@pytest.fixture(scope="session", params=["first", "second"])
def release(request):
    return request.getfixturevalue(request.param)
