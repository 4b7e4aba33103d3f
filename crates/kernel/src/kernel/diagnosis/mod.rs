//! Watches a program for the diagnostic replay, and for the judges of deadlocks and of limits.
//!
//! The scheduler reports each resumption of a thread and each attempt of a call. Nothing here draws a number, reads a
//! clock of the program or has an output, so that the replay has the trace of the run that it explains.

mod dumps;
mod functions;
mod hangs;
mod images;
mod interpreters;
mod limits;
mod locks;
mod mutexes;
mod narration;
mod output;
mod payloads;
pub(crate) mod place;
mod runtimes;
mod senders;
mod snapshot;
mod stacks;
mod symbols;
mod symptoms;
mod unflushed;

pub use functions::waiting_functions;
pub use hangs::{EndlessWait, HangAnalysis, analyse_hang};
pub(crate) use locks::LockWatch;
pub use narration::error_text;
pub(super) use runtimes::watch_line;
pub use symptoms::{NotedSymptom, StartEnd, StartHistory, StartRecord, Symptom};
pub use unflushed::UnflushedLines;

use super::{CallResult, CallStop, Kernel, SystemCall, VIOLATION, pseudo};
use crate::kernel::base::ObjectId;
use seedfast_boundary::{ObservationKind, Output};
use seedfast_sim::explanation::{ActionKind, ActionVerb, ProgramAction, SourceFrame, TrafficEvent};
use seedfast_sim::{BTreeMap, KernelNotice};
use stacks::{StackId, StackTable};
use std::collections::VecDeque;
use std::path::PathBuf;

/// Maximum number of actions and events of sockets that are kept for a node. The oldest are discarded.
const MOST_ACTIONS: usize = 200_000;
/// Number of calls that transfer nothing after which such calls are left out, until their thread makes progress.
const FRUITLESS_SHOWN: u64 = 200;

/// The text of a power loss, whether it strikes within a call or between two.
pub const LOSES_POWER: &str = "LOSES POWER";

/// Where a process of an executable and its program are written for a debugger.
pub struct CorePaths {
    pub core: PathBuf,
    pub executable: PathBuf,
    pub libraries: PathBuf,
}

/// An action, before its time and its lines of code are looked up.
pub struct RecordedAction {
    pub turn: u64,
    /// The number of resumptions of the node's threads before it.
    pub step: u64,
    /// The number of the turn's outputs that have to take effect for it to have happened.
    pub outputs: usize,
    stack: Option<StackId>,
    pub action: ProgramAction,
    /// The event of a socket, of which `action` is only the origin.
    pub traffic: Option<Box<TrafficEvent>>,
}

/// The latest call of a thread.
#[derive(Default)]
struct ThreadActivity {
    call: SystemCall,
    turn: u64,
    /// The connection that the call is about to close.
    closing: Option<String>,
    /// The number of calls since the thread last had to wait, and the turn of the first.
    streak: u64,
    streak_turn: u64,
    /// The number of those calls that have transferred nothing since one last did.
    fruitless: u64,
    last_result: Option<(SystemCall, i64)>,
    spawned_at: Option<StackId>,
}

/// A call that could not transfer anything, and was not followed by one that could.
#[derive(Clone, Copy)]
struct BlockedTransfer {
    turn: u64,
    stack: StackId,
}

/// What is recorded about one start of a program.
#[derive(Default)]
struct ProgramActivity {
    /// The threads by id.
    threads: BTreeMap<i32, ThreadActivity>,
    /// For each async task, the turns and the stacks in which it registered the wakers that still exist.
    tasks: BTreeMap<usize, Vec<(u64, StackId)>>,
    /// The number of objects that existed after the latest call.
    known_objects: Option<ObjectId>,
    opened_at: BTreeMap<ObjectId, StackId>,
    /// The latest read (`false`) and write (`true`) of each socket, if it is blocked.
    blocked: BTreeMap<(ObjectId, bool), BlockedTransfer>,
    /// The bytes by which each stack has raised the peak of the heap, by process.
    growth: BTreeMap<i32, BTreeMap<StackId, usize>>,
    /// That peak for each process of an executable.
    peaks: BTreeMap<i32, usize>,
    dumps: dumps::RuntimeDumps,
}

