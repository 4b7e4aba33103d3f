//! The crashes that are aimed at a program's changes of files, and the audit of what they have left.

use crate::cluster::Cluster;
use crate::kernel::ProgramRole;
use crate::kernel::file_system::{CrashRules, FileSystem};
use crate::platform::ProgramMain;
use seedfast_harness::rules::FaultShape;
use seedfast_harness::sampler::{Draw, Draws};
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::strike::StrikeEffect;
use seedfast_sim::{AimedCrash, BTreeMap, Fault, Loss, ProgramFault, Schedule, Target, Timed};
use std::process::Termination;

/// The share of the seeds in which the files of the first boot are not durable when the faults begin.
const UNSYNCED_BOOT_PERCENT: u64 = 20;
/// The probability that such a seed with crashes has one in a first start, and that a crash has one in its recovery.
const FIRST_START_PERCENT: u64 = 50;
const RECOVERY_PERCENTS: [u64; 4] = [0, 30, 30, 90];

/// The settings of a cluster that concern crashes.
#[derive(Default)]
pub(crate) struct CrashSettings {
    pub(crate) file_system: FileSystem,
    /// Whether the test has asked for a warm-up, which is then free of faults.
    pub(crate) spares_first_start: bool,
    /// Whether the files of the first boot are durable in all seeds, or in none.
    pub(crate) durable_boot: Option<bool>,
    /// The audits of disks, by the name of their server.
    pub(crate) audits: BTreeMap<&'static str, ProgramMain>,
    /// What the start of each server's node has cost in the measured boot.
    pub(crate) start_costs: BTreeMap<u8, u64>,
}

/// Draws a crash for a start, which makes a few changes in some programs and dozens in others.
fn crash_in_start(loss: Loss, is_for_next_start: bool, draw: &mut Draw) -> ProgramFault {
    let most = draw.one_of(&[4, 8, 16, 64]);
    ProgramFault::CrashInWrite(AimedCrash { loss, changes: draw.between(1, most) as u8, is_for_next_start })
}

/// Draws the fault for a shape that falls within a call, or that the program can react to.
pub(crate) fn kernel_fault(shape: FaultShape, target: Target, draw: &mut Draw) -> Option<Fault> {
    let loss = match shape {
        FaultShape::Terminate => return Some(Fault::Program { target, fault: ProgramFault::Terminate }),
        FaultShape::KillInWrite => Loss::Process,
        FaultShape::PowerLossInWrite => Loss::Power,
        _ => return None,
    };
    let most = draw.one_of(&[3, 6, 6, 16]);
    Some(Fault::Program { target, fault: crash_in_write(loss, most, draw) })
}

/// Returns what is lost, if a fault is a crash of the default rules.
pub(crate) fn loss_of(fault: &Fault) -> Option<Loss> {
    match fault {
        Fault::Strike(strike) if strike.rule.is_empty() => {
            matches!(strike.effect, StrikeEffect::Kill { .. }).then_some(Loss::Process)
        }
        Fault::Crash { loss, .. }
        | Fault::Program { fault: ProgramFault::CrashInWrite(AimedCrash { loss, .. }), .. } => Some(*loss),
        _ => None,
    }
}

/// Draws a crash of the running program after at most `most` changes.
fn crash_in_write(loss: Loss, most: u64, draw: &mut Draw) -> ProgramFault {
    ProgramFault::CrashInWrite(AimedCrash {
        loss,
        changes: draw.between(0, most) as u8,
        is_for_next_start: false,
    })
}

impl Cluster {
    /// Selects what a power loss can leave of files; by default everything that POSIX allows.
    pub fn file_system(mut self, file_system: FileSystem) -> Self {
        self.crashes.file_system = file_system;
        self.changed()
    }

    /// Sets whether what servers write during the warm-up is durable when the faults begin, as if their first boot were
    /// long past. Without this call, it is in four seeds of five.
    pub fn durable_boot(mut self, is_durable: bool) -> Self {
        self.crashes.durable_boot = Some(is_durable);
        self.changed()
    }

    /// Draws whether a seed tests the first boot.
    pub(crate) fn draw_unsynced_boot(&self, draws: &Draws) -> bool {
        let mut servers = self.programs.iter().filter(|program| program.role.is_in_boot());
        match self.crashes.durable_boot {
            _ if servers.all(|server| server.container.image.is_some()) && self.outer.is_none() => false,
            Some(is_durable) => !is_durable,
            // The other scenario has its own clients, which do not wait for a warm-up.
            None => self.outer.is_some() || draws.of("first boot").percent(UNSYNCED_BOOT_PERCENT),
        }
    }

