//! Tests of a client. Each test plays the part of all nodes.

use super::operations::{PlannedOperation, Verbs, keys};
use super::*;
use crate::history::{Function, ReadValue};
use crate::workload::EXAMPLE;
use seedfast_core::client::{Request, Response, Verb};
use seedfast_core::{Buffer, BufferMut, ConnectionId};
use seedfast_kv::{Command, Reply, Store};

/// A workload of appends only.
const APPENDS: Workload = Workload { registers: 0, read_percent: 0, ..EXAMPLE };

#[derive(Default)]
struct Outputs(Vec<ClientOutput>);

impl ClientOutbox for Outputs {
    fn buffer(&mut self) -> BufferMut {
        BufferMut::new()
    }

    fn push(&mut self, output: ClientOutput) {
        self.0.push(output);
    }
}

/// A request as a node receives it.
#[derive(Clone, Debug)]
struct Asked {
    to: NodeId,
    session: SessionId,
    sequence: u64,
    verb: Verb,
    acknowledged_below: u64,
    payload: Vec<u8>,
}

struct Play {
    client: WorkloadClient,
    ledger: Ledger,
    now: u64,
    alarm: Option<u64>,
    asked: Vec<Asked>,
}

impl Play {
    fn new(part: ClientRole, workload: Workload) -> Self {
        Play::seeded(part, workload, 3)
    }

    fn seeded(part: ClientRole, workload: Workload, seed: u8) -> Self {
        let client = WorkloadClient::new(1, 4, 3, part, workload, 4_000);
        let mut play = Play { client, ledger: Ledger::default(), now: 0, alarm: None, asked: Vec::new() };
        let mut entropy = [0; 32];
        entropy[0] = seed;
        play.turn(ClientInput::Start { entropy });
        play
    }

    /// Creates a worker that only appends, with its session open and its first command in flight.
    fn appending() -> Self {
        Play::appending_as(3)
    }

    fn appending_as(seed: u8) -> Self {
        let mut play = Play::in_session(APPENDS, seed);
        assert_eq!((play.last().verb, play.last().session), (Verb::Command, SessionId(77)));
        assert_eq!(play.ledger.sent.len(), 2, "the session's opening and the command");
        play.ledger.answered.clear();
        play
    }

    fn in_session(workload: Workload, seed: u8) -> Self {
        let mut play = Play::seeded(ClientRole::Worker { share: 200, until: u64::MAX }, workload, seed);
        play.wait();
        assert_eq!(play.last().verb, Verb::OpenSession);
        play.answer_to(&play.last(), Status::Done, None, SessionId(77), &[]);
        play
    }

    fn turn(&mut self, input: ClientInput) {
        let mut outputs = Outputs::default();
        self.client.turn(Instant::from_nanos(self.now), input, &mut self.ledger, &mut outputs);
        self.take(outputs);
    }

    fn take(&mut self, outputs: Outputs) {
        for output in outputs.0 {
            match output {
                ClientOutput::Timer { at, .. } => self.alarm = at.map(Instant::as_nanos),
                ClientOutput::Close { .. } | ClientOutput::Control { .. } => {}
                ClientOutput::Request { to, session, sequence, bytes } => {
                    let Request { verb, acknowledged_below, payload } =
                        Request::decode(&bytes).expect("well-formed");
                    let payload = payload.to_vec();
                    self.asked.push(Asked { to, session, sequence, verb, acknowledged_below, payload });
                }
            }
        }
    }

    /// Advances the time to the alarm.
    fn wait(&mut self) {
        let at = self.alarm.take().expect("the client has set a timer");
        self.now = self.now.max(at);
        self.turn(ClientInput::Timer { id: NEXT });
    }

    fn last(&self) -> Asked {
        self.asked.last().expect("the client has sent a request").clone()
    }

    /// Sends a response from the node that received the request.
    fn answer_to(
        &mut self,
        asked: &Asked,
        status: Status,
        leader: Option<NodeId>,
        session: SessionId,
        payload: &[u8],
    ) {
        let (mut bytes, sequence) = (Vec::new(), asked.sequence);
        Response { status, leader, session, sequence, payload }.encode(&mut bytes);
        self.now += 1_000;
        let (connection, bytes) = (ConnectionId(1), Buffer::from(bytes));
        self.turn(ClientInput::Response { connection, node: asked.to, bytes });
    }

    /// Sends a response to the last request.
    fn answer(&mut self, status: Status) {
        let asked = self.last();
        self.answer_to(&asked, status, None, asked.session, &[]);
    }

    fn answer_done(&mut self, reply: &Reply<'_>) {
        self.answer_done_to(&self.last(), reply);
    }

    fn answer_done_to(&mut self, asked: &Asked, reply: &Reply<'_>) {
        let mut payload = Vec::new();
        reply.encode(&mut payload);
        self.answer_to(asked, Status::Done, None, asked.session, &payload);
    }

