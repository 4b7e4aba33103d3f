//! Cached starts: `execve` of an interpreter continues in a fork of a *template*, which has loaded the program's libraries.
//!
//! A template is a pure function of its [`TemplateRequest`], because a [kernel of its own](builder) builds it. So a run is
//! the same whether it finds a template in the job's cache or builds it. `seedfast-languages` has the rules.

mod builder;

use super::credentials::ProcessCredentials;
use super::descriptors::ObjectKind;
use super::files::{FileCall, InodeId, PathIdentity};
use super::memory::SavedMappings;
use super::settings::StartMode;
use super::signals::SavedActions;
use super::{CallResult, Kernel, ProgramStart};
use crate::platform::executable::sys_process::FrozenProcess;
use crate::platform::executable::templates::{self, SavedSpace};
use crate::platform::{Launch, PathAspect, leave_nodes, machine_files};
use seedfast_boundary::checksum::xxh3_64;
use seedfast_languages::starts::{TemplatePlan, TemplatePlanner, template_planner};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::rc::Rc;

/// A program that has this variable always starts cold.
const COLD_START: &str = "SEEDFAST_COLD_START";
/// One in this many starts is cold, so that a long campaign sees any number of hash seeds.
const COLD_ODDS: u64 = 32;
/// The templates among which a seed chooses for a client. One is frequent, so that a short campaign builds few.
const CLIENT_VARIANTS: [u8; 8] = [0, 0, 0, 0, 0, 0, 1, 2];
/// Each start on a node in a run needs a template of its own. Those of later starts would only evict the others.
const MOST_STARTS: u64 = 16;
/// The least delay of a start in a control, in nanoseconds. A failure that survives it needs no exact moment.
const SHORTEST_DELAY: u64 = 20_000_000;

/// How often a node has started each command in this run, by the hash of its arguments.
pub(super) type StartCounts = BTreeMap<u64, u64>;

/// All that a template depends on, beside the description of the cluster.
#[derive(Serialize)]
struct TemplateRequest {
    node: u8,
    /// The absolute paths of the interpreter and of the working directory.
    interpreter: String,
    directory: String,
    arguments: Vec<String>,
    variables: Vec<String>,
    plan: TemplatePlan,
    credentials: ProcessCredentials,
    limits: Vec<[u64; 2]>,
    actions: SavedActions,
    /// Whether each standard stream is `/dev/null`, rather than a pipe.
    null_streams: Vec<bool>,
    /// These two select the randomness: the number of this start of the command in its run, and a client's draw.
    number: u64,
    variant: u8,
}

fn hash_of(value: &impl Serialize) -> u64 {
    xxh3_64(&serde_json::to_vec(value).expect("it is plain data"))
}

impl TemplateRequest {
    fn key(&self) -> u64 {
        hash_of(self)
    }

    /// A replay with further variables, or after a fix of the program, has to get the same hash seed.
    fn entropy(&self) -> u64 {
        hash_of(&(self.node, &self.arguments, self.number, self.variant))
    }
}

/// The result of a request.
#[derive(Serialize, Deserialize)]
struct TemplateRecord {
    process: Option<SavedProcess>,
    inputs: TemplateInputs,
    /// What was read of the machine. A bundle has to list it even if another run has built the template.
    reads: Vec<(PathAspect, String)>,
    /// Why no more was imported.
    ending: String,
}

/// The kernel's state of a template, which is in a call of `fork`.
#[derive(Serialize, Deserialize)]
struct SavedProcess {
    space: SavedSpace,
    mappings: SavedMappings,
    actions: SavedActions,
    mask: u64,
    signal_stack: Option<(usize, i32, usize)>,
    strings: [usize; 3],
    /// Where the child's id has to be stored, or 0.
    id_word: usize,
}

