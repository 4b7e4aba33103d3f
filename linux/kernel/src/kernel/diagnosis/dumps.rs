//! Asks the runtimes of Go, Java and Python for the stacks of their threads, of which native stacks show nothing.
//!
//! That happens when a diagnostic replay has ended. The kernel runs on without the world, and discards its outputs.

use super::dump_text::{self, DumpedThread};
use super::place::relevant;
use crate::kernel::signals::SentSignal;
use crate::kernel::threads::ThreadState;
use crate::kernel::{CALLS_PER_TURN, Kernel, SystemCall};
use libc::{REG_RDI, REG_RIP, REG_RSP, SIGQUIT, SIGSTKFLT, SYS_pause};
use seedfast_boundary::Outbox;
use seedfast_sim::explanation::{ProgramSnapshot, ThreadSnapshot};
use std::collections::BTreeMap;

/// The turns that the runtimes get, and the nanoseconds between two.
const TURNS: usize = 200;
const TURN_TIME: u64 = 500_000;
const LONGEST_DUMP: usize = 4 << 20;
/// The distance that keeps a forced call away from the red zone of its thread.
const STACK_GAP: usize = 512;

/// What each process that was asked has printed since.
pub(super) type RuntimeDumps = BTreeMap<i32, Vec<u8>>;

impl Kernel {
    /// Makes the current process print its stacks. Returns the names of its threads, if it has a runtime that can.
    fn request_dump(&mut self) -> Option<Vec<String>> {
        self.caller.process.space.as_executable()?;
        let threads = self.started_threads();
        let starts = self.caller.process.mappings.regions().map(|region| region.range.start);
        let files = Vec::from_iter(starts.filter_map(|start| Some((start, self.code_at(start)?))));
        let function = |name| files.iter().find_map(|(start, file)| Some(start + file.distance_to(name)?));
        let id = self.caller.process.id();
        if let Some(fatal_error) = function("Py_FatalError") {
            // Python has no signal for it, but this function prints all threads, and needs no lock.
            let thread = *threads.first()?;
            let context = self.caller.process.space.executable().context(thread);
            let message = context[REG_RSP].checked_sub(STACK_GAP)? & !15;
            context[REG_RIP] = fatal_error;
            context[REG_RDI] = message;
            context[REG_RSP] = message - size_of::<usize>();
            self.caller.put(message, &[0]).ok()?;
            self.caller.process.threads.set_state(thread, ThreadState::Ready(0));
        } else {
            // Unlike `SIGQUIT`, a Go program cannot take this signal over from its runtime.
            let is_java = files.iter().any(|(_, file)| file.file_name() == "libjvm.so");
            let signal =
                if is_java { SIGQUIT } else { function("runtime.sighandler").and(Some(SIGSTKFLT))? };
            self.family().post_signal(id, SentSignal::from_kernel(signal));
        }
        self.diagnosis().program.dumps.insert(id, Vec::new());
        Some(threads.into_iter().map(|thread| format!("thread {}", self.thread_label(thread))).collect())
    }

    /// Takes over what a process prints for its dump, and returns the result of that call. The end that follows a dump
    /// becomes a wait, because it would end the node's other processes too.
    pub(super) fn capture_dump(&mut self, call: &mut SystemCall) -> Option<i64> {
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
        let asked = ids.into_iter().filter_map(|id| Some((id, self.in_process(id, Self::request_dump)??)));
        let asked = BTreeMap::from_iter(asked);
        for _ in (0..TURNS).filter(|_| !asked.is_empty()) {
            self.out = Outbox::new(true);
            self.diagnosis().scanned = 0;
            self.caller.turn += 1;
            self.caller.clock().monotonic += TURN_TIME;
            self.caller.clock().budget = CALLS_PER_TURN;
            self.objects.wakeups.request_round();
            self.run_threads();
        }
        let mut causes = Vec::new();
        for (id, native) in asked {
            let text = self.diagnosis().program.dumps.remove(&id).unwrap_or_default();
            let threads = dump_text::threads(&String::from_utf8_lossy(&text));
            causes.extend(
                dump_text::cycle(&threads)
                    .map(|lines| format!("a cycle of locks in {}:{lines}", snapshot.name)),
            );
            snapshot.threads.retain(|thread| threads.is_empty() || !native.contains(&thread.name));
            for DumpedThread { name, state, frames, .. } in threads {
                let thread = snapshot.threads.push_mut(ThreadSnapshot::default());
                thread.name = name;
                thread.state = state;
                thread.frames = relevant(frames);
            }
        }
        causes
    }
}
