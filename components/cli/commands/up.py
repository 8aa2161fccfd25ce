"""`up` and `run` run components in this process, until a signal or a fatal error. SIGHUP restarts them."""

import contextlib
import logging
import os
import signal
import sys
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from types import FrameType
from typing import Annotated, Final

import typer
from cachetools import FIFOCache
from prometheus_client.registry import Collector
from pydantic import ValidationError

from broker.client.sharing import SharedSamples
from broker.options import BrokerOptions
from broker.security.access import component_identity
from broker.server.statistics import BrokerStatistics
from components import __version__
from components.cli.assembly import OPTIONAL, ROLES, builder_of, places_of, role_of, roles_of, temporary_name
from components.cli.bus.identity import configured_options, connector_for, options_of
from components.cli.bus.private_socket import SOCKET_VARIABLE, stands_behind
from components.cli.errors import EXIT_FAILURE, EXIT_OK, RESTART, CliError, UsageError
from components.cli.options import Configured, load
from components.cli.screen import GAP, broken_lines, remark
from components.cli.skipping import Tell, run_skippable
from components.config.settings import Settings
from components.runtime.shell.exposition import CertificateCollector
from components.runtime.shell.http import PortTakenError
from components.runtime.shell.logs import start_logging
from components.runtime.shell.run import Process
from components.runtime.shell.shell import Build, Connect
from components.runtime.shell.status import client_id_of
from components.views.words.events import Event, Level
from components.views.words.steps import event_of
from schemas.message import Message
from schemas.messages.instant import InstantChange
from schemas.messages.operations import DeadLetter
from schemas.messages.resources import ResourceState
from schemas.shell import command
from schemas.topics import Role
lazy from broker.server.gateway import Gateway
lazy from components.cli.bus.brokers import Brokers, running_brokers
lazy from components.cli.bus.gateway import counting_floods, gateway_of
lazy from components.cli.restoring.temporary import give_back
lazy from components.history.recording import recorder
lazy from components.monitoring_server.partition import Partition

_log = logging.getLogger(__name__)

_SIGNALS: Final = (signal.SIGTERM, signal.SIGINT)
_RELOAD: Final = "restarting with the present configuration"
SUBJECTS_MAX: Final = 1000
"""The newest line is remembered for this many workloads, nodes and components, to detect repeats."""
_LOGGED_FIELDS: Final = (
    *("action_id", "event_id", "node", "workload_id"),
    *("phase", "outcome", "verdict", "sync_state", "reason"),
)
"""Fields that tell a reader of the log what a message is about, and how it went."""
_TROUBLE: Final = (Level.WARN, Level.BAD)

LogLevel = Annotated[str, typer.Option(help="debug, info, warning or error.")]
LogJson = Annotated[bool, typer.Option("--log-json", help="Log JSON, one object a line.")]


def up(
    context: typer.Context,
    settings: Configured,
    temporary: Annotated[
        bool,
        typer.Option("--temporary", help="Give back loans and preallocation at Ctrl-C, and remember nothing."),
    ] = False,
    log_level: LogLevel = "info",
    log_json: LogJson = False,
    observe: Annotated[
        bool, typer.Option("--observe", help="Show what would be scaled, but scale nothing automatically.")
    ] = False,
    *,
    preallocate: Annotated[
        bool, typer.Option("--preallocate", help="Raise limits from free capacity before they are needed.")
    ] = False,
) -> int:
    """Run all components, and the brokers if none is configured."""
    if observe:  # `reload` keeps the flag: it runs the same command line again
        settings = _overridden(settings, "policy_manager", observe=True)
    if preallocate:
        settings = _overridden(settings, "policy_manager", preallocate=True)
    if temporary and settings.broker.url is not None:
        raise UsageError(f"--temporary: the broker {settings.broker.url} would remember; leave broker.url out")
    _start_logging(log_level, log_json)
    with contextlib.ExitStack() as cleanup:
        if temporary:
            name = f"{temporary_name(settings)}{os.getpid()}-"  # so that `history` finds it
            folder = Path(cleanup.enter_context(TemporaryDirectory(prefix=name)))
            folder.chmod(0o711)  # Mosquitto's user has its own files in there
            settings = settings.kept_in(folder)
        managed = cleanup.enter_context(running_brokers(settings))
        roles = roles_of(settings)
        port = settings.metrics.port
        # The name is used here so that its module is loaded now. At the end, its file may have been replaced.
        at_end = partial(give_back, settings.broker) if temporary else None
        return _serve(context, settings, roles, port, managed, announce=not log_json, at_end=at_end)


