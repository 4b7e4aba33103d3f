//! Async code as a client of a scene.

use crate::executor::Executor;
use crate::runtime::{Inner, RuntimeOwner, SimRuntime};
use crate::stream::Path;
use seedfast_boundary::{Buffer, Instant, Now, SessionId, WallTime};
use seedfast_sim::{ClientId, ClientInput, ClientOutbox, WALL_EPOCH};
use std::cell::Cell;
use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;

/// Identifier of the client's only timer in the world.
const TIMER: u16 = 0;

type ClientMain = Pin<Box<dyn Future<Output = ()>>>;
type ClientFactory = Box<dyn FnOnce(SimRuntime) -> ClientMain>;

/// A client of a scene whose turns run async code. Pass it the arguments of
/// [`Scene::client`](seedfast_sim::Scene::client). Its clock is true time; it can open streams to nodes, and has
/// neither peers nor devices.
pub struct AsyncClient {
    inner: Rc<Inner>,
    executor: Executor,
    begin: Option<ClientFactory>,
    /// Whether `main` has returned.
    pub(crate) finished: Rc<Cell<bool>>,
}

impl AsyncClient {
    /// Creates a client that runs `main`.
    pub fn new<F>(client: ClientId, main: impl FnOnce(SimRuntime) -> F + 'static) -> Self
    where
        F: Future<Output = ()> + 'static,
    {
        AsyncClient {
            inner: Inner::new(RuntimeOwner::Client(client.0), false),
            executor: Executor::new(),
            begin: Some(Box::new(move |runtime| Box::pin(main(runtime)))),
            finished: Rc::default(),
        }
    }

    /// Runs one turn at true time `now`.
    pub fn turn(&mut self, now: Instant, input: ClientInput, out: &mut dyn ClientOutbox) {
        let inner = &self.inner;
        inner.begin(Now { monotonic: now, wall: WallTime(WALL_EPOCH + now.as_nanos() as i64) });
        match input {
            ClientInput::Start { entropy } => {
                inner.choices.seed(&entropy);
                if let Some(begin) = self.begin.take() {
                    let (main, finished) = (begin(SimRuntime(inner.clone())), self.finished.clone());
                    inner.spawned.spawn(Box::pin(async move {
                        main.await;
                        finished.set(true);
                    }));
                }
            }
            ClientInput::Response { bytes, node, .. } => inner.chunk(Path::Server(node), &bytes),
            ClientInput::Closed { node, .. } => inner.break_path(Path::Server(node)),
            ClientInput::Timer { .. } => inner.timer_fired(),
        }
        let send = |path, bytes: Buffer| {
            if let Path::Server(node) = path {
                out.request(node, SessionId::NONE, 0, bytes);
            }
        };
        if let Some(at) = inner.run(&mut self.executor, send) {
            out.timer(TIMER, Some(at));
        }
    }
}

impl Drop for AsyncClient {
    fn drop(&mut self) {
        self.executor.end(&self.inner.spawned);
    }
}
