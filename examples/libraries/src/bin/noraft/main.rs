//! noraft with a durable log, snapshots and changes of members. `docs/protocols/libraries.md` walks through it.

mod wire;

use adapters::{MapRequest, MapResponse, ReplicatedMap, registers};
use noraft::{Log, LogEntries, LogPosition, Message, Node};
use seedfast::prelude::*;
use wire::{CommandTable, Rpc, WireEntries, WireSnapshot, config, export, import, pair, position, voters};

/// The term, the vote, and new entries.
type NoraftRecord = (u64, Option<u64>, Option<WireEntries>);

#[derive(Default)]
struct Noraft {
    /// Whether actions accumulate while the disk is busy, which the library calls pipelining.
    batches: bool,
    /// `None` until the log is read.
    node: Option<Node>,
    log: TypedLog<NoraftRecord, (WireSnapshot, NoraftRecord)>,
    commands: CommandTable,
    snapshot: WireSnapshot,
    store: ReplicatedMap,
    next_to_apply: u64,
    waiting: std::collections::BTreeMap<LogPosition, ReplyTo>,
}

impl Noraft {
    fn recover(&mut self, event: LogEvent<NoraftRecord, (WireSnapshot, NoraftRecord)>, cx: &Context<Self>) {
        let (snapshot, first) = event.checkpoint.unwrap_or_default();
        let &(term, vote, _) = event.records.last().unwrap_or(&first);
        let mut log = Log::new(config(snapshot.1), LogEntries::new(position(snapshot.0)));
        for entries in [first].into_iter().chain(event.records).filter_map(|(_, _, entries)| entries) {
            assert!(log.append_suffix(&import(entries, &mut self.commands)), "the stored log has a gap");
        }
        let mut node = Node::restart(u64::from(cx.node.0).into(), term.into(), vote.map(Into::into), log);
        if cx.node == NodeId(0) {
            // The library ignores this unless the log is empty.
            node.create_cluster(&cx.nodes.iter().map(|id| u64::from(id.0).into()).collect::<Vec<_>>());
        }
        self.node = Some(node);
        self.install(snapshot);
    }

    /// Continues from a snapshot: a stored one, a new one, or that of the leader.
    fn install(&mut self, snapshot: WireSnapshot) {
        let Some(node) = &mut self.node else { return };
        if node.handle_snapshot_installed(position(snapshot.0), config(snapshot.1)) {
            let entries = export(node.log().entries(), &self.commands);
            let record = (node.current_term().get(), node.voted_for().map(u64::from), Some(entries));
            self.log.checkpoint(&(snapshot.clone(), record)).expect("the state fits");
            // Its last entry is applied again, which changes no register and reports the members.
            ((_, self.next_to_apply), _, self.store) = snapshot.clone();
            self.snapshot = snapshot;
        }
    }

    /// Does what the library has asked for, and applies what it has committed.
    fn act(&mut self, cx: &mut Context<Self>) {
        let waits = self.batches && self.log.durable() < self.log.appended();
        let Some(node) = self.node.as_mut().filter(|_| !waits) else { return };
        let actions = std::mem::take(node.actions_mut());
        if actions.set_election_timeout {
            let millis = if node.role().is_leader() { 30 } else { 100 + cx.random.below(100) };
            cx.set_timer(TimerId(0), Duration::from_millis(millis));
        }

        let term = node.current_term().get();
        let entries = actions.append_log_entries.map(|entries| export(&entries, &self.commands));
        if actions.save_current_term || actions.save_voted_for || entries.is_some() {
            self.log.append((term, node.voted_for().map(u64::from), entries)).expect("the log has room");
        }
        let mut send = |to: u64, message| self.log.send_when_durable(NodeId(to as u8), &message, cx);
        let broadcast = node.peers().filter_map(|to| Some((to, actions.broadcast_message.clone()?)));
        for (to, message) in broadcast.chain(actions.send_messages) {
            send(to.get(), (message.term().get(), wire::rpc(&message, &self.commands)));
        }
        for to in actions.install_snapshots {
            send(to.get(), (term, Rpc::Snapshot(self.snapshot.clone())));
        }

        for index in self.next_to_apply.max(1)..=node.commit_index().get() {
            let (at, config) = node.log().get_position_and_config(index.into()).expect("it is committed");
            cx.log(format_args!("applies term {} at index {index}", at.term.get()));
            cx.set_members(index, voters(config)[0]);
            let response = self.commands.get(&at).map(|request| self.store.apply(*request));
            if let Some((reply, response)) = self.waiting.remove(&at).zip(response) {
                self.log.respond_when_durable(reply, &response, cx);
            }
            self.next_to_apply = index + 1;
        }
        if self.log.needs_checkpoint() {
            let (at, config) = node.log().get_position_and_config(node.commit_index()).expect("it is kept");
            let snapshot = (pair(at), voters(config), self.store.clone());
            self.install(snapshot);
        }
    }
}

