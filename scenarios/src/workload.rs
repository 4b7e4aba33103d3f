//! The settings of the workload: the numbers in a plan that describe clients and replicas.

use seedfast_core::paxos::Config;
use seedfast_core::{GroupId, PeerSet};
use seedfast_kv::Limits;
use std::collections::BTreeMap;

const MICRO: u64 = 1_000;
const MILLI: u64 = 1_000_000;

/// One setting of the workload, with its name, its range and its meaning.
pub struct Setting {
    /// The name of the setting in the plan.
    pub name: &'static str,
    /// The minimum value.
    pub least: u64,
    /// The maximum value.
    pub most: u64,
    /// The value assumed for a plan that was saved before the setting existed.
    pub before: Option<u64>,
    /// The description of the setting.
    pub about: &'static str,
}

macro_rules! settings {
    (@before) => { None };
    (@before $before:literal) => { Some($before) };
    ($($field:ident, $name:literal, $least:literal..=$most:literal, $(before $before:literal,)? $about:literal;)*) => {
        /// The workload and the settings of the replicas.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub struct Workload {
            $(#[doc = $about] pub $field: u64,)*
        }

        /// The settings of a plan.
        pub const SETTINGS: &[Setting] = &[$(Setting {
            name: $name,
            least: $least,
            most: $most,
            before: settings!(@before $($before)?),
            about: $about,
        },)*];

        impl Workload {
            /// Returns the numbers as a plan holds them.
            pub fn to_plan(&self) -> BTreeMap<String, u64> {
                BTreeMap::from([$(($name.to_string(), self.$field),)*])
            }

            /// Reads the numbers of a plan.
            ///
            /// # Errors
            /// The first number that is unknown, missing or out of range, in one sentence.
            pub fn from_plan(plan: &BTreeMap<String, u64>) -> Result<Self, String> {
                if let Some(unknown) = plan.keys().find(|key| SETTINGS.iter().all(|known| known.name != *key)) {
                    return Err(format!("the workload has no number called `{unknown}`"));
                }
                let read = |setting: &Setting| match plan.get(setting.name).or(setting.before.as_ref()) {
                    None => Err(format!("the workload lacks `{}`: {}", setting.name, setting.about)),
                    Some(value) if !(setting.least..=setting.most).contains(value) => Err(format!(
                        "the workload's `{}` is {value} and must lie between {} and {}",
                        setting.name, setting.least, setting.most
                    )),
                    Some(value) => Ok(*value),
                };
                let mut values = SETTINGS.iter().map(read);
                Ok(Workload { $($field: values.next().expect("one for each setting")?,)* })
            }
        }
    };
}

