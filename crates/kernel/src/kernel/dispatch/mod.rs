//! Passes each system call to its handler in the [table](super::calls) of its subject. A call that is in none is refused.

pub(super) mod manual;

use super::calls::{CallEntry, CallHandler};
use super::diagnosis::Symptom;
use super::{CallResult, CallStop, Kernel, SystemCall};
use crate::platform::pseudo;

/// All tables, under the headings that they have in the manual.
const SUBJECTS: &[(&str, &[&[CallEntry]])] = &[
    // Reading, writing, and waiting until either is possible.
    (
        "Descriptors",
        &[
            super::descriptors::control::CALLS,
            super::descriptors::transfer::CALLS,
            super::descriptors::splice::CALLS,
            super::descriptors::pipes::CALLS,
            super::descriptors::counter::CALLS,
            super::poll::epoll::CALLS,
            super::poll::select::CALLS,
            super::ring::CALLS,
            super::aio::CALLS,
        ],
    ),
    // TCP, UDP and Unix sockets.
    ("Sockets", &[super::sockets::CALLS, super::unix::CALLS]),
    // Names, metadata and locks.
    ("Paths", super::files::PATH_TABLES),
    // Lengths, space and syncs.
    ("Contents of files", &[super::files::DATA_CALLS, super::files::SPACE_CALLS, super::files::SYNC_CALLS]),
    // Mappings, anonymous and of files.
    (
        "Memory",
        &[
            super::memory::CALLS,
            super::memory::paging::CALLS,
            super::memory::loader::CALLS,
            super::memory::segments::CALLS,
        ],
    ),
    // Futexes and scheduling.
    ("Threads", super::threads::TABLES),
    // Clocks, sleeps and timers.
    ("Time", &[super::time::CALLS, super::time::timers::CALLS]),
    ("Signals", &[super::signals::CALLS, super::signals::frames::CALLS]),
    ("Child processes", super::processes::TABLES),
    (
        "The process and the machine",
        &[super::credentials::CALLS, super::process::CALLS, super::machine::CALLS, super::optional::CALLS],
    ),
];

/// The handlers by number.
static HANDLERS: [Option<CallHandler>; pseudo::END] = {
    let (mut handlers, mut subjects) = ([None; pseudo::END], SUBJECTS);
    while let &[(_, mut tables), ref later @ ..] = subjects {
        while let &[mut entries, ref later @ ..] = tables {
            while let [entry, later @ ..] = entries {
                assert!(
                    handlers[entry.number as usize].replace(entry.handler).is_none(),
                    "a call is declared twice"
                );
                entries = later;
            }
            tables = later;
        }
        subjects = later;
    }
    handlers
};

impl Kernel {
    /// Attempts a call of a thread.
    #[inline]
    pub(super) fn dispatch(&mut self, thread: usize, call: &SystemCall) -> CallResult {
        self.network.usage.failed_calls.thread = thread;
        let result = match HANDLERS.get(call.number as usize) {
            Some(Some(handler)) => handler(self, thread, &call.arguments),
            _ => Err(self.undeclared(thread, call)),
        };
        if matches!(result, Err(CallStop::Wait(_))) {
            self.hold_for(call);
        } else {
            self.release_held();
        }
        match result {
            Err(CallStop::Refused(_) | CallStop::Unmodelled(..))
                if self.caller.process.space.has_own_runtime() =>
            {
                super::optional::error_when_restricted(call, &self.caller, &self.objects).map_or(
                    result,
                    |error| {
                        self.note_symptom(Symptom::RefusedCall { number: call.number, error });
                        Err(CallStop::Errno(error))
                    },
                )
            }
            Err(CallStop::Errno(error)) => {
                self.network.usage.failed_calls.note_error(&self.caller, error);
                result
            }
            _ => result,
        }
    }

    /// Ends the program for an event of the real machine, or for a call that is in no table.
    #[cold]
    fn undeclared(&mut self, thread: usize, call: &SystemCall) -> CallStop {
        match call.number {
            pseudo::FAULT | pseudo::SPIN | pseudo::REAL_CLOCK => self.stopped(thread, call),
            _ => CallStop::Refused("a system call"),
        }
    }
}
