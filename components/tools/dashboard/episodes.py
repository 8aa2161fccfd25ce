"""Episodes as rows of the page, each with the text of `why`."""

from contextlib import suppress
from typing import Final

from components.common.database.storage import StorageError
from components.tools.dashboard.items import Document
from components.tools.episodes.episode import Episode, EpisodeState
from components.tools.episodes.explanation import cause_of, how_long, lines_of
from components.tools.episodes.recorder import Recorder
from components.tools.episodes.store import Filter
from components.tools.overview.events import Level

EPISODES_SHOWN: Final = 100
_LEVELS: Final = {EpisodeState.OPEN: Level.WARN, EpisodeState.RECOVERED: Level.GOOD}


class EpisodeRows:
    """The latest episodes. They are read again only when the stored ones changed."""

    def __init__(self, recorder: Recorder) -> None:
        self._recorder = recorder
        self._revision = -1
        self._rows: dict[str, Document] = {}
        self._open: list[Episode] = []

    def sections(self) -> dict[str, Document]:
        """Their sections of the picture."""
        if self._revision != self._recorder.revision:
            with suppress(StorageError):  # the recorder reports a failing disk
                episodes = self._recorder.episodes(Filter(limit=EPISODES_SHOWN))
                self._rows = {one.episode_id: _row(one) for one in episodes}
                self._open = [one for one in episodes if one.state is EpisodeState.OPEN]
                self._revision = self._recorder.revision
        about = {"durable": self._recorder.durable, "most": EPISODES_SHOWN}
        return {
            "episodes": self._rows | {one.episode_id: _row(one) for one in self._open},
            "history": {"about": about},
        }

    def of_workload(self, node: str | None, workload: str | None) -> Document:
        """The latest episodes of one workload; None: of any."""
        episodes = self._recorder.episodes(Filter(limit=EPISODES_SHOWN, node=node, workload=workload))
        return {"episodes": [_row(one) for one in episodes]}


def _row(episode: Episode) -> Document:
    return {
        "key": episode.episode_id,
        "node": episode.node,
        "workload": episode.workload_id,
        "since": episode.since,
        "level": Level.BAD if episode.killed else _LEVELS.get(episode.state, Level.QUIET),
        "text": f"{how_long(episode)} · {cause_of(episode)}",
        "lines": list(lines_of(episode)),
    }
