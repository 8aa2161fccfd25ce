"""The access rules for ejabberd, another broker, which uses all processors where Mosquitto uses one.

Its users are XMPP names: without `/`, and in lower case. So `node_agent/HPC-1` is the user `node_agent+hpc-1`.
"""

import json
from collections import defaultdict
from collections.abc import Iterable

from broker.access import OBSERVERS, Principal, rights_of, spelled_out
from broker.frames import TopicPrefix
from broker.options import BrokerOptions


def user_of(identity: str) -> str:
    """The name of an identity's user."""
    return identity.replace("/", "+").lower()


def ejabberd_text(principals: Iterable[Principal], topic_prefix: str = "") -> str:
    """A file for ejabberd's `include_config_file`, with all of `mod_mqtt`. Whoever is not named may do nothing.

    Raises ValueError for two identities that would be one user.
    """
    prefix, users = TopicPrefix(topic_prefix), dict[str, Principal]()
    said, heard = defaultdict[str, list[dict[str, str]]](list), defaultdict[str, list[dict[str, str]]](list)
    principals = sorted(set(principals), key=str)
    for principal in principals:
        user = user_of(str(principal))
        if user in users:
            raise ValueError(f"{users[user]} and {principal} would both be the user {user}")
        users[user] = principal
        for topic in spelled_out(principal, principals):
            said[prefix.add(topic)].append({"allow": user})
        wanted = rights_of(principal).subscribe
        if principal.kind in OBSERVERS:  # a subscription that takes in more than is allowed is refused
            wanted = ("#", *(topic for topic in wanted if topic.startswith("$")))
        for topic in wanted:
            heard[prefix.add(topic)].append({"allow": user})
    # JSON is YAML in which every name is quoted: ejabberd takes no others for topics.
    module = {
        "access_publish": said,
        "access_subscribe": heard,
        "match_retained_limit": "infinity",  # else 1,000: a late one would not learn all states
        "max_queue": BrokerOptions.queue_frames,
        "session_expiry": "1 day",
    }
    rules = {"acl": {user: {"user": user} for user in users}, "modules": {"mod_mqtt": module}}
    return "# Written by piriscale from its registry of topics; changes are lost.\n" + json.dumps(rules, indent=1)