/// What a template has seen of the files.
#[derive(Default, Serialize, Deserialize)]
struct TemplateInputs {
    /// Each path with the flags of its lookup.
    lookups: Vec<(String, i32, PathIdentity)>,
    /// Each directory with its names, in order and separated by slashes.
    listings: Vec<(String, String)>,
}

impl TemplateInputs {
    /// Returns a path at which a node differs.
    fn first_change(&self, call: &mut FileCall<'_>, cache_directory: &str) -> Option<&str> {
        if let Some((path, ..)) =
            self.lookups.iter().find(|(path, flags, seen)| call.identify(path, *flags) != *seen)
        {
            return Some(path);
        }
        // The lookups have shown that no name was removed which the template has used.
        let has_new_name = |(path, names): &&(String, String)| {
            // Both lists are sorted, so each search continues where the former has ended.
            let mut seen = names.split('/');
            call.inode_at(path).is_none_or(|directory| {
                call.files
                    .present_names(directory)
                    .any(|name| name != cache_directory && !seen.any(|own| own == name))
            })
        };
        self.listings.iter().find(has_new_name).map(|(path, _)| path.as_str())
    }
}

/// A template that is valid for the current call of `execve`.
pub(super) struct CachedStart {
    saved: SavedProcess,
    template: FrozenProcess,
}