/// What the diagnostic replay records about one node.
#[derive(Default)]
pub(crate) struct NodeDiagnosis {
    actions: VecDeque<RecordedAction>,
    written: payloads::WrittenFiles,
    stacks: StackTable,
    program: ProgramActivity,
    steps: u64,
    /// Each turn in which a thread ran, with its first step.
    first_steps: Vec<(u64, u64)>,
    /// The step after which a debugger takes over.
    stop_after: Option<u64>,
    /// Where an executable is written at that step.
    core_files: Option<CorePaths>,
    /// The number of this turn's outputs that were searched for log lines.
    scanned: usize,
    /// The stack and the step of the latest panic or crash.
    failure: Option<(StackId, u64)>,
    causes: Vec<String>,
}

/// What a node contributes to an explanation, beside its state.
pub struct NodeAccount {
    pub actions: Vec<RecordedAction>,
    pub causes: Vec<String>,
    /// The backtrace and the step of the latest panic or crash.
    pub failure: Option<(Vec<SourceFrame>, u64)>,
    pub steps: u64,
    pub first_steps: Vec<(u64, u64)>,
}

impl Kernel {
    /// Makes this run a diagnostic replay, in which the program has further variables.
    pub fn begin_diagnosis(
        &mut self,
        stop_after: Option<u64>,
        core_files: Option<CorePaths>,
        environment: &[(String, String)],
    ) {
        if let Some(launch) = self.setup.launch.as_mut().and_then(std::rc::Rc::get_mut) {
            for (name, value) in environment {
                launch.environment.retain(|variable| variable.split('=').next() != Some(name));
                launch.environment.push(format!("{name}={value}"));
            }
        }
        self.record_starts(true);
        self.network.usage.tap = Some(Box::default());
        self.diagnosis = Some(Box::new(NodeDiagnosis { stop_after, core_files, ..NodeDiagnosis::default() }));
    }

    /// Returns what was recorded, with the user's lines of code.
    pub fn account(&mut self) -> NodeAccount {
        let NodeDiagnosis { actions, stacks, causes, failure, steps, first_steps, .. } = self.diagnosis();
        for RecordedAction { stack, action, .. } in actions.iter_mut() {
            action.text = action.describe(&action.object);
            action.places = stack.map(|stack| stacks.places(stack)).unwrap_or_default();
        }
        let failure = failure.map(|(stack, step)| (stacks.frames(stack).to_vec(), step));
        NodeAccount {
            actions: std::mem::take(actions).into(),
            causes: causes.clone(),
            failure,
            steps: *steps,
            first_steps: std::mem::take(first_steps),
        }
    }

    fn diagnosis(&mut self) -> &mut NodeDiagnosis {
        self.diagnosis.as_mut().expect("only a diagnostic replay records anything")
    }

    fn activity(&mut self, thread: usize) -> &mut ThreadActivity {
        let id = self.caller.process.threads.get(thread).id;
        self.diagnosis().program.threads.entry(id).or_default()
    }

    /// Returns `main`, or the name of a thread with its ordinal.
    fn thread_label(&mut self, thread: usize) -> String {
        match (
            self.caller.process.threads.get(thread).id - self.program.processes.first_id(),
            self.caller.process.threads.name(thread),
        ) {
            (0, _) => "main".to_owned(),
            (ordinal, name)
                if name == self.caller.process.threads.name(0)
                    && self.caller.process.id() == self.program.processes.first_id() =>
            {
                format!("#{ordinal}")
            }
            (ordinal, name) => format!("{}#{ordinal}", name.escape_ascii()),
        }
    }

    /// Begins to watch a program that has just been loaded.
    pub(super) fn watch_program(&mut self) {
        self.reset_locks();
        if let Some(diagnosis) = &mut self.diagnosis {
            (diagnosis.program, diagnosis.failure) = (ProgramActivity::default(), None);
        }
        self.sample_heap();
    }

    /// Runs a thread, whose last call returned `result`, until its next call.
    #[inline(always)]
    pub(super) fn resume_watched(&mut self, thread: usize, result: i64) -> SystemCall {
        let mut call = self.resume_thread(thread, result);
        if self.diagnosis.is_some() || self.cluster.supervision.growth.memory.is_some() {
            call = self.watch_call(thread, call);
        }
        if (call.number == libc::SYS_futex || self.locks.is_active())
            && !self.caller.process.space.has_own_runtime()
        {
            self.sample_locks(thread, &call);
        }
        call
    }

