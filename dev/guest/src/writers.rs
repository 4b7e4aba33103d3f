//! Runs the torture's writers against the replicas in a guest, and keeps their keys from one guest to the next.

use crate::machine::{Guest, PORTS};
use crate::replicas::ATTEMPT;
use crate::{GuestResult, GuestStop};
use seedfast_kv::resp::answer::RespValue;
use seedfast_server::launcher::{RoamingClient, Unanswered};
use seedfast_torture::writer::{Ask, WriterKeys, Writers};

const WRITERS: usize = 4;
/// Maximum length of a value in bytes.
const LONGEST: usize = 250 << 10;

/// Returns a client of the replicas in a guest, for which every error reply is a refusal.
pub(crate) fn client(guest: &Guest) -> Ask {
    let mut client = RoamingClient::new(guest.ports.into(), ATTEMPT);
    // QEMU accepts a connection before the guest does.
    client.pings = true;
    Box::new(move |words| match client.ask(words)? {
        RespValue::Error(_) => client.move_on(Unanswered::Refused),
        reply => Ok(reply),
    })
}

/// Repeats `attempt` until a replica responds to it.
fn insist<T>(guest: &mut Guest, mut attempt: impl FnMut() -> Option<T>) -> GuestResult<T> {
    guest.eventually("a leader serves", |_| Ok((0..PORTS).find_map(|_| attempt())))
}

pub(crate) struct GuestWriters {
    keys: Vec<WriterKeys>,
    pub(crate) acknowledged: u64,
}

impl GuestWriters {
    pub(crate) fn new() -> Self {
        GuestWriters { keys: (0..WRITERS).map(WriterKeys::mixed).collect(), acknowledged: 0 }
    }

    /// Creates writers for a cluster that others have written to, whose keys they remove.
    pub(crate) fn after_others(guest: &mut Guest) -> GuestResult<Self> {
        let mut ask = client(guest);
        insist(guest, || ask(&[b"FLUSHALL"]).ok()).map(|_| Self::new())
    }

    /// Lets the writers work while `during` runs, which begins after `first` writes were acknowledged.
    pub(crate) fn write(
        &mut self,
        guest: &mut Guest,
        first: u64,
        during: impl FnOnce(&mut Guest) -> GuestResult,
    ) -> GuestResult {
        let writers = Writers::resume(self.keys.drain(..).map(|keys| (keys, client(guest))), LONGEST);
        let meter = writers.meter.clone();
        let ended = guest
            .eventually("writes are acknowledged", |_| Ok((meter.written() >= first).then_some(())))
            .and_then(|()| during(guest));
        if guest.power.check().is_err() {
            // Otherwise the writers would wait for their timeouts.
            guest.stop();
        }
        self.keys.extend(writers.halt().into_iter().map(|(keys, _)| keys));
        self.acknowledged += meter.written();
        meter.wrong().map_or(ended, |what| Err(GuestStop::Violation(what)))
    }

    /// Checks that the cluster has every acknowledged write.
    pub(crate) fn check(&mut self, guest: &mut Guest) -> GuestResult {
        let mut ask = client(guest);
        self.keys
            .iter_mut()
            .try_for_each(|keys| insist(guest, || keys.check(&mut ask))?.map_err(GuestStop::Violation))
    }
}