settings! {
    commands, "commands", 0..=100_000, "The total number of operations that clients begin.";
    lists, "lists", 1..=64, "The number of list keys.";
    registers, "registers", 0..=16, "The number of register keys.";
    register_percent, "register-percent", 0..=100, "The percentage of operations that use registers.";
    read_percent, "read-percent", 0..=100, "The percentage of list operations that are reads.";
    in_log_percent, "in-log-percent", 0..=100, "The percentage of reads that go through the log.";
    once_percent, "once-percent", 0..=100, "The percentage of commands that are sent outside the session.";
    pipeline, "pipeline", 1..=8, before 1, "The maximum number of operations that a client has in flight.";
    keys, "keys", 0..=65_536, before 0, "The number of keys on which clients use any command of the store.";
    any_percent, "any-percent", 0..=100, before 0, "The percentage of operations that use any command of the store, if `keys` is not 0.";
    large_percent, "large-percent", 0..=100, before 0, "The percentage of these commands that have the maximum length.";
    openings, "openings", 0..=4_096, before 0, "The number of sessions that the first client opens and does not use.";
    think_micros, "think-micros", 0..=10_000_000, "The longest pause between two operations of a client.";
    attempt_millis, "attempt-millis", 1..=60_000, "The maximum time without a response after which a client tries another node.";
    patience_millis, "patience-millis", 1..=600_000, "The maximum time after which a client gives up an operation.";
    window, "window", 1..=4096, "The maximum number of slots that a leader proposes before the first one is decided.";
    eager, "eager", 1..=4096, "The number of slots in flight from which on a leader delays a partially filled batch.";
    gather_micros, "gather-micros", 0..=1_000_000, "The maximum delay of a batch to wait for clients that just received a response.";
    rest_micros, "rest-micros", 0..=1_000_000, "The time for which a journal is idle before its idle mark is written.";
    batch_commands, "batch-commands", 1..=4096, "The maximum number of commands in a batch.";
    sessions, "sessions", 1..=4096, "The maximum number of client sessions in the session table.";
    log_kib, "log-kib", 16..=65_536, "The maximum size of the log in memory in KiB, above which the leader refuses commands.";
    resp, "resp", 0..=64, "The number of clients, the first ones, that use RESP instead of the native protocol (full-stack).";
    scripts, "scripts", 0..=64, before 0, "The number of connections that can predict every reply (full-stack); above 1 the run has no faults.";
    patient, "patient", 0..=64, before 0, "The number of connections that wait for each response and measure the time (full-stack); for runs without faults.";
    smallest, "smallest", 0..=1, before 0, "1: the journal, the store and the configuration are those of the smallest server, and a connection fills the store (full-stack).";
    padding, "padding", 0..=65_536, "The number of bytes after each appended number, so that writes span sectors.";
    nvm, "nvm", 0..=32_767, "The replicas that use NVM instead of a disk: bit n for replica n.";
    regions, "regions", 0..=32_767, before 0, "The replicas that have a region for one-sided accepts: bit n for replica n.";
    persistent_regions, "persistent-regions", 0..=32_767, before 0, "The replicas whose region, if they have one, is persistent memory: bit n for replica n.";
    region_kib, "region-kib", 1..=4_096, before 16, "The size of each region, in KiB.";
    journal_kib, "journal-kib", 32..=65_536, "The size of the log in each journal, in KiB.";
    strange, "strange", 0..=16, "The first replacement for lost devices: 0 for a correct device, otherwise a kind of wrong one.";
    stray, "stray", 0..=3, before 0, "The stray messages that replicas send: 1 copies of old ones, 2 ones that must be refused, 3 both.";
    after_heal_millis, "after-heal-millis", 0..=3_600_000, before 0, "The time for which clients continue after faults have ended.";
    whole, "whole", 0..=1, "1: the run continues to its end even if there is nothing left to check.";
    spares, "spares", 0..=14, before 0, "The number of nodes, the last ones, that are not members until they are added.";
    configurations, "configurations", 0..=64, before 0, "The number of stop-signs that must be decided in the run.";
    anywhere_percent, "anywhere-percent", 0..=100, before 0, "The percentage of reads outside the log that are sent to any node, and that a follower may serve.";
    staleness_millis, "staleness-millis", 0..=60_000, before 0, "The staleness that such reads of lists allow.";

    groups, "groups", 1..=4, before 1, "The number of groups in the scenario `groups`.";
    old_builds_millis, "old-builds-millis", 0..=60_000, before 0, "Until this time, voters may start with a build of version 1; 0: the group is founded with the newest version.";
    other_defaults, "other-defaults", 0..=1, before 0, "Whether replicas that start after the first decision have other limits than the group.";
    clock_drift, "clock-drift", 0..=250_000, before 0, "The bound of the clocks' drift that leases rely on, in parts per million; 0: no leases.";
    heartbeat_millis, "heartbeat-millis", 1..=60_000, before 50, "The interval between a leader's heartbeats.";
    election_min_millis, "election-min-millis", 2..=60_000, before 300, "The shortest election timeout.";
    election_max_millis, "election-max-millis", 3..=60_000, before 600, "The longest election timeout.";
    retransmit_millis, "retransmit-millis", 1..=60_000, before 60, "The time after which an unanswered prepare or accept is retransmitted.";
    batch_bytes, "batch-bytes", 0..=4_194_304, before 0, "The maximum size of a batch in bytes; 0: the server's default, limited by the log and the journal.";
    snapshot_slots, "snapshot-slots", 1..=1_048_576, before 32, "A snapshot is taken at every slot that is a multiple of this.";
    snapshot_kib, "snapshot-kib", 1..=1_048_576, before 32_768, "A snapshot is taken when this many KiB of values were applied since the last one.";
    piece_bytes, "piece-bytes", 0..=1_048_576, before 0, "The size of a snapshot piece in bytes; 0: a small part of the snapshot area.";
    tail_slots, "tail-slots", 0..=1_048_576, before 8, "The number of slots below a snapshot that stay in memory.";
    waiting, "waiting", 1..=16_777_216, before 4_096, "The maximum number of requests that wait for the window or for a read round; further ones are refused.";
    session_window, "session-window", 1..=65_536, before 64, "The maximum number of unacknowledged commands in one session.";
    session_bytes, "session-bytes", 1..=1_073_741_824, before 1_048_576, "The maximum size of the replies that all sessions together keep, in bytes.";
    store_key, "store-key", 1..=2_147_483_648, before 4_096, "The maximum length of a key, in bytes.";
    store_value, "store-value", 1..=2_147_483_648, before 1_048_576, "The maximum length of a string or list element, in bytes.";
    store_list, "store-list", 1..=2_147_483_648, before 16_777_216, "The maximum size of a list, in bytes.";
    store_reply, "store-reply", 1..=2_147_483_648, before 16_777_216, "The maximum size of a reply, in bytes.";
    store_total, "store-total", 1..=4_294_967_296, before 4_294_967_296, "The maximum total size of all keys and values, in bytes.";
    sector, "sector", 0..=2, before 0, "The sectors of disks: 0 has 512 bytes, 1 has 4,096 that tear at multiples of 512, 2 has 4,096.";
    copy_bytes, "copy-bytes", 0..=16_384, before 0, "The space for each metadata copy of the journal in bytes, a power of two; 0: the minimum.";
    segment_kib, "segment-kib", 0..=65_536, before 0, "The size of a journal segment in KiB; 0: 16, or 8 in a small journal.";
    area_percent, "area-percent", 1..=100, before 100, "The size of a snapshot area, as a percentage of the maximum size of the state.";

    node_numbers, "node-numbers", 0..=65_535, before 0, "0: replicas are numbered from 0; otherwise the seed from which their numbers, up to 63, are drawn.";
    uncounted, "uncounted", 0..=1, before 0, "1: every incarnation of a replica starts as number 1, as on a machine.";
    first_slot, "first-slot", 0..=9_223_372_036_854_775_807, before 0, "The first slot of the run: a snapshot replaces the slots below.";
    last_round, "last-round", 0..=36_028_797_018_963_967, before 0, "The highest round of a ballot before the run.";
    first_record, "first-record", 0..=9_223_372_036_854_775_807, before 0, "The number of the first record of each journal.";
    first_position, "first-position", 0..=2_305_843_009_213_693_952, before 0, "The position of the first record in the unbounded log of each journal, in bytes.";
    metadata_generation, "metadata-generation", 0..=9_223_372_036_854_775_807, before 0, "The number of times that the metadata of each journal was written before the run.";
    session_generation, "session-generation", 0..=4_294_967_295, before 0, "The number of times that each place for a session was used before the run, if there are few places.";
}

