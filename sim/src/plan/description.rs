//! Each fault describes itself here. Bounds, limits, shrinking, bundles and reports read that, and name no effect.
//!
//! No match in this file has a wildcard, so a new fault does not compile until it is described.

use super::ProgramFault;
use super::fields::EffectField;
use crate::deviation::Deviation;
use crate::scene::Violation;
use crate::schedule::{Cut, Fault, Impairment, Loss, Nanos};
use crate::strike::directed::{DirectedStep, from_hex};
use crate::strike::lies::LieRule;
use crate::strike::{FileFault, ResetPoint, StrikeEffect};

/// What a fault does to its node, what executes it, and how the world, shrinking and reports treat it.
pub struct FaultDescription {
    /// What executes it.
    pub executor: FaultExecutor,
    /// How it takes its node out of service, which the limits of a protocol count.
    pub outage: Option<NodeOutage>,
    /// The event without which a report calls it armed without effect.
    pub awaits: Option<AwaitedEvent>,
    /// Whether it disturbs the run, and in which way.
    pub category: FaultCategory,
    /// How a trace records it.
    pub record: FaultRecord,
    /// When it is injected if its time is zero.
    pub onset: FaultOnset,
    /// What ends it, apart from its own duration.
    pub ending: FaultEnding,
    /// How shrinking reduces what it selects. Its times and sizes shrink without this.
    pub narrowing: Option<Box<dyn Narrowing>>,
}

/// What an entry of a schedule means for the run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultCategory {
    /// A node, a device, a link or a clock is disturbed, by a seed or by a directed test.
    Disturbance,
    /// A node becomes Byzantine, or follows a rule for its lies. Without a duration, that outlasts the heal.
    Byzantine,
    /// An operator acts, which may also happen in a quiet stretch.
    Operator,
    /// The faults that are active end.
    Heal,
}

/// How a trace records a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultRecord {
    /// The record names the node that is struck.
    OfNode,
    /// The record names no node.
    OfCluster,
    /// There is no record, because the trace shows what follows from the fault.
    Omitted,
}

/// When a fault at time zero is injected. The first turns of the nodes precede every queued event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultOnset {
    /// It is queued like a later fault. That suffices for a cut, which also stops what is in transit, and a crash
    /// needs a process.
    Queued,
    /// It decides the fate of a message or a write when that is issued. It precedes the first turns if the scene
    /// [asks for that](crate::host::HostedRunOptions::has_conditions_first).
    Condition,
    /// It always precedes the first turns.
    BeforeStart,
}

/// What ends a fault that has no duration, or ends it earlier.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultEnding {
    /// The heal does. Without a duration, the fault takes no time.
    Heal,
    /// The next partition replaces it, or the heal ends it.
    NextPartition,
    /// Nothing does, so it outlasts the heal.
    Never,
}

/// The selection of an effect that applies to some receivers or messages, which shrinking narrows.
pub trait Narrowing {
    /// Returns the effects that are narrower by one step, in a run of `nodes` nodes that ends at `end`.
    fn narrower(&self, nodes: u8, end: Nanos) -> Vec<StrikeEffect>;

    /// Returns a number that each of the [narrower](Self::narrower) effects lowers.
    fn breadth(&self, nodes: u64) -> u64;
}

/// What executes a fault. Other crates cannot match a [`StrikeEffect`] exhaustively, so each gets an enum of its own.
pub enum FaultExecutor {
    /// The world does, or passes a command on.
    World,
    /// The kernel of a program does.
    Kernel(KernelStrike),
    /// The scene of a protocol does.
    Scene(SceneStrike),
}

/// An effect that the kernel of a program executes.
#[allow(missing_docs, reason = "`StrikeEffect` documents the variants of the same names")]
pub enum KernelStrike {
    Kill { lasts: Nanos },
    File { path: String, fault: FileFault },
    Reset { point: ResetPoint, skip: u32, only_accepted: bool },
    SlowThreads { delay: Nanos, lasts: Nanos },
}

/// An effect that the scene of a protocol executes.
pub enum SceneStrike {
    /// A directed test fails.
    FailTest(Violation),
    /// The node runs the new build from its next start on.
    Upgrade,
    /// It runs the old build again.
    Rollback,
    /// The node becomes Byzantine.
    Byzantine,
    /// A Byzantine node begins to withhold or to change messages.
    Lie(LieRule),
    /// It sends these bytes to these nodes.
    Forge(Vec<u8>, Vec<u8>),
}

