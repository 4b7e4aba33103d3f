//! Joins what the kernels recorded in a diagnostic replay with its trace, which has the true times and the faults.

use crate::cluster::judges::remedies::FailedRun;
use crate::kernel::diagnosis::{HangAnalysis, LOSES_POWER, analyse_hang, waiting_functions};
use crate::kernel::progress::TestKind;
use crate::kernel::{ClusterProgress, Kernel};
use seedfast_boundary::{NodeId, PeerSet};
use seedfast_languages::read_errors;
use seedfast_sim::explanation::{
    ActionKind, ActionVerb, Explanation, ProgramAction, ProgramSnapshot, StopPoint,
};
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::trace::{Actor, EventKind, TraceReader, TurnCause};
use seedfast_sim::{FailureClass, FailureName, FailureRecord, RunOutput};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

/// The turns of a node, by the kernel's numbers, which begin with 1.
#[derive(Clone)]
struct NodeTurns {
    times: Vec<u64>,
    events: Vec<u64>,
    /// The number of each turn's outputs that took effect. A crash may drop the last ones.
    outputs: Vec<usize>,
    is_up: bool,
}

/// Returns the turns of each node, and the faults and crashes as actions.
fn read_trace(trace: &[u8], nodes: usize) -> (Vec<NodeTurns>, Vec<ProgramAction>) {
    let mut turns =
        vec![NodeTurns { times: vec![0], events: vec![0], outputs: vec![0], is_up: false }; nodes];
    let mut actions = Vec::new();
    for event in TraceReader::new(trace).into_iter().flatten().map_while(Result::ok) {
        let mut add = |node, kind, verb, text: &str| {
            let action = actions.push_mut(ProgramAction::default());
            action.verb = verb;
            (action.at, action.event) = (event.at.as_nanos(), event.index);
            (action.node, action.kind, action.text) = (node, kind, text.to_owned());
        };
        if let EventKind::Fault { target, text, .. } = event.what {
            add(target, ActionKind::Fault, ActionVerb::Other, text);
        }
        let Actor::Node(number) = event.who else { continue };
        let node = &mut turns[usize::from(number)];
        match event.what {
            EventKind::Turn { reason: TurnCause::EndOfBurst, .. } => {}
            EventKind::Turn { .. } => {
                node.times.push(event.at.as_nanos());
                node.events.push(event.index);
                node.outputs.push(0);
                node.is_up = true;
            }
            EventKind::Send { .. }
            | EventKind::SetTimer { .. }
            | EventKind::Submit { .. }
            | EventKind::Read { .. }
            | EventKind::Respond { .. }
            | EventKind::Observe { .. } => *node.outputs.last_mut().expect("there is a turn 0") += 1,
            EventKind::Down { power, dropped } => {
                node.is_up = false;
                let (verb, end) = if power {
                    (ActionVerb::LosePower, LOSES_POWER)
                } else {
                    (ActionVerb::Kill, "IS KILLED")
                };
                let cut = if dropped > 0 { "; what it sent last may not have left" } else { "" };
                add(Some(number), ActionKind::Loss, verb, &format!("{end}{cut}"));
            }
            _ => {}
        }
    }
    (turns, actions)
}

/// Returns whether each node is up at the end of a trace.
pub(crate) fn nodes_up(trace: &[u8], nodes: usize) -> Vec<bool> {
    read_trace(trace, nodes).0.iter().map(|turns| turns.is_up).collect()
}

/// Whether a run failed at a limit that requests reach when they pile up behind a hang.
pub(crate) fn is_pile_up(output: &RunOutput) -> bool {
    matches!(output.outcome.failed_check(), Some(FailureName::ThreadLimit | FailureName::DescriptorLimit))
}