impl Workload {
    /// Whether there are clients whose commands have no name. The oracles cannot assign these to the log, so they
    /// cannot determine the correct replies to commands that depend on all keys.
    pub fn has_unnamed(&self) -> bool {
        self.resp + self.scripts + self.patient + self.smallest > 0
    }

    /// Returns the percentage of operations on registers, which is zero if there are no registers.
    pub fn registers_of_hundred(&self) -> u64 {
        if self.registers == 0 { 0 } else { self.register_percent }
    }
}

/// Returns the simplest workload: clients send nothing, and no limit is nearly reached. The bounds are a server's
/// defaults, as far as a short run on a small device permits.
pub const fn calm() -> Workload {
    let shipped = Config::new(GroupId(0), PeerSet::EMPTY);
    let store = Limits::DEFAULT;
    Workload {
        commands: 0,
        lists: 1,
        registers: 0,
        register_percent: 0,
        read_percent: 0,
        in_log_percent: 0,
        once_percent: 0,
        pipeline: 1,
        keys: 0,
        any_percent: 0,
        large_percent: 0,
        openings: 0,
        resp: 0,
        scripts: 0,
        patient: 0,
        smallest: 0,
        think_micros: 0,
        attempt_millis: 300,
        patience_millis: 3_000,
        heartbeat_millis: shipped.heartbeat.as_nanos() / MILLI,
        election_min_millis: shipped.election_min.as_nanos() / MILLI,
        election_max_millis: shipped.election_max.as_nanos() / MILLI,
        retransmit_millis: shipped.retransmit.as_nanos() / MILLI,
        window: shipped.window as u64,
        eager: shipped.eager as u64,
        gather_micros: shipped.gather.as_nanos() / MICRO,
        rest_micros: shipped.rest.as_nanos() / MICRO,
        batch_commands: shipped.batch_commands as u64,
        batch_bytes: 0,
        log_kib: shipped.log_bytes >> 10,
        // Runs are short: several snapshots have to occur in each, and replicas that lag need them.
        snapshot_slots: 32,
        snapshot_kib: shipped.snapshot_bytes >> 10,
        piece_bytes: 0,
        tail_slots: 8,
        waiting: shipped.waiting as u64,
        sessions: shipped.sessions as u64,
        session_window: shipped.session_window as u64,
        session_bytes: shipped.session_bytes as u64,
        store_key: store.key as u64,
        store_value: store.value as u64,
        store_list: store.list as u64,
        store_reply: store.reply as u64,
        store_total: store.total as u64,
        padding: 0,
        nvm: 0,
        regions: 0,
        persistent_regions: 0,
        region_kib: 16,
        journal_kib: 320,
        sector: 0,
        copy_bytes: 0,
        segment_kib: 0,
        area_percent: 100,
        strange: 0,
        stray: 0,
        after_heal_millis: 0,
        whole: 0,
        spares: 0,
        configurations: 0,
        anywhere_percent: 0,
        staleness_millis: 0,
        groups: 1,
        old_builds_millis: 0,
        other_defaults: 0,
        clock_drift: shipped.clock_drift as u64,
        node_numbers: 0,
        uncounted: 0,
        first_slot: 0,
        last_round: 0,
        first_record: 0,
        first_position: 0,
        metadata_generation: 0,
        session_generation: 0,
    }
}