def run(
    context: typer.Context,
    component: Annotated[list[str], typer.Argument(help=f"Any of {', '.join(sorted(ROLES))}.")],
    settings: Configured,
    metrics_port: Annotated[
        int | None,
        typer.Option(
            min=0, max=65_535, help="Serve /metrics and /healthz on this port of metrics.host; 0: do not."
        ),
    ] = None,
    log_level: LogLevel = "info",
    log_json: LogJson = False,
    *,
    metrics_host: Annotated[str | None, typer.Option(help="Instead of metrics.host.")] = None,
    broker_url: Annotated[
        str | None,
        typer.Option(envvar="PIRISCALE_BROKER_URL", help="Instead of broker.url, such as in another network."),
    ] = None,
    private_socket: Annotated[
        Path | None,
        typer.Option(
            envvar=SOCKET_VARIABLE,
            help="The default of broker.private_socket, unless the broker has a login or is open.",
        ),
    ] = None,
) -> int:
    """Run one or several components on the configured broker.

    Several share one process, which saves memory. If one of them fails, it is started again, and the others go on.
    """
    roles = sorted(set(map(role_of, component)), key=ROLES.index)
    if metrics_host:
        settings = _overridden(settings, "metrics", host=metrics_host)
    if broker_url:
        settings = _overridden(settings, "broker", url=broker_url)
    if (
        private_socket
        and settings.broker.private_socket is None
        and stands_behind(private_socket, settings.broker)
    ):
        settings = _overridden(settings, "broker", private_socket=private_socket)
    _start_logging(log_level, log_json)
    return _serve(context, settings, roles, metrics_port, None, announce=not log_json, keep=len(roles) > 1)


def _overridden(settings: Settings, section: str, **keys: object) -> Settings:
    """Return the settings with the keys that a flag replaces. Raises UsageError."""
    before = getattr(settings, section)
    given = {name: getattr(before, name) for name in before.model_fields_set}
    try:
        return settings.model_copy(update={section: before.model_validate(given | keys)})
    except ValidationError as error:
        why = error.errors()[0]["msg"].removeprefix("Value error, ")
        raise UsageError(f"{section}.{', '.join(keys)} of the command line: {why}") from error


def _start_logging(level: str, as_json: bool) -> None:
    with UsageError.instead_of(ValueError, lead="--log-level: "):
        start_logging(level, as_json=as_json)


def _serve(
    context: typer.Context,
    settings: Settings,
    roles: Sequence[Role],
    metrics_port: int | None,
    managed: Brokers | None,
    *,
    announce: bool,
    at_end: Callable[[Tell], None] | None = None,
    keep: bool = False,
) -> int:
    """Build the components, start them, wait for the end, and stop them. Returns the exit code.

    With `keep`, a component that fails is started again, instead of ending the process.
    `at_end` gives back what a temporary run has lent.
    """
    for warning in (*settings.warnings, *settings.notes):
        _log.warning("configuration: %s", warning)
    options = _first_usable_options(settings, roles if keep else roles[:1])
    statistics = None
    with contextlib.suppress(UsageError):  # MonitoringServer needs the same files, and reports what is wrong
        statistics = _statistics(settings) if Role.MONITORING_SERVER in roles else None
    certificates: dict[str, Path] = {}
    connect, gateway = _with_gateway(connector_for(settings.broker, certificates), settings, roles)
    collectors: list[Collector] = [collector for collector in (statistics, gateway) if collector is not None]
    with CliError.instead_of(PortTakenError):
        process = Process(
            connect,
            topic_prefix=settings.broker.topic_prefix,
            wire=settings.broker.wire,
            metrics_port=metrics_port or None,
            metrics_host=settings.metrics.host,
            collectors=(CertificateCollector(certificates), *collectors),
            configuration=settings.fingerprint,
            warnings=settings.warnings,
            new_log=EventLog,
            also=partial(_problem_of, managed, gateway),
        )
    if keep:
        _keep_components(process, roles, settings)
    else:
        _add_components(process, roles, settings)
    if managed is not None:
        _report_losses(managed, process)
    if gateway is not None:
        gateway.on_refused_order = partial(_report_refused_order, process)
    with _signals_handled(process, context) as received_signals, contextlib.ExitStack() as listening:
        listening.enter_context(statistics or contextlib.nullcontext())
        listening.enter_context(gateway or contextlib.nullcontext())
        if announce:
            is_private = context.info_name == "up" and sys.stdout.isatty()  # `run` is for units, which keep a log
            _announce(process, settings, options, managed, is_private=is_private)
        process.start()
        why = process.wait()
        _log.info("ending: %s", why or "on request")
        try:
            if at_end is not None:  # also before a reload, since the restarted process begins with a new folder
                _give_back(at_end, () if why == _RELOAD else _SIGNALS, in_log=not announce)
        finally:
            clean = process.stop()
            if not clean:
                listening.pop_all()  # the loop may be blocked, and then a disconnection would never end
    if why == _RELOAD and not received_signals:
        return RESTART
    if why is not None and why != _RELOAD:
        raise CliError(why)
    return EXIT_OK if clean else EXIT_FAILURE


