//! Turns the actions and the traffic of a run into steps, each of which can become a row of the story.

use super::errors;
use super::exchanges::{StoryExchange, exchanges};
use super::untaken::{UntakenJob, untaken_jobs};
use super::words::{announces_leader, shape, without_timestamp};
use crate::wire::DataAccess;
use crate::wire::timeline::{StoryMoment, time};
use crate::wire::{WireProtocol, printable};
use seedfast_campaign::looks_generated;
use seedfast_sim::explanation::{ActionKind, ActionVerb, Explanation, ProgramAction};
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::{BTreeMap, BTreeSet, FailureRecord};

/// The time in nanoseconds within which one thing follows another at once.
pub(super) const PROMPT: u64 = 20_000_000;
/// The time from which an exchange is slow.
const SLOW: u64 = 200_000_000;
/// The number of lines from which those that a server prints before it is ready are a banner.
const BANNER_LINES: usize = 4;
/// Maximum number of different calls on files that share a step.
const CALLS_OF_STEP: usize = 8;
/// Parts of the paths that runtimes and test runners use by themselves.
const RUNTIME_PATHS: [&str; 10] = [
    "__pycache__",
    "hsperfdata",
    "/dev/",
    ".pytest_cache",
    "node_modules/.",
    ".timestamp-",
    "/tmp/jest_",
    "-compile-cache",
    "/go-build",
    "/surefire",
];

/// An exchange, a printed line or traceback, consecutive calls on files, or what happened to a program.
pub(super) struct StoryStep<'a> {
    pub(super) moment: StoryMoment,
    /// The first action, or the origin of the request.
    pub(super) action: &'a ProgramAction,
    pub(super) kind: ActionKind,
    /// The request, the line, or the names and the contents of the files.
    pub(super) text: String,
    pub(super) exchange: Option<StoryExchange<'a>>,
    pub(super) calls: Vec<&'a ProgramAction>,
    /// What follows the text in its row.
    pub(super) remark: String,
    /// A number that is equal for the steps of one program that differ only in their values.
    pub(super) shape: usize,
    /// Whether it is an error, or an exchange that failed or was slow.
    pub(super) is_troubled: bool,
    /// Whether it is left out unless it matters by itself.
    pub(super) is_minor: bool,
    /// Whether the violation quotes it.
    pub(super) is_quoted: bool,
}

impl<'a> StoryStep<'a> {
    fn new(moment: StoryMoment, action: &'a ProgramAction) -> Self {
        StoryStep {
            moment,
            action,
            kind: action.kind,
            text: action.text.clone(),
            exchange: None,
            calls: Vec::new(),
            remark: String::new(),
            shape: 0,
            is_troubled: action.has_failed && action.kind != ActionKind::FileRead,
            is_minor: false,
            is_quoted: false,
        }
    }

    pub(super) fn reply(&self) -> &str {
        self.exchange.as_ref().and_then(|exchange| exchange.reply.as_ref()).map_or("", |reply| &reply.text)
    }

    pub(super) fn involves(&self, node: Option<u8>) -> bool {
        self.action.node == node
            || self.exchange.as_ref().is_some_and(|exchange| Some(exchange.nodes[1]) == node)
    }

    pub(super) fn is_error(&self) -> bool {
        self.kind == ActionKind::Log && self.is_troubled
    }

    /// Whether it is a request that may have changed its server's data.
    pub(super) fn is_write(&self) -> bool {
        !self.is_minor
            && self.exchange.as_ref().is_some_and(|one| {
                one.access >= DataAccess::Write
                    && one.request.read.is_some()
                    && !one.traits.is_error
                    && !one.traits.is_routine
            })
    }

    pub(super) fn is_crash(&self) -> bool {
        self.kind == ActionKind::Loss && !self.is_file_loss()
    }

    pub(super) fn is_file_loss(&self) -> bool {
        matches!(self.action.verb, ActionVerb::LoseData | ActionVerb::LoseName)
    }

    pub(super) fn is_fault(&self) -> bool {
        self.kind == ActionKind::Fault || self.is_crash()
    }

    /// Returns the entry of a history that it prints.
    pub(super) fn history(&self) -> Option<&str> {
        Some(self.text.split_once("[history]").filter(|_| self.kind == ActionKind::Log)?.1.trim())
    }

    /// Whether it gives new contents to a file that another step reads.
    pub(super) fn is_source_of(&self, read: &StoryStep<'_>) -> bool {
        let is_change =
            |call: &&&ProgramAction| call.kind == ActionKind::FileChange && call.verb != ActionVerb::Open;
        let mut names = self.calls.iter().filter(is_change).map(|call| names_in(call)[1]);
        self.action.node == read.action.node
            && names.any(|name| read.calls.iter().any(|call| file_name(&call.object) == name))
    }

