//! State shared by all connections of one node: the members, the leader, counters, and what the binary adds.

mod keys;

use super::client::{ClientInfo, PasswordCheck};
use super::info;
use crate::resp;
use crate::slot_map::SlotMap;
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::rc::Rc;
use alloc::string::String;
use alloc::vec::Vec;
use core::cell::{Cell, RefCell};
use core::future::Future;
use core::pin::Pin;
use seedfast_core::buffer::{BufferMut, Pool};
use seedfast_core::client::{Response, Status};
use seedfast_core::{Buffer, ClusterId, GroupId, Instant, NodeId, Now, invariant};
use seedfast_runtime::{ClientRights, PasswordVerdict};

/// A replica as clients reach it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// The replica's node.
    pub node: NodeId,
    /// The host name or address at which clients reach the replica.
    pub host: String,
    /// The port for RESP clients.
    pub port: u16,
    /// The port for connections of other replicas.
    pub peer_port: u16,
}

/// Limits of one RESP connection, in bytes unless stated otherwise. The memory held for clients of all protocols is
/// bounded by [`clients::Limits`](seedfast_core::runtime::clients::Limits).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Limits of one request.
    pub requests: resp::Limits,
    /// The maximum number of pending replies. At this number reading pauses.
    pub waiting: usize,
    /// The number of unsent bytes at which reading pauses.
    pub output: usize,
    /// The largest transaction, as one encoded command with its watched keys. The replicas' limit is 256 KiB.
    pub transaction: usize,
    /// The maximum number of bytes per read.
    pub read: usize,
}

impl Limits {
    /// 4,096 pending replies, 256 KiB of unsent output before reading pauses, transactions of 255 KiB, reads of 32 KiB.
    pub const DEFAULT: Limits = Limits {
        requests: resp::Limits::DEFAULT,
        waiting: 4096,
        output: 256 << 10,
        transaction: 255 << 10,
        read: 32 << 10,
    };
}

impl Default for Limits {
    fn default() -> Self {
        Self::DEFAULT
    }
}

/// Settings of a [`RespService`].
#[derive(Clone, Debug)]
pub struct Settings {
    /// The cluster. Its ID and the node's number form the node ID that `CLUSTER` commands return.
    pub cluster: ClusterId,
    /// This node.
    pub node: NodeId,
    /// The groups, each with its slots.
    pub groups: SlotMap,
    /// The members until [`RespService::set_members`] is called.
    pub members: Vec<Member>,
    /// The version of the binary.
    pub version: &'static str,
    /// Limits of each connection.
    pub limits: Limits,
}

macro_rules! counters {
    ($($name:ident $word:literal $help:literal)*) => {
        /// An event counter, which starts at 0 with the node.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Counter {
            $(#[doc = $help] $name,)*
        }

        /// Every counter with its name in `INFO` and metrics, and its description.
        pub(super) const COUNTERS: &[(Counter, &str, &str)] = &[$((Counter::$name, $word, $help),)*];
    };
}

counters! {
    Connections "connections_received" "Connections that clients have opened."
    Commands "commands_processed" "Commands that got a reply, including errors."
    Reads "reads" "Queries sent to the replicas outside the log."
    ReadsInLog "reads_in_log" "Queries sent to the replicas in the log, because their pipeline had a write."
    Writes "writes" "Commands sent to the replicas that can change the state."
    Redirected "redirected" "Commands answered with MOVED or CLUSTERDOWN."
    Busy "busy" "Commands refused for lack of room."
    Unknown "unknown_outcomes" "Commands whose outcome is unknown to this node."
    ProtocolErrors "protocol_errors" "Connections closed because of an invalid request."
    WrongPasswords "wrong_passwords" "Attempts to authenticate that were refused."
    Evicted "evicted_clients" "Connections closed because all clients together used too much memory."
    HalfSent "half_sent_closed" "Connections closed because a request was not complete in time."
    BytesIn "net_input_bytes" "Bytes read from clients."
    BytesOut "net_output_bytes" "Bytes written to clients."
}

/// The result of an operator's command: a text, or an error message without the leading `ERR`.
pub type Operated = Pin<Box<dyn Future<Output = Result<String, String>>>>;

struct AdminCommand {
    name: &'static str,
    summary: &'static str,
    is_administrative: bool,
    run: Rc<dyn Fn(Vec<Vec<u8>>) -> Operated>,
}

type ReadinessCheck = Box<dyn Fn() -> Result<(), String>>;
type TextSource = Box<dyn Fn(&mut String)>;

/// State shared by the tasks of one node. Clones refer to the same state.
#[derive(Clone)]
pub struct RespService(pub(super) Rc<ServiceState>);