    /// Serves the calls that exist only in a diagnostic replay or under `max_memory`, and returns the first other one.
    #[cold]
    fn watch_call(&mut self, thread: usize, mut call: SystemCall) -> SystemCall {
        loop {
            if self.charge_allocation(&call) && call.number == pseudo::HEAP_GREW {
                // The scheduler holds the thread at any call now.
                call = SystemCall::new(libc::SYS_gettid, &[]);
            }
            let result = match call.number {
                pseudo::WAKER => self.record_waker(thread, call.arguments),
                pseudo::HEAP_GREW => self.record_growth(thread, call.arguments[0]),
                _ => match self.capture_dump(&mut call) {
                    Some(result) => result,
                    None => break,
                },
            };
            call = self.resume_thread(thread, result);
        }
        if self.diagnosis.is_some() {
            self.record_call(thread, call);
        }
        call
    }

    fn record_call(&mut self, thread: usize, call: SystemCall) {
        self.record_lines(None);
        let closing = self.about_to_close(&call);
        let (turn, activity) = (self.caller.turn, self.activity(thread));
        (activity.call, activity.turn, activity.closing) = (call, turn, closing);
        if activity.streak == 0 {
            activity.streak_turn = turn;
        }
        activity.streak += 1;
        let diagnosis = self.diagnosis();
        diagnosis.steps += 1;
        if diagnosis.first_steps.last().is_none_or(|(last, _)| *last != turn) {
            diagnosis.first_steps.push((turn, diagnosis.steps));
        }
        if diagnosis.stop_after == Some(diagnosis.steps) {
            self.stop_for_debugger(thread);
        }
        if call.number == pseudo::SPIN {
            let stack = self.final_stack_id(thread);
            self.diagnosis().failure = Some((stack, self.diagnosis().steps));
        } else if matches!(call.number, pseudo::PANIC | pseudo::FAULT | pseudo::REAL_CLOCK) {
            self.record_failure(thread);
        }
    }

    fn stop_for_debugger(&mut self, thread: usize) {
        if let Some(function) = self.caller.process.space.as_function() {
            function.stop_for_debugger(thread);
        } else if let Some(files) = self.diagnosis().core_files.take()
            && let Err(why) = self
                .caller
                .dump_core(thread, &files)
                .and_then(|()| self.with_files(|call| call.link_libraries(&files.libraries)))
        {
            self.progress.findings.core_error.replace(Some(format!(
                "cannot write {} ({why}); set TMPDIR to another directory",
                files.core.display()
            )));
        }
    }

    pub(super) fn record_failure(&mut self, thread: usize) {
        let (stack, diagnosis) = (self.stack_id(thread), self.diagnosis());
        diagnosis.failure = Some((stack, diagnosis.steps));
    }

    /// Records the outcome of an attempt of a call.
    #[cold]
    pub(super) fn record_attempt(&mut self, thread: usize, call: &SystemCall, outcome: CallResult) {
        let has_thread = self.supervisor.is_running && !matches!(outcome, Err(CallStop::Ended));
        self.record_traffic(has_thread.then_some(thread));
        let result = match outcome {
            _ if !self.supervisor.is_running => return,
            Ok(value) => value,
            Err(CallStop::Errno(number)) => -i64::from(number),
            Err(CallStop::Wait(_)) if self.caller.call.paused.is_none() => {
                let activity = self.activity(thread);
                (activity.streak, activity.fruitless) = (0, 0);
                return self.record_blocked(thread, call, true);
            }
            Err(CallStop::Wait(_) | CallStop::Ended) => return,
            Err(_) => return self.record_failure(thread),
        };
        let would_block = result == -i64::from(libc::EAGAIN) && self.caller.call.deadline.is_none();
        self.record_blocked(thread, call, would_block);
        self.record_expiry(thread, call, result);
        self.record_origin(thread, call, result);
        let activity = self.activity(thread);
        activity.fruitless = if result > 0 { 0 } else { activity.fruitless + 1 };
        if call.number < pseudo::FIRST {
            activity.last_result = Some((*call, result));
        }
        if activity.fruitless < FRUITLESS_SHOWN
            && !would_block
            && !self.is_in_loader(thread)
            && let Some(action) = self.describe_call(thread, call, result)
        {
            self.record(Some(thread), action, self.diagnosis.as_ref().map_or(0, |own| own.scanned));
        }
        self.record_lines(Some(thread));
    }

