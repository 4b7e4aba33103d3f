//! Finds the faults after which a test leaves the same state, so that one repeat checks the recovery from all of them.
//!
//! A runner without a hook starts anew for a repeat, which no checkpoint can save. But nothing of its first run survives
//! in memory either. If it has called only databases, it leaves its files and its committed writes, and most faults
//! change neither: a transaction is rolled back, or a read is retried. In any doubt the state counts as new.

use super::RequestSchedule;
use super::comparison::ControlRunner;
use super::symptoms::RunSymptoms;
use crate::wire::shape::{DataAccess, RequestShape};
use crate::wire::{self, WireProtocol};
use crate::wire::{AMQP, MONGODB};
use seedfast_boundary::checksum::xxh3_64_with_seed;
use seedfast_campaign::user_error::UserError;
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::{Conversation, Nanos, RequestFault, RequestPlace, RunActivity, TestEnding};

/// The commands of Redis whose effect does not depend on the former value, unless they have one of these options.
const OVERWRITES: [&str; 12] =
    ["DEL", "HDEL", "HMSET", "HSET", "MSET", "SADD", "SET", "SETEX", "SREM", "UNLINK", "ZADD", "ZREM"];
const CONDITIONS: [&str; 6] = ["NX", "XX", "GT", "LT", "INCR", "KEEPTTL"];
/// The functions of SQL that ORMs use most. None of them has an effect.
const PURE_FUNCTIONS: [&str; 11] =
    ["ANY", "AVG", "CAST", "COALESCE", "COUNT", "EXISTS", "LOWER", "MAX", "MIN", "SUM", "UPPER"];
/// The number of terminated strings within which a login of PostgreSQL names its database.
const LOGIN_WORDS: usize = 40;
/// Maximum number of earlier schedules with the same fault to which a state is compared. Another shard may have them.
const MAX_COMPARED: usize = 4;

/// A write that has taken effect.
struct CommittedWrite {
    at: Nanos,
    digest: u64,
    is_overwrite: bool,
}

/// Whether a query in upper case has a second statement or a target, or calls a function outside PostgreSQL's catalogue.
fn may_hide_write(query: &str) -> bool {
    let is_call = |(index, _)| {
        let name = query[..index].rsplit([' ', ',', '(']).next().unwrap_or_default();
        !name.is_empty() && !PURE_FUNCTIONS.contains(&name)
    };
    let has_call = query.match_indices('(').any(is_call) && !query.contains(" FROM PG_");
    has_call || query.contains(" INTO ") || query.trim_end_matches(';').contains(';')
}

/// Returns the writes among the first `received` bytes of a connection, unless it is unknown which have taken effect.
fn committed_writes(conversation: &Conversation, received: u64) -> Option<Vec<CommittedWrite>> {
    let [sent, replied] = &conversation.bytes;
    if received == 0 {
        return Some(Vec::new());
    }
    let (protocol, exchanges) = wire::decode(sent, replied, conversation.port)?;
    let is_whole =
        [sent, replied].map(|bytes| bytes.len() as u64) == [conversation.end.request, conversation.end.reply];
    if protocol != WireProtocol::Database || !is_whole || exchanges.iter().any(|one| one.traits.is_upgrade) {
        return None;
    }
    // Other databases can keep the writes of a transaction that was rolled back. PostgreSQL's login begins with its length.
    let is_redis = sent.starts_with(b"*") && sent.get(1).is_some_and(u8::is_ascii_digit);
    if !is_redis && !sent.starts_with(&[0, 0]) {
        return None;
    }
    let mut committed = Vec::new();
    let mut pending = Vec::new();
    // The same write has another effect in another database or schema.
    let mut session = u64::from(conversation.end.server) << 16 | u64::from(conversation.port);
    let mut login = sent.split(|byte| *byte == 0).take(LOGIN_WORDS).skip_while(|word| *word != b"database");
    session = xxh3_64_with_seed(login.nth(1).unwrap_or_default(), session);
    for exchange in &exchanges {
        let Some(request) = exchange.request.as_ref().filter(|one| (one.range.start as u64) < received)
        else {
            continue;
        };
        let RequestShape { name, verb, access, .. } = RequestShape::of(&exchange.typed);
        // A transaction of MongoDB outlasts its connection, and a broker requeues the deliveries of one.
        if name.starts_with(MONGODB) || name.starts_with(AMQP) {
            return None;
        }
        let verb = verb.to_ascii_uppercase();
        let text = request.text.to_ascii_uppercase();
        // The text may be shortened, and the bytes of a prepared statement have only its values.
        let bytes = sent.get(request.range.clone())?;
        let digest = xxh3_64_with_seed(bytes, xxh3_64_with_seed(request.text.as_bytes(), session));
        if verb == if is_redis { "SELECT" } else { "SET" } {
            session = digest;
        }
        let changes_data = access >= DataAccess::Write || (!is_redis && may_hide_write(&text));
        let may_write = verb == "SCRIPT" || (changes_data && !exchange.traits.is_routine);
        let Some(reply) = &exchange.reply else {
            if may_write {
                return None;
            }
            continue;
        };
        if may_write {
            let has_condition = bytes
                .split(u8::is_ascii_whitespace)
                .any(|word| CONDITIONS.iter().any(|one| word.eq_ignore_ascii_case(one.as_bytes())));
            let is_error = exchange.traits.is_error;
            pending.push((
                digest ^ u64::from(is_error),
                is_redis && OVERWRITES.contains(&&*verb) && !has_condition && !is_error,
            ));
        }
        let is_open = exchange.traits.is_in_transaction;
        if !is_open && text.trim_end_matches(';') == "ROLLBACK" {
            pending.clear();
        }
        // One request can end a transaction and begin the next.
        if !is_open || ["BEGIN", "START"].contains(&&*verb) || text.contains("COMMIT") {
            let writes = &conversation.writes[1];
            let at =
                writes[..writes.partition_point(|write| write.written < reply.range.end as u64)].last()?.at;
            committed.extend(pending.drain(..).map(|(digest, is_overwrite)| CommittedWrite {
                at,
                digest,
                is_overwrite,
            }));
        }
    }
    Some(committed)
}

