//! Reads and writes histories in the formats of Jepsen: JSON, EDN, and the lines of its log.
//!
//! `check` reads `history.edn`, `history.txt` (`0 :invoke :write 3`), `jepsen.log` as text or JSON, and the output of
//! the console. Entries may stand in an array, and errors may span lines. It ignores the process `nemesis` and unknown
//! fields. It does not read the binary `test.jepsen`. Each file gets its own report, and a malformed one ends the
//! command.
//!
//! `check` takes all flags of elle-cli. `--verbose` means `--json`. `--format`, `--group-size`, `--max-transfer`,
//! `--cycle-search-timeout` and the three flags for plots have no effect. Each workload of Maelstrom is a name for
//! `--model`. These models exist for such files:
//!
//! | model | operations | requires |
//! |---|---|---|
//! | `multi-register` | `txn` with the steps `read` and `write` | linearizability. Values may repeat; a search that could exceed 512 MiB is `undecided` |
//! | `comments` | `write v`, `read -> [v,..]` | elements become visible in the real-time order of their writes |
//! | `sequential` | `write k`, `read -> [k,[last,..,first]]` | no `null` follows a row. This is Jepsen's test, and no general check of sequential consistency |
//! | `broadcast` | `broadcast v`, `read -> [v,..]` | what `set-full` does |
//! | `pn-counter`, `g-counter` | `add n`, `read -> n` | final reads have the sum of all acknowledged additions and some in doubt. Without `final?` marks, these are the reads with which processes end, after all additions |
//! | `kafka` | `send`, `poll`, `assign`, `subscribe`, `crash`; no `txn` | no anomaly of `stream`, but only the sends of one process are ordered |
//! | `echo` | `echo v -> {"echo":v}` | the same value |
//!
//! # Differences from Jepsen's checkers
//!
//! - A read of `null` means that the register is empty.
//! - An element whose insertion is marked `fail` must not appear. Jepsen counts it as recovered.
//! - Jepsen's `set-full` calls a `vanished` element lost.
//! - Jepsen's `total-queue` excuses no element for a dequeue in doubt, and assumes that the queue was drained.
//! - Numbers in a file are compared by value, so `1.0` is `1`.
//! - `echo` ignores a request without a reply, and `kafka` only counts records beyond the last one polled, as `unread`.

mod read;
#[cfg(test)]
mod tests;
mod write;

pub use read::HistoryFile;
pub use write::json_lines_to_edn;

use seedfast_harness::checkers::{CompletionType, Datum};
use seedfast_harness::keyword;

/// One invocation or completion. A field that is absent is null.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct JepsenEntry {
    /// The `type` of a completion, or `None` for `invoke`.
    pub completion: Option<CompletionType>,
    /// The logical client: a number or a name.
    pub process: Datum,
    /// The name of the function.
    pub f: Option<Box<str>>,
    /// The object that the operation applies to.
    pub key: Datum,
    /// The argument or the result.
    pub value: Datum,
    /// The field `error` or `why`, as text.
    pub error: Option<Box<str>>,
    /// The time in nanoseconds, or 0.
    pub time: u64,
    /// The entry's place in its history.
    pub index: Option<i64>,
    /// Maelstrom's `final?`, which marks a read after the replicas had time to converge.
    pub is_final: bool,
}

/// Takes the known fields of a map, and ignores the others.
impl TryFrom<Datum> for JepsenEntry {
    type Error = String;

    fn try_from(map: Datum) -> Result<JepsenEntry, String> {
        let Datum::Map(fields) = map else {
            return Err(format!("{} is not a map with `process`, `type`, `f` and `value`", map.brief()));
        };
        let text = |value: &Datum| keyword(value).map_or_else(|| value.brief().into(), Box::<str>::from);
        let mut entry = JepsenEntry::default();
        let mut kind = Datum::Null;
        for (name, value) in fields {
            match keyword(&name) {
                _ if value.is_null() => {}
                Some("type") => kind = value,
                Some("process") => entry.process = value,
                Some("f") => entry.f = Some(text(&value)),
                Some("key") => entry.key = value,
                Some("value") => entry.value = value,
                Some("error" | "why") => entry.error = Some(text(&value)),
                Some("time") => entry.time = value.as_int().map_or(0, |time| time.max(0) as u64),
                Some("index") => entry.index = value.as_int(),
                Some("final?") => entry.is_final = value == Datum::Bool(true),
                _ => {}
            }
        }
        entry.completion = match keyword(&kind) {
            Some("invoke") => None,
            Some("ok") => Some(CompletionType::Ok),
            Some("fail") => Some(CompletionType::Fail),
            Some("info") => Some(CompletionType::Info),
            _ => {
                let found = if kind.is_null() { "missing".into() } else { kind.brief() };
                return Err(format!("the entry's `type` is {found}: write invoke, ok, fail or info"));
            }
        };
        Ok(entry)
    }
}