    /// Whether it is a call on a file that the account of a power loss names.
    pub(super) fn concerns(&self, loss: &StoryStep<'_>) -> bool {
        let mut names = self.calls.iter().flat_map(|call| names_in(call));
        self.action.node == loss.action.node && names.any(|name| names_in(loss.action).contains(&name))
    }
}

fn is_runtime_path(text: &str) -> bool {
    RUNTIME_PATHS.iter().any(|part| text.contains(part))
}

/// Whether a file is in `/tmp` and has a generated name.
pub(super) fn is_scratch_path(path: &str) -> bool {
    // The random part of a name from Python's `tempfile` may have only lowercase letters.
    path.strip_prefix("/tmp/").is_some_and(|name| name.starts_with("tmp") || looks_generated(name))
}

/// A program may name one file by an absolute and by a relative path.
pub(super) fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

/// Returns the name of a call's file, and its new name.
pub(super) fn names_in(call: &ProgramAction) -> [&str; 2] {
    let is_rename = matches!(call.verb, ActionVerb::Rename | ActionVerb::LoseName);
    [file_name(&call.object), file_name(if is_rename { &call.details.target } else { &call.object })]
}

pub(super) fn is_same_call(one: &ProgramAction, other: &ProgramAction) -> bool {
    one.details.call == other.details.call && one.object == other.object
}

/// Returns the text that a call wrote or read, as one line.
pub(super) fn contents(call: &ProgramAction) -> String {
    let line_end = if call.contents.ends_with('\n') { "\\n" } else { "" };
    printable(call.contents.replace('\0', " .. ").trim_start_matches(' ').as_bytes()) + line_end
}

/// The steps of a run, in their order.
pub(super) struct RunSteps<'a> {
    pub(super) explanation: &'a Explanation,
    pub(super) steps: Vec<StoryStep<'a>>,
    /// The time of the last action.
    pub(super) end: u64,
    /// When each node last sent anything to each other one, or tried to connect.
    pub(super) last_contacts: BTreeMap<[u8; 2], StoryMoment>,
    /// The steps that queued a job which was never taken.
    pub(super) untaken: BTreeMap<usize, UntakenJob>,
}

impl<'a> RunSteps<'a> {
    pub(super) fn new(explanation: &'a Explanation, failure: &FailureRecord) -> Self {
        let lasts =
            explanation.actions.last().into_iter().chain(explanation.traffic.last().map(|last| &last.origin));
        let mut run = RunSteps {
            explanation,
            steps: Vec::new(),
            last_contacts: BTreeMap::new(),
            untaken: BTreeMap::new(),
            end: lasts.map(|last| last.at).max().unwrap_or(0),
        };
        let mut of_nodes = BTreeMap::<_, Vec<_>>::new();
        for (index, action) in explanation.actions.iter().enumerate() {
            of_nodes.entry(action.node).or_default().push((StoryMoment::of_action(index, action), action));
        }
        for actions in of_nodes.values() {
            let notice = |verb| actions.iter().position(|(_, action)| action.verb == verb);
            // A server that became ready has a setup that succeeded.
            let boot = notice(ActionVerb::Start)
                .zip(notice(ActionVerb::Ready))
                .map_or(0..0, |(started, ready)| started.min(ready)..ready);
            run.add_lines(&actions[boot.start..], boot.len(), failure);
            run.add_calls(&actions[boot.start..], actions[boot.end].0);
            run.add_events(&actions[boot.start..]);
        }
        run.add_exchanges();
        run.steps.shared_sort_by_key(|step| step.moment);
        run.join_calls();
        run.mark_unsynced_writes();
        run.classify();
        run.mark_internals();
        // The checker of a history names what was lost.
        if explanation.is_hang && run.steps.iter().all(|step| step.history().is_none()) {
            run.untaken = untaken_jobs(&run.steps);
        }
        run
    }

