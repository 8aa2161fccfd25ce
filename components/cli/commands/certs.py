"""`certs` makes certificates for a bench, and `broker-config` configures a broker that requires them."""

import socket
import sys
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Annotated, Final

import typer

from broker.security.access import COMPONENTS, GUESTS, ApplicationTopics, Principal, SourceTopic, with_adapters
from broker.security.certificates import BROKER, DAYS, BenchAuthority, CertificateError, Issued, issued_in
from broker.server.ejabberd import ejabberd_text
from broker.server.secured import (
    FOR_MOSQUITTO_2,
    GUESTS_PORT,
    GUESTS_RULES,
    PORT,
    SecuredBroker,
    owner_of,
    secured_broker,
)
from components.cli.errors import CliError, UsageError
from components.cli.options import PerhapsConfigured
from components.cli.screen import page, say, show_table, tell
from components.config.settings import Settings
from schemas.shell import command
from schemas.topics import Role

DAYS_MAX: Final = 3650


def certs(
    directory: Annotated[Path, typer.Argument(help="Where the authority and all certificates are kept.")],
    identity: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[IDENTITY]",
            help="node_agent/NODE, application/NODE/WORKLOAD, cli/NAME, admin/NAME, bridge/NAME, or broker.",
        ),
    ] = None,
    *,
    host: Annotated[list[str] | None, typer.Option(help="Name or address of the broker; may be repeated.")] = None,
    days: Annotated[int, typer.Option(help="How long new certificates are valid.")] = DAYS,
    force: Annotated[bool, typer.Option("--force", help="Renew the named certificates.")] = False,
) -> None:
    """Make certificates for a bench.

    It makes them for the authority, the broker, the components and each IDENTITY. Existing ones are kept.
    Each node_agent/NODE comes with metrics_adapter/NODE.
    """
    names = identity or []
    if not 1 <= days <= DAYS_MAX:
        raise UsageError(f"--days {days}: write 1 to {DAYS_MAX}")
    principals = [_principal(name) for name in dict.fromkeys(names) if name != BROKER]
    if force and not names:
        raise UsageError("--force renews certificates: name them, for example `broker` or node_agent/hpc-1")
    if host and BROKER not in names and (directory / BROKER / "cert.pem").exists():
        raise UsageError(
            "--host is for the broker's certificate, which exists; renew it with `broker --force --host …`"
        )
    with CliError.instead_of(CertificateError):
        authority = BenchAuthority(directory)
        made = []
        if BROKER in names or not authority.has(BROKER):
            made.append(authority.issue_broker(host or _hosts_of_this_machine(), days, force=force))
        agents = [Principal.parse(issued.name) for issued in issued_in(directory / Role.NODE_AGENT)]
        needed = (*map(Principal, COMPONENTS), *with_adapters((*agents, *principals)))
        missing = [principal for principal in needed if not authority.has(str(principal))]
        made += [
            authority.issue(principal, days, force=force) for principal in dict.fromkeys([*missing, *principals])
        ]
        _show(authority, made)


def _hosts_of_this_machine() -> list[str]:
    name = socket.gethostname()
    return list(dict.fromkeys(["localhost", "127.0.0.1", "::1", name, name.partition(".")[0]]))


def _principal(name: str) -> Principal:
    with UsageError.instead_of(ValueError):
        return Principal.parse(name)


def _show(authority: BenchAuthority, made: Sequence[Issued]) -> None:
    screen = page()
    if authority.made:
        say(
            screen,
            f"made an authority, valid until {authority.until:%Y-%m-%d}; keep its key here, and secret: "
            f"{authority.directory / 'ca' / 'ca.key'}",
        )
    rows = []
    new = {issued.name for issued in made}
    for issued in issued_in(authority.directory):
        hosts = f", for {', '.join(issued.hosts)}" if issued.hosts else ""
        mark = "new" if issued.name in new else ""
        rows.append((f"{issued.name}{hosts}", f"{issued.until:%Y-%m-%d}", mark, str(issued.folder)))
    show_table(screen, "", ("IDENTITY", "VALID UNTIL", "", "FOLDER"), rows)
    configure = command("piriscale", "broker-config", authority.directory)
    print(_USE.format(directory=authority.directory, broker_config=configure))


_USE: Final = """
Give each machine only the folders of its own identities. In the configuration there:

  [broker]
  url = "mqtts://HOST:8883"
  [broker.tls]
  ca_file = "{directory}/{{identity}}/ca.pem"
  cert_file = "{directory}/{{identity}}/cert.pem"
  key_file = "{directory}/{{identity}}/key.pem"

Leave {{identity}} as it is. Each component puts its own name there, and commands put cli/USER.
Run this now, and after each new identity:

  {broker_config}"""