    pub(crate) fn crash_rules(&self, file_system: FileSystem) -> CrashRules {
        CrashRules::of(file_system, self.syncs_names)
    }

    /// Audits the disks of the server that was added last. When the faults and all clients have ended, each instance is
    /// killed, and `main` runs in its place, with its files, arguments and variables. It has to succeed, like a client.
    ///
    /// # Panics
    /// If the program that was added last is not a server.
    #[track_caller]
    pub fn audit_disk<T: Termination>(self, main: impl Fn() -> T + Copy + Send + Sync + 'static) -> Self {
        self.audit_with(ProgramMain::function(main))
    }

    #[track_caller]
    pub(crate) fn audit_with(mut self, main: ProgramMain) -> Self {
        let server = self.programs.last().filter(|program| program.role == ProgramRole::Server);
        let name = server.expect("call `audit_disk` after the `programs` whose disks it audits").name;
        self.crashes.audits.insert(name, main);
        self.changed()
    }

    /// Adds a signal or an aimed kill for each crash of a process in the schedule of another scenario.
    pub(crate) fn add_kills(&self, schedule: &mut Schedule, draw: &mut Draw) {
        let servers =
            self.nodes().zip(0..u8::MAX).filter(|((program, _), _)| program.role == ProgramRole::Server);
        let targets = Vec::from_iter(servers.map(|(_, node)| node));
        let mut commands = Vec::new();
        for timed in &mut schedule.faults {
            // The kernel outlasts a process, and has to reset its connections at once. The supervisor adds the delay.
            if let Fault::Crash { loss: Loss::Process, restart_after, .. } = &mut timed.fault {
                *restart_after = Some(0);
                let fault = match draw.between(0, 2) {
                    0 => ProgramFault::Terminate,
                    _ => crash_in_write(Loss::Process, 6, draw),
                };
                commands.push(fault.timed(timed.at / 2, draw.one_of(&targets)));
            }
        }
        schedule.faults.splice(0..0, commands);
        schedule.faults.shared_sort_by_key(|timed| timed.at);
    }

    /// Draws the time from the end of a program to its restart, short enough for it to work between its crashes.
    pub(crate) fn draw_restart_millis(&self, schedule: &Schedule, draw: &mut Draw) -> u64 {
        // Triggers may crash it many times.
        if self.outer.is_none() && schedule.has_triggers() {
            return 10;
        }
        let crashes = schedule.faults.iter().filter(|timed| loss_of(&timed.fault).is_some()).count() as u64;
        let fits = |millis: &u64| {
            self.outer.is_some() || u128::from(millis * crashes) <= self.faults.duration.as_millis() / 2
        };
        let drawn = draw.one_of(&[10, 100, 1_000]);
        [drawn, drawn.min(100)].into_iter().find(fits).unwrap_or(10)
    }

    /// Adds crashes in a first start and in recoveries, of the kinds that the schedule already has.
    pub(crate) fn add_crashes_in_starts(
        &self,
        schedule: &mut Schedule,
        has_unsynced_boot: bool,
        draws: &Draws,
    ) {
        let crashes = Vec::from_iter(
            schedule
                .faults
                .iter()
                .filter_map(|timed| Some((timed.at, timed.fault.target()?, loss_of(&timed.fault)?))),
        );
        // The judges of another scenario count on the faults that it has drawn.
        if crashes.is_empty() || self.outer.is_some() {
            return;
        }
        let (mut draw, mut commands) = (draws.of("starts"), Vec::new());
        if draw.percent(FIRST_START_PERCENT) && has_unsynced_boot && !self.crashes.spares_first_start {
            let (_, target, loss) = draw.one_of(&crashes);
            commands.push(Timed {
                at: 1,
                fault: Fault::Program { target, fault: crash_in_start(loss, false, &mut draw) },
            });
        }
        let percent = draw.one_of(&RECOVERY_PERCENTS);
        for &(at, target, _) in &crashes {
            if draw.percent(percent) {
                let (.., loss) = draw.one_of(&crashes);
                commands.push(Timed {
                    at,
                    fault: Fault::Program { target, fault: crash_in_start(loss, true, &mut draw) },
                });
            }
        }
        schedule.faults.splice(0..0, commands);
        schedule.faults.shared_sort_by_key(|timed| timed.at);
    }
}
