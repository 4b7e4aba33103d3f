//! Replays a bundle in a new process, in which no earlier run has initialised or changed a static.
//!
//! Only the user's code can build its scenarios. So the new process is the same program or test, started with
//! [`VARIABLE`]. When it reaches the same [`EntryPoint`], it reads a request from its standard input, writes the trace,
//! and exits.

use crate::base::identity::BuildIdentity;
use crate::base::watchdog::guarded;
use crate::base::{old_program, panics};
use crate::run::replayed::{self, ReplayExports, Replayed};
use crate::store::bundle::Bundle;
use crate::store::scenarios;
use seedfast_sim::Scenario;
use serde::{Deserialize, Serialize};
use std::cell::{Cell, RefCell};
use std::ffi::OsString;
use std::io::{self, Read, Write};
use std::process::{Command, Stdio};
use std::time::Duration;

/// Its value is the number of the entry point, because a test may check several scenarios, and the path of the executable,
/// because the programs that a test starts inherit it.
const VARIABLE: &str = "SEEDFAST_INTERNAL_ENTRY_POINT";
/// Separates the reply from what the test runner and the nodes have printed.
const MARK: &[u8] = b"\n\0seedfast: the hash and the trace follow\n";

thread_local! {
    /// The number of entry points that this thread has reached.
    static ENTRIES: Cell<u32> = const { Cell::new(0) };
    /// The arguments that lead to the present entry point.
    static ARGUMENTS: RefCell<Option<Vec<OsString>>> = const { RefCell::new(None) };
}

#[derive(Serialize, Deserialize)]
struct ReplayRequest {
    bundle: String,
    /// The path that the user has passed to `--upgrade-from`.
    old_program: Option<String>,
    watchdog: Duration,
}

/// A place at which a program or a test passes its scenarios to Seedfast. It lasts until it is dropped.
pub(crate) struct EntryPoint(());

impl EntryPoint {
    /// Begins one, to which `arguments` lead a new process, if any do. In such a process, this exits at the requested
    /// entry point, and returns `None` at the others, whose runs would change the statics.
    pub(crate) fn enter(
        scenarios: &[&'static dyn Scenario],
        arguments: Option<Vec<OsString>>,
    ) -> Option<Self> {
        let number = arguments.is_some().then(|| ENTRIES.replace(ENTRIES.get() + 1) + 1);
        let Some(requested) = requested_entry_point() else {
            ARGUMENTS.set(arguments);
            return Some(EntryPoint(()));
        };
        if number == Some(requested) {
            std::process::exit(if reply(scenarios).is_some() { 0 } else { 2 });
        }
        None
    }
}

impl Drop for EntryPoint {
    fn drop(&mut self) {
        ARGUMENTS.take();
    }
}

/// Returns the number of the entry point if this is a new process.
fn requested_entry_point() -> Option<u32> {
    let value = std::env::var(VARIABLE).ok()?;
    let (number, executable) = value.split_once(' ')?;
    number
        .parse()
        .ok()
        .filter(|_| std::env::current_exe().is_ok_and(|own| own.to_string_lossy() == executable))
}

/// Does the work of the new process.
fn reply(known: &[&'static dyn Scenario]) -> Option<()> {
    let request: ReplayRequest = serde_json::from_reader(io::stdin().lock()).ok()?;
    let bundle = Bundle::from_text(&request.bundle, "the bundle").ok()?;
    // A build may have replaced the executable during the campaign.
    if !BuildIdentity::current().differences(&bundle.build).is_empty() {
        return None;
    }
    panics::prepare();
    let find = || scenarios::of_bundle(known, &bundle);
    let found = match &request.old_program {
        Some(path) => old_program::with_old_program(path, |_| find()).flatten(),
        None => find(),
    };
    let scenario = found.ok()?;
    let exports = ReplayExports { max_trace_bytes: usize::MAX, ..ReplayExports::default() };
    let run = move || replayed::run(scenario, bundle.seed, &bundle.plan, exports, None).ok();
    let Replayed { outcome, trace, .. } = guarded(request.watchdog, run).ok()???;
    let mut out = io::stdout().lock();
    for part in [MARK, &outcome.trace_hash.to_le_bytes()[..], &trace[..]] {
        out.write_all(part).ok()?;
    }
    out.flush().ok()
}

/// Whether a scenario may depend on the statics of this process. Programs have their own, and Seedfast's scenarios none.
pub(crate) fn may_have_statics(scenario: &dyn Scenario) -> bool {
    scenario.executor().is_none() && !BuildIdentity::current().is_ours()
}

/// The way to start this program or test again.
pub(crate) struct NewProcess {
    arguments: Vec<OsString>,
    entry_point: u32,
    old_program: Option<String>,
    watchdog: Duration,
}

/// The run of a bundle in a new process.
pub(crate) struct NewProcessRun {
    pub(crate) trace_hash: u128,
    pub(crate) trace: Vec<u8>,
}

impl NewProcess {
    /// Returns the way to the entry point of this thread, if there is one.
    pub(crate) fn of_this_thread(watchdog: Duration) -> Option<Self> {
        Some(NewProcess {
            arguments: ARGUMENTS.with_borrow(Clone::clone)?,
            entry_point: ENTRIES.get(),
            old_program: old_program::named().map(|program| program.path),
            watchdog,
        })
    }

    /// Returns `None` if the process cannot be started, does not reach the entry point, or does not finish in time.
    pub(crate) fn replay(&self, bundle: &Bundle) -> Option<NewProcessRun> {
        let request = ReplayRequest {
            bundle: bundle.to_text().ok()?,
            old_program: self.old_program.clone(),
            watchdog: self.watchdog,
        };
        let request = serde_json::to_vec(&request).ok()?;
        let executable = std::env::current_exe().ok()?;
        let mut command = Command::new(&executable);
        command.args(&self.arguments).env(VARIABLE, format!("{} {}", self.entry_point, executable.display()));
        let mut child =
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().ok()?;
        let mut input = child.stdin.take().expect("it is piped");
        let mut output = child.stdout.take().expect("it is piped");
        let exchange = move || {
            input.write_all(&request).ok()?;
            drop(input);
            let mut bytes = Vec::new();
            output.read_to_end(&mut bytes).ok().map(|_| bytes)
        };
        let bytes = guarded(self.watchdog, exchange).ok().flatten().flatten();
        if bytes.is_none() {
            let _ = child.kill();
        }
        let has_succeeded = child.wait().is_ok_and(|status| status.success());
        let bytes = bytes.filter(|_| has_succeeded)?;
        let start = bytes.windows(MARK.len()).position(|window| window == MARK)? + MARK.len();
        let (hash, trace) = bytes[start..].split_first_chunk::<16>()?;
        Some(NewProcessRun { trace_hash: u128::from_le_bytes(*hash), trace: trace.to_vec() })
    }
}
