//! The interface between the clients of a run and their workload.

use seedfast_boundary::id::MAX_NODES;
use seedfast_boundary::{NodeId, PeerSet};
use seedfast_harness::checkers::{ClientHistory, CompletionType, Datum, EntrySource};
use seedfast_harness::sampler::MILLI;
use seedfast_harness::set_process;
use seedfast_sim::evidence::Evidence;
use seedfast_sim::{BTreeMap, BTreeSet, FailureRecord, Nanos};

/// The interval at which a client checks whether the faults or the other clients have ended.
pub(crate) const POLL: Nanos = 50 * MILLI;

/// What an idle client does next.
pub(crate) enum NextRequest<Q> {
    Send(Q),
    /// It asks again at this time.
    Wait(Nanos),
    Done,
}

/// How a request has ended, after all of its attempts.
pub(crate) enum RequestEnd<'a, R> {
    Completed(&'a R),
    NotExecuted,
    InDoubt,
}

/// The workload of one run.
pub(crate) trait RequestSource<Q, R> {
    /// Returns the next request of an idle client, and records its invocation.
    fn next(&mut self, client: usize, now: Nanos, log: &mut OperationLog) -> NextRequest<Q>;

    /// Records the end of a client's request, and returns the pause before its next one. The error says why the response
    /// does not fit the request.
    fn end(
        &mut self,
        client: usize,
        now: Nanos,
        end: RequestEnd<'_, R>,
        log: &mut OperationLog,
    ) -> Result<Nanos, String>;

    /// Whether the pending request of a client only reads, if the workload knows.
    fn is_reading(&self, _client: usize) -> Option<bool> {
        None
    }

    /// Whether a canary may give this response to the pending request of a client.
    fn may_get(&self, client: usize, response: &R) -> bool;

    /// Returns a further request, if possible a write, once all clients are done. It is no part of the history.
    fn extra(&mut self, client: usize) -> Q;

    /// Takes the response to that request.
    fn extra_completed(&mut self, _response: &R) {}

    /// Describes what keeps the workload from ending.
    fn awaited(&self) -> String;

    /// Checks the history.
    fn judge(&self, log: &OperationLog, evidence: &mut Evidence) -> Vec<FailureRecord>;
}

/// Which operations of a client form one process of the history.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum SessionScope {
    /// Those until one is in doubt. That one may overlap the later ones, which therefore belong to a new process.
    UntilDoubt,
    /// Those that one node has completed. The client stays with that node for as long as it responds.
    Server,
    /// All of them, because the client carries a token.
    Client,
}

/// What has happened to the clients of a run.
pub(crate) struct OperationLog {
    pub(crate) history: ClientHistory,
    /// Whether the faults have ended.
    pub(crate) is_healed: bool,
    /// The nodes that stay cut off from all others then.
    pub(crate) cut_off: PeerSet,
    /// The server of the request that ended last.
    pub(crate) server: NodeId,
    /// Whether the clients wait then until the nodes have converged.
    pub(crate) awaits_convergence: bool,
    /// Whether a change of members is pending. The final reads wait for it, so that a new member has time to catch up.
    pub(crate) awaits_members: bool,
    /// The time that the request of the latest attempt has spent on earlier attempts.
    pub(crate) retried_for: Nanos,
    /// Whether attempts wait for the whole timeout during the faults too.
    pub(crate) is_patient: bool,
    /// The time from which a stall counts. A workload raises it whenever it comes closer to its end.
    pub(crate) last_progress: Nanos,
    /// At the end of the run, the order in which the operations have reached a server, if they have.
    pub(crate) arrivals: BTreeMap<u32, usize>,
    /// The operations that a server has reported as completed, whether or not their clients have learned it.
    pub(crate) executed: BTreeSet<u32>,
    pub(crate) sessions: SessionScope,
    /// The clients are the endpoints after the nodes.
    nodes: u8,
    /// The process of each client in the history.
    processes: Vec<u64>,
    pending: Vec<Option<u32>>,
}

impl OperationLog {
    pub(crate) fn new(nodes: u8, clients: usize, sessions: SessionScope, awaits_convergence: bool) -> Self {
        let mut history = ClientHistory::default();
        history.node_names.extend((0..nodes).map(|node| format!("n{node}")));
        history.node_names.extend((0..clients).map(|client| format!("c{client}")));
        OperationLog {
            history,
            is_healed: false,
            cut_off: PeerSet::EMPTY,
            server: NodeId(0),
            awaits_convergence,
            awaits_members: false,
            retried_for: 0,
            is_patient: false,
            last_progress: 0,
            arrivals: BTreeMap::new(),
            executed: BTreeSet::new(),
            sessions,
            nodes,
            processes: (0..clients as u64).collect(),
            pending: vec![None; clients],
        }
    }

    pub(super) fn endpoint(&self, client: usize) -> u8 {
        self.nodes + client as u8
    }

    /// Returns the operation that a client has invoked and not completed.
    pub(crate) fn pending(&self, client: usize) -> Option<u32> {
        self.pending[client]
    }

    pub(super) fn invoke(&mut self, client: usize, now: Nanos, f: &str, key: Datum, argument: Datum) {
        let source = EntrySource::Node(self.endpoint(client).into());
        let process = match self.sessions {
            // Until it succeeds, it is not certain which node executes it, so it has a process of its own.
            SessionScope::Server => {
                (self.processes.len() * MAX_NODES + self.history.operations().len()) as u64
            }
            SessionScope::UntilDoubt | SessionScope::Client => self.processes[client],
        };
        self.pending[client] = Some(self.history.invoke(now, source, process, f, key, argument));
    }

    /// Completes the pending operation of a client, and returns its number.
    pub(super) fn complete(
        &mut self,
        client: usize,
        now: Nanos,
        outcome: CompletionType,
        result: Datum,
    ) -> u32 {
        let operation = self.pending[client].take().expect("the client has invoked an operation");
        self.history.complete(
            now,
            EntrySource::Node(self.endpoint(client).into()),
            operation,
            outcome,
            result,
        );
        let clients = self.processes.len() as u64;
        match (self.sessions, outcome) {
            (SessionScope::UntilDoubt, CompletionType::Info) => self.processes[client] += clients,
            (SessionScope::Server, CompletionType::Ok) => {
                set_process(&mut self.history, operation, client as u64 + clients * u64::from(self.server.0));
            }
            _ => {}
        }
        operation
    }
}
