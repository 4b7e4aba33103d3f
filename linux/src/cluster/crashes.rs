//! The crashes that are aimed at a program's changes of files, and the audit of what they have left.

use crate::cluster::Cluster;
use crate::kernel::ProgramRole;
use crate::kernel::file_system::{CrashRules, FileSystem};
use crate::kernel::settings::crashes::AimedCrash;
use crate::platform::ProgramMain;
use seedfast_harness::sampler::generic::FaultMix;
use seedfast_harness::sampler::{Draw, Draws};
use seedfast_sim::{Fault, Loss, Schedule, Target, Timed};
use std::collections::BTreeMap;
use std::process::Termination;

/// The probability that a seed with crashes has one in a first start, and that a crash has one in its recovery.
const FIRST_START_PERCENT: u64 = 40;
const RECOVERY_PERCENT: u64 = 30;

/// The settings of a cluster that concern crashes.
#[derive(Default)]
pub(crate) struct CrashSettings {
    pub(crate) file_system: FileSystem,
    /// Whether the test has asked for a warm-up, which is then free of faults.
    pub(crate) spares_first_start: bool,
    /// The audits of disks, by the name of their server.
    pub(crate) audits: BTreeMap<&'static str, ProgramMain>,
}

/// Draws a crash for a start, which makes a few changes in some programs and dozens in others.
fn crash_in_start(loss: Loss, is_for_next_start: bool, draw: &mut Draw) -> AimedCrash {
    let most = draw.one_of(&[4, 8, 16, 64]);
    AimedCrash { loss, changes: draw.between(1, most) as u8, is_for_next_start }
}

fn command(at: u64, target: Target, command: impl ToString) -> Timed {
    Timed { at, fault: Fault::Control { target, command: command.to_string() } }
}

impl Cluster {
    /// Selects what a power loss can leave of files; by default everything that POSIX allows.
    pub fn file_system(mut self, file_system: FileSystem) -> Self {
        self.crashes.file_system = file_system;
        self.changed()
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

    /// Adds a signal or an aimed kill for each crash of a process in a schedule.
    pub(crate) fn add_kills(&self, schedule: &mut Schedule, mix: &FaultMix<'_>, draw: &mut Draw) {
        let mut commands = Vec::new();
        for timed in &mut schedule.faults {
            // The kernel outlasts a process, and has to reset its connections at once. The supervisor adds the delay.
            if let Fault::Crash { loss: Loss::Process, restart_after, .. } = &mut timed.fault {
                *restart_after = Some(0);
                let text = match draw.between(0, 2) {
                    0 => format!("signal {}", libc::SIGTERM),
                    _ => format!("kill after {}", draw.between(0, 6)),
                };
                let target = Target::Node(draw.one_of(mix.targets));
                // The faults of another scenario end at a time of its own.
                let at = if self.outer.is_some() { timed.at / 2 } else { mix.time(draw) };
                commands.push(command(at, target, text));
            }
        }
        schedule.faults.splice(0..0, commands);
        schedule.faults.sort_by_key(|timed| timed.at);
    }

    /// Adds crashes in a first start and in recoveries, of the kinds that the schedule already has.
    pub(crate) fn add_crashes_in_starts(&self, schedule: &mut Schedule, draws: &Draws) {
        let crashes = Vec::from_iter(schedule.faults.iter().filter_map(|timed| match timed.fault {
            Fault::Crash { target, loss, .. } => Some((timed.at, target, loss)),
            _ => None,
        }));
        // The judges of another scenario count on the faults that it has drawn.
        if crashes.is_empty() || self.outer.is_some() {
            return;
        }
        let (mut draw, mut commands) = (draws.of("starts"), Vec::new());
        if draw.percent(FIRST_START_PERCENT) && !self.crashes.spares_first_start {
            let (_, target, loss) = draw.one_of(&crashes);
            commands.push(command(1, target, crash_in_start(loss, false, &mut draw)));
        }
        for &(at, target, _) in &crashes {
            if draw.percent(RECOVERY_PERCENT) {
                let (.., loss) = draw.one_of(&crashes);
                commands.push(command(at, target, crash_in_start(loss, true, &mut draw)));
            }
        }
        schedule.faults.splice(0..0, commands);
        schedule.faults.sort_by_key(|timed| timed.at);
    }
}
