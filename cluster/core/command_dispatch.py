"""Passes each admin command and report of the server to the component that handles it."""

from __future__ import annotations

from starling.cluster.core import admin_commands as admin
from starling.cluster.core import refusals
from starling.cluster.core import server_reports as reports
from starling.cluster.core.components import Components
from starling.cluster.core.data.autopilot_io import AutopilotCommand
from starling.cluster.core.data.migration_commands import MigrationCommand, StartExport
from starling.cluster.core.data.shared_io import SharedCommand
from starling.cluster.core.effects import DataChosen
from starling.cluster.core.failover.elections import missed_writes
from starling.cluster.core.migration.atomic import admission
from starling.cluster.core.peers import Peer
from starling.cluster.core.state import parts
from starling.protocol.data_state import DataState
from starling.protocol.position import Content
from starling.protocol.spread import HOME_SLOT
from starling.protocol.values import component

_NEED_THE_ID = (
    admin.Meet,
    admin.Reset,
    admin.Replicate,
    admin.FailoverCommand,
    admin.BumpEpoch,
    admin.AddSlots,
)


@component
class CommandDispatch:
    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _voters: parts.Voters
    _slot_map: parts.SlotMap
    _local_copy: parts.LocalCopy
    _management: parts.Management
    _identity: parts.Identity
    _archiving: parts.Archiving
    _to: Components

    def execute(self, command: admin.AdminCommand) -> str:
        if self._slot_map.own_migrations or self._slot_map.replicated.import_stage:
            admission.check_command(self._members, self._slot_map, command)
        if isinstance(
            command, (StartExport, admin.SetSlotMigrating, admin.SetSlotImporting, admin.SetSlotNode)
        ):
            agreed = self._to.autopilot.agreed_record
            admission.check_spread(self._members, self._slot_map, self._management, agreed, command)
        if self._identity.holder_address and isinstance(command, _NEED_THE_ID):
            raise admin.CommandRefused(f"ERR {self._identity.refusal}")
        refusals.check_command(self._members, self._voters, self._management.spread, command)
        match command:
            case reports.ReplicationStatus():
                self._update_replication_status(command)
            case admin.Meet():
                self._to.membership.meet(command)
            case admin.Forget():
                self._to.membership.forget(command.node_id)
            case admin.Reset():
                self._to.reset(command)
            case admin.Replicate():
                self._to.roles.execute(command)
            case reports.DataLoaded():
                self._data_loaded(command)
            case reports.DataSaved():
                self._local_copy.data_saved(command.saved)
            case reports.WritesSaved():
                missed_writes.notify_replicas(self._outbox, self._members, command)
            case reports.ReplicaReported():
                self._to.in_sync.replica_reported(command)
                self._to.restart.replica_reported(command)
            case admin.FailoverCommand(mode="TAKEOVER"):
                self._take_over()
            case admin.FailoverCommand():
                self._to.manual.start(command.mode)
            case admin.HandOver():
                self._to.manual.hand_over(command)
            case admin.PlannedFailover():
                self._to.manual.plan()
            case admin.BumpEpoch():
                self._to.agreement.note_override()
                return self._to.config_epoch.bump()
            case admin.SetConfigEpoch():
                self._to.config_epoch.assign(command.epoch)
            case admin.SaveConfig():
                self._outbox.save(durable=True)
            case reports.ConfigSaved():
                self._outbox.config_saved()
                self._to.in_sync.config_saved()
            case reports.ConfigSaveFailed():
                self._to.step_down.config_save_failed()
            case admin.ProposeInSync():
                self._to.in_sync.propose(command.members, command.replication_id)
            case _:
                self._execute_other(command)
        return "OK"

    def _execute_other(self, command: admin.AdminCommand) -> None:
        match command:
            case reports.DataDescribed():
                self._to.restart.compare_again(command.data)
            case reports.ConnectionRefused():
                self._to.crashes.refused(command.host, command.port)
            case reports.HostnameResolved():
                self._to.addresses.hostname_resolved(command.node_id, command.hosts)
            case reports.SeedResolved() | reports.DataSetAside():
                self._to.discovery.execute(command)
            case reports.ArchiverExpected():
                self._archiving.expect(is_expected=command.is_expected)
            case reports.SpreadLearned():
                self._management.adopt_spread(command.dated)
            case admin.Publish():
                self._to.publishing.publish(command)
            case _ if isinstance(command, AutopilotCommand):
                self._to.autopilot.execute(command)
            case _ if isinstance(command, SharedCommand):
                self._to.shared.execute(command)
            case _:
                self._execute_slot_command(command)

    def _data_loaded(self, report: reports.DataLoaded) -> None:
        self._to.atomic.inherit_replicated()
        self._to.restored.data_loaded(report)
        self._to.old_copy.data_loaded(report.data)
        self._to.restart.data_loaded(report.data)
        has_data = report.data.content is Content.KEYS or report.data.state.is_complete
        self._to.roles.set_loading(report.data.state.is_flawed or not has_data)

    def _take_over(self) -> None:
        """Runs CLUSTER FAILOVER TAKEOVER, which also gives up a lost majority of voting members."""
        voters = self._voters
        me = self._members.me
        revives = voters.include_replicas and voters.keep_their_votes and not voters.can_reach_majority()
        if self._members.my_primary() or self._to.restart.may_yield or (revives and me.owned):
            self._outbox.emit(DataChosen())
        if revives and me.owned:
            self._to.config_epoch.take_next()
            self._to.announcer.claim()
        if self._to.restart.may_yield:
            self._to.restart.keep_loaded_data()
        elif not (revives and me.owned):
            self._to.manual.start("TAKEOVER")
            if not voters.include_replicas:
                self._to.agreement.note_override()
        if revives:
            self._to.agreement.drop_unreachable()
        self._to.old_copy.took_over()
        self._to.shared.catch_up.took_over()

    def _execute_slot_command(self, command: admin.AdminCommand) -> None:
        management = self._management
        match command:
            case admin.AddSlots():
                self._to.slots.add(command.slots)
                self._outbox.save(
                    durable=True
                )  # No other node would give these slots back after a power cut.
                self._to.agreement.note_override()
            case admin.DelSlots():
                self._to.slots.delete(command.slots)
            case admin.FlushSlots():
                self._to.slots.flush()
            case admin.SetSlotMigrating():
                self._to.setslot.migrating(command)
            case admin.SetSlotImporting():
                self._to.setslot.importing(command)
            case admin.SetSlotStable():
                self._to.setslot.stable(command)
            case admin.SetSlotNode():
                self._to.setslot.node(command)
            case reports.KeysLoaded() if not (management.retired_id or management.saved.is_released):
                self._to.atomic.trim_outdated(command.slots)
                # A tool would try to move an importing slot here, and the home slot cannot move.
                is_pinned = management.spread.has_whole and self._slot_map.owners[HOME_SLOT] is not None
                slots = tuple(each for each in command.slots if not (is_pinned and each == HOME_SLOT))
                self._to.setslot.keys_loaded(reports.KeysLoaded(slots))
            case reports.NodesListed():
                self._to.bursts.reveal()
            case reports.MarksLoaded():
                self._to.slot_failover.marks_loaded()
                self._to.slot_claims.marks_loaded()
                self._to.atomic.inherit_replicated()
            case reports.MarksReplicated():
                self._to.slot_claims.replicated(command.slots)
            case reports.MarksChanged() if (primary := self._members.my_primary()) is not None:
                self._to.atomic.outdated.marks_changed()
                self._merge_replicated_claims(command, primary)
            case _ if isinstance(command, MigrationCommand):
                self._to.atomic.execute(command)

    def _merge_replicated_claims(self, command: reports.MarksChanged, primary: Peer) -> None:
        # The new owners come first, so that the slots never seem to be without one.
        for claim in filter(None, (*command.owners, command.claim)):
            self._to.merge(claim, primary)
        if command.owners:
            # The keys are gone or about to be, and after a power loss we must not take their slots over.
            self._outbox.save(durable=True)
        elif command.claim is not None and self._local_copy.saved_data is not None:
            # The AOF omits the claim, and after a restart we must take over the slots that have arrived.
            self._outbox.save(durable=True)

    def _update_replication_status(self, command: reports.ReplicationStatus) -> None:
        self._local_copy.status_reported(command, shows_link=self._management.spread.has_whole)
        self._management.note_keys(command.has_keys)
        self._to.step_down.status_reported(command)
        self._to.prober.announce_health(
            self._to.autopilot.coordinator_id, to_all=self._management.spread.has_whole
        )
        state = self._local_copy.data.state
        is_unusable = state.is_discarded or state.is_flawed
        # A founding cluster has no data to lack, and is spared a rumor from each of its replicas.
        if (is_unusable or state is DataState.CURRENT) and not self._management.is_founding:
            self._to.roles.set_loading(is_unusable)
