"""The parts of the state that a component can ask for."""

from starling.cluster.core.state.archiving import Archiving as Archiving
from starling.cluster.core.state.environment import Environment as Environment
from starling.cluster.core.state.epochs import Epochs as Epochs
from starling.cluster.core.state.identity import Identity as Identity
from starling.cluster.core.state.local_copy import LocalCopy as LocalCopy
from starling.cluster.core.state.management import Management as Management
from starling.cluster.core.state.member_keys import MemberKeys as MemberKeys
from starling.cluster.core.state.members import Members as Members
from starling.cluster.core.state.outbox import Outbox as Outbox
from starling.cluster.core.state.promises import Promises as Promises
from starling.cluster.core.state.slot_map import SlotMap as SlotMap
from starling.cluster.core.state.tombstones import Tombstones as Tombstones
from starling.cluster.core.state.voters import Voters as Voters
from starling.cluster.core.state.votes import Votes as Votes