impl TypedProcess for Noraft {
    type Message = (u64, Rpc);

    fn start(&mut self, start: &Start, cx: &mut Context<Self>) {
        self.log.open(start, DeviceId(0), cx.out);
    }

    fn receive(&mut self, from: NodeId, (term, rpc): (u64, Rpc), cx: &mut Context<Self>) {
        let Some(node) = &mut self.node else { return };
        let (from, term) = (u64::from(from.0).into(), term.into());
        let message = match rpc {
            Rpc::Campaign(last) => Message::RequestVoteCall { from, term, last_position: position(last) },
            Rpc::Vote(vote_granted) => Message::RequestVoteReply { from, term, vote_granted },
            Rpc::Append(commit, entries) => {
                let entries = import(entries, &mut self.commands);
                Message::AppendEntriesCall { from, term, commit_index: commit.into(), entries }
            }
            Rpc::Appended(last) => Message::AppendEntriesReply { from, term, last_position: position(last) },
            Rpc::Snapshot((last, ..)) if position(last).index <= node.commit_index() => return,
            Rpc::Snapshot(snapshot) => return self.install(snapshot),
        };
        node.handle_message(&message).expect("the snapshot agrees with the leader's log");
        self.act(cx);
    }

    fn timer(&mut self, _: TimerId, cx: &mut Context<Self>) {
        self.node.as_mut().expect("it has set the timer").handle_election_timeout();
        self.act(cx);
    }

    fn input(&mut self, input: Input, cx: &mut Context<Self>) {
        self.act(cx);
        if let Some(event) = self.log.input(&input, cx.out).filter(|event| event.is_recovery) {
            self.recover(event, cx);
        }
    }

    fn describe_state(&self) -> Option<String> {
        let node = self.node.as_ref()?;
        let (last, voters) = (pair(node.log().last_position()), voters(node.config()));
        Some(format!("{:?}, log ends at {last:?}, voters {voters:?}", node.role()))
    }
}

impl TypedService for Noraft {
    type Request = MapRequest;
    type Response = MapResponse;

    fn request(&mut self, request: MapRequest, reply: ReplyTo, cx: &mut Context<Self>) {
        let Some(node) = self.node.as_mut().filter(|node| node.role().is_leader()) else {
            return cx.respond(reply, &MapResponse::NotLeader);
        };
        // A change during another one gets an invalid position, and thus no response. The operator repeats it.
        let at = match request {
            MapRequest::SetMembers(new) => node.propose_config(config([voters(node.config())[0], new])),
            _ => node.propose_command(),
        };
        self.commands.insert(at, request);
        self.waiting.insert(at, reply);
        self.act(cx);
    }

    fn disposition(response: &MapResponse) -> Disposition {
        response.disposition()
    }

    fn is_administrative(request: &MapRequest) -> bool {
        matches!(request, MapRequest::SetMembers(_))
    }
}

fn protocol(name: &'static str, batches: bool) -> Protocol<Noraft> {
    Protocol::new(name, 3, move |_| Noraft { batches, ..Noraft::default() })
        .safe_with_any_timing()
        .clients(3, registers())
        .agree("one entry at an index", |line| line.after(" at index "))
        .converges("equal stores", |nodes: &[&Noraft]| nodes.iter().all(|node| node.store == nodes[0].store))
}

fn main() -> ExitCode {
    let members = protocol("members", false).operator(Operator::member_sets(MapRequest::SetMembers));
    protocol("plain", false).also(protocol("batched", true)).also(members.changes_members()).main()
}
