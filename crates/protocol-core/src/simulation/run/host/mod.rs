//! The surroundings of the user's code in one run: its thread, its randomness, its clocks, its loggers and its panics.

mod caught;
pub mod deep;
pub mod lines;
#[cfg_attr(
    not(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64"), not(miri))),
    path = "unseeded.rs"
)]
mod sys_seeded;
mod uses;

use caught::CaughtPanics;
use seedfast_boundary::checksum::xxh3_64;
use seedfast_boundary::random::{Random, mix};
use seedfast_boundary::{Input, Instant, Kind, NodeId, Now, Outbox, Process, WallTime};
use seedfast_harness::reporting::add_note;
use seedfast_sim::evidence::Evidence;
use seedfast_sim::{BTreeMap, ClockCopy, HostedRunOptions, ProcessCreation, ProcessHost, WALL_EPOCH};
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use sys_seeded::{OBSTACLE, SeededThread, reseed};
use uses::StdUsers;

pub use {
    sys_seeded::count_real_uses,
    uses::{STD_SOURCES, with_std_uses},
};

#[derive(Default)]
pub(crate) struct LibraryHost {
    thread: Option<SeededThread>,
    /// The seed of the next turn of a client.
    client_seed: Cell<u64>,
    /// The true time. Like the clocks, it is kept only if a judge could read them.
    pub(super) now: Cell<Instant>,
    /// Each with the distance from the world's monotonic clock to that of the process.
    clocks: RefCell<BTreeMap<NodeId, (ClockCopy, u64)>>,
    pub(super) panics: CaughtPanics,
    pub(super) std_users: StdUsers,
    pub(super) options: Cell<HostedRunOptions>,
}

impl LibraryHost {
    /// Creates a host, and a scene within it, because judges and workloads may use a library too.
    pub(in crate::simulation) fn around<T>(
        seed: u64,
        scene: impl FnOnce(Rc<Self>) -> Result<T, String>,
    ) -> Result<T, String> {
        #[cfg(unix)]
        crate::sys_overflow::name_overflows();
        let thread = SeededThread::start()?;
        if thread.is_none() {
            seedfast_harness::reporting::set_unseeded_std(OBSTACLE);
        }
        let host = Rc::new(LibraryHost { thread, client_seed: mix(seed).into(), ..Self::default() });
        host.enter(|| {
            host.begin_client_turn(Instant::ZERO);
            scene(host.clone())
        })
    }

    /// Runs `work` on the thread of the run. A turn is nearly always there already, and then pays for no indirect call.
    #[inline]
    pub(super) fn enter<T>(&self, work: impl FnOnce() -> T) -> T {
        match &self.thread {
            Some(thread) if !thread.is_working() => <dyn ProcessHost>::call(self, work),
            Some(_) | None => work(),
        }
    }

    pub(super) fn evidence(&self, evidence: &mut Evidence) {
        self.panics.evidence(evidence);
        self.std_users.evidence(evidence);
        if self.thread.is_none() {
            let text = format!(
                "`Instant`, `SystemTime`, `rand`, `getrandom` and `HashMap` are real, so time in them hardly passes: {OBSTACLE}"
            );
            add_note(evidence, "not seeded", &text);
        }
    }

    /// Clients have the true time.
    pub(super) fn begin_client_turn(&self, at: Instant) {
        let seed = self.client_seed.replace(self.client_seed.get().wrapping_add(1));
        reseed(
            seed,
            Now { monotonic: at, wall: WallTime(WALL_EPOCH.saturating_add_unsigned(at.as_nanos())) },
        );
    }

    /// Notes that the monotonic clock of a process reads `inner` when that of the world reads `outer`.
    pub(super) fn set_origins(&self, node: NodeId, (outer, inner): (u64, u64)) {
        self.clocks.borrow_mut().entry(node).or_default().1 = inner.wrapping_sub(outer);
    }

    #[track_caller]
    pub(super) fn clock(&self, node: NodeId) -> Now {
        let clocks = self.clocks.borrow();
        let Some((clock, shift)) = clocks.get(&node) else {
            panic!("a judge reads the clock of {node}, which this run does not have")
        };
        let now = clock.read(self.now.get());
        Now { monotonic: Instant::from_nanos(now.monotonic.as_nanos().wrapping_add(*shift)), ..now }
    }
}

impl ProcessHost for LibraryHost {
    fn options(&self) -> HostedRunOptions {
        self.options.get()
    }

    fn enclose(&self, work: &mut dyn FnMut()) {
        match &self.thread {
            Some(thread) => thread.run(work),
            None => work(),
        }
    }

    fn create(
        self: Rc<Self>,
        creation: ProcessCreation,
        create: &mut dyn FnMut() -> Box<dyn Process>,
    ) -> Box<dyn Process> {
        let mut seeds = Random::from_seed(!xxh3_64(&creation.entropy));
        let process = self.enter(|| {
            reseed(seeds.next(), creation.now);
            if creation.is_described { lines::with_lines(create) } else { create() }
        });
        if self.thread.is_none() {
            return process;
        }
        // Each turn has a seed of its own. So what happens between turns, as when a report calls `describe_state`, has
        // no effect on the run.
        surrounded(process, move |process, now, input, out| {
            self.enter(|| {
                reseed(seeds.next(), now);
                process.turn(now, input, out);
            });
        })
    }

    fn set_clock(&self, node: NodeId, clock: ClockCopy) {
        self.clocks.borrow_mut().entry(node).or_default().0 = clock;
    }
}

/// Returns a process whose turns pass through a function.
pub fn surrounded(
    process: Box<dyn Process>,
    turn: impl FnMut(&mut dyn Process, Now, Input, &mut Outbox) + 'static,
) -> Box<dyn Process> {
    Box::new(SurroundedProcess { process, turn })
}

struct SurroundedProcess<F> {
    process: Box<dyn Process>,
    turn: F,
}

impl<F: FnMut(&mut dyn Process, Now, Input, &mut Outbox)> Process for SurroundedProcess<F> {
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        (self.turn)(&mut *self.process, now, input, out);
    }

    fn describe(&self, kind: Kind, frame: &[u8]) -> Option<String> {
        self.process.describe(kind, frame)
    }

    fn describe_request(&self, request: &[u8]) -> Option<String> {
        self.process.describe_request(request)
    }

    fn describe_response(&self, response: &[u8]) -> Option<String> {
        self.process.describe_response(response)
    }

    fn describe_state(&self) -> Option<String> {
        self.process.describe_state()
    }
}
