//! Explains a boot that fails from that same boot, because repeating it can take minutes.

use crate::cluster::Cluster;
use crate::cluster::judges::remedies::FailedRun;
use crate::cluster::run::boot::BOOT_SEED;
use crate::cluster::run::scene::ProgramScene;
use crate::job::messages::{BootFailure, JobMessage};
use crate::platform::executable::sys_process::go_home;
use crate::platform::leave_nodes;
use seedfast_boundary::{Instant, ObservationKind};
use seedfast_campaign::FailedStart;
use seedfast_requests::session_of;
use seedfast_sim::explanation::Explanation;
use seedfast_sim::trace::{Actor, EventKind, Memory, TraceReader, TraceSink};
use seedfast_sim::{
    FailureClass, FailureName, FailureRecord, NOTICE, Plan, RunRequest, ServerContacts, World, begin_boot,
    continue_boot,
};
use std::borrow::Cow;

/// A boot with fewer system calls is repeated in an instant. Only a diagnostic replay finds the cycle behind a hang.
const SHORT_BOOT_CALLS: u64 = 5_000;
/// The number of lines that are shown of a server that does not start.
const LAST_LINES: usize = 15;
/// Maximum number of remedies that are shown for it.
const MOST_REMEDIES: usize = 4;

/// Formats the causes and the remedies of a failed boot, to follow its last lines.
fn advice(explanation: &Explanation, contacts: &ServerContacts) -> String {
    let causes = Vec::from_iter(explanation.causes.iter().flat_map(|cause| cause.lines()).take(LAST_LINES));
    let remedies = Vec::from_iter(explanation.remedies.iter().take(MOST_REMEDIES).map(String::as_str));
    let problems = contacts.problems();
    let problems = problems.iter().map(String::as_str).collect();
    let sections = [("The cause", causes), ("Before that", problems), ("What may help", remedies)];
    let filled = sections.iter().filter(|(_, lines)| !lines.is_empty());
    Vec::from_iter(filled.map(|(heading, lines)| format!("\n  {heading}:\n    {}", lines.join("\n    "))))
        .concat()
}

/// What the measurement of a boot reports beside its result.
pub(crate) struct BootRecord<'a> {
    /// The trace of the boot, if it has failed.
    pub(crate) trace: Memory,
    pub(crate) start: FailedStart,
    /// Receives the error of a program before it gets another attempt.
    pub(crate) on_retry: &'a mut dyn FnMut(&str),
}

impl<'a> BootRecord<'a> {
    pub(crate) fn new(on_retry: &'a mut dyn FnMut(&str)) -> Self {
        BootRecord { trace: Memory::default(), start: FailedStart::default(), on_retry }
    }
}

impl ProgramScene {
    /// Keeps a summary of the connections so far. A fixture that fails in the boot may not connect again in its test.
    pub(super) fn summarise_sessions(&self) {
        let Some(log) = self.kernels[0].borrow().network_use().conversations.clone() else { return };
        let contacts = &mut self.progress.activity.borrow_mut().contacts;
        for conversation in log.borrow().conversations() {
            contacts.add_session(session_of(conversation, &self.settings.names));
        }
    }

    fn retry_message(&self, node: usize) -> JobMessage {
        let kernel = self.kernels[node].borrow();
        let output = kernel.start_history().map(|starts| &starts.telling().output);
        let error = output.and_then(|output| output.first_error().or(output.last_lines.back()));
        let error = error.map_or("it printed nothing", String::as_str);
        JobMessage::BootRetry(format!(
            "{} has failed in the boot, and starts again: {error}",
            self.settings.names[node]
        ))
    }
}

impl Cluster {
    /// Runs the boot that is measured until all servers are ready, and returns whether they are. It sends what fails.
    pub(crate) fn watch_first_boot<S: TraceSink>(
        &self,
        world: &mut World,
        boot: &Plan,
        scene: &mut ProgramScene,
        sink: &mut S,
        send: fn(&mut S, &JobMessage),
    ) -> bool {
        let boot = self.with_fixed_end(boot);
        let until = Instant::from_nanos(self.times.boot_limit.unwrap_or_default());
        let progress = scene.progress.clone();
        let kernels = scene.kernels.clone();
        let is_ready = || progress.readiness.pending.get().is_empty();
        let first_failed = || kernels.iter().position(|kernel| kernel.borrow().has_failed_unexpectedly());
        kernels.iter().for_each(|kernel| kernel.borrow_mut().record_starts(true));
        begin_boot(world, RunRequest::whole(BOOT_SEED, &boot), scene, sink);
        continue_boot(world, until, &|| is_ready() || first_failed().is_some(), scene, sink);
        leave_nodes();
        if world.broken().is_none()
            && let Some(node) = first_failed()
        {
            // A server may count on its restarts to wait for something, so the boot goes on.
            send(sink, &scene.retry_message(node));
            continue_boot(world, until, &is_ready, scene, sink);
            leave_nodes();
        }
        if is_ready() && world.broken().is_none() {
            kernels.iter().for_each(|kernel| kernel.borrow_mut().record_starts(false));
            return true;
        }
        let mut failures = if world.broken().is_none() { scene.judge_readiness() } else { Vec::new() };
        failures.extend(world.stop(scene, sink).failures);
        go_home();
        if let Some(message) =
            failures.into_iter().next().and_then(|first| self.failure_message(first, scene))
        {
            send(sink, &message);
        }
        false
    }

