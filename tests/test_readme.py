"""A reader of the manual is not misled: links lead somewhere, and the commands, keys and files it names exist."""

import re
import tomllib
from functools import cache
from pathlib import Path
from typing import get_args

import pytest
from pydantic import BaseModel
from typer.main import get_command

from components.cli.main import COMMANDS, app
from components.config.settings import Settings
from components.config.settings.file import keys_of
from schemas.limit_status import Rule
from schemas.messages.labels import OwnPolicy

ROOT = Path(__file__).parents[1]
README = ROOT / "README.md"
MANUAL = ROOT / "components" / "docs"
FOLDERS = ("broker", "components", "compose", "schemas", "tests")
FILES = sorted(
    path
    for folder in FOLDERS
    for path in (ROOT / folder).rglob("*")
    if path.is_file() and "__pycache__" not in path.parts
)
PAGES = [README, *(path for path in FILES if path.suffix == ".md")]
BLOCK = re.compile(r"^ *```(\w*)[^\n]*\n(.*?)^ *```", re.DOTALL | re.MULTILINE)

each_page = pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))


def read(page):
    return page.read_text(encoding="utf-8")


def prose(page):
    return BLOCK.sub("", read(page))


def blocks(page, *languages):
    return [body for language, body in BLOCK.findall(read(page)) if language in languages]


def spans(page):
    """What stands between backticks."""
    return [" ".join(span.split()) for span in re.findall(r"`([^`]+)`", prose(page))]


def links(page):
    """The file and the anchor of each link into the repository."""
    found = re.findall(r"\]\((?![a-z]+:)([^)#]*)(?:#([^)]+))?\)", prose(page))
    return [((page.parent / target).resolve() if target else page, anchor) for target, anchor in found]


def anchors(page):
    titles = re.findall(r"^#+ (.+)$", prose(page), flags=re.MULTILINE)
    return {re.sub(r"[^\w -]", "", title.lower()).replace(" ", "-") for title in titles}


@each_page
def test_every_link_leads_somewhere(page):
    dead = [
        f"{file}#{anchor}"
        for file, anchor in links(page)
        if not file.exists() or (anchor and file.suffix == ".md" and anchor not in anchors(file))
    ]
    assert not dead, "\n".join(dead)


def test_every_page_can_be_reached_from_the_readme():
    reached = [README]
    for page in reached:
        reached += {file for file, _ in links(page) if file in PAGES} - set(reached)
    orphans = [str(page.relative_to(ROOT)) for page in PAGES if page not in reached]
    assert not orphans, "\n".join(orphans)


@each_page
def test_every_file_that_a_page_names_exists(page):
    paths = [span for span in spans(page) if re.fullmatch(rf"({'|'.join(FOLDERS)})/[\w./-]*", span)]
    assert [path for path in paths if not (ROOT / path).exists()] == []
    modules = [span for span in spans(page) if re.fullmatch(r"\w[\w/]*/\w+\.py", span)]
    assert [name for name in modules if not any(file.match(name) for file in FILES)] == []


def test_every_page_that_code_or_configuration_points_to_exists():
    dead = [
        f"{file.relative_to(ROOT)}: {named}"
        for file in FILES
        if file not in PAGES and not file.is_relative_to(ROOT / "tests")
        for named in re.findall(r"(?<![\w/.:*$-])\w[\w/-]*\.md\b", file.read_bytes().decode(errors="replace"))
        if not any(page.match(named) for page in PAGES)
    ]
    assert not dead, "\n".join(dead)


@cache
def options(name):
    """All options that may follow `piriscale NAME`."""
    group = get_command(app)
    _, command, _ = group.resolve_command(group.make_context("piriscale", [name]), [name])
    return {"--help", *(one for param in command.params for one in (*param.opts, *param.secondary_opts))}


def commands(page):
    """Each `piriscale COMMAND ...` that a page shows, as the command and its long options."""
    scripts = "".join(blocks(page, "sh", "bash", "console")).replace("\\\n", " ")
    start = r"(?:^|[$;&|(] ?|sudo |bin/)piriscale (?:-c \S+ )?"
    return [
        (name, re.findall(r"(?<![\w-])--[a-z][a-z-]*", rest))
        for line in (*spans(page), *scripts.splitlines())
        for name, rest in re.findall(start + r"([a-z][a-z-]*)\b([^#|;&]*)", line.strip())
    ]


@each_page
def test_every_command_and_option_that_a_page_shows_exists(page):
    shown = commands(page)
    assert [name for name, _ in shown if name not in COMMANDS] == []
    assert [f"{name} {option}" for name, given in shown for option in given if option not in options(name)] == []


def test_every_command_is_explained():
    page = MANUAL / "reference.md"
    named = {name for name, _ in commands(page)} | {span.partition(" ")[0] for span in spans(page)}
    assert set(COMMANDS) - named == set()


def keys(model, prefix=""):
    """Every key of the configuration, dotted."""
    found = set()
    for name in keys_of(model):
        field = model.model_fields.get(name)
        section = next(sections(field.annotation), None) if field else None
        written = prefix + (field.alias if field and field.alias else name)
        found |= keys(section, f"{written}.") if section else {written}
    return found


def sections(annotation):
    if isinstance(annotation, type) and issubclass(annotation, BaseModel):
        yield annotation
    for argument in get_args(annotation):
        yield from sections(argument)


@each_page
def test_every_configuration_that_a_page_shows_is_valid(page):
    for example in blocks(page, "toml"):
        Settings.model_validate(tomllib.loads(example))


@each_page
def test_every_key_and_label_that_a_page_names_exists(page):
    """Keys as in `[monitoring] window` and `[[policy]]`; labels as in `--label piriscale.cpu-max=2`."""
    known = keys(Settings)
    found = (re.match(r"\[\[?([a-z_.]+)\]\]?(?: ([a-z_]+)|$)", span) for span in spans(page))
    named = [".".join(filter(None, one.groups())) for one in found if one]
    assert [key for key in named if not any(f"{one}.".startswith(f"{key}.") for one in known)] == []

    labels = re.findall(r"(?:--label[ =]|-l |Label=)piriscale\.([a-z-]+)=", read(page))
    fields = {name.removeprefix("workload_") for name in OwnPolicy.model_fields}
    assert [label for label in labels if label.replace("-", "_") not in fields] == []


def test_every_key_is_explained():
    words = set(re.findall(r"\w+", read(MANUAL / "reference.md")))
    assert sorted(key for key in keys(Settings) if key.rpartition(".")[2] not in words) == []


def test_how_it_decides_has_the_rules_of_the_scheduler_in_their_order():
    table = read(MANUAL / "policies.md").partition("## The rules")[2].partition("\n#")[0]
    assert re.findall(r"^\| \[`(\w+)`\]", table, flags=re.MULTILINE) == list(Rule)