def broker_config(
    directory: Annotated[Path, typer.Argument(help="Where `piriscale certs` keeps the certificates.")],
    identity: Annotated[
        list[str] | None, typer.Argument(metavar="[IDENTITY]", help="Further identities, certified elsewhere.")
    ] = None,
    *,
    settings: PerhapsConfigured,
    into: Annotated[Path | None, typer.Option(help="Folder to write; default: DIRECTORY/broker.")] = None,
    port: Annotated[int, typer.Option(min=1, max=65_535, help="Port for components and people.")] = PORT,
    guests_port: Annotated[
        int, typer.Option(min=1, max=65_535, help="Port for application/… and bridge/….")
    ] = GUESTS_PORT,
    bind: Annotated[str, typer.Option(help="Address to listen on; 0.0.0.0: all.")] = "127.0.0.1",
    topic_prefix: Annotated[
        list[str] | None,
        typer.Option(
            help="As in the configuration of the components; the rights are below it. For a fleet's broker, "
            "repeat it for each vehicle. A bridge's rights are below its own name."
        ),
    ] = None,
    show: Annotated[bool, typer.Option("--show", help="Print both files, write nothing.")] = False,
    ejabberd: Annotated[
        bool, typer.Option("--ejabberd", help="Print the access rules for ejabberd, write nothing.")
    ] = False,
) -> None:
    """Write mosquitto.conf and the access rules.

    With -c the rules also allow the topics of its sources, and bare numbers for the metrics of its thresholds.
    """
    more = [_principal(name) for name in identity or ()]
    prefixes = tuple(topic_prefix or [""])
    fields = {"port": port, "guests_port": guests_port, "bind": bind, "topic_prefixes": prefixes}
    with CliError.instead_of(ValueError, OSError):
        folder = (into or directory / BROKER).absolute()
        applications = _applications(settings)
        broker = secured_broker(
            directory, more, into=folder, owner=owner_of(folder), applications=applications, **fields
        )
        if ejabberd:
            sys.stdout.write(ejabberd_text(broker.principals, broker.topic_prefixes[0], applications))
        elif show:
            sys.stdout.write(f"{broker.text}\n# --- {folder / 'acl'}\n{broker.acl}")
            sys.stdout.write(f"\n# --- {folder / GUESTS_RULES}\n{broker.guests}\n")
        else:
            _explain(broker, broker.write(directory))


def _applications(settings: Settings) -> ApplicationTopics:
    """Return the topics on which applications may publish. Raises ValueError if one cannot stand in a rule."""
    return ApplicationTopics(
        tuple(*(*threshold.above, *threshold.below) for threshold in settings.monitoring.thresholds),
        tuple(
            SourceTopic(source.topic, source.workload, source.node) for source in settings.source if source.topic
        ),
    )


def _explain(broker: SecuredBroker, written: Path) -> None:
    names = sorted(map(str, broker.principals))
    guests = f"port {broker.guests_port} for {', '.join(sorted(GUESTS))}"
    has_agent = any(principal.kind is Role.NODE_AGENT for principal in broker.principals)
    hint = partial(tell, has_commands=True)
    hint(f"{written}: mutual TLS on {broker.bind}, port {broker.port}; {guests}")
    tell(f"{broker.folder / 'acl'}: {len(names)} identities: {', '.join(names)}")
    if not has_agent:
        hint("no node has an identity yet: piriscale certs DIRECTORY node_agent/NODE")
    if broker.vehicles:
        for vehicle in sorted(broker.vehicles - set(broker.topic_prefixes)):
            hint(f"to let people see {vehicle} through its bridge, add --topic-prefix {vehicle}")
        for prefix in sorted(set(broker.topic_prefixes) - broker.vehicles - {""}):
            remedy = command("piriscale", "certs", "DIRECTORY", f"bridge/{prefix}")
            hint(f"no bridge may publish below {prefix}/ yet: {remedy}")
    if broker.owner == "root":
        hint(f"it will run as root: the user mosquitto cannot read {broker.folder}; use --into FOLDER")
    hint(f"start it: {command('mosquitto', '-c', written)}")
    tell("if it runs already, reload it: kill -HUP its process id")
    tell("after you add an application or a bridge, restart it")
    tell(FOR_MOSQUITTO_2)
