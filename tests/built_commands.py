"""A pytest plugin that lets Typer build each command once, as a real process does.

Typer makes a validator for each option whenever it builds a command. That takes longer than most commands run.
"""

import pytest
import typer.main
import typer.testing


@pytest.fixture(scope="session", autouse=True)
def commands_are_built_once():
    build, built = typer.main.get_command, {}

    def build_once(app):
        # The key has the functions, because a test may replace one.
        functions = tuple(command.callback for command in app.registered_commands)
        if functions not in built:
            built[functions] = build(app)
        return built[functions]

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(typer.main, "get_command", build_once)
        patch.setattr(typer.testing, "_get_command", build_once)
        yield
