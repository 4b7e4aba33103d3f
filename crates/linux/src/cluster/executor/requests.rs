//! The runs of an exploration of requests: their traffic, and their failures in terms of the request.
//!
//! The cause of such a failure is the request and the function that sends it, whichever test or assertion notices. If the
//! test does not recover, it is the lasting symptom instead, and all exits of a runner are one failure. The plan has all
//! these, so a replay gives the same kind.

use crate::cluster::Cluster;
use crate::job::messages::{JobQuery, JobRequest};
use crate::kernel::{Kernel, ProgramRole};
use seedfast_sim::explanation::SourceFrame;
use seedfast_sim::{
    Conversation, FailureIdentity, FailureName, FailureRecord, FailureRule, Plan, PlanKey, RequestDeviation,
    RequestFault, RunActivity, Scenario, TestEnding, TestExecution, signal_name,
};
use std::cell::RefCell;
use std::rc::Rc;

/// The names of the processes of the [databases](RunActivity::databases).
const DATABASES: [&str; 5] = ["postgres", "mysqld", "mariadbd", "redis-server", "valkey-server"];

/// Makes a run end at the request of its plan's fault, if only the sender of that is wanted.
pub(super) fn seek(kernels: &[Rc<RefCell<Kernel>>], request: &JobRequest) {
    if let Some(first) = kernels.first()
        && let Some(log) = &first.borrow().network_use().conversations
    {
        let deviation =
            RequestDeviation::of_plan(&request.plan).filter(|_| request.query == Some(JobQuery::Sender));
        log.borrow_mut().sought = deviation.map(|deviation| deviation.place);
    }
}

/// Adds the traffic of a run to its activity, and returns the stack of the request that was [sought](seek).
pub(super) fn collect(
    kernels: &[Rc<RefCell<Kernel>>],
    plan: &Plan,
    activity: &mut RunActivity,
) -> Vec<SourceFrame> {
    let Some(log) = kernels[0].borrow().network_use().conversations.clone() else { return Vec::new() };
    let mut log = log.borrow_mut();
    if plan.get(&PlanKey::RecordTraffic) == Some(1) {
        activity.conversations = log.take();
        let is_database =
            |node: &u8| DATABASES.iter().any(|name| kernels[usize::from(*node)].borrow().has_process(name));
        activity.databases = (0..kernels.len() as u8).filter(is_database).collect();
    }
    for Conversation { end, restarts, .. } in &mut activity.conversations {
        let is_server = |node: u8| {
            kernels.get(usize::from(node)).is_some_and(|kernel| kernel.borrow().role() == ProgramRole::Server)
                && activity.tests.iter().all(|test| test.node != node)
        };
        *restarts = [end.caller, end.server].map(is_server);
    }
    std::mem::take(&mut log.sender)
}

/// Returns the test that has waited for a held reply until it came.
fn waiting_test<'a>(deviation: &RequestDeviation, activity: &'a RunActivity) -> Option<&'a TestExecution> {
    let RequestFault::HeldReply(hold) = deviation.fault else { return None };
    let arrival = activity.injected?.saturating_add(hold);
    let is_open = activity.conversation(deviation.place)?.closed.is_none_or(|closed| closed >= arrival);
    let spans = |test: &&TestExecution| test.time.start <= arrival - hold && test.time.end >= arrival;
    activity.tests.iter().find(spans).filter(|test| {
        // A driver that shares its connection keeps it open after a timeout, so the test may be late for another reason.
        is_open
            && test.time.end - arrival < hold
            && !matches!(test.ending, TestEnding::Hung | TestEnding::Busy)
    })
}

/// Whether the caller writes the same bytes between the fault and `end`: on another connection, or before it has the reply.
fn is_sent_again(deviation: &RequestDeviation, activity: &RunActivity, end: u64) -> Option<bool> {
    let own = activity.conversation(deviation.place)?;
    let last = own.writes[0].iter().rfind(|write| write.written <= deviation.place.request)?;
    let next =
        own.writes[0].iter().find(|write| Some(write.at) > activity.injected && write.written > last.written);
    let length = next.map_or(own.bytes[0].len(), |next| next.written as usize);
    let request = own.bytes[0].get(last.written as usize..length).filter(|bytes| !bytes.is_empty())?;
    Some(activity.conversations.iter().any(|other| {
        let mut later =
            other.writes[0].iter().filter(|write| Some(write.at) >= activity.injected && write.at <= end);
        later.any(|write| {
            (other.end != own.end || (write.at > last.at && write.read <= deviation.place.reply))
                && other.bytes[0].get(write.written as usize..).is_some_and(|rest| rest.starts_with(request))
        })
    }))
}

