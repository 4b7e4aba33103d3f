//! Asks runtimes for the stacks of their threads, of which native stacks show nothing.
//!
//! That happens when a diagnostic replay has ended. The kernel runs on without the world, and discards its outputs.

use super::place::relevant;
use super::symbols::CodePlace;
use crate::kernel::signals::SentSignal;
use crate::kernel::{CALLS_PER_TURN, Kernel, SystemCall};
use libc::SYS_pause;
use seedfast_boundary::Outbox;
use seedfast_languages::FrameOwner;
use seedfast_languages::runtimes::{DumpedThread, RuntimeMark, ThreadDump, thread_dumps};
use seedfast_sim::BTreeMap;
use seedfast_sim::explanation::{ProgramSnapshot, ThreadSnapshot, WaitKind};

/// The turns that the runtimes get, and the nanoseconds between two.
const TURNS: usize = 200;
const TURN_TIME: u64 = 500_000;
const LONGEST_DUMP: usize = 4 << 20;

/// What each process that was asked has printed since.
pub(super) type RuntimeDumps = BTreeMap<i32, Vec<u8>>;

impl Kernel {
    /// Returns the beginning of each mapping of code of the current process.
    fn code_mappings(&self) -> impl Iterator<Item = (usize, CodePlace)> {
        let starts = self.caller.process.mappings.regions().map(|region| region.range.start);
        starts.filter_map(|start| Some((start, self.code_at(start)?)))
    }

    pub(super) fn function_address(&self, name: &str) -> Option<usize> {
        self.code_mappings().find_map(|(start, file)| Some(start + file.distance_to(name)?))
    }

    /// Makes the current process print its stacks. Returns the names of its threads, if it has a runtime that can.
    fn request_dump(&mut self) -> Option<(&'static ThreadDump, Vec<String>)> {
        self.caller.process.space.as_executable()?;
        let threads = self.started_threads();
        let id = self.caller.process.id();
        let runtime = thread_dumps().rfind(|runtime| match runtime.mark {
            RuntimeMark::Library(name) => self.code_mappings().any(|(_, file)| file.file_name() == name),
            RuntimeMark::Function(name) => self.function_address(name).is_some(),
        })?;
        self.family().post_signal(id, SentSignal::from_kernel(runtime.signal));
        self.diagnosis().program.dumps.insert(id, Vec::new());
        let names = threads.into_iter().map(|thread| format!("thread {}", self.thread_label(thread)));
        Some((runtime, names.collect()))
    }

    /// Takes over what a process prints for its dump, and returns the result of that call. The end that follows a dump
    /// becomes a wait, because it would end the node's other processes too.
    pub(super) fn capture_dump(&mut self, call: &mut SystemCall) -> Option<i64> {
        if !self.diagnosis.as_ref()?.program.dumps.is_empty() && self.is_process_ruined() {
            *call = SystemCall::new(SYS_pause, &[]);
        }
        let dump = self.diagnosis.as_mut()?.program.dumps.get_mut(&self.caller.process.id())?;
        const ABORT: usize = libc::SIGABRT as usize;
        match (call.number, call.arguments) {
            (libc::SYS_write, [1 | 2, text, length, ..]) if dump.len() < LONGEST_DUMP => {
                dump.extend_from_slice(self.caller.bytes(text, length).ok()?);
                return Some(length as i64);
            }
            (libc::SYS_exit_group, _)
            | (libc::SYS_tgkill, [_, _, ABORT, ..])
            | (libc::SYS_tkill, [_, ABORT, ..]) => {
                *call = SystemCall::new(SYS_pause, &[]);
            }
            _ => {}
        }
        None
    }

    /// Replaces native threads with those that their runtimes report, and returns the deadlocks that these have found.
    /// The program cannot be examined afterwards.
    pub fn ask_runtimes(&mut self, snapshot: &mut ProgramSnapshot) -> Vec<String> {
        let ids = Vec::from_iter(self.active_processes().map(|process| process.id()));
        self.add_pending_work(&mut snapshot.threads);
        let asked = ids.into_iter().filter_map(|id| Some((id, self.in_process(id, Self::request_dump)??)));
        let asked = BTreeMap::from_iter(asked);
        for _ in (0..TURNS).filter(|_| !asked.is_empty()) {
            self.out = Outbox::new(true);
            self.diagnosis().scanned = 0;
            self.caller.turn += 1;
            self.caller.clock().monotonic += TURN_TIME;
            self.caller.clock().budget = CALLS_PER_TURN;
            self.objects.wakeups.request_round();
            let has_borrowed = self.files.borrow_volumes();
            self.run_threads();
            self.files.return_volumes(has_borrowed);
        }
        let mut causes = Vec::new();
        for (id, (runtime, native)) in asked {
            let text = self.diagnosis().program.dumps.remove(&id).unwrap_or_default();
            let mut threads = (runtime.read)(&String::from_utf8_lossy(&text));
            // A runtime has many idle threads of its own.
            threads.retain(|thread| {
                thread.wait == WaitKind::Lock
                    || thread.frames.iter().any(|(owner, _)| *owner != FrameOwner::Runtime)
            });
            causes.extend(
                cycle(&threads).map(|lines| format!("a cycle of locks in {}:{lines}", snapshot.name)),
            );
            snapshot.threads.retain(|thread| threads.is_empty() || !native.contains(&thread.name));
            for DumpedThread { name, state, wait, frames, .. } in threads {
                let thread = snapshot.threads.push_mut(ThreadSnapshot::default());
                thread.name = name;
                thread.state = state;
                thread.wait = wait;
                thread.frames = relevant(frames);
            }
        }
        causes
    }
}

/// Describes a cycle of locks, with a line for each of its threads.
fn cycle(threads: &[DumpedThread]) -> Option<String> {
    let mut lines = String::new();
    for DumpedThread { name, frames, holder, .. } in threads {
        if let Some(holder) = holder
            && threads.iter().any(|other| other.holder.as_ref() == Some(name))
        {
            let (_, frame) = frames.iter().find(|(_, frame)| frame.is_own).or(frames.first())?;
            lines += &format!(
                "\n  {name} waits at {} in {} for a lock that {holder} holds",
                frame.place, frame.function
            );
        }
    }
    (!lines.is_empty()).then_some(lines)
}