/// This node's view of one group.
#[derive(Default)]
struct GroupView {
    voters: RefCell<Vec<Member>>,
    leader: Cell<Option<NodeId>>,
    /// The leader, or while none is known, the previous one.
    last_leader: Cell<Option<NodeId>>,
    keys: Cell<usize>,
    withholds_data: Cell<bool>,
    /// Whether the replica has ended for the rest of this run.
    is_withdrawn: Cell<bool>,
}

pub(super) struct ServiceState {
    settings: Settings,
    clock: Box<dyn Fn() -> Now>,
    started: Now,
    groups: Vec<GroupView>,
    stopping: Cell<bool>,
    counters: [Cell<u64>; COUNTERS.len()],
    pool: RefCell<Pool>,
    clients: RefCell<BTreeMap<u64, Rc<ClientInfo>>>,
    sections: RefCell<Vec<(&'static str, TextSource)>>,
    metrics: RefCell<Vec<TextSource>>,
    statuses: RefCell<Vec<TextSource>>,
    operations: RefCell<Vec<AdminCommand>>,
    precondition: RefCell<Option<ReadinessCheck>>,
    ready: RefCell<Option<ReadinessCheck>>,
    pub(super) spare: RefCell<Option<ReadinessCheck>>,
    password: RefCell<Option<PasswordCheck>>,
    has_store: Cell<bool>,
}

/// The maximum number of spare buffers that a node keeps for requests and replies.
const SPARE: usize = 4096;

impl RespService {
    /// Creates the service of the node in `settings`. `clock` returns the current time.
    pub fn new(settings: Settings, clock: impl Fn() -> Now + 'static) -> Self {
        let started = clock();
        let view = |_| GroupView { voters: RefCell::new(settings.members.clone()), ..GroupView::default() };
        RespService(Rc::new(ServiceState {
            groups: settings.groups.iter().map(view).collect(),
            settings,
            clock: Box::new(clock),
            started,
            stopping: Cell::new(false),
            counters: Default::default(),
            pool: RefCell::new(Pool::new(SPARE)),
            clients: RefCell::default(),
            sections: RefCell::default(),
            metrics: RefCell::default(),
            statuses: RefCell::default(),
            operations: RefCell::default(),
            precondition: RefCell::default(),
            ready: RefCell::default(),
            spare: RefCell::default(),
            password: RefCell::default(),
            has_store: Cell::new(true),
        }))
    }

    /// Returns the settings given to [`new`](Self::new).
    pub fn settings(&self) -> &Settings {
        &self.0.settings
    }

    /// Adds a section to `INFO`. `append` appends its lines without the heading, each terminated by CRLF.
    pub fn add_section(&self, name: &'static str, append: impl Fn(&mut String) + 'static) {
        self.0.sections.borrow_mut().push((name, Box::new(append)));
    }

    /// Adds metrics. `append` appends lines in Prometheus's text format.
    pub fn add_metrics(&self, append: impl Fn(&mut String) + 'static) {
        self.0.metrics.borrow_mut().push(Box::new(append));
    }

    /// Adds lines to `SEEDFAST STATUS`. `append` appends `word: value` lines.
    pub fn add_status(&self, append: impl Fn(&mut String) + 'static) {
        self.0.statuses.borrow_mut().push(Box::new(append));
    }

    /// Adds the operator's command `SEEDFAST name`. `run` receives the arguments after the name. If clients need
    /// a password, only administrators may send it.
    pub fn add_operation(
        &self,
        name: &'static str,
        summary: &'static str,
        run: impl Fn(Vec<Vec<u8>>) -> Operated + 'static,
    ) {
        let command = AdminCommand { name, summary, is_administrative: true, run: Rc::new(run) };
        self.0.operations.borrow_mut().push(command);
    }

    /// Adds the command `SEEDFAST name`, which changes nothing, so that every client may send it.
    pub fn add_report(
        &self,
        name: &'static str,
        summary: &'static str,
        report: impl Fn() -> Result<String, String> + 'static,
    ) {
        let run = Rc::new(move |_| Box::pin(core::future::ready(report())) as Operated);
        self.0.operations.borrow_mut().push(AdminCommand { name, summary, is_administrative: false, run });
    }

    /// Whether only administrators may send `SEEDFAST name`.
    pub(super) fn is_administrative(&self, name: &[u8]) -> bool {
        let is_named = |command: &AdminCommand| command.name.as_bytes().eq_ignore_ascii_case(name);
        self.0.operations.borrow().iter().any(|command| command.is_administrative && is_named(command))
    }

    /// Sets a condition for readiness that is checked first, because its failure may be why no leader is known.
    pub fn set_precondition(&self, check: impl Fn() -> Result<(), String> + 'static) {
        *self.0.precondition.borrow_mut() = Some(Box::new(check));
    }

