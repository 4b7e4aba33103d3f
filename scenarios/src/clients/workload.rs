//! The settings of the workload: the numbers in a plan that describe clients and replicas.

use seedfast_core::paxos::{Config, NEWEST_VERSION};
use seedfast_core::{GroupId, PeerSet};
use seedfast_kv::Limits;
use seedfast_sim::{PlanKey, PlanNumbers};

const MICRO: u64 = 1_000;
const MILLI: u64 = 1_000_000;
/// The defaults of a server.
const SHIPPED: Config = Config::new(GroupId(0), PeerSet::EMPTY);
const STORE: Limits = Limits::DEFAULT;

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

/// Whether a plan may have a number: a setting, or the name of its kind of seed.
fn is_known(key: &PlanKey) -> bool {
    let name = key.to_string();
    matches!(key, PlanKey::SeedKind(_)) || SETTINGS.iter().any(|setting| setting.name == name)
}

macro_rules! settings {
    (@before) => { None };
    (@before $before:literal) => { Some($before) };
    ($($field:ident = $calm:expr, $name:literal, $least:literal..=$most:literal, $(before $before:literal,)? $about:literal;)*) => {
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

        /// Returns the simplest workload: clients send nothing, and no limit is nearly reached. The bounds are a server's
        /// defaults, as far as a short run on a small device permits.
        pub const fn calm() -> Workload {
            Workload { $($field: $calm,)* }
        }

        impl Workload {
            /// Returns the numbers as a plan holds them.
            pub fn to_plan(&self) -> PlanNumbers {
                PlanNumbers::from([$((PlanKey::named($name), self.$field),)*])
            }

            /// Reads the numbers of a plan.
            ///
            /// # Errors
            /// The first number that is unknown, missing or out of range, in one sentence.
            pub fn from_plan(plan: &PlanNumbers) -> Result<Self, String> {
                if let Some(unknown) = plan.keys().find(|key| !is_known(key)) {
                    return Err(format!("the workload has no number called `{unknown}`"));
                }
                let read = |setting: &Setting| match plan.get(&setting.name.into()).or(setting.before.as_ref()) {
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

// Each row has the field with its calm value, the name in a plan, the range, and the description.
settings! {
    commands = 0, "commands", 0..=100_000, "The total number of operations that clients begin.";
    lists = 1, "lists", 1..=64, "The number of list keys.";
    registers = 0, "registers", 0..=16, "The number of register keys.";
    register_percent = 0, "register-percent", 0..=100, "The percentage of operations that use registers.";
    read_percent = 0, "read-percent", 0..=100, "The percentage of list operations that are reads.";
    in_log_percent = 0, "in-log-percent", 0..=100, "The percentage of reads that go through the log.";
    once_percent = 0, "once-percent", 0..=100, "The percentage of commands that are sent outside the session.";
    pipeline = 1, "pipeline", 1..=8, before 1, "The maximum number of operations that a client has in flight.";
    keys = 0, "keys", 0..=65_536, before 0, "The number of keys on which clients use any command of the store.";
    any_percent = 0, "any-percent", 0..=100, before 0, "The percentage of operations that use any command of the store, if `keys` is not 0.";
    scan_percent = 0, "scan-percent", 0..=100, before 0, "The percentage of these commands that list keys, in version 3; with RESP clients, of the commands of scripts.";
    large_percent = 0, "large-percent", 0..=100, before 0, "The percentage of these commands that have the maximum length.";
    expiring_keys = 0, "expiring-keys", 0..=4_096, before 0, "The number of keys that a few of these commands set with one deadline.";
    openings = 0, "openings", 0..=4_096, before 0, "The number of sessions that the first client opens and does not use, until faults end.";
    think_micros = 0, "think-micros", 0..=10_000_000, "The longest pause between two operations of a client.";
    attempt_millis = 300, "attempt-millis", 1..=60_000, "The maximum time without a response after which a client tries another node.";
    patience_millis = 3_000, "patience-millis", 1..=600_000, "The maximum time after which a client gives up an operation.";
    window = SHIPPED.window as u64, "window", 1..=4096, "The maximum number of slots that a leader proposes before the first one is decided.";
    eager = SHIPPED.eager as u64, "eager", 1..=4096, "The number of slots in flight from which on a leader delays a partially filled batch.";
    gather_micros = SHIPPED.gather.as_nanos() / MICRO, "gather-micros", 0..=1_000_000, "The maximum delay of a batch to wait for clients that just received a response.";
    rest_micros = SHIPPED.rest.as_nanos() / MICRO, "rest-micros", 0..=1_000_000, "The time for which a journal is idle before its idle mark is written.";
    batch_commands = SHIPPED.batch_commands as u64, "batch-commands", 1..=4096, "The maximum number of commands in a batch.";
    sessions = SHIPPED.sessions as u64, "sessions", 1..=4096, "The maximum number of client sessions in the session table.";
    log_kib = SHIPPED.log_bytes >> 10, "log-kib", 16..=65_536, "The maximum size of the log in memory in KiB, above which the leader refuses commands.";
    resp = 0, "resp", 0..=64, "The number of clients, the first ones, that use RESP instead of the native protocol (full-stack).";
    scripts = 0, "scripts", 0..=64, before 0, "The number of connections that can predict every reply (full-stack); above 1 the run has no faults.";
    patient = 0, "patient", 0..=64, before 0, "The number of connections that wait for each response and measure the time (full-stack); for runs without faults.";
    smallest = 0, "smallest", 0..=1, before 0, "1: the journal, the store and the configuration are those of the smallest server, and a connection fills the store (full-stack).";
    padding = 0, "padding", 0..=65_536, "The number of bytes after each appended number, so that writes span sectors.";
    nvm = 0, "nvm", 0..=32_767, "The replicas that use NVM instead of a disk: bit n for replica n.";
    regions = 0, "regions", 0..=32_767, before 0, "The replicas that have a region for one-sided accepts: bit n for replica n.";
    persistent_regions = 0, "persistent-regions", 0..=32_767, before 0, "The replicas whose region, if they have one, is persistent memory: bit n for replica n.";
    region_kib = 16, "region-kib", 1..=4_096, before 16, "The size of each region, in KiB.";
    journal_kib = 320, "journal-kib", 32..=65_536, "The size of the log in each journal, in KiB.";
    strange = 0, "strange", 0..=16, "The first replacement for lost devices: 0 for a correct device, otherwise a kind of wrong one.";
    stray = 0, "stray", 0..=7, before 0, "The stray messages that replicas send, as a sum: 1 copies of old ones, 2 ones that must be refused, 4 ones of earlier ballots.";
    after_heal_millis = 0, "after-heal-millis", 0..=3_600_000, before 0, "The time for which clients continue after faults have ended.";
    whole = 0, "whole", 0..=1, "1: the run continues to its end even if there is nothing left to check.";
    audited = 1, "audited", 0..=2, before 1, "1: each turn of a replica is also judged by its inputs and outputs; 2: and by whether it does what is due.";
    spares = 0, "spares", 0..=14, before 0, "The number of nodes, the last ones, that are not members until they are added.";
    configurations = 0, "configurations", 0..=64, before 0, "The number of stop-signs that must be decided in the run.";
    anywhere_percent = 0, "anywhere-percent", 0..=100, before 0, "The percentage of reads outside the log that are sent to any node, and that a follower may serve.";
    staleness_millis = 0, "staleness-millis", 0..=60_000, before 0, "The staleness that such reads of lists allow.";

    groups = 1, "groups", 1..=4, before 1, "The number of groups in the scenarios `groups` and `everything`.";
    version = NEWEST_VERSION as u64, "version", 2..=5, before 2, "The newest version that the current build supports.";
    old_version = 1, "old-version", 1..=4, before 1, "The version of old builds, and of a group that is founded with them.";
    old_builds_millis = 0, "old-builds-millis", 0..=60_000, before 0, "Until this time, voters may start with an old build; 0: the group is founded with the newest version.";
    legacy = 0, "legacy", 0..=1, before 0, "1: release 0.1.0 created the store, and the first leader with the current build migrates it.";
    flush_percent = 0, "flush-percent", 0..=100, before 0, "The percentage of the commands on all keys that may be a flush.";
    obstinate = 0, "obstinate", 0..=1, before 0, "1: clients send commands that have to be refused, and go on in the same session.";
    other_defaults = 0, "other-defaults", 0..=1, before 0, "Whether replicas that start after the first decision have other limits than the group.";
    clock_drift = SHIPPED.clock_drift as u64, "clock-drift", 0..=250_000, before 0, "The bound of the clocks' drift that leases rely on, in parts per million; 0: no leases.";
    unleased_percent = 0, "unleased-percent", 0..=100, before 0, "The percentage of restarts after which a replica runs without leases.";
    heartbeat_millis = SHIPPED.heartbeat.as_nanos() / MILLI, "heartbeat-millis", 1..=60_000, before 50, "The interval between a leader's heartbeats.";
    election_min_millis = SHIPPED.election_min.as_nanos() / MILLI, "election-min-millis", 2..=60_000, before 300, "The shortest election timeout.";
    election_max_millis = SHIPPED.election_max.as_nanos() / MILLI, "election-max-millis", 3..=60_000, before 600, "The longest election timeout.";
    retransmit_millis = SHIPPED.retransmit.as_nanos() / MILLI, "retransmit-millis", 1..=60_000, before 60, "The time after which an unanswered prepare or accept is retransmitted.";
    batch_bytes = 0, "batch-bytes", 0..=4_194_304, before 0, "The maximum size of a batch in bytes; 0: the server's default, limited by the log and the journal.";
    // Runs are short: several snapshots have to occur in each, and replicas that lag need them.
    snapshot_slots = 32, "snapshot-slots", 1..=1_048_576, before 32, "A snapshot is taken at every slot that is a multiple of this.";
    snapshot_kib = SHIPPED.snapshot_bytes >> 10, "snapshot-kib", 1..=1_048_576, before 32_768, "A snapshot is taken when this many KiB of values were applied since the last one.";
    piece_bytes = 0, "piece-bytes", 0..=1_048_576, before 0, "The size of a snapshot piece in bytes; 0: a small part of the snapshot area.";
    tail_slots = 8, "tail-slots", 0..=1_048_576, before 8, "The number of slots below a snapshot that stay in memory.";
    waiting = SHIPPED.waiting as u64, "waiting", 1..=16_777_216, before 4_096, "The maximum number of requests that wait for the window or for a read round; further ones are refused.";
    session_window = SHIPPED.session_window as u64, "session-window", 1..=65_536, before 64, "The maximum number of unacknowledged commands in one session.";
    session_bytes = Config::USUAL_SESSION_BYTES as u64, "session-bytes", 0..=1_073_741_824, before 1_048_576, "The maximum size of the replies that all sessions together keep, in bytes. At 0, the first leader fits it to the snapshot areas.";
    store_key = STORE.key as u64, "store-key", 1..=2_147_483_648, before 4_096, "The maximum length of a key, in bytes.";
    store_value = STORE.value as u64, "store-value", 1..=2_147_483_648, before 1_048_576, "The maximum length of a string or list element, in bytes.";
    store_list = STORE.list as u64, "store-list", 1..=2_147_483_648, before 16_777_216, "The maximum size of a list, in bytes.";
    store_reply = STORE.reply as u64, "store-reply", 1..=2_147_483_648, before 16_777_216, "The maximum size of a reply, in bytes.";
    store_total = STORE.total as u64, "store-total", 1..=4_294_967_296, before 4_294_967_296, "The maximum total size of all keys and values, in bytes.";
    sector = 0, "sector", 0..=2, before 0, "The sectors of disks: 0 has 512 bytes, 1 has 4,096 that tear at multiples of 512, 2 has 4,096.";
    copy_bytes = 0, "copy-bytes", 0..=16_384, before 0, "The space for each metadata copy of the journal in bytes, a power of two; 0: the minimum.";
    segment_kib = 0, "segment-kib", 0..=65_536, before 0, "The size of a journal segment in KiB; 0: 16, or 8 in a small journal.";
    area_percent = 100, "area-percent", 1..=100, before 100, "The size of a snapshot area, as a percentage of the maximum size of the state.";
    sizeless = 0, "sizeless", 0..=2, before 0, "1: the store does not report its size to the quota; 2: nor can a command be tried on a copy of it.";

    node_numbers = 0, "node-numbers", 0..=65_535, before 0, "0: replicas are numbered from 0; otherwise the seed from which their numbers, up to 63, are drawn.";
    uncounted = 0, "uncounted", 0..=1, before 0, "1: every incarnation of a replica starts as number 1, as on a machine.";
    first_slot = 0, "first-slot", 0..=9_223_372_036_854_775_807, before 0, "The first slot of the run: a snapshot replaces the slots below.";
    last_round = 0, "last-round", 0..=36_028_797_018_963_967, before 0, "The highest round of a ballot before the run.";
    first_record = 0, "first-record", 0..=9_223_372_036_854_775_807, before 0, "The number of the first record of each journal.";
    first_position = 0, "first-position", 0..=2_305_843_009_213_693_952, before 0, "The position of the first record in the unbounded log of each journal, in bytes.";
    metadata_generation = 0, "metadata-generation", 0..=9_223_372_036_854_775_807, before 0, "The number of times that the metadata of each journal was written before the run.";
    session_generation = 0, "session-generation", 0..=4_294_967_295, before 0, "The number of times that each place for a session was used before the run, if there are few places.";
}

impl Workload {
    /// Whether there are clients whose commands have no name. The oracles cannot assign these to the log, so they
    /// cannot determine the correct replies to commands that depend on all keys.
    pub fn has_unnamed(&self) -> bool {
        self.resp + self.scripts + self.patient + self.smallest > 0
    }

    /// Whether the journals have no snapshot areas, so that the log fills for the connections that measure their wait.
    pub(crate) fn lacks_areas(&self) -> bool {
        self.patient > 0 && self.area_percent == 1
    }

    /// Whether replicas enforce the quota. In other runs the workload bounds the state, as the limit of a server's store
    /// does, and the areas have no reserve.
    pub(crate) fn has_quota(&self) -> bool {
        self.smallest == 1 || (self.area_percent < 100 && !self.lacks_areas())
    }

    /// Returns the most bytes that the keys with one deadline take in a snapshot, with the replies for them.
    pub(crate) fn expiring_bytes(&self) -> u64 {
        80 * self.expiring_keys
    }

    /// Returns the percentage of commands that list keys, which is zero before version 3.
    pub(crate) fn scans_of_hundred(&self) -> u64 {
        if self.version < 3 { 0 } else { self.scan_percent }
    }

    /// Returns the percentage of operations on registers, which is zero if there are no registers.
    pub fn registers_of_hundred(&self) -> u64 {
        if self.registers == 0 { 0 } else { self.register_percent }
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
            // As `format` founds a group.
            least_version: NEWEST_VERSION,
            session_bytes: Config::USUAL_SESSION_BYTES,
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
        let wrong = |change: fn(&mut PlanNumbers)| {
            let mut plan = EXAMPLE.to_plan();
            change(&mut plan);
            Workload::from_plan(&plan).expect_err("the plan is invalid")
        };
        let unknown = wrong(|plan| _ = plan.insert("colour".into(), 3));
        assert_eq!(unknown, "the workload has no number called `colour`");
        let missing = wrong(|plan| _ = plan.remove(&"lists".into()));
        assert_eq!(missing, "the workload lacks `lists`: The number of list keys.");
        let range = wrong(|plan| _ = plan.insert("lists".into(), 65));
        assert_eq!(range, "the workload's `lists` is 65 and must lie between 1 and 64");
    }
}
