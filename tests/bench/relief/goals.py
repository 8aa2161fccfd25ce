"""What piriscale is to reach on each trace, beside the others; and everybody's figures as a table."""

from collections.abc import Iterator, Mapping
from typing import Final

from tests.bench.relief.verdict import Verdict
from tests.bench.report import Report

HEADINGS: Final = (
    "", "late, s", "CPU held, s", "memory held, MiB·s", "changes", "useless", "killed",
    "CPU slack, p50, p99", "memory slack, p50, p99, MiB",
)  # fmt: skip


def add_goals(report: Report, trace: str, verdicts: Mapping[str, Verdict]) -> None:
    """Add the figures that have a goal."""
    ours, captain = verdicts["piriscale"], verdicts["captain"]
    if trace in ("step", "burst", "ramp", "day"):
        if trace != "day":
            report.add(
                f"{trace}: late, piriscale ÷ vpa", ours.late_s, "s", baseline=verdicts["vpa"].late_s, most=0.1
            )
        report.add(
            f"{trace}: late, piriscale ÷ captain", ours.late_s, "s", baseline=max(1, captain.late_s), most=1.2
        )
    if trace == "memory":
        report.add("memory: processes killed", ours.kills, "", most=0, absolute=True)
        report.add("memory: longest with 80 % in use", ours.short_of_memory_s, "s", most=3, absolute=True)
    if trace == "database":
        report.add("database: raises", ours.raises, "", most=2, absolute=True)
        report.add(
            "database: CPUs left at the end",
            ours.at_last.cpus,
            "",
            baseline=verdicts["fixed-start"].at_last.cpus,
            most=1,
        )


def rows(verdicts: Mapping[str, Verdict]) -> Iterator[str]:
    """A table in Markdown."""
    yield f"| {' | '.join(HEADINGS)} |"
    yield f"|---|{'---:|' * (len(HEADINGS) - 1)}"
    for name, one in verdicts.items():
        half, most = one.slack
        cells = (
            name, f"{one.late_s:.1f}", f"{one.held.cpus:.1f}", f"{one.held.mib:,.0f}",
            one.changes, one.useless, one.kills,
            f"{half.cpus:.2f}, {most.cpus:.2f}", f"{half.mib:.0f}, {most.mib:.0f}",
        )  # fmt: skip
        yield f"| {' | '.join(map(str, cells))} |"