impl Kernel {
    fn planner_of(&self, executable: InodeId) -> Option<&'static dyn TemplatePlanner> {
        self.starts.as_ref()?;
        // Most boots run once in a job, so their templates would never be used again.
        if self.setup.role.is_in_boot() && self.caller.now() < self.supervisor.warm_up_ends {
            return None;
        }
        template_planner(&self.files.path_of(executable))
    }

    /// Returns the nanoseconds that a control adds to the start of an executable.
    pub(super) fn start_delay(&self, executable: InodeId) -> u64 {
        match self.cluster.starts {
            // The delays differ between nodes, as the lengths of cold starts do.
            StartMode::Delayed(round) if self.planner_of(executable).is_some() => {
                SHORTEST_DELAY + hash_of(&(self.setup.node, round)) % (4 * SHORTEST_DELAY)
            }
            _ => 0,
        }
    }

    /// Returns the template for an executable that is about to be loaded, unless it starts cold.
    pub(super) fn cached_start(
        &mut self,
        thread: usize,
        inode: InodeId,
        start: &ProgramStart,
    ) -> Option<CachedStart> {
        let planner = self.planner_of(inode)?;
        let interpreter = self.files.path_of(inode);
        let found = self
            .template_request(thread, interpreter, planner, start)
            .map_err(str::to_owned)
            .and_then(|request| self.template(&request));
        found.inspect_err(|why| self.log_start("cold", why)).ok()
    }

    fn template_request(
        &mut self,
        thread: usize,
        interpreter: String,
        planner: &dyn TemplatePlanner,
        start: &ProgramStart,
    ) -> Result<TemplateRequest, &'static str> {
        let texts =
            |all: &[Vec<u8>]| Result::<Vec<_>, _>::from_iter(all.iter().cloned().map(String::from_utf8));
        let (Ok(arguments), Ok(variables)) = (texts(&start.arguments), texts(&start.variables)) else {
            return Err("an argument or a variable is not UTF-8");
        };
        if start.variable(COLD_START).is_some_and(|value| !matches!(value, "" | "0")) {
            return Err(COLD_START);
        }
        if self.cluster.supervision.growth.memory.is_some() {
            return Err("`max_memory` follows every allocation");
        }
        if self.caller.process.threads.get(thread).mask != 0 || self.caller.process.signals.has_pending() {
            return Err("a signal is blocked or pending");
        }
        let null_streams = Option::from_iter((0..=libc::STDERR_FILENO).map(|fd| self.is_null_stream(fd)))
            .ok_or("a standard stream is neither a pipe nor /dev/null")?;
        let plan = self.with_files(|call| planner.plan(call, &arguments, &variables))?;
        let process = &self.caller.process;
        let mut signals = process.signals.fork(0, 0);
        signals.forget_handlers();
        let mut request = TemplateRequest {
            node: self.setup.node,
            interpreter,
            directory: self.files.path_of(process.working_directory),
            arguments,
            variables,
            plan,
            credentials: process.attributes.credentials.clone(),
            limits: (0..=libc::RLIMIT_RTTIME).map(|resource| process.attributes.limits(resource)).collect(),
            actions: signals.save_actions(),
            null_streams,
            number: 0,
            variant: 0,
        };
        let is_drawn_cold = self.random.below(COLD_ODDS) == 0;
        match self.cluster.starts {
            StartMode::Drawn if is_drawn_cold => return Err("drawn by the seed"),
            StartMode::Cold => return Err("the control of a failure"),
            _ => {}
        }
        let counts = self.starts.get_or_insert_default();
        if counts.values().sum::<u64>() == MOST_STARTS {
            return Err("too many starts in one run");
        }
        request.number =
            *counts.entry(hash_of(&request.arguments)).and_modify(|count| *count += 1).or_insert(1);
        if !self.setup.role.is_in_boot() {
            request.variant = CLIENT_VARIANTS[self.random.below(CLIENT_VARIANTS.len() as u64) as usize];
        }
        Ok(request)
    }

    /// An interpreter remembers whether a stream is a terminal, and its position in a file. The result is `None` for those.
    fn is_null_stream(&self, fd: i32) -> Option<bool> {
        let entry = self.caller.process.descriptors.entry(fd).ok().filter(|entry| !entry.closes_on_exec)?;
        match self.objects.peek(entry.object)?.kind {
            ObjectKind::Null => Some(true),
            ObjectKind::Console(_) | ObjectKind::Pipe(_) => Some(false),
            _ => None,
        }
    }

    fn template(&mut self, request: &TemplateRequest) -> Result<CachedStart, String> {
        let (how, (record, template)) = match templates::find(request.key()) {
            Some((record, template)) => {
                ("cached", (serde_json::from_slice(&record).expect("the job wrote it"), template))
            }
            None => ("built", builder::build(self, request)),
        };
        let TemplateRecord { process, inputs, reads, ending } = record;
        reads.iter().for_each(|(aspect, path)| machine_files::record(*aspect, path.as_ref()));
        let Some((saved, template)) = process.zip(template) else { return Err(ending) };
        if let Some(path) = self.with_files(|call| inputs.first_change(call, request.plan.cache_directory)) {
            return Err(format!("{path} has changed"));
        }
        self.log_start(how, &ending);
        self.progress.findings.has_cached_start.set(true);
        Ok(CachedStart { saved, template })
    }

    /// The trace must not show what the cache had, so this goes to the real standard error.
    fn log_start(&self, how: &str, why: &str) {
        if self.cluster.logs_starts {
            leave_nodes();
            eprintln!("start on {}: {how} ({why})", self.cluster.names[usize::from(self.setup.node)]);
        }
    }

    /// Takes the place of the loader. The thread returns from the template's `fork` as the child, so that libc and
    /// the interpreter renew their ids and their random generators.
    pub(super) fn continue_template(
        &mut self,
        thread: usize,
        launch: Rc<Launch>,
        inode: InodeId,
        start: CachedStart,
    ) -> CallResult<()> {
        let CachedStart { saved, template } = start;
        let process = &mut *self.caller.process;
        process.space.expect_executable(launch);
        process.space.executable().restore(thread, inode, saved.space, template);
        process.attributes.strings = saved.strings;
        process.signals.restore_actions(&saved.actions);
        if let Some(stack) = saved.signal_stack {
            process.signals.restore_stack(process.id(), stack);
        }
        let record = process.threads.get(thread);
        record.mask = saved.mask;
        record.image.id_word = saved.id_word;
        if saved.id_word != 0 {
            self.caller.put_value(saved.id_word, self.caller.process.id())?;
        }
        self.restore_mappings(saved.mappings)
    }
}
