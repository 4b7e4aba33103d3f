//! The simulated kernel of one node: a model of Linux that turns system calls into outputs of the world.
//!
//! A turn passes one input to the kernel and runs the program's threads until all of them wait. Exactly one thread
//! runs at a time, and another is drawn when it waits or is preempted.
//!
//! A call that cannot complete returns [`CallStop::Wait`] with what it awaits, and joins the queue of that event. It is
//! attempted again from its beginning after the event, at its deadline, or for a signal. What it has done so far is in its
//! [`CallState`].
//!
//! The kernel outlasts the incarnations of its node, like the page cache outlasts a process. A crash may drop the last
//! outputs of a turn, so it changes files only at the beginning of a later turn (`FileCall::commit_point`).
//!
//! - `calls`, `dispatch`, `base`: the tables of calls, their handlers, and the types of their arguments
//! - `threads`, `waits`, `processes`, `signals`, `terminals`: scheduling, wait queues, processes and job control
//! - `descriptors`, `poll`, `ring`, `aio`: open objects, their readiness, and asynchronous requests
//! - `sockets`, `network`, `unix`, `netlink`: the calls of all sockets, and each family
//! - `files`, `memory`, `volumes`: names, the page cache and power losses; mappings; what nodes share
//! - `starts`, `compiler`: cached starts and bytecode
//! - `operator`: health checks, restarts and actions; `diagnosis`: deadlocks, limits and stacks

mod aio;
pub mod antithesis;
mod base;
mod caller;
mod calls;
mod compiler;
mod console;
mod crash_points;
mod crashes;
mod credentials;
mod descriptors;
pub mod diagnosis;
mod dispatch;
mod driven;
pub mod file_system;
mod files;
mod invariants;
pub mod judging;
mod machine;
mod memory;
mod netlink;
mod network;
pub mod operator;
mod optional;
mod poll;
mod process;
mod processes;
pub mod progress;
mod readiness;
mod ring;
pub mod settings;
mod signals;
mod sockets;
mod starts;
pub mod strikes;
mod supervisor;
mod terminals;
mod threads;
mod time;
mod unix;
mod volumes;
mod waits;

pub use base::call_name;
pub use console::{ANTITHESIS, ANTITHESIS_DIRECTORY, ANTITHESIS_PATH};
pub use dispatch::manual::page_of_calls;
pub use driven::{DrivenProgram, ProgramDriver};
pub use files::{
    ExportedFile, ExportedKind, PowerDamage, SharedVolumes, USUAL_GROUPS, USUAL_USERS, WORKING_DIRECTORY,
};
pub(crate) use network::NetworkInterface;
pub use network::{NetworkUse, describe, node_address};
pub use progress::ClusterProgress;
pub use seedfast_languages::ProgramStart;
pub use seedfast_sim::VIOLATION;
pub use settings::{
    ClusterSettings, FailureTolerance, FileSettings, NetworkSettings, NodeLifecycle, NodeSetup, ProgramRole,
    ReadySign, SupervisionPolicy, SupervisionRules,
};
pub use supervisor::ProgramEvent;

use crate::platform::{AddressSpace, SystemCall, pseudo};
use base::{Awaited, CallPhase, CallResult, CallState, CallStop, earlier};
use caller::Caller;
use seedfast_boundary::random::Random;
use seedfast_boundary::{Completion, Incarnation, Input, Instant, Now, Outbox, TimerId};
use seedfast_sim::sorting::SharedSort;
use std::rc::Rc;

/// The id of the first process in the first start of a program on a host. Its threads and children have the following ones.
pub(crate) const PROCESS_ID: i64 = 1_000;
/// Number of calls in one turn after which time has to pass. Without it, a thread that polls would stop the world.
const CALLS_PER_TURN: i32 = 4_000;

/// What the processes of a program share, beside their open objects.
#[derive(Default)]
struct RunningProgram {
    processes: processes::ProcessTable,
    segments: memory::segments::SegmentTable,
    semaphores: processes::SemaphoreTable,
    terminals: terminals::TerminalTable,
    commands: Vec<operator::NodeCommand>,
    health: operator::HealthProbe,
    /// The shells that get a stop signal when their children have ended, with that signal.
    signalled_shells: seedfast_sim::BTreeMap<i32, i32>,
    /// Whether process 1 has discarded its stop signal, so that the end of the grace period will kill it.
    ignores_stop: bool,
    /// The number of waits for futexes that have begun.
    futex_waits: u64,
    switches: threads::SwitchAccount,
}

/// The state of the current turn.
#[derive(Default)]
struct KernelTurn {
    incarnation: Incarnation,

    /// Whether it ends although a thread is ready, so that the next one has to follow at once.
    is_cut_short: bool,
    /// Whether the points of preemption are still those of a boot. They are renewed with the first draws of the seed.
    has_stale_points: bool,
    /// When the node's only timer is due.
    timer: Option<u64>,
}

