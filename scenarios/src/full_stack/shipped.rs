//! Runs the client library of the product over simulated streams: [`Client`] executes its own operations until faults
//! end. Each operation is recorded with its result and judged by the same oracles as those of the scenario's clients.
//!
//! Some operations are abandoned by dropping their future, as in a program that waits for the first of two events. In a
//! run without faults, one of the replicas in the client's address list is down permanently, programs restart, and
//! every operation has to succeed in time.

use crate::client::operations::{PlannedOperation, ReadMode, Verbs};
use crate::client::{Answered, Ledger, SentRequest, rejection};
use crate::history::{Cause, Function, OperationEnd, OperationIndex};
use crate::paxos_scene::PaxosScene;
use seedfast_core::client::{Status, Verb};
use seedfast_core::paxos::observe::CommandSeen;
use seedfast_core::random::Random;
use seedfast_core::runtime::Runtime;
use seedfast_core::runtime::race::{Either, race};
use seedfast_core::{Duration, Instant, NodeId};
use seedfast_kv::native::Client;
use seedfast_kv::native::client::{Failed, FailureReason, Patience};
use seedfast_sim::{ClientId, Violation};
use std::cell::RefCell;
use std::rc::Rc;

/// The first process id of shipped clients, far from those of the scenario's clients.
const PROCESSES: u64 = 1 << 20;
/// A port on which no server listens.
const UNUSED_PORT: u16 = 6_999;
/// The offset of the values that it writes from those of the scenario's client of the same number.
const VALUES: u64 = 500_000;

/// In a run without faults, the time that an operation may take once the group has a leader. The client may first have
/// to try every replica, with a pause after each that does not name the leader.
const ENOUGH: Duration = Duration::from_millis(250);

/// Whether a process id of the history belongs to a shipped client.
pub fn is_shipped_client(process: u64) -> bool {
    process >= PROCESSES
}

/// Records operations in the ledger of the scene.
struct LedgerWriter<R> {
    runtime: R,
    scene: Rc<RefCell<PaxosScene>>,
    client: ClientId,
    process: u64,
}

impl<R: Runtime> LedgerWriter<R> {
    fn write(&self, write: impl FnOnce(&mut Ledger)) {
        self.scene.borrow_mut().note(self.client, self.runtime.now().monotonic, write);
    }

    fn problem(&self, what: &str) {
        self.write(|ledger| _ = ledger.problem.get_or_insert(self.violation(what)));
    }

    /// Reports a wrong response to the request of an operation.
    fn reject(&self, operation: OperationIndex, what: &str) {
        self.write(|ledger| {
            let violation = self.violation(what);
            if let Some((client, command)) = ledger.history.operations()[operation.0 as usize].request {
                ledger.rejected.get_or_insert(rejection(client, command, &violation));
            }
            ledger.problem.get_or_insert(violation);
        });
    }

    fn violation(&self, what: &str) -> Violation {
        let what = format!("the client library beside client {}: {what}", self.client.0);
        Violation { invariant: "reply".into(), what }
    }
}

/// Executes operations until `until`, with the random choices and limits of `client`'s workload.
pub async fn work<R: Runtime>(
    runtime: R,
    scene: Rc<RefCell<PaxosScene>>,
    client: ClientId,
    mut addresses: Vec<(NodeId, String)>,
    until: Instant,
    is_calm: bool,
) {
    if is_calm {
        // Nothing listens there.
        addresses.push((NodeId(addresses.len() as u8), format!("{}:{UNUSED_PORT}", NodeId(0))));
    }
    let workload = *scene.borrow().workload();
    let mut random = Random::new(&runtime.entropy());
    let mut verbs = Verbs::new(client.0.into(), workload);
    let mut record = LedgerWriter {
        runtime: runtime.clone(),
        scene,
        client,
        process: PROCESSES * (u64::from(client.0) + 1),
    };
    // The default timeouts, or shorter ones, so that more requests time out in a run.
    let hasty = Patience {
        attempt: Duration::from_millis(workload.attempt_millis),
        min_delay: Duration::from_millis(1),
        max_delay: Duration::from_millis(100),
    };
    let patience = if random.below(2) == 0 { Patience::default() } else { hasty };
    let mut caller = Client::new(runtime.clone(), addresses.clone(), patience);
    let mut has_leader = false;
    loop {
        if is_calm && random.below(3) == 0 {
            caller = Client::new(runtime.clone(), addresses.clone(), patience);
        }
        // It executes a quarter as many operations as the scenario's client.
        let pause = Duration::from_micros(random.below(8 * workload.think_micros + 20_000));
        runtime.sleep(runtime.now().monotonic + pause).await;
        let now = runtime.now().monotonic;
        if now >= until {
            return;
        }
        let operation = with_own_values(verbs.draw(&mut random));
        let most =
            Duration::from_millis(workload.patience_millis / 4 + random.below(workload.patience_millis));
        let (end, failed) =
            carry_out(&mut caller, &mut record, &operation, &mut random, until.min(now + most)).await;
        verbs.record(&operation, &end);
        let took = runtime.now().monotonic.since(now);
        if is_calm && has_leader && took > ENOUGH {
            record.problem(&format!(
                "{:?} took {took} in a run without faults: {failed:?}",
                operation.function
            ));
        }
        has_leader |= !matches!(end, OperationEnd::Fail | OperationEnd::Info);
    }
}