/// How a fault takes its node out of service.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum NodeOutage {
    /// The node stops at once.
    Down,
    /// It crashes in one of its next turns.
    Crashing,
    /// Its devices may report an error, at which it halts.
    Failing,
    /// Its data is damaged.
    Damaged,
    /// Its disk is replaced by an empty one, and it has to recover the data.
    Wiped,
    /// It is impaired for the rest of the run.
    Impaired(Impairment),
    /// It is Byzantine for the rest of the run.
    Byzantine,
}

/// The event of a node with which an armed fault strikes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs, reason = "each is named after its record in a trace")]
pub enum AwaitedEvent {
    Down,
    DiskError,
    FailedFileSync,
    FileDamage,
    Kill,
    PowerLossInCall,
    Reset,
    Stall,
}

macro_rules! effect_kinds {
    ($($kind:ident),*) => {
        /// The variants of [`StrikeEffect`] without their fields, which other crates can match exhaustively.
        #[allow(missing_docs, reason = "`StrikeEffect` documents the variants of the same names")]
        pub enum EffectKind { $($kind,)* }

        impl From<&StrikeEffect> for EffectKind {
            fn from(effect: &StrikeEffect) -> Self {
                match effect { $(StrikeEffect::$kind { .. } => Self::$kind,)* }
            }
        }
    };
}

effect_kinds! {
    Faults, Split, Ring, Quiet, Wipe, Action, Kill, File, Reset, SlowThreads, Hold, Stall, Late, Directed, Triggers,
    Operator, Upgrade, Byzantine, Lie, Branch
}

impl StrikeEffect {
    /// Returns its endpoints and numbers. The patterns have no `..`, so that a new field has to be described too.
    pub(crate) fn fields(&mut self) -> Vec<EffectField<'_>> {
        use EffectField::{Count, Delay, Endpoints, Lasts, Messages};
        match self {
            Self::Split { sides: [near, far], lasts } | Self::Hold { sides: [near, far], lasts } => {
                vec![Endpoints(near), Endpoints(far), Lasts(lasts)]
            }
            Self::Ring { order, lasts } => vec![Endpoints(order), Lasts(lasts)],
            Self::Quiet { lasts }
            | Self::Wipe { lasts }
            | Self::Kill { lasts }
            | Self::Stall { lasts, is_isolated: _ } => vec![Lasts(lasts)],
            Self::Action { action: _, lasts } => lasts.iter_mut().map(Lasts).collect(),
            Self::File { path: _, fault: _ } => Vec::new(),
            Self::Reset { point: _, skip, only_accepted: _ } => vec![Count(skip)],
            Self::SlowThreads { delay, lasts } => vec![Delay("delay", delay), Lasts(lasts)],
            Self::Late { messages, delay, lasts } => {
                vec![Delay("delay", delay), Messages(messages), Lasts(lasts)]
            }
            Self::Faults(faults) => faults.iter_mut().map(EffectField::Part).collect(),
            Self::Directed(step) => vec![EffectField::Directed(step)],
            Self::Triggers(rule) => vec![EffectField::Rule(rule)],
            Self::Operator(step) => vec![EffectField::Step(step)],
            Self::Upgrade { lasts, is_rollback: _ } => vec![Lasts(lasts)],
            Self::Byzantine => Vec::new(),
            Self::Branch { name: _, skip } => vec![Count(skip)],
            Self::Lie(LieRule { does: _, to, kinds, share, splits: _, echoes: _, key: _, lasts }) => {
                let fields =
                    [Endpoints(to), EffectField::Kinds(kinds), EffectField::Probability("share", share)];
                fields.into_iter().chain(lasts.iter_mut().map(Lasts)).collect()
            }
        }
    }
}

impl FaultDescription {
    /// The description of a disturbance that the world executes at once, and that leaves its node in service.
    const IN_SERVICE: Self = Self {
        executor: FaultExecutor::World,
        outage: None,
        awaits: None,
        category: FaultCategory::Disturbance,
        record: FaultRecord::OfNode,
        onset: FaultOnset::Queued,
        ending: FaultEnding::Heal,
        narrowing: None,
    };

    fn outage(outage: NodeOutage) -> Self {
        Self { outage: Some(outage), ..Self::IN_SERVICE }
    }