/// Returns the nodes whose lack of progress is the violation that names `failed`. There are none for a wrong result.
fn stuck_nodes(
    progress: &ClusterProgress,
    output: &RunOutput,
    invariant: &FailureName,
    failed: u8,
) -> PeerSet {
    let unfinished = PeerSet::from_iter(progress.unfinished.borrow().iter().map(|(node, _)| NodeId(*node)));
    let tests = progress.operations.tests.borrow();
    let is_in_test = [TestKind::First, TestKind::Eventually]
        .into_iter()
        .any(|kind| tests.unfinished(kind).is_some_and(|(node, _)| node == failed));
    let is_unready = progress.readiness.pending.get().contains(NodeId(failed));
    if is_pile_up(output)
        || output.outcome.failures.first().is_some_and(is_hung_test)
        || *invariant == FailureName::Deadlock
        || (output.is_judged_at_end && (is_in_test || is_unready))
    {
        PeerSet::one(NodeId(failed))
    } else if output.is_judged_at_end && unfinished.contains(NodeId(failed)) {
        // The program that is named may only wait for its turn, after the other clients.
        unfinished
    } else {
        PeerSet::default()
    }
}

fn is_hung_test(failure: &FailureRecord) -> bool {
    failure.class == FailureClass::Hang && !failure.identity.test.is_empty()
}

/// Adds to each hang the functions in which its program waits. That can take seconds, and a test's name serves as well.
pub(crate) fn locate_hangs(failures: &mut [FailureRecord], snapshot_of: impl Fn(usize) -> ProgramSnapshot) {
    for failure in failures.iter_mut().filter(|failure| failure.class == FailureClass::Hang) {
        if let Some(node) = failure.node.filter(|_| !is_hung_test(failure)) {
            failure.identity.frames = waiting_functions(&snapshot_of(node.into()));
        }
    }
}

/// Marks the first line of each error that a thread has printed with its stack.
fn mark_errors(actions: &mut [ProgramAction]) {
    let mut of_threads = BTreeMap::<_, Vec<_>>::new();
    for line in actions.iter_mut().filter(|action| action.kind == ActionKind::Log) {
        of_threads.entry((line.node, line.thread.clone())).or_default().push(line);
    }
    for mut lines in of_threads.into_values() {
        let texts: Vec<&str> = lines.iter().map(|line| line.text.as_str()).collect();
        for report in read_errors(&texts) {
            let first = report.lines.start;
            report.into_row().attach_to(lines[first]);
        }
    }
}

