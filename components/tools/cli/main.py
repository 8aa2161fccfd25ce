"""The command line: what there is, and how it is called. Each command imports its work when it runs."""

import sys
import warnings
from functools import partial
from pathlib import Path
from typing import Annotated

import typer

from components.tools.cli.errors import UsageError
from components.tools.cli.invocation import (
    LIMITS,
    Command,
    Config,
    Json,
    LogJson,
    LogLevel,
    Needs,
    Node,
    Scope,
    WithLimits,
    Workload,
    load,
)
from components.tools.cli.security import broker_config, certs
from components.tools.cli.streams import prepare_streams

app = typer.Typer(
    name="piriscale",
    no_args_is_help=True,
    rich_markup_mode=None,  # importing rich would double the time of --help
    pretty_exceptions_enable=False,
    context_settings={"help_option_names": ["-h", "--help"]},
    help="Scales CPU and memory of running containers, verified against the kernel.",
)


def _version(wanted: bool) -> None:
    if wanted:
        from components.common.shell.status import version

        print(f"piriscale {version() or '(not installed)'}")
        raise typer.Exit


@app.callback()
def _common(
    context: typer.Context,
    config: Annotated[
        Path | None,
        typer.Option(
            "--config",
            "-c",
            metavar="FILE",
            envvar="PIRISCALE_CONFIG",
            help="Configuration (TOML), of every command.",
        ),
    ] = None,
    version: Annotated[
        bool, typer.Option("--version", callback=_version, is_eager=True, help="Print the version and exit.")
    ] = False,
) -> None:
    context.obj = config


@app.command(cls=Command)
def up(
    context: typer.Context,
    config: Config = None,
    temporary: Annotated[bool, typer.Option("--temporary", help="Remember nothing after Ctrl-C.")] = False,
    log_level: LogLevel = "info",
    log_json: LogJson = False,
) -> int:
    """Run all components, and a broker if none is configured."""
    from components.tools.cli.up import up as run_all

    check = partial(load, context, config)
    return run_all(check(), check, log_level=log_level, log_json=log_json, temporary=temporary)


@app.command(cls=Command)
def run(
    context: typer.Context,
    component: Annotated[
        str,
        typer.Argument(
            help="monitoring_server, policy_manager, action_controller, resource_manager, node_agent, debug_tap "
            "or dashboard."
        ),
    ],
    metrics_port: Annotated[
        int | None,
        typer.Option(
            min=0, max=65_535, help="Serve /metrics and /healthz on this port of metrics.host; 0: do not."
        ),
    ] = None,
    config: Config = None,
    log_level: LogLevel = "info",
    log_json: LogJson = False,
) -> int:
    """Run one component on the configured broker."""
    from components.tools.cli.up import run_one

    check = partial(load, context, config)
    return run_one(check(), check, component, metrics_port, log_level=log_level, log_json=log_json)


@app.command(cls=Command)
def reload(context: typer.Context, config: Config = None) -> int:
    """Bring a changed configuration into force.

    Restarts all components on this machine that run with this file. Limits stay in force. If the file has a
    mistake, nothing changes.
    """
    from components.tools.cli.reload import reload as tell

    load(context, config)
    return tell(config or context.obj)


@app.command(cls=WithLimits)
def scale(
    context: typer.Context,
    workload: Annotated[
        str,
        typer.Argument(
            help="Exact name of the container, or its full id, or Pullpiri's model if that has just one running "
            "container on the node."
        ),
    ],
    *,
    node: Node = None,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Only say what would happen.")] = False,
    wait: Annotated[str, typer.Option(help="How long this command waits for the end: 60s, 5m.")] = "60s",
    on_shortage: Annotated[
        str, typer.Option(help="When there is no room now: reject at once, or wait for it as long as --wait says.")
    ] = "reject",
    priority: Annotated[
        int | None, typer.Option(help="0 to 100; default: 50. The highest gets room first.")
    ] = None,
    config: Config = None,
    as_json: Json = False,
) -> int:
    """Change the limits of a running container.

    Exit code: 0 done, 3 rejected, 4 failed or inconsistent, 5 timed out.
    """
    from components.tools.cli.scale import scale as follow

    written = {"workload": workload, "dry_run": dry_run, "on_shortage": on_shortage, "priority": priority}
    return follow(load(context, config), {**written, **context.meta[LIMITS]}, node, wait, as_json=as_json)


@app.command(cls=Command)
def status(
    context: typer.Context,
    node: Scope = None,
    workload: Scope = None,
    needs: Needs = False,
    config: Config = None,
    as_json: Json = False,
) -> int:
    """Show what needs attention, and everything at a glance."""
    from components.tools.cli.status import Wanted, show_status

    return show_status(load(context, config), Wanted(node=node, workload=workload, needs=needs), as_json=as_json)


@app.command(cls=Command)
def watch(context: typer.Context, config: Config = None, as_json: Json = False) -> int:
    """Watch the whole system live.

    Workloads in need come first. The last line shows the keys. Without a terminal, or with --json, it prints one
    line for each change.
    """
    from components.tools.cli.watch import watch as follow

    return follow(load(context, config), as_json=as_json)


