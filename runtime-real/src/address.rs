//! Resolution of addresses. Names are looked up on a separate thread, because the lookup blocks.

use seedfast_runtime::runtime::Error;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Waker};

/// The addresses of a name, at least one.
type Resolved = Result<Vec<SocketAddr>, Error>;

/// A lookup on a separate thread.
#[derive(Default)]
struct Lookup {
    answer: Option<Resolved>,
    /// The tasks that wait for the answer.
    waiting: Vec<Waker>,
}

/// The lookups whose answers were not used yet, by address.
///
/// A caller may give up before the name server responds. Its next attempt joins the same lookup: a new one would take
/// as long again, and no attempt would ever succeed.
#[derive(Default)]
pub(crate) struct Lookups(RefCell<BTreeMap<String, Arc<Mutex<Lookup>>>>);

impl Lookups {
    /// Resolves `address` to socket addresses, at least one.
    ///
    /// # Errors
    /// The address is not `host:port`, or the host has no address.
    pub(crate) async fn resolve(&self, address: &str) -> Resolved {
        match address.parse::<SocketAddr>() {
            Ok(address) => Ok(vec![address]),
            Err(_) => self.resolve_name(address, look_up).await,
        }
    }

    async fn resolve_name(
        &self,
        name: &str,
        look_up: impl FnOnce(&str) -> Resolved + Send + 'static,
    ) -> Resolved {
        let lookup = self.join(name, look_up)?;
        let answer = poll_fn(|cx| {
            let mut lookup = lock(&lookup);
            if lookup.answer.is_none() && !lookup.waiting.iter().any(|waker| waker.will_wake(cx.waker())) {
                lookup.waiting.push(cx.waker().clone());
            }
            lookup.answer.clone().map_or(Poll::Pending, Poll::Ready)
        })
        .await;
        self.0.borrow_mut().retain(|_, known| !Arc::ptr_eq(known, &lookup));
        answer
    }

    /// Returns the lookup of `name` whose answer was not used yet, or starts one.
    fn join(
        &self,
        name: &str,
        look_up: impl FnOnce(&str) -> Resolved + Send + 'static,
    ) -> Result<Arc<Mutex<Lookup>>, Error> {
        let mut lookups = self.0.borrow_mut();
        if let Some(lookup) = lookups.get(name) {
            return Ok(lookup.clone());
        }
        let lookup = Arc::new(Mutex::new(Lookup::default()));
        let (wanted, into) = (name.to_owned(), lookup.clone());
        let spawned = std::thread::Builder::new().name("name lookup".into()).spawn(move || {
            let answer = look_up(&wanted);
            let mut lookup = lock(&into);
            lookup.answer = Some(answer);
            lookup.waiting.drain(..).for_each(Waker::wake);
        });
        spawned.map_err(|why| Error::Exhausted(format!("no thread to look up {name}: {why}")))?;
        lookups.insert(name.to_owned(), lookup.clone());
        Ok(lookup)
    }
}

fn lock(lookup: &Mutex<Lookup>) -> MutexGuard<'_, Lookup> {
    lookup.lock().unwrap_or_else(PoisonError::into_inner)
}

fn look_up(name: &str) -> Resolved {
    let usable =
        name.rsplit_once(':').is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok());
    if !usable {
        return Err(Error::Invalid(format!("{name:?} is not an address: write host:port")));
    }
    let found: Vec<SocketAddr> = match name.to_socket_addrs() {
        Ok(found) => found.collect(),
        Err(why) => return Err(Error::Unreachable(format!("{name} ({why})"))),
    };
    if found.is_empty() { Err(Error::Unreachable(name.to_owned())) } else { Ok(found) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Options, run};
    use std::sync::mpsc::channel;

    #[test]
    fn a_lookup_that_takes_longer_than_its_caller_waits_is_joined_by_the_next_one() {
        let (name_server, responses) = channel();
        let found: Resolved = Ok(vec![SocketAddr::from(([10, 0, 0, 1], 80))]);
        let expected = found.clone();
        let answers = run(Options::new(), move |_| async move {
            let lookups = Lookups::default();
            let slow = move |_: &str| responses.recv().expect("the name server responds");
            let mut first = Box::pin(lookups.resolve_name("host:80", slow));
            assert!(poll_fn(|cx| Poll::Ready(first.as_mut().poll(cx).is_pending())).await);
            drop(first);
            name_server.send(found).expect("the lookup still waits");
            let other = |_: &str| Err(Error::Other("a lookup of its own".into()));
            (lookups.resolve_name("host:80", other).await, lookups.resolve_name("host:80", other).await)
        });
        let again = Err(Error::Other("a lookup of its own".into()));
        assert_eq!(answers, Ok((expected, again)), "an answer is used once");
    }
}