def _problem_of(brokers: Brokers | None, gateway: Gateway | None) -> str | None:
    """Say what is wrong with the brokers, or else with the gateway. Return None if both work."""
    if brokers and brokers.problem:
        return brokers.problem
    return gateway.problem if gateway else None


def _report_losses(brokers: Brokers, process: Process) -> None:
    """Let MonitoringServer report a broker's store that was set aside, since a broker has no status of its own."""
    for shell in process.shells:
        if shell.role is Role.MONITORING_SERVER:
            shell.component.stored_files = {**shell.component.stored_files, **brokers.stored_files}


def _report_refused_order(process: Process, letter: DeadLetter) -> None:
    """Let MonitoringServer report an order that the gateway refused, since only guests get its status."""
    for shell in process.shells:
        if shell.role is Role.MONITORING_SERVER:
            shell.note_letter(letter)


def _with_gateway(connect: Connect, settings: Settings, roles: Sequence[Role]) -> tuple[Connect, Gateway | None]:
    if Role.MONITORING_SERVER not in roles:
        return connect, None
    gateway = gateway_of(settings)
    shared = SharedSamples(counting_floods(connect, gateway) if gateway else connect, Role.MONITORING_SERVER)
    if gateway is not None:
        gateway.shortcut = shared.publish
        shared.on_received = gateway.copy_sample
        gateway.on_unfit = shared.show_to_carrier
    return shared.connect, gateway


def _first_usable_options(settings: Settings, roles: Sequence[Role]) -> BrokerOptions:
    """Return how the broker is reached. Raises UsageError if no component can use its key or password."""
    *others, last = (component_identity(role, settings.node_agent.node) for role in roles)
    for identity in others:
        with contextlib.suppress(UsageError):
            return options_of(settings.broker, identity)
    return options_of(settings.broker, last)


def _keep_components(process: Process, roles: Sequence[Role], settings: Settings) -> None:
    """Add components that are started again if they fail. Raises CliError if none of them can start."""
    for role in roles:
        if role in roles_of(settings):
            process.keep(role, builder_of(role, settings))
        elif _may_record(settings):  # the page is switched off
            process.keep(role, _recorder(settings))
    if not process.shells:
        process.stop()
        raise CliError("; ".join(process.problems()))


def _may_record(settings: Settings) -> bool:
    """Return whether the history's recorder may run without the web page."""
    # The access rules know only one dashboard. The recorder must not take that identity from a page on another
    # machine, unless the configuration asks for a history.
    asked = "keep" in settings.history.model_fields_set
    return bool(settings.history.keep) and (asked or not settings.broker.names_identities)


def _add_components(process: Process, roles: Sequence[Role], settings: Settings) -> None:
    """Add the component of each role, and a recorder of the history if no page records it."""
    for role in roles:
        _add(process, role, settings, optional=role in OPTIONAL and len(roles) > 1)
    has_page = any(shell.role is Role.DASHBOARD for shell in process.shells)
    if len(roles) > 1 and not has_page and _may_record(settings):
        try:
            process.add(_recorder(settings), needed=False)
        except Exception as error:  # noqa: BLE001 - scaling goes on without it, whatever the cause
            _log.warning("no history is recorded: %s", error)


def _give_back(work: Callable[[Tell], None], skipped_by: Sequence[signal.Signals], *, in_log: bool) -> None:
    """End loans and preallocation while the components still run."""
    tell: Tell = partial(_log.warning, "%s") if in_log else remark
    remedy = "containers may keep borrowed or preallocated limits; re-create them, or use `piriscale scale`"
    try:
        if not run_skippable(work, tell, skipped_by):
            tell(f"skipped, so {remedy}")
    except CliError as error:
        tell(f"{error}. So {remedy}")


class EventLog:
    """Logs each event in a component's messages once, even if repeated. The rest is logged at debug level."""

    def __init__(self) -> None:
        self._newest: FIFOCache[tuple[str, str | None, str | None], tuple[str, str | None]] = FIFOCache(
            SUBJECTS_MAX
        )

    def __call__(self, message: Message, topic: str) -> None:
        """Log a message that was sent."""
        fields = vars(message)
        cause = message.id if isinstance(message, InstantChange) else None
        event = self._new_event(message, cause or fields.get("action_id") or fields.get("event_id"))
        level = logging.DEBUG
        if event is not None:
            level = logging.WARNING if event.level in _TROUBLE else logging.INFO
        if _log.isEnabledFor(level):
            logged = {name: fields[name] for name in _LOGGED_FIELDS if fields.get(name) is not None}
            _log.log(level, "%s", event.text if event else "sent", extra={"topic": topic, **logged})

    def _new_event(self, message: Message, cause: str | None) -> Event | None:
        event = None if isinstance(message, DeadLetter) else event_of(message, 0)
        if event is None:
            return None  # the dispatcher logs dead letters itself
        subject = (event.kind, event.node, event.workload)
        line = (event.text, cause)
        repeated = self._newest.pop(subject, None) == line
        self._newest[subject] = line
        in_progress = isinstance(message, ResourceState) and event.level not in _TROUBLE
        return None if repeated or in_progress else event