/// Returns a digest of the state that writes leave. Among overwrites, only the last of those that are equal counts.
fn digest_of(writes: &[CommittedWrite], mut digest: u64) -> u64 {
    for group in writes.chunk_by(|one, next| one.is_overwrite && next.is_overwrite) {
        let mut seen = std::collections::BTreeSet::new();
        for write in group.iter().rev().filter(|write| seen.insert(write.digest)) {
            digest = xxh3_64_with_seed(&write.digest.to_le_bytes(), digest);
        }
    }
    digest
}

/// Returns the writes of a test's first run in their order, with the digest of all that it leaves.
fn remains(
    activity: &RunActivity,
    databases: &[u8],
    fault: Option<(RequestFault, RequestPlace)>,
) -> Option<(Vec<CommittedWrite>, u64)> {
    let (exit, files) = activity.runner_exit?;
    let runner = activity.tests.first()?.node;
    let mut writes = Vec::new();
    for conversation in &activity.conversations {
        let RequestPlace { caller, server, stream, .. } = conversation.end;
        if caller != runner || !(server == runner || databases.contains(&server)) {
            return None;
        }
        let received = match fault {
            // A server within the test has ended with it.
            _ if server == runner => continue,
            Some((RequestFault::LostRequest, place)) if place.stream == stream => place.request,
            _ => u64::MAX,
        };
        writes.extend(committed_writes(conversation, received)?);
    }
    if let Some((RequestFault::ServerKilled, place)) = fault {
        writes.push(CommittedWrite {
            at: activity.injected?,
            digest: place.server.into(),
            is_overwrite: false,
        });
    }
    // Only the baseline has a repeat. Otherwise a later write was in flight when the runner exited.
    if fault.is_some() && writes.iter().any(|write| write.at > exit) {
        return None;
    }
    writes.retain(|write| write.at <= exit);
    writes.shared_sort_by_key(|write| write.at);
    let digest = digest_of(&writes, files);
    Some((writes, digest))
}

/// What a test leaves without faults. It is known to pass on that.
pub(super) struct BaselineRemains {
    digest: u64,
    commit_times: Vec<Nanos>,
    /// A database that was killed may not run yet when the test ends, so only the baseline shows them all.
    databases: Vec<u8>,
}

impl BaselineRemains {
    pub(super) fn of(activity: &RunActivity) -> Option<Self> {
        let (writes, digest) = remains(activity, &activity.databases, None)?;
        let commit_times = writes.iter().map(|write| write.at).collect();
        Some(BaselineRemains { digest, commit_times, databases: activity.databases.clone() })
    }

    /// Returns the digest of what the same test leaves after a fault.
    pub(super) fn after_fault(
        &self,
        activity: &RunActivity,
        fault: RequestFault,
        place: RequestPlace,
    ) -> Option<u64> {
        remains(activity, &self.databases, Some((fault, place))).map(|(_, digest)| digest)
    }
}