fn consequence(test: &TestExecution) -> String {
    let name = if test.test.name.is_empty() { &test.test.suite } else { &test.test.name };
    // The names of pytest begin with a file and a class. Parameters and titles may contain anything.
    let short =
        &name[name.split(['[', ' ']).next().and_then(|path| path.rfind("::")).map_or(0, |at| at + 2)..];
    let mut text = match test.ending {
        TestEnding::Hung if !test.exception.message.is_empty() => {
            format!("{short} hangs after {}", test.exception.message)
        }
        TestEnding::Hung => format!("{short} hangs"),
        TestEnding::Crashed => format!("{short} crashes: {}", test.error),
        _ => format!("{short} fails: {}", test.error),
    };
    if !test.line.is_empty() {
        text += &format!("\nit fails at {}", test.line);
    }
    text
}

impl Cluster {
    /// Words the failures of a run by its fault at a request, if it had one, and adds those of an exit and a missing timeout.
    pub(super) fn attribute_to_request(
        &self,
        plan: &Plan,
        activity: &RunActivity,
        failures: &mut Vec<FailureRecord>,
    ) {
        let Some(deviation) = activity.injected.and_then(|_| RequestDeviation::of_plan(plan)) else { return };
        let names = self.node_names();
        let clause = deviation.clause(&names);
        let test_of = |failure: &FailureRecord| {
            let FailureIdentity { invariant, test, .. } = &failure.identity;
            let all = activity.repeats.iter().map(|repeat| &repeat.last).chain(&activity.tests);
            all.rev().find(|one| FailureName::user(&one.test.suite) == *invariant && one.test.name == *test)
        };
        for failure in failures.iter_mut() {
            let Some(test) = test_of(failure) else {
                failure.what = format!("if {clause}: {}", failure.what);
                continue;
            };
            failure.headline = None;
            if failure.identity.rule == FailureRule::NoRecovery
                && let Some(repeat) = activity.repeats.first()
            {
                failure.what = format!(
                    "if {clause}, the damage stays: in a later run without faults, {}",
                    consequence(&repeat.last)
                );
                failure.identity = deviation.identity(&test.test.suite, FailureRule::NoRecovery, &names);
                continue;
            }
            let is_repeated = deviation.fault != RequestFault::LostRequest
                && is_sent_again(&deviation, activity, test.time.end) == Some(true);
            let again = if is_repeated { "it is sent again, and " } else { "" };
            failure.what = format!("if {clause}, {again}{}", consequence(test));
            failure.identity = deviation.identity(&test.test.suite, FailureRule::FaultAtRequest, &names);
            // A crash that has a line, such as a panic of Go, is the failure of one test.
            if deviation.label.groups_exits && test.ending == TestEnding::Crashed && test.line.is_empty() {
                failure.identity.program = match test.runner.signal {
                    // A line that accepts intended exits must not cover a segmentation fault.
                    Some(signal) => format!("the runner is killed by {}", signal_name(signal)),
                    None => "the runner exits".to_owned(),
                };
                failure.identity.frames.clear();
            }
        }
        // A server that was killed may need several starts, which the judge of crash loops bounds.
        let killed = match deviation.fault {
            RequestFault::ServerKilled => Some(deviation.place.server),
            RequestFault::CallerKilled => Some(deviation.place.caller),
            _ => None,
        };
        let exited = activity.exits.iter().rfind(|node| Some(**node) != killed);
        if let Some((&node, test)) = exited.zip(activity.tests.first()) {
            let what = format!("if {clause}, {} exits", names[usize::from(node)]);
            let failure = failures.push_mut(FailureRecord::new(FailureName::user(&test.test.suite), what));
            failure.node = Some(node);
            failure.identity = deviation.identity(&test.test.suite, FailureRule::ServerExit, &names);
        }
        if let Some(test) = waiting_test(&deviation, activity) {
            let caller = &names[usize::from(deviation.place.caller)];
            let what =
                format!("if {clause}, {caller} waits all that time: it has no timeout, or a longer one");
            let failure = failures.push_mut(FailureRecord::new(FailureName::user(&test.test.suite), what));
            failure.node = Some(deviation.place.caller);
            failure.identity.rule = FailureRule::NoTimeout;
            failure.identity.program = deviation.route(&names);
        }
    }
}