#[cfg(test)]
pub(crate) const EXAMPLE: Workload = Workload {
    commands: 20,
    lists: 2,
    registers: 1,
    register_percent: 25,
    read_percent: 25,
    in_log_percent: 25,
    once_percent: 0,
    pipeline: 1,
    keys: 0,
    any_percent: 0,
    large_percent: 0,
    openings: 0,
    think_micros: 10_000,
    attempt_millis: 200,
    patience_millis: 2_000,
    window: 32,
    eager: 1,
    gather_micros: 1_000,
    rest_micros: 10_000,
    batch_commands: 64,
    sessions: 64,
    log_kib: 1_024,
    resp: 0,
    padding: 3,
    nvm: 2,
    ..calm()
};

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_core::paxos::Config;

    #[test]
    fn the_calm_workload_has_the_defaults_of_the_server() {
        let calm = crate::paxos_scene::config(3, &calm());
        let shipped = Config::new(calm.group, calm.voters);
        let same = Config {
            // Runs are short and devices small: snapshots are taken more often, pieces and batches are smaller.
            snapshot_slots: calm.snapshot_slots,
            tail_slots: calm.tail_slots,
            piece_bytes: calm.piece_bytes,
            batch_bytes: calm.batch_bytes,
            ..shipped
        };
        assert_eq!(calm, same);
    }

    #[test]
    fn the_workload_round_trips_through_a_plan() {
        let plan = EXAMPLE.to_plan();
        assert_eq!(plan.len(), SETTINGS.len());
        assert_eq!(Workload::from_plan(&plan), Ok(EXAMPLE));
    }

    #[test]
    fn an_invalid_workload_is_refused_with_a_reason() {
        let wrong = |change: fn(&mut BTreeMap<String, u64>)| {
            let mut plan = EXAMPLE.to_plan();
            change(&mut plan);
            Workload::from_plan(&plan).expect_err("the plan is invalid")
        };
        let unknown = wrong(|plan| _ = plan.insert("colour".into(), 3));
        assert_eq!(unknown, "the workload has no number called `colour`");
        let missing = wrong(|plan| _ = plan.remove("lists"));
        assert_eq!(missing, "the workload lacks `lists`: The number of list keys.");
        let range = wrong(|plan| _ = plan.insert("lists".into(), 65));
        assert_eq!(range, "the workload's `lists` is 65 and must lie between 1 and 64");
    }
}