    fn awaiting(self, event: AwaitedEvent) -> Self {
        Self { awaits: Some(event), ..self }
    }

    fn category(self, category: FaultCategory) -> Self {
        Self { category, ..self }
    }

    fn record(self, record: FaultRecord) -> Self {
        Self { record, ..self }
    }

    fn onset(self, onset: FaultOnset) -> Self {
        Self { onset, ..self }
    }

    fn ending(self, ending: FaultEnding) -> Self {
        Self { ending, ..self }
    }

    /// The machine of a program keeps running whatever its kernel does, so there is no outage.
    fn in_kernel(strike: KernelStrike) -> Self {
        Self { executor: FaultExecutor::Kernel(strike), ..Self::IN_SERVICE }
    }

    fn in_scene(strike: SceneStrike) -> Self {
        Self { executor: FaultExecutor::Scene(strike), ..Self::IN_SERVICE }
    }

    /// Describes an effect. The [parts](StrikeEffect::parts) of a group describe themselves.
    pub fn of_effect(effect: &StrikeEffect) -> Self {
        match *effect {
            StrikeEffect::Faults(_)
            | StrikeEffect::Split { .. }
            | StrikeEffect::Ring { .. }
            | StrikeEffect::Hold { .. }
            | StrikeEffect::Stall { .. }
            | StrikeEffect::Triggers(_) => Self::IN_SERVICE,
            StrikeEffect::Quiet { .. } => {
                Self::IN_SERVICE.category(FaultCategory::Heal).record(FaultRecord::OfCluster)
            }
            StrikeEffect::Late { .. } => {
                Self::IN_SERVICE.record(FaultRecord::OfCluster).onset(FaultOnset::Condition)
            }
            StrikeEffect::Operator(ref step) if step.is_restart() => {
                Self::outage(NodeOutage::Down).category(FaultCategory::Operator)
            }
            // An operator is no fault, and keeps within the limits by its own rules.
            StrikeEffect::Action { .. } | StrikeEffect::Operator(_) => {
                Self::IN_SERVICE.category(FaultCategory::Operator)
            }
            StrikeEffect::Branch { .. } => Self::IN_SERVICE.onset(FaultOnset::BeforeStart),
            StrikeEffect::Wipe { .. } => Self::outage(NodeOutage::Wiped),
            StrikeEffect::Byzantine => Self {
                outage: Some(NodeOutage::Byzantine),
                category: FaultCategory::Byzantine,
                onset: FaultOnset::BeforeStart,
                ending: FaultEnding::Never,
                ..Self::in_scene(SceneStrike::Byzantine)
            },
            StrikeEffect::Lie(ref rule) => Self {
                category: FaultCategory::Byzantine,
                ending: if rule.lasts.is_none() { FaultEnding::Never } else { FaultEnding::Heal },
                narrowing: Some(Box::new(rule.clone())),
                ..Self::in_scene(SceneStrike::Lie(rule.clone()))
            },
            StrikeEffect::Directed(ref step) => Self::of_step(step),
            StrikeEffect::Upgrade { is_rollback, .. } => {
                let strike = if is_rollback { SceneStrike::Rollback } else { SceneStrike::Upgrade };
                Self { outage: Some(NodeOutage::Down), ..Self::in_scene(strike) }
            }
            StrikeEffect::Kill { lasts } => {
                Self::in_kernel(KernelStrike::Kill { lasts }).awaiting(AwaitedEvent::Kill)
            }
            StrikeEffect::File { ref path, fault } => {
                Self::in_kernel(KernelStrike::File { path: path.clone(), fault }).awaiting(match fault {
                    FileFault::FailedSync(_) => AwaitedEvent::FailedFileSync,
                    FileFault::Damage(_) | FileFault::Truncation(_) => AwaitedEvent::FileDamage,
                })
            }
            StrikeEffect::Reset { point, skip, only_accepted } => {
                Self::in_kernel(KernelStrike::Reset { point, skip, only_accepted })
                    .awaiting(AwaitedEvent::Reset)
            }
            StrikeEffect::SlowThreads { delay, lasts } => {
                Self::in_kernel(KernelStrike::SlowThreads { delay, lasts }).awaiting(AwaitedEvent::Stall)
            }
        }
    }

