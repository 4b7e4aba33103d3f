//! Collects what a library passes to `tracing` and `log`, for the reader of a replay.
//!
//! The lines travel beside the trace, as descriptions of their turn. Nothing is installed before the first replay, so
//! a campaign runs with both facades switched off. A program that has its own subscriber or logger keeps its lines.

use super::surrounded;
use super::sys_seeded::{restore_hash_keys, save_hash_keys};
use seedfast_boundary::{LIBRARY_LINE, Process, is_describing};
use std::cell::RefCell;
use std::fmt::{Debug, Write};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{LazyLock, Mutex, PoisonError};
use tracing::field::Field;
use tracing::span::{Attributes, Id, Record};
use tracing::subscriber::{Interest, NoSubscriber};
use tracing::{Dispatch, Event, Metadata, Subscriber, dispatcher};

thread_local! {
    /// `None` unless this thread collects lines.
    static LINES: RefCell<Option<Vec<String>>> = const { RefCell::new(None) };
}

/// Creates a process that describes each turn with its lines. Those of the constructor belong to the first turn.
pub fn with_lines(create: &mut dyn FnMut() -> Box<dyn Process>) -> Box<dyn Process> {
    let mut lines = Vec::new();
    let process = collect(&mut lines, create).unwrap_or_else(|panic| resume_unwind(panic));
    surrounded(process, move |process, now, input, out| {
        if !is_describing(out) {
            lines.clear();
            return process.turn(now, input, out);
        }
        let result = collect(&mut lines, || process.turn(now, input, out));
        // The lines before a panic are the most useful ones.
        lines.drain(..).for_each(|line| out.describe_write(LIBRARY_LINE, || line));
        result.unwrap_or_else(|panic| resume_unwind(panic));
    })
}

fn collect<T>(lines: &mut Vec<String>, work: impl FnOnce() -> T) -> std::thread::Result<T> {
    // With only one dispatcher, `tracing` lets the first thread that reaches an event disable it for all threads.
    static DISPATCHERS: LazyLock<[Dispatch; 2]> = LazyLock::new(|| [LineCollector; 2].map(Dispatch::new));
    let is_vacant = dispatcher::get_default(|current| current.is::<NoSubscriber>());
    let _subscription = is_vacant.then(|| dispatcher::set_default(&DISPATCHERS[0]));
    LINES.set(Some(Vec::new()));
    count_collectors(1);
    let result = catch_unwind(AssertUnwindSafe(work));
    count_collectors(-1);
    lines.extend(LINES.take().unwrap_or_default());
    result
}

/// `log` has one level for the whole process, so it is raised only while some thread collects.
fn count_collectors(change: isize) {
    static IS_LOGGER: LazyLock<bool> = LazyLock::new(|| log::set_logger(&LineCollector).is_ok());
    static COLLECTORS: Mutex<isize> = Mutex::new(0);
    if *IS_LOGGER {
        let mut count = COLLECTORS.lock().unwrap_or_else(PoisonError::into_inner);
        *count += change;
        log::set_max_level(if *count > 0 { log::LevelFilter::Trace } else { log::LevelFilter::Off });
    }
}

/// Adds a library's line, and undoes what formatting it has done to the keys of hash maps.
fn add_library_line(line: String) {
    restore_hash_keys();
    add_line(line);
}

/// Adds a line to the present turn, if a replay collects them.
pub(in crate::simulation) fn add_line(line: String) {
    LINES.with_borrow_mut(|lines| lines.as_mut().map(|lines| lines.push(line)));
}

#[derive(Clone, Copy)]
struct LineCollector;

impl log::Log for LineCollector {
    fn enabled(&self, _: &log::Metadata<'_>) -> bool {
        // Another thread may log from the destructor of a thread-local.
        LINES.try_with(|lines| lines.borrow().is_some()).unwrap_or(false)
    }

    fn log(&self, record: &log::Record<'_>) {
        if log::Log::enabled(self, record.metadata()) {
            save_hash_keys();
            add_library_line(format!("{} {}: {}", record.level(), record.target(), record.args()));
        }
    }

    fn flush(&self) {}
}

// The turn shows the context of a line, so spans are left out.
impl Subscriber for LineCollector {
    fn register_callsite(&self, _: &'static Metadata<'static>) -> Interest {
        Interest::sometimes()
    }

    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        // The arguments of an event are evaluated after this call.
        save_hash_keys();
        !metadata.is_span()
    }

    fn event(&self, event: &Event<'_>) {
        let mut line = format!("{} {}:", event.metadata().level(), event.metadata().target());
        event.record(&mut |field: &Field, value: &dyn Debug| {
            let _ = match field.name() {
                "message" => write!(line, " {value:?}"),
                name => write!(line, " {name}={value:?}"),
            };
        });
        add_library_line(line);
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}