def _statistics(settings: Settings) -> BrokerStatistics:
    """Return a reader of the broker's own statistics, which connects under MonitoringServer's identity."""
    identity = component_identity(Role.MONITORING_SERVER, settings.node_agent.node)
    instance = f"statistics-{Partition(*settings.monitoring.part).name}"  # each part listens beside the others
    client_id = client_id_of(Role.MONITORING_SERVER, instance, settings.broker.topic_prefix)
    return BrokerStatistics(options_of(settings.broker, identity), client_id)


def _add(process: Process, role: Role, settings: Settings, *, optional: bool) -> None:
    """Build a component. An error is reported in one line; its trace goes to the log."""
    try:
        process.add(builder_of(role, settings), needed=not optional)
    except Exception as error:
        _log.debug("%s cannot be built", role, exc_info=True)
        if optional:
            locked = role is Role.METRICS_ADAPTER and settings.broker.names_identities
            remedy = "; make its identity with `piriscale certs DIR` and `piriscale broker-config DIR`"
            _log.warning(
                "%s cannot start, the others go on without it: %s%s", role, error, remedy if locked else ""
            )
            return
        process.stop()
        raise CliError(f"{role} cannot start: {error}") from error


def _recorder(settings: Settings) -> Build:
    """Return the builder of a recorder that runs alone. It is needed only if no page records the history."""
    return partial(recorder.build, settings)


@contextlib.contextmanager
def _signals_handled(process: Process, context: typer.Context) -> Iterator[list[int]]:
    """Handle signals while the process runs. Yields a list of the signals that have asked for its end.

    SIGTERM and Ctrl-C end the process in order, and a second one ends it at once. SIGHUP restarts it, unless the
    configuration has a mistake. A SIGHUP that comes from a closed terminal ends it.
    """
    had_terminal = os.isatty(0)
    received: list[int] = []

    def end(number: int, _frame: FrameType | None) -> None:
        signal.signal(number, signal.SIG_DFL)
        received.append(number)
        process.end()

    def restart(number: int, frame: FrameType | None) -> None:
        if had_terminal and not os.isatty(0):
            return end(number, frame)
        try:
            load(context)
        except UsageError as error:
            _log.error("keeping the old configuration: %s", error)
        else:
            process.end(_RELOAD)

    old_handlers = {number: signal.signal(number, end) for number in _SIGNALS}
    old_handlers[signal.SIGINT] = signal.default_int_handler  # a shell starts its background jobs with it ignored
    # This handler is never removed. Otherwise a second reload would kill the process just before its restart.
    signal.signal(signal.SIGHUP, restart)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGHUP])  # a restart has held it back
    try:
        yield received
    finally:
        for number, handler in old_handlers.items():
            signal.signal(number, handler)


def _announce(
    process: Process, settings: Settings, options: BrokerOptions, managed: Brokers | None, *, is_private: bool
) -> None:
    """Print a short table of what runs, and where. It does without rich, which would stay in memory for good."""
    public = managed.public if managed else None
    private = managed.private if managed else None
    address = configured_options(settings.broker) if settings.broker.needs_private else options
    prefix = f", topics under {options.topic_prefix}/" if options.topic_prefix else ""
    rows = [("broker", f"{address}{prefix}")]
    if public:
        rows.append(("  its log", str(public.log_file)))
    if public and public.socket:
        rows.append(("  its socket", str(public.socket)))
        rows.append(("  for a container", command("-v", f"{public.socket.parent}:/run/mqtt:ro")))
    if settings.broker.needs_private:
        rows.append(("private broker", f"{options}, for actions, pauses and modes"))
    if private:
        rows.append(("  its log", str(private.log_file)))
    rows += [*places_of(shell.component, settings, is_private=is_private) for shell in process.shells]
    if settings.policy_manager.observe and any(shell.role is Role.POLICY_MANAGER for shell in process.shells):
        rows.append(("observing", "automatic scalings are only dry runs; see `piriscale recommend`"))
    if process.metrics_port:
        rows.append(("metrics", f"http://{settings.metrics.host}:{process.metrics_port}/metrics, /healthz"))
    width = max(len(name) for name, _ in rows) + GAP
    print(f"piriscale {__version__}")
    for name, place in rows:
        lines = broken_lines(place, margin=width, indent=0, has_commands=True)
        print(name.ljust(width) + f"\n{' ' * width}".join(lines))
    print("Ctrl-C ends it.", flush=True)