    fn of_step(step: &DirectedStep) -> Self {
        match step {
            DirectedStep::Cut { .. }
            | DirectedStep::Hold { .. }
            | DirectedStep::Release { .. }
            | DirectedStep::Duplicate { .. } => Self::IN_SERVICE,
            DirectedStep::Reconnect => Self::IN_SERVICE.record(FaultRecord::OfCluster),
            DirectedStep::LoseUnsynced | DirectedStep::Request { .. } => {
                Self::IN_SERVICE.record(FaultRecord::Omitted)
            }
            DirectedStep::Fail { what } => {
                Self::in_scene(SceneStrike::FailTest(DirectedStep::violation(what)))
                    .record(FaultRecord::Omitted)
            }
            DirectedStep::Forge { to, bytes, .. } => {
                Self::in_scene(SceneStrike::Forge(to.clone(), from_hex(bytes).unwrap_or_default()))
            }
        }
    }

    /// Describes an entry of a schedule.
    pub fn of(fault: &Fault) -> Self {
        let description = Self::of_variant(fault);
        if fault.target().is_some() { description } else { description.record(FaultRecord::OfCluster) }
    }

    fn of_variant(fault: &Fault) -> Self {
        match *fault {
            Fault::Strike(ref strike) => Self::of_effect(&strike.effect),
            Fault::Deviation { deviation, .. } => match deviation {
                Deviation::Crash { .. } => Self::outage(NodeOutage::Crashing)
                    .awaiting(AwaitedEvent::Down)
                    .onset(FaultOnset::BeforeStart),
                Deviation::Message { .. } | Deviation::Duplicate { .. } | Deviation::Timer { .. } => {
                    Self::IN_SERVICE
                }
            },
            Fault::Program { ref fault, .. } => match fault {
                ProgramFault::CrashInWrite(crash) => Self::IN_SERVICE.awaiting(match crash.loss {
                    Loss::Process => AwaitedEvent::Kill,
                    Loss::Power => AwaitedEvent::PowerLossInCall,
                }),
                ProgramFault::Terminate
                | ProgramFault::Signal { .. }
                | ProgramFault::CrashAtPoint { .. }
                | ProgramFault::OfferCrashPoints
                | ProgramFault::LastCrashPoint
                | ProgramFault::Request(_)
                | ProgramFault::Preemption { .. } => Self::IN_SERVICE,
            },
            Fault::Crash { cut: Cut::Now, .. } => Self::outage(NodeOutage::Down).awaiting(AwaitedEvent::Down),
            Fault::Crash { .. } => Self::outage(NodeOutage::Crashing).awaiting(AwaitedEvent::Down),
            Fault::FailSync { .. } | Fault::FailWrite { .. } => {
                Self::outage(NodeOutage::Failing).awaiting(AwaitedEvent::DiskError)
            }
            Fault::DiskFull { .. } => Self::outage(NodeOutage::Failing),
            Fault::LoseDevices { .. } => Self::outage(NodeOutage::Damaged).awaiting(AwaitedEvent::Down),
            Fault::Rot { .. }
            | Fault::LoseWrite { .. }
            | Fault::Misdirect { .. }
            | Fault::Unreadable { .. } => Self::outage(NodeOutage::Damaged),
            Fault::Impair { how, lasts: None, .. } => {
                Self::outage(NodeOutage::Impaired(how)).ending(FaultEnding::Never)
            }
            Fault::Impair { how: Impairment::Down, .. } => {
                Self::outage(NodeOutage::Down).ending(FaultEnding::Never)
            }
            Fault::Impair { .. } => Self::IN_SERVICE.ending(FaultEnding::Never),
            Fault::Partition { .. } => Self::IN_SERVICE.ending(FaultEnding::NextPartition),
            Fault::Restart { .. }
            | Fault::Pause { .. }
            | Fault::Slow { .. }
            | Fault::Isolate { .. }
            | Fault::Sever { .. }
            | Fault::Flap { .. }
            | Fault::Clog { .. }
            | Fault::Drift { .. }
            | Fault::Step { .. }
            | Fault::Freeze { .. }
            | Fault::Control { .. } => Self::IN_SERVICE,
            Fault::Degrade { .. } | Fault::Starve { .. } | Fault::DiskDegrade { .. } => {
                Self::IN_SERVICE.onset(FaultOnset::Condition)
            }
            Fault::Heal => Self::IN_SERVICE.category(FaultCategory::Heal),
        }
    }
}
