//! The options of `cargo xtask torture`.

use crate::options::Options;
use crate::{TaskResult, cannot, shell};
use std::path::PathBuf;
use std::time::Duration;

/// How long a torture lasts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Extent {
    /// Until the first round that ends after this time.
    For(Duration),
    /// This number of rounds.
    Rounds(u64),
}

/// The settings of one torture.
#[derive(Clone, Debug)]
pub(crate) struct TortureSettings {
    /// Number of replicas.
    pub(crate) nodes: usize,
    /// How long the torture lasts.
    pub(crate) extent: Extent,
    /// The seed of the plan and of the clients' operations. The scheduling of threads is not determined by it: runs
    /// with equal seeds inject equal faults, but need not find the same violation.
    pub(crate) seed: u64,
    /// Number of clients, about half of which use the native protocol.
    pub(crate) clients: usize,
    /// The directory for logs, recordings and data, which is kept if a violation was found.
    pub(crate) out: PathBuf,
    /// A `seedfast-kv` that was built before; if `None`, one is built.
    pub(crate) binary: Option<PathBuf>,
    /// Whether every recording is replayed.
    pub(crate) replay: bool,
    /// The `seedfast` that replays the recordings.
    pub(crate) replayer: Option<PathBuf>,
    /// Whether the server is built for release, without contracts.
    pub(crate) release: bool,
    /// Whether `out` is kept in any case.
    pub(crate) keep: bool,
    /// If set, the number of failovers to measure instead of torturing.
    pub(crate) failover: Option<u64>,
    /// Whether the leader is asked to hand over during this measurement, and no replica is killed.
    pub(crate) planned: bool,
    /// A build of the server with version 1. Each replica changes between the two whenever it starts.
    pub(crate) other_binary: Option<PathBuf>,
    /// Whether leaders serve reads under leases.
    pub(crate) leases: bool,
    /// Number of groups.
    pub(crate) groups: u64,
    /// Length in bytes of the values that are written during this measurement.
    pub(crate) value_bytes: usize,
    /// Time between the kill of the leader and the restart of all other replicas during this measurement.
    pub(crate) restart_after: Duration,
}

/// Maximum length of a value in bytes: a command has at most 256 KiB, including its key.
const LONGEST_VALUE: u64 = 255 << 10;

/// The flags of the task, for [`Options::only`].
pub(crate) const FLAGS: [&str; 20] = [
    "nodes",
    "for",
    "rounds",
    "seed",
    "clients",
    "out",
    "binary",
    "release",
    "keep",
    "replay",
    "replayer",
    "self-test",
    "failover",
    "planned",
    "members",
    "other-binary",
    "leases",
    "groups",
    "value-bytes",
    "restart-after",
];

impl TortureSettings {
    /// Reads the settings from the command line.
    pub(crate) fn read(options: &Options) -> TaskResult<Self> {
        let extent = match (options.value("for"), options.value("rounds")) {
            (Some(_), Some(_)) => return cannot("--for and --rounds exclude each other"),
            (None, Some(_)) => Extent::Rounds(options.number("rounds", 1)?),
            (time, None) => Extent::For(duration(time.unwrap_or("60s"))?),
        };
        let nodes = options.number("nodes", 3)?;
        if !(3..=5).contains(&nodes) {
            return cannot("--nodes takes 3, 4 or 5");
        }
        let seed = match options.value("seed").map(str::parse) {
            None => 1,
            Some(Ok(seed)) => seed,
            Some(Err(_)) => return cannot("--seed takes a number"),
        };
        let clients = options.number("clients", 12)?;
        if !(2..=200).contains(&clients) {
            return cannot("--clients takes 2 to 200: each is a thread");
        }
        let value_bytes = options.number("value-bytes", 100)?;
        if !(16..=LONGEST_VALUE).contains(&value_bytes) {
            return cannot(format!("--value-bytes takes 16 to {LONGEST_VALUE}"));
        }
        let failover = match options.has("failover") {
            true => Some(options.number("failover", 1)?),
            false => None,
        };
        let groups = options.number("groups", 1)?;
        if groups > 1 && (!options.has("members") || options.has("other-binary")) {
            return cannot("--groups needs --members, and no --other-binary");
        }
        let out = options.value("out").map_or_else(
            || shell::target().join("torture").join(format!("{seed}-{}", std::process::id())),
            PathBuf::from,
        );
        Ok(TortureSettings {
            nodes: nodes as usize,
            extent,
            seed,
            clients: clients as usize,
            out: shell::root().join(out),
            binary: options.value("binary").map(|path| shell::root().join(path)),
            replay: options.has("replay"),
            replayer: options.value("replayer").map(|path| shell::root().join(path)),
            release: options.has("release"),
            keep: options.has("keep"),
            failover,
            other_binary: options.value("other-binary").map(|path| shell::root().join(path)),
            groups,
            leases: options.has("leases"),
            planned: options.has("planned"),
            value_bytes: value_bytes as usize,
            restart_after: Duration::from_millis(options.number("restart-after", 0)?),
        })
    }

    /// Whether the first replica's journal is mapped and written with stores, as on persistent memory. This is so for
    /// every odd seed. Then `kill -9` may fall between any two stores.
    pub(crate) fn mapped(&self) -> bool {
        self.seed % 2 == 1
    }

    /// Returns the size of each journal in bytes: small, so that the log wraps around often, and large enough for what
    /// the clients write in that time.
    pub(crate) fn journal(&self) -> u64 {
        let minutes = match self.extent {
            Extent::For(time) => time.as_secs() / 60,
            Extent::Rounds(rounds) => rounds / 20,
        };
        (32 << 20) * (2 + minutes).min(16)
    }
}

/// Parses `90`, `90s`, `5m`, `1h` or `250ms`.
fn duration(text: &str) -> TaskResult<Duration> {
    let split = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let (number, unit) = text.split_at(split);
    let millis = match unit {
        "ms" => 1,
        "" | "s" => 1_000,
        "m" => 60_000,
        "h" => 3_600_000,
        _ => 0,
    };
    match number.parse::<u64>().ok().and_then(|number| number.checked_mul(millis)) {
        Some(millis @ 1..) => Ok(Duration::from_millis(millis)),
        _ => cannot(format!("--for takes a time as in 90s, 5m or 1h, not {text:?}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read() {
        for (text, millis) in [("90", 90_000), ("90s", 90_000), ("5m", 300_000), ("250ms", 250)] {
            assert_eq!(duration(text).ok(), Some(Duration::from_millis(millis)), "{text}");
        }
        for text in ["", "0", "s", "5 m", "-3s", "3d", "99999999999999999999s"] {
            assert!(duration(text).is_err(), "{text}");
        }
    }
}
