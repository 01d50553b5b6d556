"""Implements `starling restore`: checks the files and the target, writes the keys, and reads them back.

The tool keeps no state between runs. A key that the target already has with the same value and expiry is no
conflict, so a restore that was interrupted in any way can simply be run again.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass
from functools import partial
from itertools import islice

from starling.protocol.rdb.errors import quote_key
from starling.protocol.search_definitions import REDIS_MODULE_TYPE
from starling.tools.lib.bulk.indexes import definitions as indexes
from starling.tools.lib.bulk.indexes.builds import await_builds
from starling.tools.lib.bulk.reading.inputs import AOF_ADVICE, Inputs
from starling.tools.lib.bulk.writing import functions
from starling.tools.lib.bulk.writing.passes import Comparison, Passes
from starling.tools.lib.bulk.writing.router import Router
from starling.tools.lib.bulk.writing.survey import Survey
from starling.tools.lib.bulk.writing.target import Target
from starling.tools.lib.client.connection import ServerError, info, show
from starling.tools.lib.console.output import out, say
from starling.tools.lib.console.stages import Stage
from starling.tools.lib.console.units import counted, first_few
from starling.tools.lib.errors import AdminError, WaitTimeoutError
from starling.tools.lib.nodes.keyspace import missing_database
from starling.tools.lib.nodes.layout import Nodes
from starling.tools.lib.nodes.preflight import require_commands, require_size
from starling.tools.lib.nodes.retry import UnstableClusterError, await_target, is_transient
from starling.tools.lib.nodes.saving import await_save
from starling.tools.lib.nodes.slots import ALL_SLOTS, show_ranges
from starling.tools.lib.settings.archiver_login import keeping_archiver
from starling.tools.lib.settings.change import Changes
from starling.tools.lib.settings.copying import copy_entries, keeping_passwords, login_warnings
from starling.tools.lib.settings.state import (
    REPLACED,
    USER,
    Entries,
    parse_values,
    read_settings,
    read_shared,
)
from starling.tools.lib.settings.values import are_equal, title
from starling.tools.restore.shifted_ttls import shift_ttls

_ATTEMPTS = 4
_NAMES_SHOWN = 20
_OTHER_WRITERS = "Another client may be writing to the target"
_ON_REQUEST = " by the backup's, even if you have retired those"
_OUTDATED = " by the backup's, because its cluster had retired them"


@dataclass
class RestoreOptions:
    """The flags of `starling restore`."""

    replace: bool = False
    skip_unsupported: bool = False
    skip_existing: bool = False
    with_settings: bool = False
    keep_passwords: bool = True
    timeout_s: float = 600.0
    shift_ttls: bool = False


class Restore:
    """One run of `starling restore`. `has_written` tells whether the target may have been changed."""

    _are_keys_hidden = False
    """Whether the primaries only import the slots, so that no other client can reach their keys."""

    def __init__(self, nodes: Nodes, inputs: Inputs, options: RestoreOptions) -> None:
        self.has_written = False
        self._nodes = nodes
        self._inputs = inputs
        self._options = options
        self._target = await_target(partial(Target, nodes))
        self._survey = Survey(inputs, self._target)
        self._replaced: dict[str, str] = {}
        self._indexes: indexes.Requests = []
        self._creates_indexes_first = False
        """Whether a second run would leave the indexes out, once the target has keys."""

    def run(self, confirm: Callable[[str], None]) -> None:
        """Raises AdminError unless the target ends up with every key and library of the files."""
        shared = self._shared_state()
        if self._options.shift_ttls:
            may_continue = not (self._options.replace or self._options.skip_existing)
            shift_ttls(self._inputs, self._nodes, self._target, may_continue=may_continue)
        with closing(self._survey):
            with self._stage("checking files") as stage:
                self._survey.run(stage)
            self._check_files()
            await_target(self._check_target)
            self._indexes = await_target(self._check_indexes)
            new_router = partial(Router, self._nodes, say, asking=self._are_keys_hidden)
            with closing(await_target(new_router)) as router:
                passes = Passes(self._inputs, self._survey, self._target, router)
                self._warn_of_logins(shared)
                self._prepare(router, passes, confirm)
                self.has_written = True
                if self._creates_indexes_first:
                    self._create_indexes()
                keys = self._write_and_verify(passes)
        say(f"Restored and verified {self._describe(keys)}.")
        if self._indexes:
            self._await_builds()
        if shared:  # It comes last, because it may change the password of the connections above.
            if self._options.keep_passwords:  # They may have been rotated while the keys were written.
                shared = self._keeping_passwords(shared)
            primary, access = await_target(self._target.primaries)[0].address, self._nodes.access
            with closing(Changes(primary, access, say)) as changes:
                copy_entries(changes, shared, access, say)

    def _prepare(self, router: Router, passes: Passes, confirm: Callable[[str], None]) -> None:
        router.require_writable(self._survey.slot_keys)
        confirm(self._question(passes))

    def _shared_state(self) -> Entries:
        """Returns the users and settings to restore, and announces them."""
        if not self._options.with_settings:
            if self._inputs.has_shared and not self._inputs.patterns:
                say("The backup also has users or settings; pass --with-settings to restore them.")
            return {}
        listed = self._inputs.shared_entries()
        self._replaced = {name: value or "" for (kind, name), value in listed.items() if kind == REPLACED}
        entries = {key: value for key, value in listed.items() if key[0] != REPLACED}
        entries = await_target(lambda: keeping_archiver(entries, self._target.primaries()[0], say))
        names = [title(*key) + (" (deleted)" if value is None else "") for key, value in entries.items()]
        if names:
            say(f"After the keys, these will be restored: {first_few(names, _NAMES_SHOWN)}.")
        else:
            say("warning: the files have no users or settings")
        return entries

    def _target_users(self) -> dict[str, str]:
        return parse_values(USER, await_target(lambda: self._target.primaries()[0].call("ACL", "LIST")))

    def _keeping_passwords(self, shared: Entries) -> Entries:
        def by_commands() -> dict[str, str | None]:
            """Returns the users that commands have changed on the target, with None for a deleted one."""
            primary = self._target.primaries()[0]
            settings = read_settings(primary)
            entries = read_shared(primary, USER) if settings.shared.version else {}
            differences = settings.files.differences if settings.files else ()
            return {name: rules for (_, name), rules in entries.items()} | {
                "default" if each.name == "requirepass" else each.name: each.in_force
                for each in differences
                if each.in_force is None or each.stored
            }

        changed = await_target(by_commands)
        deleted = {name for name, rules in changed.items() if rules is None}
        replaced = {name: each for name, each in self._replaced.items() if name not in changed}
        return keeping_passwords(shared, self._target_users(), deleted, replaced)

    def _warn_of_logins(self, shared: Entries) -> None:
        if not shared:
            return
        try:
            held = self._target_users()
        except ServerError as error:
            if self._options.keep_passwords:
                raise AdminError(
                    f"cannot read the passwords to keep: {error}. See --replace-passwords"
                ) from error
            say(f"warning: the backup may replace the target's passwords, which cannot be read: {error}")
            return
        result = self._keeping_passwords(shared) if self._options.keep_passwords else shared
        kept = [title(*key) for key in sorted(shared) if not are_equal(*key, (shared[key], result.get(key)))]
        if kept:
            say(
                f"These keep the target's login or stay deleted: {first_few(kept, _NAMES_SHOWN)}. "
                "Pass --replace-passwords to restore the backup's."
            )
        say(*login_warnings(result, held, _OUTDATED if self._options.keep_passwords else _ON_REQUEST))
        if new := [
            title(*key) for key, rules in result.items() if key[0] == USER and rules and key[1] not in held
        ]:
            say(f"These get the passwords that they had in the backup: {first_few(new, _NAMES_SHOWN)}.")

    def _stage(self, name: str) -> Stage:
        stage = Stage(out, name, self._inputs.total_bytes)
        stage.done_bytes = lambda: self._inputs.done_bytes
        return stage

    def _describe(self, keys: int) -> str:
        libraries = len(self._survey.libraries)
        more = f" and {counted(libraries, 'function library', 'function libraries')}" if libraries else ""
        return counted(keys, "key") + more

    def _check_files(self) -> None:
        survey, options, patterns = self._survey, self._options, self._inputs.patterns
        if survey.unsupported.count:
            what = f"{counted(survey.unsupported.count, 'key')} of unsupported types: {survey.unsupported}"
            if not options.skip_unsupported:
                raise AdminError(f"the files have {what}. Pass --skip-unsupported to restore the rest")
            say(f"warning: skipping {what}")
        if patterns and not (survey.keys or self._are_keys_hidden):
            expired = (
                f", except {counted(survey.expired, 'key')} that expired since" if survey.expired else ""
            )
            raise AdminError(f"no key matches {' or '.join(map(quote_key, patterns))}{expired}")
        if survey.unfit.count:
            raise AdminError(f"the target cannot hold {counted(survey.unfit.count, 'key')}: {survey.unfit}")
        if survey.split_rules.count:
            say(f"warning: {survey.describe_split_rules()}")
        if survey.half_rules.count:
            say(
                f"warning: --match leaves out the other end of a compaction rule of {survey.half_rules}, "
                "so the buckets may not fit the samples. Match both keys, or use `starling undo`"
            )
        if survey.superseded and not options.replace:
            raise AdminError(
                f"the files have {counted(survey.superseded, 'duplicate key')}, such as "
                f"{self._first_duplicate()}. Pass --replace to let the last file win"
            )
        if survey.ambiguous_libraries and not options.replace:
            name = min(survey.ambiguous_libraries)
            raise AdminError(
                f"the files have different versions of the function library '{name}'. "
                "Pass --replace to let the last file win"
            )
        skipped = {name for file in self._inputs.files for name in file.rdb.skipped_modules}
        if not patterns and (modules := sorted(skipped - {REDIS_MODULE_TYPE} if survey.indexes else skipped)):
            say(f"warning: skipping module data that belongs to no key: {', '.join(modules)}")
        for file in self._inputs.files:
            if file.lacks_aof_increments:
                say(f"warning: {file.rdb.path} lacks the later writes of its AOF. {AOF_ADVICE}")
        for folder, manifest in () if self._inputs.slots else self._inputs.manifests.items():
            files = (file for file in self._inputs.files if file.entry in manifest.shards)
            if absent := ALL_SLOTS.difference(*(file.slots for file in files)):
                say(f"warning: {folder} is a partial backup without the slots {show_ranges(absent)}")

    def _first_duplicate(self) -> str:
        _, key = next(islice(self._inputs.all_keys(), next(self._survey.skipped()) - 1, None))
        return f"{quote_key(key.key)} in {self._inputs.current.rdb.path}"

    def _check_target(self) -> None:
        layout = self._nodes.layout()
        if layout.uncovered.intersection(self._survey.slot_keys):
            # A primary that has just failed may soon be replaced.
            kind = UnstableClusterError if layout.unreachable else AdminError
            raise kind(layout.describe_uncovered())
        for database, keys in sorted(self._survey.keys.items()):
            if missing := missing_database(self._target.primaries(layout), database):
                raise AdminError(
                    f"the files have {counted(keys, 'key')} in {missing}, or pass --database N to "
                    "restore one database into database 0"
                )
        survey = self._survey
        rename = ["RENAME" if self._options.replace else "RENAMENX"] * survey.has_large_values
        for shard in layout.serving:
            primary = self._nodes.client(shard.primary)
            require_commands(primary, [*sorted(survey.commands), *rename])
            require_size(primary, survey.largest_bytes)
        if not survey.superseded:
            self._target.require_memory(layout, survey.slot_bytes)
        conflicts = functions.conflicts(self._target.primaries(layout), self._survey.libraries)
        if conflicts and self._options.skip_existing:
            say(f"The target keeps its version of these libraries: {first_few(conflicts, _NAMES_SHOWN)}.")
            for name in conflicts:
                del survey.libraries[name]
        elif conflicts and not self._options.replace:
            raise AdminError(
                f"the target has a different function library named '{conflicts[0]}'. "
                "Pass --replace to overwrite it"
            )
        elif conflicts:
            say(f"This would replace these function libraries: {first_few(conflicts, _NAMES_SHOWN)}.")

    def _check_indexes(self) -> indexes.Requests:
        """Returns the definitions to restore. They belong to a whole cluster, so the files of some shards
        must not bring back an index that a cluster in use has dropped since.
        """
        if not self._survey.indexes:
            return []
        primaries, sources = self._target.primaries(), []
        [listed] = primaries[0].pipeline([("FT._LIST",)])
        kept = () if isinstance(listed, ServerError) else listed
        origin = info(primaries[0], "modules").get("search_definitions_origin") or None
        for source in self._inputs.index_sources():
            definitions = source.definitions
            if definitions.requests and source.lacks_shards(len(self._target.layout.serving)):
                has_others = any(name not in definitions.indexes for name in kept)
                if definitions.stamp.origin == origin or has_others or self._target.count_keys():
                    say("The target keeps its search indexes as they are: the files are of only some shards.")
                    continue
                self._creates_indexes_first = True
            sources.append(definitions)
        skips = self._options.skip_unsupported
        return indexes.accepted(primaries[0], indexes.merged(sources), skips=skips, kept=kept)

    def _question(self, passes: Passes) -> str:
        """Looks for keys that would be overwritten, and returns the question to ask before writing."""
        survey, held = self._survey, await_target(self._target.count_keys)
        if survey.expired:
            say(f"Skipping {counted(survey.expired, 'expired key')}.")
        if database := self._inputs.database:  # After a FLUSHDB, it is easily taken for a mere filter.
            say(f"warning: the keys of database {database} go into database 0 of the target")
        replace = self._options.replace
        effect = ""
        if held:
            with self._stage("checking the target") as stage:
                found = passes.compare(stage)
            different, equal = found.different, found.equal
            if self._inputs.patterns:
                self._announce_matches(found)
            elif equal and not different.count:
                say(f"The target already has {counted(equal, 'key')} of the files.")
            if different.count and self._options.skip_existing:
                say(f"The target keeps its version of {counted(different.count, 'key')}: {different}.")
            elif different.count and not replace:
                raise AdminError(
                    f"the target already has {counted(different.count, 'key')} with other contents: "
                    f"{different}. Pass --replace to overwrite existing keys, or --skip-existing to keep them"
                )
            elif different.count:
                say(f"This would replace {counted(different.count, 'key')}: {different}.")
                effect = f", replacing {counted(different.count, 'key')}"
            if found.growth:
                await_target(
                    lambda: self._target.require_memory(self._nodes.layout(), found.growth, adds=True)
                )
        what = self._describe(sum(survey.keys.values()) - survey.superseded)
        return f"Restore {what} into {show(self._nodes.entry)}, which has {counted(held, 'key')}{effect}?"

    def _announce_matches(self, found: Comparison) -> None:
        counts = (
            f"{found.missing.count:,} missing, {found.different.count:,} different, {found.equal:,} equal"
        )
        say(f"The matching keys on the target: {counts}. Keys that the files lack stay as they are.")

    def _create_indexes(self) -> None:
        """This needs all shards and the tunnels between them, which the keys and the settings do not."""
        skips = self._options.skip_unsupported
        try:
            count = await_target(
                lambda: indexes.create(self._target.primaries()[0], self._indexes, skips=skips)
            )
        except WaitTimeoutError as error:
            say(f"warning: search indexes are missing until you run the restore again: {error}")
            return
        if count:
            say(f"Created {counted(count, 'search index', 'search indexes')}.")

    def _await_builds(self) -> None:
        """The builds end without the tool, so running out of time is no failure."""
        try:
            shards, with_replicas = await_target(self._nodes.layout).serving, self._nodes.is_cluster
            addresses = [
                each for shard in shards for each in (shard.primary, *shard.replicas * with_replicas)
            ]
            await_builds(lambda: map(self._nodes.client, addresses), self._options.timeout_s)
        except AdminError as error:
            say(f"warning: searches are not ready until the target has built its indexes: {error}")

    def _save(self) -> None:
        """Has a cluster save now. Its next save point may come after the user has deleted the files."""
        for primary in self._target.primaries() if self._nodes.is_cluster else ():
            try:
                await_save(primary, say, all_writes=True)
            except AdminError as error:
                if is_transient(error):
                    raise
                say(f"warning: the keys may not be on the target's disks yet: {error}")

    def _write_and_verify(self, passes: Passes) -> int:
        """Returns the number of verified keys. A failover can lose writes that were not replicated yet, even
        after they were verified, so it causes another round.
        """
        target, libraries, replace = self._target, self._survey.libraries, self._options.replace
        evictions = await_target(target.count_evictions)
        for _ in range(_ATTEMPTS):
            before_writing = await_target(target.histories)
            await_target(lambda: functions.load(target.primaries(), libraries, replace=replace))
            with self._stage("restoring") as stage:
                passes.write(stage, replace=replace)
            before_verifying = await_target(target.histories)
            with self._stage("verifying") as stage:
                found = passes.compare(stage)
            lacking = await_target(lambda: functions.missing(target.primaries(), libraries))
            if self._indexes and not self._creates_indexes_first:
                self._create_indexes()
            await_target(self._save)
            # A shard that was added meanwhile, or emptied into a spare, has lost nothing.
            after = await_target(partial(target.histories, with_spares=True))
            kinds = [("missing", found.missing)]
            kinds += [] if self._options.skip_existing else [("different", found.different)]
            wrong = [f"{counted(keys.count, 'key')} {kind} ({keys})" for kind, keys in kinds if keys.count]
            wrong += [f"the function library '{name}' missing or different" for name in lacking]
            evicted = await_target(target.count_evictions) - evictions
            if evicted > 0 and self._inputs.patterns:
                say(f"warning: the target has evicted {counted(evicted, 'key')} during the restore")
            if not wrong and before_verifying <= after:
                return found.equal
            if before_writing | before_verifying <= after:
                has_evicted = evicted > 0
                is_in_use = self._inputs.patterns and not self._are_keys_hidden
                if is_in_use and not (has_evicted and found.missing.count):
                    # The target is in use, and has acknowledged every write.
                    say(f"warning: {' and '.join(wrong)} after the restore. {_OTHER_WRITERS}.")
                    return found.equal
                cause = "The target is evicting keys; raise its maxmemory" if has_evicted else _OTHER_WRITERS
                raise AdminError(f"verification found {' and '.join(wrong)}. {cause}")
            say("A primary failed over or restarted and may have lost writes. Restoring again.")
        raise AdminError("the target's primaries keep changing")
