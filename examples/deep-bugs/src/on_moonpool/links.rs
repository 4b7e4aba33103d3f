//! The connections of a host on moonpool, and the events that they bring.

use super::{CLIENTS, HostEvent, SharedRun, address, now, sleep};
use futures::channel::mpsc::{UnboundedReceiver, unbounded};
use futures::future::{Either, LocalBoxFuture, select};
use futures::stream::FuturesUnordered;
use futures::{AsyncReadExt, AsyncWriteExt, FutureExt, StreamExt};
use moonpool_sim::{NetworkProvider, SimContext, TcpListenerTrait, TimeProvider};
use seedfast_boundary::Instant;
use seedfast_boundary::checksum::xxh3_64_with_seed;
use std::cell::Cell;
use std::time::Duration;

/// A frame begins with its length, a checksum of its length and a checksum of its body.
const HEADER: usize = 8;

/// Returns the result of the first future that ends. Only a future that has been woken is polled.
pub(super) async fn race<T>(futures: impl IntoIterator<Item = LocalBoxFuture<'_, T>>) -> T {
    futures.into_iter().collect::<FuturesUnordered<_>>().next().await.expect("there is a future")
}

fn header(body: &[u8]) -> [u8; HEADER] {
    let length = (body.len() as u16).to_le_bytes();
    let [of_length, of_body] = [&length, body].map(|bytes| xxh3_64_with_seed(bytes, 0).to_le_bytes());
    [length[0], length[1], of_length[0], of_length[1], of_body[0], of_body[1], of_body[2], of_body[3]]
}

/// Keeps a connection to a peer. The host with the higher number dials, and dials again after a second of silence.
async fn link(ctx: &SimContext, run: &SharedRun, me: u8, peer: u8, mut queue: UnboundedReceiver<Vec<u8>>) {
    // A listener has room for one pending connection, so each peer has a port.
    let address = format!("{}:{}", address(me.min(peer)), 7000 + u16::from(me.max(peer)));
    let listener = if me < peer { ctx.network().bind(&address).await.ok() } else { None };
    let mut next = None;
    loop {
        let stream = match (next.take(), &listener) {
            (Some(stream), _) => Some(stream),
            (None, Some(listener)) => listener.accept().await.ok().map(|(stream, _)| stream),
            (None, None) => {
                sleep(ctx.time(), 10).await;
                let dialled = ctx.time().timeout(Duration::from_millis(50), ctx.network().connect(&address));
                dialled.await.ok().and_then(Result::ok)
            }
        };
        let Some((mut reader, mut writer)) = stream.map(AsyncReadExt::split) else { continue };
        let has_received = Cell::new(true);
        let read = async {
            let (mut bytes, mut chunk) = (Vec::new(), [0; 512]);
            loop {
                let length = reader.read(&mut chunk).await.ok().filter(|length| *length > 0)?;
                has_received.set(true);
                bytes.extend_from_slice(&chunk[..length]);
                while let Some((head, rest)) = bytes.split_first_chunk::<HEADER>() {
                    (head[2..4] == xxh3_64_with_seed(&head[..2], 0).to_le_bytes()[..2]).then_some(())?;
                    let Some(body) = rest.get(..u16::from_le_bytes([head[0], head[1]]).into()) else { break };
                    (header(body) == *head).then_some(())?;
                    run.borrow().post(me, HostEvent::Frame(body.to_vec()));
                    bytes.drain(..HEADER + body.len());
                }
            }
        };
        let write = async {
            loop {
                let mut bytes = Vec::new();
                let first = queue.next().await?;
                for frame in
                    std::iter::once(first).chain(std::iter::from_fn(|| queue.try_recv().ok()).take(64))
                {
                    bytes.extend(header(&frame).iter().chain(&frame));
                }
                writer.write_all(&bytes).await.ok()?;
            }
        };
        let replace = async {
            if let Some(listener) = &listener {
                return listener.accept().await.ok().map(|(stream, _)| stream);
            }
            while has_received.replace(false) {
                sleep(ctx.time(), 1000).await;
            }
            None
        };
        next = race([read.boxed_local(), write.boxed_local(), replace.boxed_local()]).await;
    }
}

/// The events of a host, with one sleep for all of its timers.
pub(super) struct HostInbox<'a> {
    ctx: &'a SimContext,
    events: UnboundedReceiver<HostEvent>,
    alarm: Option<(Instant, LocalBoxFuture<'a, ()>)>,
}

impl<'a> HostInbox<'a> {
    /// Also returns the futures that serve the connections of the host.
    pub(super) fn open(
        ctx: &'a SimContext,
        run: &'a SharedRun,
        me: u8,
    ) -> (Self, Vec<LocalBoxFuture<'a, bool>>) {
        let (sender, events) = unbounded();
        run.borrow_mut().inboxes[usize::from(me)] = Some(sender);
        let links = (0..=CLIENTS).filter(|peer| *peer != me).map(|peer| {
            let (sender, queue) = unbounded();
            run.borrow_mut().links.insert((me, peer), sender);
            link(ctx, run, me, peer, queue).map(|()| false).boxed_local()
        });
        (HostInbox { ctx, events, alarm: None }, links.collect())
    }

    /// Returns `None` at the deadline.
    pub(super) async fn receive(&mut self, deadline: Option<Instant>) -> Option<HostEvent> {
        let Some(deadline) = deadline else { return self.events.next().await };
        while now(self.ctx) < deadline {
            if self.alarm.as_ref().is_none_or(|(at, _)| deadline < *at) {
                let wait = Duration::from_nanos(deadline.as_nanos() - now(self.ctx).as_nanos());
                self.alarm = Some((deadline, self.ctx.time().sleep(wait).map(drop).boxed_local()));
            }
            match select(self.events.next(), &mut self.alarm.as_mut().expect("it is set").1).await {
                Either::Left((event, _)) => return event,
                Either::Right(_) => self.alarm = None,
            }
        }
        None
    }
}