    /// Explains the failure of a measured boot, unless that takes a further run.
    fn failure_message(&self, failure: FailureRecord, scene: &ProgramScene) -> Option<JobMessage> {
        let node = usize::from(failure.node?);
        let invariant = &failure.identity.invariant;
        // These show that a program does not start. The failures of judges and limits are findings instead.
        let is_of_start = match invariant {
            FailureName::CrashLoop | FailureName::Crash | FailureName::Unsupported => true,
            FailureName::Ready | FailureName::Adapter | FailureName::NoReply => true,
            FailureName::User(name) => self.suites.contains_key(name.as_str()),
            _ => false,
        };
        if !is_of_start {
            return None;
        }
        let kernels: Vec<_> = scene.kernels.iter().map(|kernel| kernel.borrow()).collect();
        let starts = kernels.iter().filter_map(|kernel| kernel.start_history());
        let calls: u64 = starts.map(|starts| starts.telling().call_count()).sum();
        if failure.class == FailureClass::Hang && calls < SHORT_BOOT_CALLS {
            return None;
        }
        scene.summarise_sessions();
        let contacts = scene.progress.activity.take().contacts;
        if scene.progress.findings.has_cached_start.get() && contacts.problems().is_empty() {
            // Only a cold start shows that the cache is not the cause.
            return Some(scene.retry_message(node));
        }
        let run = FailedRun {
            kernels: kernels.iter().map(|kernel| &**kernel).collect(),
            invariant,
            failed_node: failure.node,
            unanswered: &[],
        };
        let mut explanation = Explanation::default();
        explanation.first_error = kernels[node].start_history()?.telling().output.first_error().cloned();
        run.add_remedies(&mut explanation);
        Some(JobMessage::BootFailed(Box::new(BootFailure { failure, explanation, contacts })))
    }

    /// Returns the message for a boot whose trace the record has, and completes the record.
    pub(crate) fn explain_boot(&self, boot: BootFailure, record: &mut BootRecord<'_>) -> String {
        let BootFailure { failure, explanation, contacts } = boot;
        let what = &failure.what;
        let node = failure.node.map(usize::from);
        let events = TraceReader::new(&record.trace.0).into_iter().flatten().map_while(Result::ok);
        let events = events.filter(|event| node.is_none_or(|node| event.who == Actor::Node(node as u8)));
        let lines = Vec::from_iter(events.filter_map(|event| match event.what {
            EventKind::Observe { kind, bytes } if kind == ObservationKind::LOG.0 => {
                Some(String::from_utf8_lossy(bytes))
            }
            _ => None,
        }));
        let last = |lines: &[Cow<'_, str>]| {
            let shown = &lines[lines.len().saturating_sub(LAST_LINES)..];
            let first = explanation.first_error.as_ref();
            let first = first.filter(|error| !shown.iter().any(|line| line.starts_with(*error)));
            let start = first.map_or(". ".to_owned(), |error| format!(". Its first error:\n    {error}\n  "));
            format!("{start}Its last lines:\n    {}", shown.join("\n    "))
        };
        let advice = advice(&explanation, &contacts);
        record.start = FailedStart { program: failure.identity.program.clone(), contacts };
        let program = node.and_then(|node| self.nodes().nth(node));
        if program.is_some_and(|(program, _)| self.workloads.contains_key(program.name)) {
            // Every attempt prints the same, and the sentence has what the notices report.
            let attempt = lines.rsplit(|line| line.starts_with(NOTICE)).find(|lines| !lines.is_empty());
            let blame = match failure.identity.invariant {
                FailureName::NoReply => "a server does not reply",
                _ => "an adapter does not work",
            };
            return format!(
                "{blame}, even without faults; {what}{}{advice}",
                attempt.map(last).unwrap_or_default()
            );
        }
        if program.is_some_and(|(program, _)| self.suites.contains_key(program.name)) {
            let printed = Vec::from_iter(lines.iter().filter(|line| !line.starts_with(NOTICE)).cloned());
            let output = if printed.is_empty() { ". It printed nothing".to_owned() } else { last(&printed) };
            return format!("a suite does not start; {what}{output}{advice}");
        }
        format!("the servers do not start, even without faults; {what}{}{advice}", last(&lines))
    }
}