    /// Sets the condition for readiness that is checked in addition to a known leader.
    pub fn set_ready(&self, ready: impl Fn() -> Result<(), String> + 'static) {
        *self.0.ready.borrow_mut() = Some(Box::new(ready));
    }

    /// Serves the clients that connect from now on only after they have sent a password that `is_right` accepts.
    /// Each such client is an administrator.
    pub fn require_password(&self, is_right: impl Fn(&[u8]) -> bool + 'static) {
        *self.0.password.borrow_mut() = Some(Rc::new(move |password| PasswordVerdict {
            rights: is_right(password).then_some(ClientRights::All),
            delay: None,
        }));
    }

    /// Refuses all commands of the store from now on, because the replicas run another state machine. The operator's
    /// commands remain.
    pub fn refuse_store_commands(&self) {
        self.0.has_store.set(false);
    }

    #[inline]
    pub(super) fn has_store(&self) -> bool {
        self.0.has_store.get()
    }

    /// Checks the password of the only user, `default`. If none is required, any is right.
    pub(super) fn authenticate(
        &self,
        client: &ClientInfo,
        user: &[u8],
        password: &[u8],
    ) -> Result<(), &'static str> {
        let is_known = user == b"default";
        let verdict = match &client.password {
            // No file has the empty password, so an unknown user is slowed and logged like any wrong guess.
            Some(check) => check(if is_known { password } else { b"" }),
            None => PasswordVerdict { rights: Some(ClientRights::All), delay: None },
        };
        client.delay.replace(verdict.delay);
        if !is_known || verdict.rights.is_none() {
            self.add(Counter::WrongPasswords, 1);
            return Err("WRONGPASS invalid username-password pair or user is disabled.");
        }
        client.rights.set(verdict.rights);
        Ok(())
    }

    /// Stops serving. No connection accepts further requests, and each closes once its pending replies are sent.
    /// [`connected`](Self::connected) returns 0 once all are closed. The node is not ready from now on.
    pub fn stop(&self) {
        self.0.stopping.set(true);
        for client in self.0.clients.borrow().values() {
            if let Some(task) = client.task.take() {
                task.wake();
            }
        }
    }

    pub(super) fn is_stopping(&self) -> bool {
        self.0.stopping.get()
    }

    /// Checks whether load balancers should send clients to this node.
    ///
    /// # Errors
    /// A sentence with the reason why they should not.
    pub fn ready(&self) -> Result<(), String> {
        if self.is_stopping() {
            return Err(String::from("this node is stopping"));
        }
        self.0.precondition.borrow().as_ref().map_or(Ok(()), |check| check())?;
        if self.0.groups.iter().any(|group| group.leader.get().is_none()) {
            return Err(String::from("no leader is known to this node"));
        }
        self.0.ready.borrow().as_ref().map_or(Ok(()), |ready| ready())
    }

    fn view(&self, group: GroupId) -> &GroupView {
        &self.0.groups[self.0.settings.groups.index(group)]
    }

    /// Returns the leader of a group, if this node follows one.
    pub fn leader(&self, group: GroupId) -> Option<NodeId> {
        self.view(group).leader.get()
    }

    /// Sets the leader of a group. [`watch`](super::watch::watch) and every response of the replicas do the same.
    pub fn set_leader(&self, group: GroupId, leader: Option<NodeId>) {
        let view = self.view(group);
        let leader = leader.filter(|_| !view.is_withdrawn.get());
        view.leader.set(leader);
        view.last_leader.set(leader.or(view.last_leader.get()));
    }

    /// Implements [`withdraw_group`](crate::withdraw_group).
    pub(crate) fn withdraw(&self, group: GroupId) {
        let view = self.view(group);
        view.is_withdrawn.set(true);
        view.leader.set(None);
        view.last_leader.set(None);
    }

    /// Returns the leader of a group, or while none is known, the previous one.
    pub(super) fn last_leader(&self, group: GroupId) -> Option<Member> {
        self.member(self.view(group).last_leader.get()?)
    }

    /// Updates the leader from a response of a group.
    pub(super) fn update_leader(&self, group: GroupId, response: &Response<'_>) {
        if response.status == Status::NotLeader || response.leader.is_some() {
            self.set_leader(group, response.leader);
        }
    }

    /// Returns the nodes that vote in any group. The groups differ only while their members change.
    pub fn members(&self) -> Vec<Member> {
        let mut members: Vec<Member> =
            self.0.groups.iter().flat_map(|group| group.voters.borrow().clone()).collect();
        members.sort_by_key(|member| member.node);
        members.dedup_by_key(|member| member.node);
        members
    }