/// The same operation with values that only this client writes. The expected value of a compare-and-set is one that
/// was read.
fn with_own_values(operation: PlannedOperation) -> PlannedOperation {
    let function = match operation.function {
        Function::Write { value } => Function::Write { value: value + VALUES },
        Function::Append { value } => Function::Append { value: value + VALUES },
        Function::Cas { old, new } => Function::Cas { old, new: new + VALUES },
        other => other,
    };
    PlannedOperation { function, ..operation }
}

async fn carry_out<R: Runtime>(
    caller: &mut Client<R>,
    record: &mut LedgerWriter<R>,
    operation: &PlannedOperation,
    random: &mut Random,
    until: Instant,
) -> (OperationEnd, Option<Failed>) {
    let (now, process) = (caller.now().as_nanos(), record.process);
    let changes = operation.read_mode == ReadMode::NotARead;
    let verb = match operation.read_mode {
        ReadMode::Confirmed => Verb::Query,
        ReadMode::InLog => Verb::QueryInLog,
        // A command without a session shows every wrong retry, because it is then executed twice.
        ReadMode::NotARead if random.below(2) == 0 => Verb::Once,
        ReadMode::NotARead => Verb::Command,
    };
    let mut payload = Vec::new();
    operation.encode(record.scene.borrow().workload().padding, &mut payload);
    let mut index = None;
    record.write(|ledger| {
        index = Some(ledger.history.invoke(now, process, operation.key, operation.function));
        ledger.in_flight += u64::from(changes);
    });
    let Some(index) = index else { return (OperationEnd::Info, None) };
    let mut last = None;
    let runtime = record.runtime.clone();
    // Most operations take less than the longest of these times.
    let longest = 1 << random.below(18);
    let abandoned = match random.below(8) {
        0 => runtime.now().monotonic + Duration::from_micros(random.below(longest)),
        _ => Instant::from_nanos(u64::MAX),
    };
    let call = caller.call(verb, &payload, until, |verb, session, sequence| {
        let command = CommandSeen { session, sequence };
        record.scene.borrow_mut().name_request(index, record.client, command);
        // The oracles get each name once, and none of a read outside the log, which no replica reports.
        if verb != Verb::Query && last.replace(command) != Some(command) {
            let payload = if verb == Verb::OpenSession { Vec::new() } else { payload.clone() };
            let sent = SentRequest { command, verb, payload, is_exclusive: false };
            record.write(|ledger| ledger.sent.push(sent));
        }
    });
    let result = match race(&runtime, call, runtime.sleep(abandoned)).await {
        Either::First(result) => Some(result),
        Either::Second(()) => None,
    };
    if caller.invalid_frames() > 0 {
        record.problem("the stream contained an invalid response");
    }
    let failed = result.as_ref().and_then(|result| result.as_ref().err().cloned());
    let (end, cause) = match result {
        // Its outcome is unknown.
        None => (OperationEnd::Info, None),
        Some(Ok(reply)) => match operation.end(&reply) {
            Ok(end) => {
                if let Some(command) = last {
                    let (status, session) = (Status::Done, command.session);
                    record.write(|ledger| ledger.answered.push(Answered { command, status, session, reply }));
                }
                (end, None)
            }
            Err(what) => {
                record.reject(index, &what);
                (OperationEnd::Info, None)
            }
        },
        Some(Err(failed)) => {
            if let Failed::Refused(
                why @ (FailureReason::Malformed | FailureReason::InvalidReply(_) | FailureReason::Stale),
            ) = &failed
            {
                record.reject(index, &format!("{:?} was refused: {why}", operation.function));
            }
            match failed {
                Failed::Refused(why) => (OperationEnd::Fail, cause_of(&why)),
                Failed::Unknown(why) => (OperationEnd::Info, cause_of(&why)),
            }
        }
    };
    let now = caller.now().as_nanos();
    record.process += u64::from(end == OperationEnd::Info);
    record.write(|ledger| {
        if let Some(cause) = cause {
            ledger.history.explain(index, caller.node(), Some(cause));
        }
        ledger.served += u64::from(changes && !matches!(end, OperationEnd::Fail | OperationEnd::Info));
        ledger.history.end(now, index, end.clone());
        ledger.in_flight -= u64::from(changes);
    });
    (end, failed)
}

fn cause_of(why: &FailureReason) -> Option<Cause> {
    Some(match why {
        FailureReason::Connection(..) => Cause::Disconnected,
        FailureReason::NoLeader => Cause::NotLeader,
        FailureReason::Overloaded => Cause::Overloaded,
        FailureReason::LeaderChanged => Cause::LeadershipLost,
        FailureReason::SessionEvicted => Cause::SessionUnknown,
        FailureReason::Stale => Cause::ReplyGone,
        FailureReason::Malformed => Cause::TooLong,
        FailureReason::Unsupported => Cause::TooNew,
        FailureReason::InvalidReply(_) => return None,
    })
}
