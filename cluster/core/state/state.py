"""Assembles the parts of a node's cluster state."""

from __future__ import annotations

from starling.cluster.core.peers import Peer
from starling.cluster.core.state.archiving import Archiving
from starling.cluster.core.state.environment import Environment
from starling.cluster.core.state.epochs import Epochs
from starling.cluster.core.state.identity import Identity
from starling.cluster.core.state.local_copy import LocalCopy
from starling.cluster.core.state.management import Management
from starling.cluster.core.state.member_keys import MemberKeys
from starling.cluster.core.state.member_list import SharedView
from starling.cluster.core.state.members import Members
from starling.cluster.core.state.outbox import Outbox
from starling.cluster.core.state.promises import Promises
from starling.cluster.core.state.slot_map import SlotMap
from starling.cluster.core.state.tombstones import Tombstones
from starling.cluster.core.state.voters import Voters
from starling.cluster.core.state.votes import Votes
from starling.protocol.data_state import DataStatus


class State:
    """All parts, for the code that assembles or saves the core. A component receives only those it uses."""

    def __init__(self, env: Environment, me: Peer, base: SharedView, data: DataStatus) -> None:
        """`base` is empty, except for a simulated node that starts as a member of a running cluster."""
        self.env = env
        self.outbox = outbox = Outbox(env, me, self._header)
        self.members = members = Members(env, outbox, me, base)
        self.identity = Identity(outbox)
        self.member_keys = MemberKeys(outbox)
        self.tombstones = Tombstones(outbox)
        self.archiving = Archiving(outbox)
        self.management = Management(env, outbox, members)
        self.voters = Voters(env, outbox, members, self.management)
        self.slot_map = SlotMap(outbox, members, base)
        self.epochs = Epochs(outbox, me, base.current_epoch)
        self.votes = Votes(env, members, self.voters)
        self.promises = Promises(env, outbox, members, self.voters, self.votes)
        self.local_copy = LocalCopy(env, outbox, members, data)

    def _header(self) -> tuple[str, int]:
        return self.members.me.node_id, self.epochs.current