@app.command(cls=Command)
def history(
    context: typer.Context,
    *,
    limit: Annotated[int, typer.Option(min=1, max=10_000, help="How many of the latest.")] = 20,
    node: Scope = None,
    workload: Scope = None,
    needs: Needs = False,
    config: Config = None,
    as_json: Json = False,
) -> int:
    """Show how scalings ended, and whether they helped.

    It tells of the last day. It reads the components' databases, so run it on their machine.
    """
    from components.tools.cli.history import Wanted, show_history

    wanted = Wanted(limit=limit, node=node, workload=workload, needs=needs)
    return show_history(load(context, config), wanted, as_json=as_json)


@app.command(cls=Command)
def tail(
    context: typer.Context,
    pattern: Annotated[str, typer.Argument(metavar="FILTER", help="MQTT topic filter, such as scaling/#.")] = "#",
    config: Config = None,
    as_json: Json = False,
) -> int:
    """Show messages as they pass, decoded.

    Without debug/, unless the filter begins with it.
    """
    from components.tools.cli.tail import tail as follow

    return follow(load(context, config), pattern, as_json=as_json)


@app.command(cls=Command)
def pause(context: typer.Context, node: Scope = None, workload: Scope = None, config: Config = None) -> int:
    """Pause automatic scaling. By hand it still works."""
    from components.tools.cli.control import control

    return control(load(context, config), paused=True, node=node, workload=workload)


@app.command(cls=Command)
def resume(context: typer.Context, node: Scope = None, workload: Scope = None, config: Config = None) -> int:
    """Resume automatic scaling."""
    from components.tools.cli.control import control

    return control(load(context, config), paused=False, node=node, workload=workload)


@app.command(cls=Command)
def release(context: typer.Context, workload: Workload, node: Node = None, config: Config = None) -> int:
    """Forget the desired limits of a workload.

    What is in force stays, and is not defended any more.
    """
    from components.tools.cli.forget import release as let_go

    return let_go(load(context, config), workload, node)


@app.command(cls=Command)
def own(context: typer.Context, workload: Workload, node: Node = None, config: Config = None) -> int:
    """Apply the desired limits of a workload again.

    For a limit that another program kept changing (CONTESTED). Exit codes are those of scale.
    """
    from components.tools.cli.scale import own as claim

    return claim(load(context, config), workload, node)


@app.command(cls=Command)
def forget_node(
    context: typer.Context,
    node: Annotated[str, typer.Argument(help="The node that is gone.")],
    force: Annotated[bool, typer.Option("--force", help="Even if its agent runs.")] = False,
    config: Config = None,
) -> int:
    """Forget a node that is gone for good."""
    from components.tools.cli.forget import forget_node as forget

    return forget(load(context, config), node, force=force)


@app.command(cls=Command)
def doctor(
    context: typer.Context,
    component: Annotated[
        list[str] | None, typer.Option(help="Check the rights of this one on the broker; may be repeated.")
    ] = None,
    config: Config = None,
    as_json: Json = False,
) -> int:
    """Find what is wrong here, and say how to mend it.

    Changes nothing. Exit code 1 when something is wrong.
    """
    from components.tools.cli.doctor import examine

    return examine(load(context, config), component or (), as_json=as_json)


@app.command(cls=Command)
def schema(
    as_json: Json = False,
    as_page: Annotated[bool, typer.Option("--markdown", help="Print a page for reading instead.")] = False,
) -> int:
    """Print every topic and message, as AsyncAPI 3.0."""
    if as_json and as_page:
        raise UsageError("--json or --markdown: it is printed as one of them")
    from components.tools.cli.schema import show_schema

    return show_schema(as_json=as_json, as_page=as_page)


@app.command(cls=Command)
def systemd_units(
    directory: Annotated[Path, typer.Argument(help="Folder to write, such as /etc/systemd/system.")],
    command: Annotated[Path | None, typer.Option(help="The piriscale that they start; default: this one.")] = None,
) -> int:
    """Write piriscale's services for systemd. Starts nothing."""
    from components.tools.cli.units import write_units

    return write_units(directory, command)


@app.command(cls=Command)
def demo(
    simulated: Annotated[
        bool, typer.Option("--simulated", help="Without Podman: simulated containers, and said so.")
    ] = False,
    as_json: Json = False,
) -> int:
    """Watch a slow application get more CPU and become fast."""
    from components.tools.cli.demo.story import run_demo

    return run_demo(as_json=as_json, simulated=simulated)


app.command(cls=Command)(certs)
app.command(cls=Command)(broker_config)


def main() -> None:
    """The console script `piriscale`."""
    prepare_streams()
    # Podman's library loads these if it finds them: megabytes for a progress bar, and for texts that are no UTF-8.
    for optional in ("rich.progress", "charset_normalizer"):
        sys.modules[optional] = None  # type: ignore[assignment]
    warnings.filterwarnings("ignore", "Unable to find acceptable character detection")
    app()