    /// Ends a turn.
    #[inline]
    pub(super) fn watch_turn_end(&mut self) {
        self.judge_limits();
        if self.diagnosis.is_some() {
            self.record_lines(None);
            self.diagnosis().scanned = 0;
        }
    }

    /// Records that a suspended thread is preempted.
    pub(super) fn narrate_switch(&mut self, thread: usize, hold: std::time::Duration) {
        if self.diagnosis.is_some() {
            let mut action = ProgramAction::default();
            (action.kind, action.text) = (ActionKind::Switch, format!("IS PREEMPTED for {hold:?}"));
            self.record(Some(thread), action, self.out.outputs().len());
        }
    }

    /// Records the end of a request of `io_submit` as that of a call. Its thread has gone on, so it has no stack.
    pub(super) fn narrate_request(&mut self, thread: usize, call: &SystemCall, result: i64) {
        if let Some(action) = self.describe_call(thread, call, result) {
            self.record(None, action, self.out.outputs().len());
        }
    }

    /// Logs the text of an action as a notice, and records the action with its data in place of that line.
    pub(super) fn log_action(&mut self, action: ProgramAction) {
        if self.diagnosis.is_none() {
            return self.notice(&action.text);
        }
        self.record_lines(None);
        self.notice(&action.text);
        let outputs = self.out.outputs().len();
        self.diagnosis().scanned = outputs;
        self.record(None, action, outputs);
    }

    /// Records an action that has no line in the trace.
    pub(super) fn record_unlogged(&mut self, action: ProgramAction) {
        if self.diagnosis.is_some() {
            self.record(None, action, self.out.outputs().len());
        }
    }

    /// Records the lines that were logged since the last search.
    fn record_lines(&mut self, thread: Option<usize>) {
        self.record_traffic(None);
        let end = self.out.outputs().len();
        // One write can have thousands of lines.
        let mut origin = None;
        for index in std::mem::replace(&mut self.diagnosis().scanned, end)..end {
            let Output::Observe { kind: kind @ (ObservationKind::LOG | VIOLATION), bytes } =
                &self.out.outputs()[index]
            else {
                continue;
            };
            let (line, mut action) = (String::from_utf8_lossy(bytes), ProgramAction::default());
            action.text = line.to_string();
            if *kind == VIOLATION {
                action.kind = ActionKind::Lifecycle;
                action.text = line.replacen('\n', ": ", 1);
            } else if let Some(notice) = KernelNotice::decode(&line) {
                (action.kind, action.verb) = notice.action();
                match action.verb {
                    // A judge may quote a logged line, which therefore stays whole.
                    ActionVerb::HttpResponse => {}
                    ActionVerb::LosePower => action.text = LOSES_POWER.to_owned(),
                    _ => action.text = notice.sentence(),
                }
            }
            let origin = origin.get_or_insert_with(|| self.origin_of(thread)).clone();
            self.record_from(origin, action, index + 1);
        }
    }

    /// Returns the label and the stack of the thread that acts, if it is not the kernel.
    fn origin_of(&mut self, thread: Option<usize>) -> (String, Option<StackId>) {
        thread.map(|thread| (self.thread_label(thread), Some(self.stack_id(thread)))).unwrap_or_default()
    }

    fn record(&mut self, thread: Option<usize>, action: ProgramAction, outputs: usize) {
        let origin = self.origin_of(thread);
        self.record_from(origin, action, outputs);
    }

    fn record_from(
        &mut self,
        (thread, stack): (String, Option<StackId>),
        mut action: ProgramAction,
        outputs: usize,
    ) {
        action.node = Some(self.setup.node);
        action.thread = thread;
        let turn = self.caller.turn;
        let diagnosis = self.diagnosis();
        if diagnosis.actions.len() == MOST_ACTIONS {
            diagnosis.actions.pop_front();
        }
        diagnosis.actions.push_back(RecordedAction {
            turn,
            step: diagnosis.steps,
            outputs,
            stack,
            action,
            traffic: None,
        });
    }
}