    fn close(&mut self, node: NodeId) {
        self.turn(ClientInput::Closed { connection: ConnectionId(1), node });
    }

    fn kinds(&self) -> Vec<(u64, &'static str)> {
        let operations = self.ledger.history.operations().iter();
        operations
            .map(|operation| {
                (operation.process, operation.ended.as_ref().map_or("open", |(_, end)| end.kind()))
            })
            .collect()
    }

    fn cause(&self) -> Option<Cause> {
        self.ledger.history.operations()[0].cause
    }
}

#[test]
fn a_command_is_recorded_sent_acknowledged_and_followed_by_the_next() {
    let mut play = Play::appending();
    assert_eq!(play.ledger.in_flight, 1);
    play.answer_done(&Reply::Integer(1));
    let [Answered { command, status: Status::Done, .. }] = play.ledger.answered[..] else {
        panic!("{:?}", play.ledger.answered)
    };
    assert_eq!(command, CommandSeen { session: SessionId(77), sequence: 1 });
    assert_eq!((play.kinds(), play.ledger.in_flight), (vec![(1, "ok")], 0));
    play.wait();
    assert_eq!((play.last().sequence, play.last().acknowledged_below), (2, 2));
}

#[test]
fn a_request_without_a_response_is_retried_at_another_node_with_the_same_number() {
    let mut play = Play::appending();
    let first = play.last();
    play.wait();
    let second = play.last();
    assert_ne!(first.to, second.to);
    assert_eq!((first.session, first.sequence), (second.session, second.sequence));
    assert_eq!(play.ledger.sent.len(), 2, "a retry does not count as a new command");
    play.answer_done(&Reply::Integer(1));
    assert_eq!(play.kinds()[0], (1, "ok"));
    // The first attempt opened the session, and the last one belongs to the next command.
    let outcomes: Vec<_> = play.ledger.attempts.all()[1..3].iter().map(|attempt| attempt.outcome).collect();
    assert_eq!(
        outcomes,
        [attempts::AttemptOutcome::Waiting, attempts::AttemptOutcome::Answered(Status::Done)]
    );
}

#[test]
fn leader_hints_are_followed_at_once_but_not_in_an_endless_loop() {
    let mut play = Play::appending();
    // After a second attempt a refusal is no longer accepted as the result.
    play.wait();
    for _ in 0..2 {
        let asked = play.last();
        let other = NodeId((asked.to.0 + 1) % 3);
        play.answer_to(&asked, Status::NotLeader, Some(other), asked.session, &[]);
        assert_eq!(play.last().to, other);
    }
    let (count, asked) = (play.asked.len(), play.last());
    play.answer_to(&asked, Status::NotLeader, Some(NodeId((asked.to.0 + 1) % 3)), asked.session, &[]);
    assert_eq!(play.asked.len(), count, "the client backs off");
    play.wait();
    assert_eq!(play.asked.len(), count + 1);
}

#[test]
fn a_request_is_retried_after_a_broken_connection_or_a_lost_leader() {
    let mut play = Play::appending();
    play.close(play.last().to);
    play.wait();
    assert_eq!(play.asked.len(), 3);
    play.answer(Status::InDoubt);
    play.wait();
    assert_eq!((play.asked.len(), play.last().sequence), (4, 1));
    play.close(NodeId((play.last().to.0 + 1) % 3));
    assert_eq!(play.asked.len(), 4, "no request was in flight on that connection");
}

#[test]
fn a_client_that_gives_up_records_an_unknown_outcome_and_uses_a_new_process_id() {
    let mut play = Play::appending();
    let first = play.last();
    while play.kinds() == [(1, "open")] {
        play.wait();
    }
    assert_eq!((play.kinds()[0], play.cause()), ((1, "info"), Some(Cause::OutOfPatience)));
    assert!(play.now <= 3_000_000_000, "the client gives up in time");
    while play.last().sequence == 1 {
        play.wait();
    }
    assert_eq!((play.last().sequence, play.last().acknowledged_below), (2, 2));
    play.answer_done_to(&first, &Reply::Integer(1));
    assert_eq!(play.kinds(), [(1, "info"), (5, "open")], "a late response changes nothing");
}

#[test]
fn an_unknown_session_leaves_the_command_in_doubt_and_a_new_session_is_opened() {
    let mut play = Play::appending();
    play.answer(Status::SessionUnknown);
    assert_eq!((play.kinds(), play.cause()), (vec![(1, "info")], Some(Cause::SessionUnknown)));
    while play.last().verb == Verb::Command {
        play.wait();
    }
    assert_eq!((play.last().verb, play.last().session), (Verb::OpenSession, SessionId::NONE));
    assert_ne!(play.last().sequence, play.asked[0].sequence);
}

