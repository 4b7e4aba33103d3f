//! Clients that write short and long values, and remember what was acknowledged.
//!
//! Each has a string, which it overwrites, and a list, to which it appends. The list shows every lost write, and the
//! string keeps the volume high without filling the store.

use crate::machine::{Guest, PORTS};
use crate::replicas::ATTEMPT;
use crate::{GuestResult, GuestStop, require};
use seedfast_core::random::mix;
use seedfast_kv::resp::answer::RespValue;
use seedfast_server::launcher::{RoamingClient, Unanswered};
use seedfast_torture::OverwrittenKey;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::thread;

const WRITERS: usize = 4;
const LENGTHS: [usize; 8] = [20, 100, 100, 600, 4 << 10, 5_000, 64 << 10, 250 << 10];

fn number_of(value: &[u8]) -> u64 {
    value.first_chunk().map_or(0, |bytes| u64::from_le_bytes(*bytes))
}

/// A client of the replicas in a guest, for which every error reply is a refusal.
pub(crate) struct GuestClient(RoamingClient);

impl GuestClient {
    pub(crate) fn new(guest: &Guest) -> Self {
        let mut client = RoamingClient::new(guest.ports.into(), ATTEMPT);
        // QEMU accepts a connection before the guest does.
        client.pings = true;
        GuestClient(client)
    }

    pub(crate) fn ask(&mut self, words: &[&[u8]]) -> Result<RespValue, Unanswered> {
        match self.0.ask(words)? {
            RespValue::Error(_) => self.0.move_on(Unanswered::Refused),
            reply => Ok(reply),
        }
    }

    /// Repeats a command until it has a reply.
    fn insist(&mut self, guest: &mut Guest, words: &[&[u8]]) -> GuestResult<RespValue> {
        guest.eventually("a leader serves", |_| Ok((0..PORTS).find_map(|_| self.ask(words).ok())))
    }
}

/// What one writer knows.
struct WriterLedger {
    name: usize,
    sent: u64,
    string: OverwrittenKey,
    /// Counts the lists. A checked list is replaced, so that the store does not fill up.
    generation: u64,
    appended: Vec<u64>,
    /// The appends without a reply. Each may take effect at any later time, even after a cut.
    in_doubt: BTreeSet<u64>,
}

impl WriterLedger {
    fn new(name: usize) -> Self {
        let string = OverwrittenKey::new(format!("string-{name}"));
        WriterLedger { name, sent: 0, string, generation: 0, appended: Vec::new(), in_doubt: BTreeSet::new() }
    }

    fn list_key(&self) -> String {
        format!("list-{}-{}", self.name, self.generation)
    }

    /// Makes one write. Returns whether it was acknowledged.
    fn write(&mut self, client: &mut GuestClient) -> bool {
        self.sent += 1;
        let number = self.sent;
        if number.is_multiple_of(2) {
            let length = LENGTHS[mix(number) as usize % LENGTHS.len()];
            return self.string.write(length, |words| client.ask(words)).is_ok();
        }
        let reply = client.ask(&[b"RPUSH", self.list_key().as_bytes(), &number.to_le_bytes()]);
        self.appended.extend(reply.is_ok().then_some(number));
        self.in_doubt.extend((reply == Err(Unanswered::InDoubt)).then_some(number));
        reply.is_ok()
    }

    /// Checks the numbers in the list.
    fn judge(&self, list: &[u64]) -> GuestResult {
        let list_key = self.list_key();
        let certain = list.iter().filter(|number| !self.in_doubt.contains(number));
        require(certain.eq(&self.appended) && BTreeSet::from_iter(list).len() == list.len(), || {
            format!(
                "acknowledged writes were lost or repeated: {list_key} is {list:?} instead of {:?}",
                self.appended
            )
        })
    }

    fn check(&mut self, guest: &mut Guest, client: &mut GuestClient) -> GuestResult {
        let bytes = |reply| if let RespValue::Bytes(bytes) = reply { Some(bytes) } else { None };
        let string = bytes(client.insist(guest, &[b"GET", self.string.name()])?);
        self.string.check(string.as_deref()).map_err(GuestStop::Violation)?;
        let list_key = self.list_key();
        let RespValue::Row(list) = client.insist(guest, &[b"LRANGE", list_key.as_bytes(), b"0", b"-1"])?
        else {
            return Err(GuestStop::Violation(format!("{list_key} is not a list")));
        };
        let list: Vec<u64> =
            list.into_iter().map(|item| number_of(&bytes(item).unwrap_or_default())).collect();
        self.judge(&list)?;
        self.generation += 1;
        self.appended.clear();
        client.insist(guest, &[b"DEL", list_key.as_bytes()]).map(drop)
    }
}

pub(crate) struct GuestWriters {
    ledgers: Vec<WriterLedger>,
    pub(crate) acknowledged: AtomicU64,
}

impl GuestWriters {
    pub(crate) fn new() -> Self {
        let ledgers = (0..WRITERS).map(WriterLedger::new).collect();
        GuestWriters { ledgers, acknowledged: AtomicU64::new(0) }
    }

    /// Creates writers for a cluster that others have written to. Their strings are removed, because a writer that is
    /// refused all the time expects to find none.
    pub(crate) fn after_others(guest: &mut Guest) -> GuestResult<Self> {
        let (writers, mut client) = (Self::new(), GuestClient::new(guest));
        for ledger in &writers.ledgers {
            client.insist(guest, &[b"DEL", ledger.string.name()])?;
        }
        Ok(writers)
    }

    /// Lets the writers work while `during` runs, which begins after `first` writes were acknowledged.
    pub(crate) fn write(
        &mut self,
        guest: &mut Guest,
        first: u64,
        during: impl FnOnce(&mut Guest) -> GuestResult,
    ) -> GuestResult {
        let (stops, acknowledged) = (&AtomicBool::new(false), &self.acknowledged);
        let enough = acknowledged.load(Relaxed) + first;
        thread::scope(|scope| {
            for ledger in &mut self.ledgers {
                let mut client = GuestClient::new(guest);
                scope.spawn(move || {
                    while !stops.load(Relaxed) {
                        acknowledged.fetch_add(ledger.write(&mut client).into(), Relaxed);
                    }
                });
            }
            let begun = guest.eventually("writes are acknowledged", |_| {
                Ok((acknowledged.load(Relaxed) >= enough).then_some(()))
            });
            let ended = begun.and_then(|()| during(guest));
            stops.store(true, Relaxed);
            if guest.power.check().is_err() {
                // Otherwise the writers would wait for their timeouts.
                guest.stop();
            }
            ended
        })
    }

    /// Checks that the cluster has every acknowledged write.
    pub(crate) fn check(&mut self, guest: &mut Guest) -> GuestResult {
        let mut client = GuestClient::new(guest);
        self.ledgers.iter_mut().try_for_each(|ledger| ledger.check(guest, &mut client))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_repeated_reordered_and_invented_appends_are_violations() {
        let ledger = WriterLedger { appended: vec![1, 5], in_doubt: [3].into(), ..WriterLedger::new(0) };
        let holds = |list: &[u64]| ledger.judge(list).is_ok();
        assert!(holds(&[1, 5]) && holds(&[1, 5, 3]));
        assert!([&[1][..], &[5, 1], &[1, 5, 7], &[1, 3, 3, 5]].iter().all(|list| !holds(list)));
    }
}