    pub(super) fn host(&self, node: Option<u8>) -> &'a str {
        node.and_then(|node| self.explanation.nodes.get(usize::from(node))).map_or("", |node| &node.name)
    }

    /// Returns what the hosts of one program's instances have in common.
    pub(super) fn program(&self, node: Option<u8>) -> &'a str {
        self.host(node).trim_end_matches(|c: char| c.is_ascii_digit())
    }

    fn add_lines(
        &mut self,
        actions: &[(StoryMoment, &'a ProgramAction)],
        booted: usize,
        failure: &FailureRecord,
    ) {
        let is_line = |(_, action): &&(StoryMoment, &ProgramAction)| action.kind == ActionKind::Log;
        let banner = actions[..booted]
            .iter()
            .filter(is_line)
            .map(|(_, line)| shape(&line.text))
            .collect::<BTreeSet<_>>();
        let mut of_threads = BTreeMap::<_, Vec<_>>::new();
        for &(moment, line) in actions.iter().filter(is_line) {
            if failure.lines.iter().any(|quote| line.node == Some(quote.node) && line.text == quote.text) {
                self.steps.push(StoryStep { is_quoted: true, ..StoryStep::new(moment, line) });
            }
            of_threads.entry(&line.thread).or_default().push((moment, line));
        }
        let quoted =
            self.steps.iter().filter(|step| step.is_quoted).map(|step| step.moment).collect::<BTreeSet<_>>();
        for lines in of_threads.values() {
            for entry in errors::entries(&Vec::from_iter(lines.iter().map(|(_, line)| *line))) {
                let (moment, line) = lines[entry.line];
                // The exchanges show what an access log would.
                let is_access = entry.text.contains("] STATEMENT: ")
                    || entry.text.contains(" HTTP/1.")
                    || line.verb == ActionVerb::HttpResponse;
                let is_banner = banner.len() >= BANNER_LINES
                    && banner.contains(&shape(&entry.text))
                    && !(moment > actions[booted].0 && announces_leader(&entry.text));
                let remark = entry.place.map(|place| format!("  at {place}")).unwrap_or_default();
                let is_excerpted =
                    !entry.is_error && failure.output.iter().any(|shown| shown.starts_with(&entry.text));
                let may_be_quoted = quoted.contains(&moment)
                    || (!remark.is_empty()
                        && failure.lines.iter().any(|quote| quote.text.contains(&entry.text)));
                let is_same = |step: &&mut StoryStep<'_>| {
                    step.is_quoted && step.moment >= moment && entry.text.starts_with(&step.text)
                };
                if !remark.is_empty()
                    && may_be_quoted
                    && let Some(step) = self.steps.iter_mut().find(is_same)
                {
                    step.remark = remark;
                } else if !is_excerpted && !is_access && !is_banner && !quoted.contains(&moment) {
                    self.steps.push(StoryStep {
                        text: without_timestamp(&entry.text).to_owned(),
                        remark,
                        is_troubled: entry.is_error,
                        ..StoryStep::new(moment, line)
                    });
                }
            }
        }
    }

    /// Adds the changes of files, and the reads of those files.
    fn add_calls(&mut self, actions: &[(StoryMoment, &'a ProgramAction)], ready: StoryMoment) {
        let changes = actions.iter().filter(|(_, action)| action.kind == ActionKind::FileChange);
        let changed = changes.flat_map(|(_, change)| names_in(change)).collect::<BTreeSet<_>>();
        let mut previous = ActionVerb::Other;
        for &(moment, call) in actions
            .iter()
            .filter(|(_, call)| matches!(call.kind, ActionKind::FileChange | ActionKind::FileRead))
        {
            // An application may keep its data there too, as in `/usr/src/app` of a container.
            let is_of_system = call.object.starts_with("/etc/") || call.object.starts_with("/usr/");
            let is_telling = match (call.kind, call.verb) {
                (ActionKind::FileChange, _) => true,
                _ if (call.places.is_empty() || is_of_system)
                    && !changed.contains(file_name(&call.object)) =>
                {
                    false
                }
                (_, ActionVerb::Open) => call.has_failed,
                // The end of a file matters if it is its beginning too.
                _ => call.has_failed || !call.data.is_empty() || previous == ActionVerb::Open,
            };
            previous = call.verb;
            if is_telling && !is_runtime_path(&call.object) {
                let text = format!("{} {} {}", call.details.call, names_in(call)[1], contents(call));
                let step = self.steps.push_mut(StoryStep {
                    text,
                    calls: vec![call],
                    ..StoryStep::new(moment, call)
                });
                // The server became ready in spite of that failure.
                step.is_troubled &= moment >= ready;
            }
        }
    }

    /// Adds faults, crashes, starts, ends and preemptions, and the failures of sockets that no exchange shows.
    fn add_events(&mut self, actions: &[(StoryMoment, &'a ProgramAction)]) {
        let first = self.steps.len();
        let last_start =
            actions.iter().rfind(|(_, action)| action.verb == ActionVerb::Start).map(|(moment, _)| *moment);
        let mut is_setup = false;
        let mut crash: Option<usize> = None;
        for &(moment, action) in actions {
            let mut step = StoryStep::new(moment, action);
            if matches!(action.verb, ActionVerb::Start | ActionVerb::StartSetup) {
                is_setup = action.verb == ActionVerb::StartSetup;
            }
            let is_shown = match action.kind {
                ActionKind::Log | ActionKind::FileChange | ActionKind::FileRead => false,
                ActionKind::Send | ActionKind::Receive => action.details.has_timed_out,
                ActionKind::Connection => action.has_failed,
                // It never struck, or is a crash, which has an action of its own.
                ActionKind::Fault => !action.text.is_empty(),
                _ => !is_runtime_path(&action.object),
            };
            match (action.verb, crash) {
                _ if !is_shown => continue,
                (
                    ActionVerb::Connect | ActionVerb::Shutdown | ActionVerb::Ready | ActionVerb::EndWorkload,
                    _,
                ) => continue,
                (ActionVerb::Start, Some(index)) => {
                    let is_pending = |step: &&mut StoryStep<'_>| {
                        step.is_crash() && step.action.node == action.node && step.remark.is_empty()
                    };
                    for crash in self.steps[first..=index].iter_mut().filter(is_pending) {
                        crash.remark = format!("; starts again at {}", time(action.at));
                    }
                    crash = None;
                    continue;
                }
                (ActionVerb::Start, _) => step.is_minor = true,
                (ActionVerb::Exit(0), _) if is_setup || last_start < Some(moment) => step.is_minor = true,
                (ActionVerb::Exit(_), _) => {
                    step.kind = ActionKind::Loss;
                    crash = Some(self.steps.len());
                }
                // The kernel reports a loss only when it mounts the disk again.
                (_, Some(index)) if step.is_file_loss() => step.moment = self.steps[index].moment,
                _ if step.is_crash() => crash = Some(self.steps.len()),
                _ => {}
            }
            self.steps.push(step);
        }
    }

    fn add_exchanges(&mut self) {
        let crashes = self.steps.iter().filter(|step| step.is_crash());
        let crashes = Vec::from_iter(crashes.filter_map(|step| Some((step.action.node?, step.moment))));
        for mut exchange in exchanges(self.explanation, &crashes) {
            let mut step = StoryStep::new(exchange.request.sent, exchange.request.sender);
            let contact = self.last_contacts.entry(exchange.nodes).or_insert(step.moment);
            *contact = step.moment.max(*contact);
            let has_failed = match exchange.completed() {
                _ if exchange.cancelled.is_some() => true,
                Some(_) => {
                    exchange.traits.is_error
                        || exchange.request.pieces.iter().sum::<usize>() > exchange.request.length
                }
                None => {
                    exchange.ends[0].is_some()
                        || (self.explanation.is_hang && exchange.protocol != WireProtocol::Database)
                }
            };
            step.kind = ActionKind::Send;
            step.text = std::mem::take(&mut exchange.request.text);
            step.is_troubled =
                has_failed || exchange.completed().map_or(self.end, |end| end.at) > step.moment.at + SLOW;
            if step.is_troubled || !exchange.traits.is_routine {
                self.steps.push(StoryStep { exchange: Some(exchange), ..step });
            }
        }
    }

    /// Joins the calls that one line of code makes on files, as long as nothing else happens on their node.
    fn join_calls(&mut self) {
        let exchanges = self.steps.iter().filter_map(|step| step.exchange.as_ref());
        let replies =
            exchanges.map(|exchange| (Some(exchange.nodes[1]), exchange.served())).collect::<BTreeSet<_>>();
        let mut latest = BTreeMap::<Option<u8>, usize>::new();
        for step in std::mem::take(&mut self.steps) {
            let ProgramAction { node, thread, places, .. } = step.action;
            if let Some(first) = latest.get(node).map(|index| &mut self.steps[*index])
                && let (Some(last), false) = (first.calls.last(), step.calls.is_empty())
                && (&last.thread, &last.places, last.kind, last.has_failed)
                    == (thread, places, step.kind, false)
                && step.moment.at < first.moment.at + PROMPT
                && first.calls.chunk_by(|one, next| is_same_call(one, next)).count() < CALLS_OF_STEP
                && replies.range((*node, first.moment)..(*node, step.moment)).next().is_none()
            {
                first.calls.push(step.action);
                first.text += &format!(" {}", step.text);
                first.is_troubled |= step.is_troubled;
            } else {
                latest.insert(*node, self.steps.len());
                self.steps.push(step);
            }
        }
    }
}