impl ControlRunner<'_> {
    /// Whether a test has to run again after `run`, which has no repeat. It need not if it has passed on the same state.
    pub(super) fn needs_repeat(
        &mut self,
        schedule: RequestSchedule,
        run: &RunSymptoms,
    ) -> Result<bool, UserError> {
        let space = self.space;
        let baseline = &space.baselines[schedule.baseline];
        if run.breaks_cluster {
            return Ok(true);
        }
        let is_repeated = |run: &RunSymptoms| {
            matches!(
                run.test.ending,
                TestEnding::Passed | TestEnding::Failed | TestEnding::Raised | TestEnding::TimedOut
            )
        };
        let Some((known, state)) = baseline.remains.as_ref().zip(run.remains) else {
            return Ok(is_repeated(run));
        };
        if state == known.digest || !is_repeated(run) {
            return Ok(false);
        }
        // The candidates follow from the schedule alone, so that no result depends on what other workers have run.
        let commits_before = |schedule: &RequestSchedule| {
            let next = baseline
                .requests
                .get(schedule.request + usize::from(schedule.fault != RequestFault::LostRequest));
            let commits = known.commit_times.partition_point(|at| next.is_none_or(|next| *at < next.at));
            (commits, schedule.fault == RequestFault::ServerKilled)
        };
        let earlier = space.schedules.iter().take_while(|other| **other != schedule);
        let alike = earlier.filter(|other| {
            other.baseline == schedule.baseline && commits_before(other) == commits_before(&schedule)
        });
        let (same, others): (Vec<RequestSchedule>, Vec<_>) =
            alike.partition(|other| other.fault == schedule.fault);
        for other in others.into_iter().take(1).chain(same.into_iter().take(MAX_COMPARED)) {
            let first = self.unrepeated(other)?;
            if first.remains == run.remains && is_repeated(&first) {
                let whole = self.symptoms(other)?;
                return Ok(whole.relapse.is_some() || whole.breaks_cluster || whole.has_exit);
            }
        }
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_sim::StreamWrite;

    fn state(exchanges: impl Iterator<Item = [Vec<u8>; 2]>) -> Option<u64> {
        let mut conversation = Conversation::default();
        for [request, reply] in exchanges {
            conversation.bytes[0].extend(request);
            conversation.bytes[1].extend(reply);
        }
        conversation.writes[1].push(StreamWrite::default());
        conversation.end.request = conversation.bytes[0].len() as u64;
        conversation.end.reply = conversation.bytes[1].len() as u64;
        committed_writes(&conversation, u64::MAX).map(|writes| digest_of(&writes, 0))
    }

    /// Each query follows the status with which the server has answered it, or `-` if it has not.
    fn postgres(queries: &[&str]) -> Option<u64> {
        let login = [b"\0\0\0\x10\0\x03\0\0user\0a\0\0".to_vec(), b"Z\0\0\0\x05I".to_vec()];
        state([login].into_iter().chain(queries.iter().map(|line| {
            let (status, query) = line.split_once(' ').unwrap();
            let request = format!("Q\0\0\0{}{query}\0", char::from(query.len() as u8 + 5));
            let reply =
                if status == "-" { String::new() } else { format!("C\0\0\0\x05\0Z\0\0\0\x05{status}") };
            [request, reply].map(String::into_bytes)
        })))
    }

    fn redis(commands: &[&str]) -> Option<u64> {
        state(commands.iter().map(|command| {
            let words: Vec<_> =
                command.split(' ').map(|word| format!("${}\r\n{word}\r\n", word.len())).collect();
            [format!("*{}\r\n{}", words.len(), words.concat()).into_bytes(), b":1\r\n".to_vec()]
        }))
    }

    #[test]
    fn only_a_committed_transaction_remains() {
        let ended_by = |last| postgres(&["T BEGIN", "T DELETE FROM a", last]);
        assert_eq!(ended_by("I ROLLBACK"), Some(0));
        assert_eq!(ended_by("- SELECT b FROM a"), Some(0));
        assert_eq!(ended_by("- COMMIT"), None);
        assert_ne!(ended_by("I COMMIT").unwrap(), 0);
        assert_ne!(ended_by("T COMMIT AND CHAIN").unwrap(), 0);
        assert_ne!(postgres(&["I SELECT charge(id) FROM a"]).unwrap(), 0);
        assert_ne!(postgres(&["I SELECT MAX(open_account(id)) FROM a"]).unwrap(), 0);
        assert_eq!(postgres(&["I SELECT MAX(id) FROM a WHERE ((b = 1))"]), Some(0));
    }

    #[test]
    fn only_overwrites_can_be_retried_without_an_effect() {
        let once = redis(&["SET a 1", "DEL b"]).unwrap();
        assert_eq!(redis(&["SET a 1", "DEL b", "GET a", "SET a 1", "DEL b"]), Some(once));
        assert_ne!(redis(&["SET a 1", "SELECT 1", "DEL b"]), Some(once));
        for command in ["INCR a", "ZADD a INCR 1 b", "EVAL script 0"] {
            assert_ne!(redis(&[command]), redis(&[command, command]));
        }
    }
}
