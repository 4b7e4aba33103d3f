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
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::thread;

const WRITERS: usize = 4;
const LENGTHS: [usize; 8] = [20, 100, 100, 600, 4 << 10, 5_000, 64 << 10, 250 << 10];

/// Returns the value of a write, which begins with its number.
fn value(number: u64) -> Vec<u8> {
    let length = LENGTHS[mix(number) as usize % LENGTHS.len()];
    let filler = (0..).flat_map(|index| mix(number << 32 | index).to_le_bytes());
    number.to_le_bytes().into_iter().chain(filler).take(length).collect()
}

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
#[derive(Default)]
struct WriterLedger {
    name: usize,
    sent: u64,
    /// The last value of the string that was acknowledged or read; 0 if there is none.
    string: u64,
    /// Counts the lists. A checked list is replaced, so that the store does not fill up.
    generation: u64,
    appended: Vec<u64>,
    /// The writes without a reply. Each may take effect at any later time, even after a cut.
    in_doubt: BTreeSet<u64>,
}

impl WriterLedger {
    fn keys(&self) -> [String; 2] {
        [format!("string-{}", self.name), format!("list-{}-{}", self.name, self.generation)]
    }

    /// Makes one write. Returns whether it was acknowledged.
    fn write(&mut self, client: &mut GuestClient) -> bool {
        self.sent += 1;
        let (number, [string, list]) = (self.sent, self.keys());
        let reply = match number % 2 {
            0 => client.ask(&[b"SET", string.as_bytes(), &value(number)]).map(|_| self.string = number),
            _ => client
                .ask(&[b"RPUSH", list.as_bytes(), &number.to_le_bytes()])
                .map(|_| self.appended.push(number)),
        };
        self.in_doubt.extend((reply == Err(Unanswered::InDoubt)).then_some(number));
        reply.is_ok()
    }

    /// Checks the string and the numbers in the list.
    fn judge(&self, string: Option<&[u8]>, list: &[u64]) -> GuestResult {
        let (number, [key, list_key]) = (string.map_or(0, number_of), self.keys());
        require(number == self.string || self.in_doubt.contains(&number), || {
            format!("an acknowledged write was lost: {key} holds write {number} instead of {}", self.string)
        })?;
        require(string.is_none_or(|bytes| bytes == value(number)), || format!("{key} is damaged"))?;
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
        let [key, list_key] = self.keys();
        let string = bytes(client.insist(guest, &[b"GET", key.as_bytes()])?);
        let RespValue::Row(list) = client.insist(guest, &[b"LRANGE", list_key.as_bytes(), b"0", b"-1"])?
        else {
            return Err(GuestStop::Violation(format!("{list_key} is not a list")));
        };
        let list: Vec<u64> =
            list.into_iter().map(|item| number_of(&bytes(item).unwrap_or_default())).collect();
        self.judge(string.as_deref(), &list)?;
        (self.string, self.generation) = (string.as_deref().map_or(0, number_of), self.generation + 1);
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
        let ledgers = (0..WRITERS).map(|name| WriterLedger { name, ..WriterLedger::default() }).collect();
        GuestWriters { ledgers, acknowledged: AtomicU64::new(0) }
    }

    /// Creates writers for a cluster that others have written to. Their strings are removed, because a writer that is
    /// refused all the time expects to find none.
    pub(crate) fn after_others(guest: &mut Guest) -> GuestResult<Self> {
        let (writers, mut client) = (Self::new(), GuestClient::new(guest));
        for ledger in &writers.ledgers {
            client.insist(guest, &[b"DEL", ledger.keys()[0].as_bytes()])?;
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
    fn lost_repeated_reordered_invented_and_damaged_writes_are_violations() {
        let ledger = WriterLedger {
            string: 4,
            appended: vec![1, 5],
            in_doubt: [3, 6].into(),
            ..WriterLedger::default()
        };
        let holds = |string: u64, list: &[u64]| ledger.judge(Some(&value(string)), list).is_ok();
        assert!(holds(4, &[1, 5]) && holds(6, &[1, 5, 3]));
        assert!(!holds(2, &[1, 5]) && ledger.judge(None, &[1, 5]).is_err());
        assert!(ledger.judge(Some(&value(4)[..19]), &[1, 5]).is_err());
        assert!([&[1][..], &[5, 1], &[1, 5, 7], &[1, 3, 3, 5]].iter().all(|list| !holds(4, list)));
    }
}
