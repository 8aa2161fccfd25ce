"""Fixtures: the releases, installed once."""

import pytest

from tests.releases.release import (
    EIGHTH,
    ELEVENTH,
    FIFTH,
    FIRST,
    FOURTH,
    NAMES,
    NINTH,
    SECOND,
    SEVENTH,
    SIXTH,
    TENTH,
    THIRD,
    install,
)


@pytest.fixture(scope="session")
def first(tmp_path_factory):
    return install(FIRST, tmp_path_factory.mktemp(FIRST))


@pytest.fixture(scope="session")
def second(tmp_path_factory):
    return install(SECOND, tmp_path_factory.mktemp(SECOND))


@pytest.fixture(scope="session")
def third(tmp_path_factory):
    return install(THIRD, tmp_path_factory.mktemp(THIRD))


@pytest.fixture(scope="session")
def fourth(tmp_path_factory):
    return install(FOURTH, tmp_path_factory.mktemp(FOURTH))


@pytest.fixture(scope="session")
def fifth(tmp_path_factory):
    return install(FIFTH, tmp_path_factory.mktemp(FIFTH))


@pytest.fixture(scope="session")
def sixth(tmp_path_factory):
    return install(SIXTH, tmp_path_factory.mktemp(SIXTH))


@pytest.fixture(scope="session")
def seventh(tmp_path_factory):
    return install(SEVENTH, tmp_path_factory.mktemp(SEVENTH))


@pytest.fixture(scope="session")
def eighth(tmp_path_factory):
    return install(EIGHTH, tmp_path_factory.mktemp(EIGHTH))


@pytest.fixture(scope="session")
def ninth(tmp_path_factory):
    return install(NINTH, tmp_path_factory.mktemp(NINTH))


@pytest.fixture(scope="session")
def tenth(tmp_path_factory):
    return install(TENTH, tmp_path_factory.mktemp(TENTH))


@pytest.fixture(scope="session")
def eleventh(tmp_path_factory):
    return install(ELEVENTH, tmp_path_factory.mktemp(ELEVENTH))


@pytest.fixture(scope="session", params=NAMES[1:])
def mixable(request):
    """A release whose components work beside ours in any mix."""
    return request.getfixturevalue(request.param)


@pytest.fixture(scope="session", params=NAMES)
def release(request):
    return request.getfixturevalue(request.param)