    /// Replaces the voters of a group after a reconfiguration.
    pub fn set_members(&self, group: GroupId, members: Vec<Member>) {
        self.view(group).voters.replace(members);
    }

    pub(super) fn member(&self, node: NodeId) -> Option<Member> {
        self.0
            .groups
            .iter()
            .find_map(|group| group.voters.borrow().iter().find(|member| member.node == node).cloned())
    }

    fn led(&self) -> impl Iterator<Item = &GroupView> {
        self.0.groups.iter().filter(|group| group.leader.get() == Some(self.0.settings.node))
    }

    /// Returns whether this node considers itself the leader of any group.
    pub fn leads(&self) -> bool {
        self.led().next().is_some()
    }

    /// Returns a counter's value.
    pub fn count(&self, counter: Counter) -> u64 {
        self.0.counters[counter as usize].get()
    }

    #[inline]
    pub(super) fn add(&self, counter: Counter, more: usize) {
        let cell = &self.0.counters[counter as usize];
        cell.set(cell.get().wrapping_add(more as u64));
    }

    /// Returns the time since the start in whole seconds of the monotonic clock.
    pub(super) fn uptime(&self) -> u64 {
        self.seconds_since(self.0.started.monotonic)
    }

    pub(super) fn now(&self) -> Now {
        (self.0.clock)()
    }

    pub(super) fn seconds_since(&self, instant: Instant) -> u64 {
        self.now().monotonic.since(instant).as_nanos() / 1_000_000_000
    }

    /// Returns a spare buffer.
    pub(super) fn buffer(&self) -> BufferMut {
        self.0.pool.borrow_mut().take()
    }

    pub(super) fn recycle(&self, buffer: Buffer) {
        self.0.pool.borrow_mut().recycle(buffer);
    }

    /// Adds a client. Its own check of passwords takes precedence over that of the service.
    pub(super) fn connect(&self, password: Option<PasswordCheck>) -> Rc<ClientInfo> {
        self.add(Counter::Connections, 1);
        let password = password.or_else(|| self.0.password.borrow().clone());
        let client =
            Rc::new(ClientInfo::new(self.count(Counter::Connections), self.now().monotonic, password));
        self.0.clients.borrow_mut().insert(client.id, client.clone());
        invariant!(
            "I18",
            self.0.clients.borrow().values().all(|client| Rc::strong_count(client) > 1),
            "a closed connection is still in the list of clients"
        );
        client
    }

    pub(super) fn disconnect(&self, client: &ClientInfo) {
        self.0.clients.borrow_mut().remove(&client.id);
    }

    /// Returns the number of connected clients.
    pub fn connected(&self) -> usize {
        self.0.clients.borrow().len()
    }

    pub(super) fn each_client(&self, mut visit: impl FnMut(&ClientInfo)) {
        self.0.clients.borrow().values().for_each(|client| visit(client));
    }

    pub(super) fn each_section(&self, mut visit: impl FnMut(&'static str, &dyn Fn(&mut String))) {
        self.0.sections.borrow().iter().for_each(|(name, section)| visit(name, section));
    }

    pub(super) fn each_metric(&self, text: &mut String) {
        self.0.metrics.borrow().iter().for_each(|append| append(text));
    }

    pub(super) fn each_status(&self, text: &mut String) {
        self.0.statuses.borrow().iter().for_each(|append| append(text));
    }

    /// Runs the operator's command `name`, or returns `None` if there is none. `STATUS` always exists.
    pub(super) fn operate(&self, name: &[u8], words: Vec<Vec<u8>>) -> Option<Operated> {
        let operations = self.0.operations.borrow();
        let is = |known: &str| known.as_bytes().eq_ignore_ascii_case(name);
        if let Some(operation) = operations.iter().find(|operation| is(operation.name)) {
            let run = operation.run.clone();
            drop(operations);
            return Some(run(words));
        }
        is("STATUS").then(|| {
            let text = info::status(self);
            Box::pin(async move { Ok(text) }) as Operated
        })
    }

    /// Returns the operator's commands, each with a one-sentence summary.
    pub(super) fn operations(&self) -> Vec<(&'static str, &'static str)> {
        let mut all: Vec<_> =
            self.0.operations.borrow().iter().map(|operation| (operation.name, operation.summary)).collect();
        if all.iter().all(|(name, _)| !name.eq_ignore_ascii_case("STATUS")) {
            all.insert(0, ("STATUS", "Returns the identity of this node, the leader, and statistics."));
        }
        all.push(("STALENESS [<milliseconds>]", "Sets how stale reads may be after READONLY, or returns how stale the last one was, in microseconds."));
        all
    }
}