/// Returns the explanation of a run that has just ended, and the node and its step at which `stop` lies.
pub(crate) fn assemble(
    kernels: &[Rc<RefCell<Kernel>>],
    output: &RunOutput,
    trace: &[u8],
    scheduled_end: u64,
    stop: StopPoint,
) -> (Explanation, Option<(u8, u64)>) {
    let mut kernels: Vec<_> = kernels.iter().map(|kernel| kernel.borrow_mut()).collect();
    let (turns, faults) = read_trace(trace, kernels.len());
    let mut explanation = Explanation::default();
    explanation.trace_hash = output.outcome.trace_hash;
    explanation.failures.clone_from(&output.outcome.failures);
    let mut actions = Vec::from_iter(faults.into_iter().map(|fault| (fault, None)));
    explanation.nodes = kernels
        .iter_mut()
        .zip(&turns)
        .map(|(kernel, turns)| kernel.snapshot(&turns.times, turns.is_up))
        .collect();
    let mut hang = HangAnalysis::default();
    if let Some(failure) = output.outcome.failures.first() {
        explanation.failed_node = failure.node;
        let failed = failure.node.map(usize::from);
        let invariant = &failure.identity.invariant;
        explanation.is_hang = output.is_judged_at_end || is_pile_up(output) || is_hung_test(failure);
        if let Some(failed) = explanation.failed_node.filter(|_| explanation.is_hang) {
            let stuck = stuck_nodes(kernels[0].progress(), output, invariant, failed);
            let up = kernels.iter_mut().zip(&turns).filter(|(_, turns)| turns.is_up);
            let mut up: Vec<_> = up.map(|(kernel, turns)| (&mut **kernel, &turns.times[..])).collect();
            // A run in which everything waits ends with its last event, and would have stayed so.
            let end = if *invariant == FailureName::ClientsFinish {
                scheduled_end
            } else {
                output.outcome.sim_nanos
            };
            hang = analyse_hang(&mut up, stuck, end);
            explanation.causes = std::mem::take(&mut hang.causes);
        }
        if let Some(starts) = failed.and_then(|node| kernels[node].start_history()) {
            let output = &starts.telling().output;
            explanation.first_error = output.first_error().cloned();
            if matches!(invariant, FailureName::CrashLoop | FailureName::Ready) {
                explanation.last_lines = output.last_lines.clone().into();
            }
        }
        let run = FailedRun {
            kernels: kernels.iter().map(|kernel| &**kernel).collect(),
            invariant,
            failed_node: explanation.failed_node,
            unanswered: &hang.unanswered,
        };
        run.add_remedies(&mut explanation);
    }
    // For each node, the event and the step at which it would stop.
    let mut stops = Vec::new();
    for ((kernel, turns), node) in kernels.iter_mut().zip(&turns).zip(0..) {
        let account = kernel.account();
        let has_failed = explanation.failed_node == Some(node);
        let (backtrace, failing_step) = account.failure.filter(|_| has_failed).unzip();
        explanation.backtrace.extend(backtrace.unwrap_or_default());
        explanation.causes.extend(account.causes.into_iter().filter(|_| has_failed));
        let turn_of = |step| account.first_steps.partition_point(|(_, first)| *first <= step).checked_sub(1);
        let mut logged = account.actions.iter().filter(|one| {
            one.traffic.is_none() && one.action.kind == ActionKind::Log && !explanation.is_hang
        });
        let step = match stop.at {
            Some(at) => account
                .first_steps
                .iter()
                .find(|(turn, _)| turns.times[*turn as usize] >= at)
                .map(|(_, step)| *step),
            None => failing_step.or(logged.next_back().map(|line| line.step)).or(Some(account.steps)),
        };
        if let Some((step, index)) = step.and_then(|step| Some((step, turn_of(step)?))) {
            stops.push((turns.events[account.first_steps[index].0 as usize], node, step));
        }
        for recorded in account.actions {
            let (turn, mut action) = (recorded.turn as usize, recorded.action);
            if recorded.outputs <= turns.outputs[turn] {
                (action.at, action.event) = (turns.times[turn], turns.events[turn]);
                actions.push((action, recorded.traffic));
            }
        }
    }
    actions.shared_sort_by_key(|(action, _)| action.event);
    for (action, traffic) in actions {
        match traffic {
            None => explanation.actions.push(action),
            Some(mut event) => {
                event.origin = action;
                event.position = explanation.actions.len();
                explanation.traffic.push(*event);
            }
        }
    }
    mark_errors(&mut explanation.actions);
    for (((kernel, turns), snapshot), node) in
        kernels.iter_mut().zip(&turns).zip(&mut explanation.nodes).zip(0..)
    {
        snapshot.is_awaited = hang.awaited.contains(NodeId(node));
        if explanation.is_hang && turns.is_up {
            let cycles = kernel.ask_runtimes(snapshot);
            if snapshot.is_awaited {
                explanation.causes.splice(..0, cycles);
            }
        }
    }
    locate_hangs(&mut explanation.failures, |node| explanation.nodes[node].clone());
    let wanted = stop.node.or(explanation.failed_node.filter(|_| stop.at.is_none()));
    let stops = stops.into_iter().filter(|(_, node, _)| wanted.is_none_or(|wanted| wanted == *node));
    let chosen = if stop.at.is_some() { stops.min() } else { stops.max() };
    (explanation, chosen.map(|(_, node, step)| (node, step)))
}
