//! A boot that all seeds of a cluster have in common, so that a job can run it once and continue it with each seed.
//!
//! A run then has two parts: the boot, with a fixed seed and no faults, and from the end of the warm-up on the seed's own
//! draws and faults. Whether the first part was just run or restored makes no difference to the second.
//!
//! The first such boot also measures how long the warm-up has to be. All others have to equal it, so none may depend on
//! that length before its servers are ready.

use crate::cluster::Cluster;
use crate::cluster::plan::damage::has_damage;
use crate::cluster::plan::nanos;
use crate::cluster::run::scene::{ProgramScene, RunVariant};
use crate::kernel::ClusterSettings;
use crate::platform::{ProgramMain, leave_nodes};
use seedfast_boundary::Instant;
use seedfast_harness::sampler::environment::calm_disk;
use seedfast_harness::sampler::generic::FaultFamily;
use seedfast_sim::trace::TraceSink;
use seedfast_sim::{
    Fault, Nanos, Network, Plan, PlanKey, RunRequest, Schedule, Target, Timed, World, begin_boot,
    continue_boot, wake_all_nodes,
};

pub(crate) const BOOT_SEED: u64 = 0;

impl Cluster {
    /// Makes the [warm-up](Self::warm_up) the same for all seeds, so that each job runs it only once and continues a copy
    /// of the booted world with each seed. A seed still replays by itself.
    ///
    /// No fault strikes the boot, and servers get the lowest value of each [`number`](Self::number).
    pub fn boot_once(mut self) -> Self {
        self.times.boots_once = true;
        self.changed()
    }

    /// Turns what a schedule has drawn for the whole run into faults that begin after the boot.
    pub(crate) fn spare_boot(&self, schedule: &mut Schedule) {
        let (at, lasts, mut faults) = (nanos(self.times.warm_up), nanos(self.faults.duration), Vec::new());
        let network = std::mem::replace(&mut schedule.network, Network::lan());
        let disk = std::mem::replace(&mut schedule.disk, calm_disk());
        if network != schedule.network {
            faults.push(Fault::Degrade { from: None, to: None, network, lasts });
        }
        let targets = (0..schedule.nodes).map(Target::Node);
        if disk != schedule.disk {
            faults.extend(targets.clone().map(|target| Fault::DiskDegrade { target, disk, lasts }));
        }
        for (clock, target) in std::mem::take(&mut schedule.clocks).into_iter().zip(targets) {
            faults.extend([
                Fault::Drift { target, drift: clock.drift },
                Fault::Step { target, by: clock.wall_offset },
            ]);
        }
        schedule.faults.retain(|timed| timed.at >= at);
        schedule.faults.splice(0..0, faults.into_iter().map(|fault| Timed::new(at, fault)));
    }

    /// Returns the plan of the boot with which a plan begins. All drawn plans have the same; a shrunk one may not.
    pub(crate) fn boot_of(&self, plan: &Plan) -> Option<Plan> {
        let mut boot = self.times.boots_once.then(|| self.calm_start_of(plan))?;
        if self.faults.families.contains(&FaultFamily::DiskDamage)
            || self.faults.book.damages_devices()
            || has_damage(&plan.schedule)
        {
            boot.set(PlanKey::BootBeforeDamage, 1);
        }
        boot.workload.extend(self.tests().boot_number(plan));
        // All runs of a suite share one boot, and a connection can be decoded only from its beginning.
        if !self.suites.is_empty() || plan.get(&PlanKey::RecordTraffic) == Some(1) {
            boot.set(PlanKey::RecordTraffic, 1);
        }
        Some(boot)
    }

    /// Returns a plan for the same instances, without faults and with the simplest numbers.
    pub(crate) fn calm_start_of(&self, plan: &Plan) -> Plan {
        let mut workload = self.calm_numbers();
        let is_kept = |name: &PlanKey| matches!(name, PlanKey::Instances(_) | PlanKey::PanicsExcusedUntil);
        workload.extend(plan.workload.clone().into_iter().filter(|(name, _)| is_kept(name)));
        let end = nanos(self.times.warm_up) + nanos(self.faults.duration) + self.settle_time();
        Plan::new(Schedule { faults: Vec::new(), end, ..plan.schedule.clone() }, workload)
    }

    pub(crate) fn has_functions(&self) -> bool {
        let upgrades =
            self.programs.iter().flat_map(|program| &program.lifecycle.upgrade).map(|(main, _)| main);
        let mains = self.programs.iter().map(|program| &program.main).chain(self.crashes.audits.values());
        mains.chain(upgrades).any(|main| matches!(main, ProgramMain::Function(_)))
    }

    /// Returns the last instant of the boot.
    pub(crate) fn boot_end(&self) -> u64 {
        nanos(self.times.warm_up).saturating_sub(1)
    }

    /// Gives the plan of a measured boot an end that lies after the warm-up, but does not depend on it.
    pub(super) fn with_fixed_end(&self, boot: &Plan) -> Plan {
        let mut boot = boot.clone();
        boot.schedule.end = self.times.boot_limit.map_or(boot.schedule.end, |limit| 2 * limit);
        boot
    }

    pub(crate) fn boot_scene(&self, boot: &Plan, variant: RunVariant<'_>) -> Result<ProgramScene, String> {
        let variant = RunVariant { boot_limit: self.times.boot_limit, ..variant };
        self.program_scene(&self.with_fixed_end(boot), BOOT_SEED, variant)
    }

    pub(crate) fn run_boot(
        &self,
        world: &mut World,
        boot: &Plan,
        until: u64,
        scene: &mut ProgramScene,
        trace: &mut dyn TraceSink,
    ) {
        let is_ready = self.start_servers(world, boot, until.min(self.boot_end()), scene, trace);
        if is_ready || until >= self.boot_end() {
            self.finish_boot(world, until, scene, trace);
        }
    }

    /// Runs a boot until all servers are ready, and returns whether they are.
    fn start_servers(
        &self,
        world: &mut World,
        boot: &Plan,
        until: Nanos,
        scene: &mut ProgramScene,
        trace: &mut dyn TraceSink,
    ) -> bool {
        let boot = self.with_fixed_end(boot);
        let progress = scene.progress.clone();
        let is_ready = || progress.readiness.pending.get().is_empty();
        begin_boot(world, RunRequest::whole(BOOT_SEED, &boot), scene, trace);
        continue_boot(world, Instant::from_nanos(until), &is_ready, scene, trace);
        leave_nodes();
        is_ready() && world.broken().is_none()
    }

    /// Runs the rest of the warm-up.
    pub(crate) fn finish_boot(
        &self,
        world: &mut World,
        until: Nanos,
        scene: &mut ProgramScene,
        trace: &mut dyn TraceSink,
    ) {
        if self.times.boot_limit.is_some() {
            let mut settings = ClusterSettings::clone(&scene.settings);
            settings.supervision.warm_up = nanos(self.times.warm_up);
            settings.supervision.readiness.is_calm_boot = false;
            scene.settings = settings.into();
            scene.kernels.iter().for_each(|kernel| kernel.borrow_mut().move_warm_up(&scene.settings));
            wake_all_nodes(world);
        }
        continue_boot(world, Instant::from_nanos(until.min(self.boot_end())), &|| false, scene, trace);
        leave_nodes();
        scene.summarise_sessions();
        if let Some(log) = &scene.kernels[0].borrow().network_use().conversations {
            log.borrow_mut().end_boot();
        }
    }
}
