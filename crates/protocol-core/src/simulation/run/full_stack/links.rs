//! The connections of one client. They stand between the world and the client, which sends whole requests as in the
//! fast world. Like those of the real client, they are reused while idle, and each attempt has one to itself.
//! The real client opens its own, and only its calls run here.

use super::CLIENT_PORT;
use crate::simulation::run::clients::ClientVerdict;
use crate::simulation::run::nodes::RequestArrivals;
use crate::stack::greeting;
use seedfast_boundary::{Buffer, BufferMut, ConnectionId, Instant, NodeId, SessionId};
use seedfast_runtime::frame::{put_request, take_answer};
use seedfast_runtime::runtime::{Runtime, Stream, Task, read};
use seedfast_runtime_sim::{AsyncClient, SimRuntime, SimStream, SimTask, keep_chunks_whole};
use seedfast_sim::{BTreeMap, ClientId, ClientInput, ClientOutbox, ClientOutput};
use std::cell::{Cell, OnceCell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::task::{Context, Waker};

/// The timer of the streams. Those of the client come after it.
const STREAMS_TIMER: u16 = 0;

pub(crate) struct ClientLinks {
    streams: AsyncClient,
    pub(super) shared: Rc<SharedLinks>,
    /// The attempts of the current request.
    attempts: Vec<SimTask>,
}

#[derive(Default)]
pub(super) struct SharedLinks {
    runtime: OnceCell<SimRuntime>,
    idle: RefCell<BTreeMap<NodeId, SimStream>>,
    inputs: RefCell<VecDeque<ClientInput>>,
    last_sequence: Cell<u64>,
    has_new_call: Cell<bool>,
    arrivals: RequestArrivals,
}

#[derive(Default)]
struct CollectedOutputs(Vec<ClientOutput>);

impl ClientOutbox for CollectedOutputs {
    fn buffer(&mut self) -> BufferMut {
        BufferMut::new()
    }

    fn push(&mut self, output: ClientOutput) {
        self.0.push(output);
    }
}

impl ClientLinks {
    pub(in crate::simulation) fn new(id: ClientId, arrivals: RequestArrivals) -> Self {
        let shared = Rc::new(SharedLinks { arrivals, ..SharedLinks::default() });
        let links = shared.clone();
        let streams = AsyncClient::new(id, move |runtime| async move {
            keep_chunks_whole(links.runtime.get_or_init(|| runtime))
        });
        ClientLinks { streams, shared, attempts: Vec::new() }
    }

    pub(in crate::simulation) fn turn(
        &mut self,
        client: &mut dyn FnMut(ClientInput, &mut dyn ClientOutbox) -> ClientVerdict,
        now: Instant,
        input: ClientInput,
        out: &mut dyn ClientOutbox,
    ) -> ClientVerdict {
        match input {
            ClientInput::Timer { id } if id != STREAMS_TIMER => {
                self.shared.deliver(ClientInput::Timer { id: id - 1 })
            }
            ClientInput::Start { .. } => {
                self.shared.deliver(input.clone());
                self.streams.turn(now, input, out);
            }
            input => self.streams.turn(now, input, out),
        }
        while let Some(input) = self.shared.next_input() {
            let mut outputs = CollectedOutputs::default();
            client(input, &mut outputs)?;
            for output in outputs.0 {
                self.execute(output, now, out);
            }
            if self.shared.has_new_call.take() {
                self.run_tasks(now, out);
            }
        }
        Ok(())
    }

    fn execute(&mut self, output: ClientOutput, now: Instant, out: &mut dyn ClientOutbox) {
        self.attempts.retain(|attempt| !attempt.is_finished());
        match output {
            ClientOutput::Timer { id, at } => return out.timer(id + 1, at),
            ClientOutput::Request { to, sequence, bytes, .. } => {
                self.shared.last_sequence.set(sequence);
                self.attempts
                    .push(self.shared.runtime().spawn(self.shared.clone().attempt(to, sequence, bytes)));
            }
            // The request has ended, and with it all of its attempts.
            ClientOutput::Close { .. } if !self.attempts.is_empty() => {
                self.attempts.drain(..).for_each(Task::cancel)
            }
            _ => return,
        }
        self.run_tasks(now, out);
    }

    /// Tasks run only in a turn, and a timer that is early does nothing else.
    fn run_tasks(&mut self, now: Instant, out: &mut dyn ClientOutbox) {
        self.streams.turn(now, ClientInput::Timer { id: STREAMS_TIMER }, out);
    }
}

impl SharedLinks {
    /// Runs a call of the real client. At its end, the timer of the simulated client fires.
    pub(super) fn spawn_call(self: &Rc<Self>, call: impl Future<Output = ()> + 'static) {
        let links = self.clone();
        self.runtime().spawn(async move {
            call.await;
            links.deliver(ClientInput::Timer { id: 0 });
        });
        self.has_new_call.set(true);
    }

    pub(super) fn runtime(&self) -> &SimRuntime {
        self.runtime.get().expect("the start is the first input")
    }

    fn deliver(&self, input: ClientInput) {
        self.inputs.borrow_mut().push_back(input);
    }

    fn next_input(&self) -> Option<ClientInput> {
        self.inputs.borrow_mut().pop_front()
    }

    async fn attempt(self: Rc<Self>, node: NodeId, sequence: u64, request: Buffer) {
        if self.exchange(node, sequence, &request).await.is_none() && self.last_sequence.get() == sequence {
            self.deliver(ClientInput::Closed { connection: ConnectionId(0), node });
        }
    }

    /// Sends a request, and delivers all responses up to its own. Returns `None` if the connection fails.
    async fn exchange(&self, node: NodeId, sequence: u64, request: &[u8]) -> Option<()> {
        let mut stream = self.connect(node).await?;
        let mut bytes = Vec::new();
        put_request(&mut bytes, SessionId::NONE, sequence, request);
        stream.write(&mut bytes);
        self.arrivals.written(sequence);
        // A response begins with the number of its request.
        let number = seedfast_typed::encode(&sequence, BufferMut::new());
        let number = &number[..number.len() - size_of::<u64>()];
        loop {
            let Some(response) = take_answer(&mut bytes).ok()? else {
                read(&mut stream, &mut bytes, usize::MAX).await.ok().filter(|count| *count > 0)?;
                continue;
            };
            let is_awaited = response.starts_with(number);
            self.deliver(ClientInput::Response { connection: ConnectionId(0), node, bytes: response });
            if is_awaited {
                break;
            }
        }
        if bytes.is_empty() {
            self.idle.borrow_mut().insert(node, stream);
        }
        Some(())
    }

    async fn connect(&self, node: NodeId) -> Option<SimStream> {
        let mut bytes = Vec::new();
        let idle = self.idle.borrow_mut().remove(&node);
        if let Some(mut stream) = idle
            && stream.poll_read(&mut Context::from_waker(Waker::noop()), &mut Vec::new(), 1).is_pending()
        {
            return Some(stream);
        }
        let mut stream = self.runtime().connect(&format!("{node}:{CLIENT_PORT}")).await.ok()?;
        while bytes.len() < greeting::LENGTH {
            read(&mut stream, &mut bytes, greeting::LENGTH).await.ok().filter(|count| *count > 0)?;
        }
        Some(stream)
    }
}
