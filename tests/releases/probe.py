"""Describes the piriscale that is on the path: `python probe.py QUESTION`, with JSON in and out.

It runs with the code of any release, so it imports piriscale only inside its functions.
"""

import ast
import enum
import importlib
import inspect
import json
import pkgutil
import sys
from functools import cache
from pathlib import Path

from pydantic_core import to_jsonable_python

PACKAGES = ("schemas", "broker", "components")


def defined(patterns):
    """The public names of modules, as `module:name`. `package.*` names all its modules; `!module` omits one."""
    modules = []
    for pattern in patterns:
        if pattern.endswith(".*"):
            package = importlib.import_module(pattern[:-2])
            walked = pkgutil.walk_packages(package.__path__, pattern[:-1])
            modules += [found.name for found in walked if "._" not in found.name]
        elif not pattern.startswith("!"):
            modules.append(pattern)
    return [f"{module}:{name}" for module in modules if f"!{module}" not in patterns for name in _names_in(module)]


def _names_in(module):
    names, loaded = [], importlib.import_module(module)
    for node in _statements(module):
        if isinstance(node, ast.FunctionDef | ast.ClassDef):
            names.append(node.name)
        elif isinstance(node, ast.Assign | ast.AnnAssign):
            stored = (one for one in ast.walk(node) if isinstance(getattr(one, "ctx", None), ast.Store))
            names += [one.id for one in stored if hasattr(loaded, getattr(one, "id", ""))]
        elif isinstance(node, ast.ImportFrom):
            exported = hasattr(loaded, "__path__") and node.module.startswith(f"{module}.")
            names += [one.asname or one.name for one in node.names if exported or one.asname == one.name]
    return [name for name in names if not name.startswith("_")]


def described(names):
    """For each name that exists, and each public member of a class: its parameters, or None if it has none."""
    found = {}
    for full in names:
        module, name = full.split(":")
        try:
            value = getattr(importlib.import_module(module), name)
        except (ImportError, AttributeError):
            continue
        found[full] = _parameters(value)
        if inspect.isclass(value):
            found |= {f"{full}.{one}": _parameters(getattr(value, one, None)) for one in _members(value)}
    return found


def _members(kind):
    names = set(getattr(kind, "__members__", ()))
    for base in kind.__mro__:
        if base.__module__.partition(".")[0] in PACKAGES:
            names |= {*vars(base), *inspect.get_annotations(base), *_assigned_to_self(base)}
    return sorted(name for name in names if not name.startswith(("_", "model_")))


@cache
def _statements(module):
    return ast.parse(inspect.getsource(importlib.import_module(module))).body


@cache
def _assigned_to_self(kind):
    classes = (one for one in _statements(kind.__module__) if getattr(one, "name", None) == kind.__name__)
    nodes = (node for one in classes for node in ast.walk(one))
    stored = (node for node in nodes if isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Store))
    return [node.attr for node in stored if getattr(node.value, "id", None) == "self"]


def _parameters(value):
    if not callable(value) or type(value).__module__ == "typing":
        return None
    if isinstance(value, enum.EnumType) or getattr(value, "_is_protocol", False):
        return None
    if inspect.isclass(value) and hasattr(value, "model_rebuild"):
        value.model_rebuild()  # until its first use, a deferred model shows its parent's signature
    try:
        parameters = inspect.signature(value).parameters.values()
    except ValueError:  # a class that leaves its constructor to a built-in one
        return None
    return [(one.name, one.kind.name, one.default is one.empty) for one in parameters]


def commands(entry):
    """For each command: its flags, the number of its arguments, and what it requires."""
    import typer

    group = typer.main.get_command(importlib.import_module(entry).app)
    context = group.context_class(group)
    found = {"": group} | {
        name: group.resolve_command(context, [name])[1] for name in group.list_commands(context)
    }
    return {name: _command(command.params) for name, command in found.items()}


def _command(parameters):
    options = [one for one in parameters if one.param_type_name == "option"]
    arguments = [one for one in parameters if one.param_type_name == "argument"]
    return {
        "flags": [flag for one in options for flag in (*one.opts, *one.secondary_opts)],
        "arguments": len(arguments),
        "required": [one.opts[0] for one in options if one.required]
        + [f"argument {number}" for number, one in enumerate(arguments, 1) if one.required],
    }


def printed(entry, calls):
    """The exit code and the standard output of each call."""
    from typer.testing import CliRunner

    app = importlib.import_module(entry).app
    results = (CliRunner().invoke(app, words, catch_exceptions=False) for words in calls)
    return [(one.exit_code, one.stdout) for one in results]


def topics():
    """For each topic: how it is carried, and the JSON Schema of its message."""
    from schemas.topics import TOPICS

    return {
        topic.template: {"qos": topic.qos, "retained": topic.retained, "schema": topic.message.model_json_schema()}
        for topic in TOPICS
    }


def settings(file, shape=None):
    """What a configuration file means; with `shape`, as a program reads it that knows only those attributes."""
    try:
        from components.common.settings import load_settings
    except ModuleNotFoundError:  # the first release
        from components.settings import load_settings

    loaded = load_settings(Path(file))
    return _read(loaded, shape or loaded.model_dump(mode="json"))


def _read(value, shape):
    if isinstance(shape, dict):
        return {name: _read(getattr(value, name), inner) for name, inner in shape.items() if hasattr(value, name)}
    if isinstance(shape, list):
        return [_read(*pair) for pair in zip(value, shape, strict=True)]
    return to_jsonable_python(value)


def labels(written):
    """What a container's labels mean."""
    from components.node_agent.labels import own_policy

    return own_policy(written).model_dump(mode="json", exclude_none=True)


def rules(files, labelled):
    """The policy and the thresholds of navigation_router, under each file with each set of labels."""
    from components.common.labelled import policy_for, thresholds_for
    from components.node_agent.labels import own_policy

    from components.common.pullpiri.policies import with_models
    from components.common.settings import load_settings

    return [
        to_jsonable_python(rule(with_models(load_settings(Path(file))), "navigation_router", own_policy(written)))
        for file in files
        for written in labelled
        for rule in (policy_for, thresholds_for)
    ]


def of_the_tests(module):
    """The tests' own package is found last, so the release's packages come first."""
    sys.path.append(str(Path(__file__).parents[2]))
    return importlib.import_module(f"tests.releases.{module}")


def main():
    folder, entry, argument = json.load(sys.stdin)
    for package in PACKAGES:
        assert Path(importlib.import_module(package).__file__).is_relative_to(folder), f"another {package}"
    questions = {
        "defined": lambda: defined(argument),
        "described": lambda: described(argument),
        "commands": lambda: commands(entry),
        "printed": lambda: printed(entry, argument),
        "topics": topics,
        "settings": lambda: settings(*argument),
        "labels": lambda: labels(argument),
        "rules": lambda: rules(*argument),
        "played": lambda: of_the_tests("generated.node").play(*argument),
        "twins": lambda: of_the_tests("twins.stage").play(*argument),
        "readings": lambda: of_the_tests("reading").readings(argument),
    }
    json.dump(questions[sys.argv[1]](), sys.stdout)


if __name__ == "__main__":
    main()