#[test]
fn only_a_command_that_was_sent_once_and_refused_fails() {
    let (mut failed, mut went_on) = (0, 0);
    for seed in 0..40 {
        let refusal = if seed % 2 == 0 { Status::Overloaded } else { Status::NotLeader };
        let mut once = Play::appending_as(seed);
        once.answer(refusal);
        match once.kinds()[0].1 {
            "fail" => failed += 1,
            _ => went_on += 1,
        }
        let mut twice = Play::appending_as(seed);
        twice.wait();
        twice.answer(refusal);
        assert_eq!(twice.kinds(), [(1, "open")], "the first attempt may still be executed");
    }
    assert!(failed > 0 && went_on > 0, "{failed} failed, {went_on} were retried");
}

#[test]
fn invalid_replies_and_unexplained_unknown_sessions_are_reported() {
    let mut play = Play::appending();
    play.answer_done(&Reply::Bytes(b"hello"));
    let problem = play.ledger.problem.expect("the invalid reply is reported");
    assert!(problem.what.contains("Append"), "{}", problem.what);
    let mut play = Play::appending();
    play.answer(Status::Stale);
    assert!(play.ledger.problem.is_some(), "the response is still expected");
}

#[test]
fn several_commands_are_in_flight_in_one_session_and_acknowledged_late() {
    let workload = Workload { pipeline: 8, ..APPENDS };
    let mut play = Play::in_session(workload, 5);
    let (mut most, mut late, mut reordered, mut length) = (0, 0, false, 0);
    let mut answered = vec![false; 400];
    while play.last().sequence < 150 {
        let open: Vec<Asked> =
            play.asked[1..].iter().filter(|asked| !answered[asked.sequence as usize]).cloned().collect();
        most = most.max(open.len());
        // The newest request is answered first.
        if let Some(asked) = open.last() {
            length += 1;
            answered[asked.sequence as usize] = true;
            reordered |= open.len() > 1;
            late = late.max(open[0].sequence - open[0].acknowledged_below.min(open[0].sequence));
            let oldest = open.iter().map(|asked| asked.sequence).min().unwrap_or_default();
            assert!(asked.acknowledged_below <= oldest, "the response to {oldest} is missing: {asked:?}");
            play.answer_done_to(asked, &Reply::Integer(length));
        } else {
            play.wait();
        }
    }
    assert!(most == 8 && reordered && late > 2, "{most} at once, {late} late");
    assert!(play.kinds().iter().all(|(_, kind)| matches!(*kind, "ok" | "open")));
    let processes: std::collections::BTreeSet<u64> =
        play.kinds().iter().map(|(process, _)| *process).collect();
    assert_eq!(processes.len(), most, "each has one operation at a time");
}

#[test]
fn requests_of_a_broken_connection_are_retried_at_another_node_with_the_same_numbers() {
    let workload = Workload { pipeline: 8, ..APPENDS };
    let mut play = (0..50)
        .map(|seed| Play::in_session(workload, seed))
        .find(|play| play.asked.len() > 4)
        .expect("some clients begin with several operations");
    let numbers = |asked: &[Asked]| -> Vec<u64> {
        let mut numbers: Vec<u64> = asked.iter().map(|asked| asked.sequence).collect();
        numbers.sort_unstable();
        numbers
    };
    let (first, node) = (numbers(&play.asked[1..]), play.last().to);
    let count = play.asked.len();
    play.close(node);
    while play.asked.len() < count + first.len() {
        play.wait();
    }
    let again = &play.asked[count..];
    assert_eq!(numbers(again), first);
    assert!(again.iter().all(|asked| asked.to != node && asked.session == SessionId(77)));
}

#[test]
fn a_worker_is_idle_after_faults_end_and_executes_the_final_reads() {
    let mut play = Play::new(ClientRole::Worker { share: 5, until: 0 }, APPENDS);
    assert!(play.client.is_resting() && play.asked.is_empty());

    let mut outputs = Outputs::default();
    let wanted = [Key::List(0), Key::List(1)].into_iter();
    play.client.read_finally(wanted, Instant::from_nanos(play.now), &mut play.ledger, &mut outputs);
    play.take(outputs);
    play.answer_done(&Reply::List(vec![Some(b"7")]));
    assert!(!play.client.is_resting());
    play.answer_done(&Reply::List(vec![]));
    assert!(play.client.is_resting() && play.asked.len() == 2);
    let ends: Vec<_> =
        play.ledger.history.operations().iter().filter_map(|operation| operation.ended.clone()).collect();
    assert_eq!(ends[0].1, OperationEnd::Read(ReadValue::List(vec![7])));
    assert_eq!(ends[1].1, OperationEnd::Read(ReadValue::List(vec![])));
}

