//! The lookups of names for all clients of this process. Each runs on a thread of its own, because it cannot be cancelled.
//!
//! After a dead name server, a lookup takes longer than an attempt to connect may. So a caller may stop waiting, and its
//! next attempt joins the same lookup, or finds its answer.

use crate::awaited::AwaitedValue;
use std::collections::BTreeMap;
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use std::{io, thread};

/// An answer is reused for this many times as long as its lookup took. So clients spend little of their time on a slow
/// resolver, and see the changes of a fast one at once.
const REUSE_FACTOR: u32 = 10;
/// Minimum time for which an answer is reused, so that one attempt needs one lookup.
const MIN_REUSE: Duration = Duration::from_millis(100);

static LOOKUPS: Mutex<BTreeMap<String, NameLookup>> = Mutex::new(BTreeMap::new());

#[derive(Clone)]
struct LookupAnswer {
    places: Result<Vec<SocketAddr>, Arc<io::Error>>,
    expires: Instant,
}

/// The lookup of one `host:port`.
#[derive(Clone, Default)]
pub struct NameLookup(Arc<AwaitedValue<Option<LookupAnswer>>>);

fn lookups() -> MutexGuard<'static, BTreeMap<String, NameLookup>> {
    LOOKUPS.lock().unwrap_or_else(PoisonError::into_inner)
}

impl NameLookup {
    /// Returns the running or recent lookup of `address`, or starts one.
    pub fn of(address: &str) -> Self {
        let (lookup, began) = (NameLookup::default(), Instant::now());
        if let Ok(place) = address.parse() {
            lookup.finish(Ok(vec![place]), began);
            return lookup;
        }
        let mut lookups = lookups();
        lookups.retain(|_, known| known.expiry().is_none_or(|expiry| began < expiry));
        if let Some(known) = lookups.get(address) {
            return known.clone();
        }
        let (shared, name) = (lookup.clone(), address.to_owned());
        let run = move || shared.finish(name.to_socket_addrs().map(Iterator::collect), began);
        if let Err(why) = thread::Builder::new().name("name lookup".into()).spawn(run) {
            lookup.finish(Err(why), began);
        }
        lookups.insert(address.to_owned(), lookup.clone());
        lookup
    }

    /// Discards the answer for an address that could not be used. Its name may have moved.
    pub fn discard(address: &str) {
        lookups().retain(|name, known| name != address || known.expiry().is_none());
    }

    /// Blocks until the addresses are known.
    ///
    /// # Errors
    /// The name does not resolve, or [not within](Self::unfinished) `timeout`.
    pub fn wait(&self, timeout: Duration) -> io::Result<Vec<SocketAddr>> {
        let answer = self.0.wait_timeout(timeout, Option::clone).ok_or_else(Self::unfinished)?;
        self.use_answer(answer)
    }

    /// Like [`wait`](Self::wait) without a timeout, for any executor.
    ///
    /// # Errors
    /// The name does not resolve.
    pub async fn finished(&self) -> io::Result<Vec<SocketAddr>> {
        self.use_answer(self.0.until(|answer| answer.clone()).await)
    }

    /// Returns the error of a caller that has stopped waiting. Its kind is `ResourceBusy`.
    pub fn unfinished() -> io::Error {
        io::Error::new(io::ErrorKind::ResourceBusy, "the lookup of its name has not finished: check DNS")
    }

    fn expiry(&self) -> Option<Instant> {
        self.0.read(|answer| answer.as_ref().map(|answer| answer.expires))
    }

    fn finish(&self, places: io::Result<Vec<SocketAddr>>, began: Instant) {
        let expires = Instant::now() + (began.elapsed() * REUSE_FACTOR).max(MIN_REUSE);
        self.0.update(|answer| *answer = Some(LookupAnswer { places: places.map_err(Arc::new), expires }));
    }

    /// A failure is reported once, because the name may resolve by the next attempt.
    fn use_answer(&self, answer: LookupAnswer) -> io::Result<Vec<SocketAddr>> {
        answer.places.map_err(|why| {
            lookups().retain(|_, known| !Arc::ptr_eq(&known.0, &self.0));
            io::Error::new(why.kind(), why)
        })
    }
}