/// The kernel of one node.
pub struct Kernel {
    setup: NodeSetup,
    cluster: Rc<ClusterSettings>,
    progress: Rc<ClusterProgress>,
    driver: Option<Rc<dyn ProgramDriver>>,
    caller: Caller,
    objects: descriptors::ObjectTable,
    program: RunningProgram,
    console: console::NodeConsole,
    supervisor: supervisor::Supervisor,
    operator: operator::NodeOperator,
    crash_points: crash_points::CrashPoints,
    network: network::NetworkStack,
    files: files::NodeFiles,
    slowness: Option<threads::ThreadSlowness>,
    /// `None` in a kernel that builds a template.
    starts: Option<starts::StartCounts>,
    turn: KernelTurn,
    random: Random,
    /// The world's outbox, during a turn.
    out: Outbox,
    locks: diagnosis::LockWatch,
    /// `None` outside a diagnostic replay.
    diagnosis: Option<Box<diagnosis::NodeDiagnosis>>,
    /// Only a diagnostic replay and the first boot record it.
    start_history: Option<Box<diagnosis::StartHistory>>,
}

impl Kernel {
    pub fn new(
        setup: NodeSetup,
        cluster: Rc<ClusterSettings>,
        progress: Rc<ClusterProgress>,
        driver: Option<Rc<dyn ProgramDriver>>,
    ) -> Self {
        Kernel {
            caller: Caller::new(AddressSpace::new(setup.node, cluster.names.len())),
            objects: descriptors::ObjectTable::default(),
            files: files::NodeFiles::default(),
            network: network::NetworkStack::new(setup.node, cluster.network),
            setup,
            cluster,
            progress,
            driver,
            program: RunningProgram::default(),
            console: console::NodeConsole::default(),
            supervisor: supervisor::Supervisor::default(),
            operator: operator::NodeOperator::default(),
            crash_points: crash_points::CrashPoints::default(),
            slowness: None,
            starts: Some(starts::StartCounts::new()),
            turn: KernelTurn::default(),
            random: Random::from_seed(0),
            out: Outbox::new(true),
            locks: diagnosis::LockWatch::default(),
            diagnosis: None,
            start_history: None,
        }
    }

    /// Continues a boot with the settings of the kernel that a seed's own plan gives this node.
    pub fn adopt(&mut self, of_seed: &Kernel) {
        self.cluster = of_seed.cluster.clone();
        if !self.setup.role.is_in_boot() {
            self.setup.launch.clone_from(&of_seed.setup.launch);
        }
        self.turn.has_stale_points = true;
    }

    /// Continues with settings that differ only in what has had no effect yet.
    pub fn replace_settings(&mut self, settings: Rc<ClusterSettings>) {
        self.cluster = settings;
    }

    /// Whether a process has this name.
    pub fn has_process(&self, name: &str) -> bool {
        self.processes().any(|process| process.name() == name.as_bytes())
    }

    pub fn cluster(&self) -> &ClusterSettings {
        &self.cluster
    }

    pub fn progress(&self) -> &ClusterProgress {
        &self.progress
    }

    pub fn role(&self) -> ProgramRole {
        self.setup.role
    }

    pub fn has_image(&self) -> bool {
        self.setup.container.root.is_some()
    }

    /// Returns what power losses have done to files, beginning with the latest loss.
    pub fn power_damage(&self) -> impl Iterator<Item = &PowerDamage> {
        let mut all: Vec<_> = self.files.remains.damage.values().collect();
        all.shared_sort_by_key(|(loss, _)| std::cmp::Reverse(*loss));
        all.into_iter().map(|(_, damage)| damage)
    }

    /// Returns the addresses on which sockets of TCP listen, in the order of their ports.
    pub fn listeners(&self) -> Vec<std::net::SocketAddr> {
        self.network.listeners()
    }

    pub fn network_use(&self) -> &NetworkUse {
        &self.network.usage
    }

    /// Whether a program waits for the reply to a request.
    pub fn has_request_in_flight(&self) -> bool {
        self.supervisor.is_running && self.network.unanswered_requests().any(|request| !request.is_abandoned)
    }

    /// Returns for how long the program has not used the network, in nanoseconds; 0 if it never has.
    pub fn time_since_network_use(&self) -> u64 {
        self.network.usage.last_at.map_or(0, |last| self.caller.world_time.saturating_sub(last))
    }

    /// Takes all later random decisions from other entropy.
    pub fn redraw(&mut self, entropy: &[u8; 32]) {
        // The seed that equals that of the boot has the entropy of the start, whose draws it must not repeat.
        self.random = Random::from_seed(Random::new(entropy).next());
        if std::mem::take(&mut self.turn.has_stale_points) {
            self.live_processes()
                .iter()
                .for_each(|process| _ = self.in_process(process.own, Self::renew_points));
        }
    }