#[test]
fn the_probe_starts_at_its_time_and_never_gives_up() {
    let mut play = Play::new(ClientRole::Probe { at: 5_000_000_000 }, EXAMPLE);
    play.wait();
    assert_eq!((play.now, play.last().verb), (5_000_000_000, Verb::OpenSession));
    play.answer_to(&play.last(), Status::Done, None, SessionId(9), &[]);
    for _ in 0..1_000 {
        play.wait();
    }
    assert_eq!((play.kinds(), play.last().sequence), (vec![(1, "open")], 1));
    play.answer(Status::SessionUnknown);
    play.wait();
    assert_eq!(play.last().verb, Verb::OpenSession, "a command in doubt is followed by a new one");
}

#[test]
fn replies_are_decoded_and_every_key_is_listed() {
    let append = PlannedOperation {
        key: Key::List(0),
        function: Function::Append { value: 3 },
        read_mode: operations::ReadMode::NotARead,
    };
    let mut reply = Vec::new();
    Reply::Integer(4).encode(&mut reply);
    assert_eq!(append.end(&reply), Ok(OperationEnd::Appended { length: 4 }));
    assert!(PlannedOperation::read(Key::Register(0), false).end(&reply).is_err());
    assert!(append.end(b"").is_err());
    assert_eq!(keys(&EXAMPLE).count(), 4, "two lists, the probe's and a register");
    let mut random = Random::new(&[1; 32]);
    let mut verbs = Verbs::new(2, EXAMPLE);
    let values: std::collections::BTreeSet<String> = (0..200)
        .map(|_| verbs.draw(&mut random))
        .map(|operation| format!("{:?}", operation.function))
        .collect();
    assert!(values.len() > 50, "most operations have unique values");
}

/// Creates a worker whose commands are all sent outside its session, with the first one in flight.
fn once(seed: u8) -> Play {
    let workload = Workload { once_percent: 100, ..APPENDS };
    let play = Play::in_session(workload, seed);
    assert_eq!((play.last().verb, play.last().session), (Verb::Once, SessionId(1 << 63 | 1)));
    play
}

#[test]
fn a_command_outside_the_session_is_retried_only_after_a_refusal() {
    let mut play = once(5);
    for status in [Status::NotLeader, Status::Overloaded, Status::NotLeader] {
        let asked = play.asked.len();
        play.answer(status);
        assert_eq!(play.kinds(), [(1, "open")]);
        play.wait();
        assert_eq!((play.last().verb, play.last().sequence, play.asked.len()), (Verb::Once, 1, asked + 1));
    }
    for (doubt, cause) in [(true, Cause::LeadershipLost), (false, Cause::Disconnected)] {
        let mut play = once(5);
        match doubt {
            true => play.answer(Status::InDoubt),
            false => play.close(play.last().to),
        }
        assert_eq!((play.kinds()[0], play.cause()), ((1, "info"), Some(cause)));
        while play.last().sequence == 1 {
            play.wait();
        }
        assert_eq!((play.last().verb, play.last().sequence), (Verb::Once, 2), "the next one");
    }
    let mut play = once(5);
    play.wait();
    assert_eq!((play.kinds()[0], play.cause()), ((1, "info"), Some(Cause::NoAnswer)));
}

/// Creates a RESP client that has sent several commands on one connection, and a store that executes them.
fn on_one_connection(seed: u8) -> (Play, Vec<Asked>, Store) {
    let workload = Workload { resp: 4, keys: 6, any_percent: 100, pipeline: 8, ..EXAMPLE };
    let mut play = Play::seeded(ClientRole::Worker { share: 200, until: u64::MAX }, workload, seed);
    while play.asked.len() < 8 {
        play.wait();
    }
    let asked = play.asked.clone();
    (play, asked, Store::new())
}

fn executed(store: &mut Store, payload: &[u8]) -> Vec<u8> {
    let mut reply = Vec::new();
    store.execute(&Command::decode(payload).expect("the payload is a command"), &mut reply);
    reply
}

#[test]
fn commands_of_one_connection_take_effect_in_order() {
    let mut caught = 0;
    for seed in 0..40 {
        let answer_all = |order: &mut dyn FnMut(&mut [Asked])| {
            let (mut play, asked, mut store) = on_one_connection(seed);
            let mut effects = asked.clone();
            order(&mut effects);
            let replies: std::collections::BTreeMap<u64, Vec<u8>> =
                effects.iter().map(|asked| (asked.sequence, executed(&mut store, &asked.payload))).collect();
            for asked in &asked {
                play.answer_to(asked, Status::Done, None, asked.session, &replies[&asked.sequence]);
            }
            play.ledger.problem
        };
        assert_eq!(answer_all(&mut |_| {}), None, "seed {seed}");
        caught += usize::from(answer_all(&mut |asked| asked.reverse()).is_some());
    }
    assert!(caught > 10, "another order should change most replies, but changed only {caught}");
}