    /// Processes one input of the world.
    pub fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        if matches!(input, Input::EndOfBurst) {
            return;
        }
        std::mem::swap(&mut self.out, out);
        let has_volumes = self.files.borrow_volumes();
        self.caller.turn += 1;
        self.files.yield_to_strike(false);
        let (clock, monotonic) = (self.caller.clock(), now.monotonic.as_nanos());
        // Readings advance the clock by a nanosecond each, so it may be ahead of the world's.
        clock.monotonic =
            if matches!(input, Input::Start(_)) { monotonic } else { monotonic.max(clock.monotonic) };
        let wall_offset =
            now.wall.0.wrapping_sub(monotonic as i64).wrapping_add(self.cluster.calendar.offset);
        let step = wall_offset.wrapping_sub(std::mem::replace(&mut clock.wall_offset, wall_offset));
        clock.budget = CALLS_PER_TURN;
        self.caller.turn_began = self.caller.now();
        self.caller.world_time = monotonic;
        if let Some(log) = &self.network.usage.conversations {
            log.borrow_mut().now = monotonic;
        }
        self.caller.may_clock_step =
            self.cluster.calendar.has_steps && !self.progress.recovery.is_healed.get();
        if step != 0 {
            self.follow_clock_step(step);
            self.wake_timed_calls();
        }
        self.check_first_boot();
        if has_volumes {
            self.receive_volume_mail();
        }
        let is_timer = matches!(input, Input::Timer { .. });
        match input {
            Input::Start(start) => {
                (self.random, self.turn.incarnation) = (Random::new(&start.entropy), start.incarnation);
                self.turn.timer = None;
                self.boot();
            }
            Input::Receive { from, kind, frame, .. } => self.sockets().receive(from.0, kind, frame),
            Input::Request { connection, bytes, .. } => self.sockets().receive_from_client(connection, bytes),
            Input::Closed { connection } => self.sockets().lose_client(connection),
            // Another timer only wakes the node for the messages of its volumes.
            Input::Timer { id: TimerId(0) } => {
                self.turn.timer = None;
                self.sockets().expire_connections();
            }
            // An operation of a process that has crashed may complete after the restart.
            Input::Completed { op, result } if op.incarnation == self.turn.incarnation => {
                if matches!(result, Completion::Failed(_) | Completion::Unknown) {
                    self.note_failed_disk();
                }
                self.with_files(|call| call.disk_completed(&result))
            }
            Input::Control(command) => self.command(&command.bytes),
            _ => {}
        }
        // It does not matter here whether a signal ends the program.
        let _ = self.expire_timers();
        self.supervise();
        self.step_operator();
        self.step_driver();
        self.objects.wakeups.request_round();
        self.run_threads();
        let has_first = self.switch_to(self.program.processes.first_id());
        seedfast_boundary::invariant!("processes", has_first, "the first process ends only with its program");
        self.step_driver();
        self.check_ready_port();
        if has_volumes {
            self.with_unix_sockets(|call| call.forward_on_bridges(false));
        }
        self.drive_disk();
        self.set_timer();
        self.charge_turn(is_timer);
        self.watch_turn_end();
        self.files.return_volumes(has_volumes);
        std::mem::swap(&mut self.out, out);
    }

    /// Returns what this turn has cost so far.
    fn turn_cost(&mut self) -> u64 {
        1 + (CALLS_PER_TURN - self.caller.clock().budget.clamp(0, CALLS_PER_TURN)) as u64
    }

    fn charge_turn(&mut self, is_timer: bool) {
        let cost = self.turn_cost();
        let costs = &self.progress.recovery.costs;
        costs.charge(self.setup.node, cost);
        if let Some(log) = &self.network.usage.conversations {
            log.borrow_mut().calls += cost;
        }
        if is_timer && self.caller.now() > self.supervisor.warm_up_ends {
            costs.note_background(self.setup.node, cost);
        }
    }

    /// Sets the timer, unless it is due early enough: one turn in vain costs less than moving it with every message.
    fn set_timer(&mut self) {
        let deadlines = [
            self.processes_deadline(),
            self.descriptors_deadline(),
            self.network.deadline(),
            self.files.deadline(),
            self.supervisor.deadline(),
            self.operator.due_at,
            self.caller.step_check(),
            std::mem::take(&mut self.turn.is_cut_short).then(|| self.caller.now() + 1),
        ];
        if let Some(due) = deadlines.into_iter().fold(None, earlier)
            && self.turn.timer.is_none_or(|set| due < set)
        {
            self.turn.timer = Some(due);
            self.out.timer(TimerId(0), Some(Instant::from_nanos(due)));
        }
    }

    /// Returns when the call's pause is over and its task of the disk has succeeded.
    #[inline]
    fn may_continue(&mut self) -> CallResult<()> {
        if self.caller.call.phase == CallPhase::Suspended {
            return Err(CallStop::Wait(Awaited::Handover));
        }
        if let Some((turn, until)) = self.caller.call.paused {
            if turn == self.caller.turn || self.caller.now() < until {
                return Err(CallStop::Wait(Awaited::Time));
            }
            self.caller.call.paused = None;
        }
        if let Some(ticket) = self.caller.call.ticket {
            let result = self.files.take_result(ticket).ok_or(CallStop::Wait(Awaited::Disk))?;
            self.caller.call.ticket = None;
            result.map_err(CallStop::Errno)?;
        }
        Ok(())
    }
}
