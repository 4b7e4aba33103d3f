//! The build with which each incarnation of a replica starts: the current one, one of version 1, one with other
//! defaults, or one without leases.

use crate::paxos_scene::store_limits;
use crate::replicated::TestedMachine;
use crate::workload::Workload;
use seedfast_core::machine::BoxedMachine;
use seedfast_core::paxos::wire::kind;
use seedfast_core::paxos::{Config, FIRST_VERSION, Replica};
use seedfast_core::random::mix;
use seedfast_core::{Input, Instant, Kind, NodeId, Now, ObservationKind, Outbox, Process};
use seedfast_kv::{Limits, Store};

/// What the choice of the next build depends on.
#[derive(Default)]
pub(crate) struct Builds {
    /// When a process last started or ended.
    pub(crate) last_change: Instant,
    /// Whether a slot was applied, so that the settings of a group of version 2 are decided.
    pub(crate) is_founded: bool,
    /// The state machine that all builds run, unless it is the store.
    pub(crate) machine: Option<TestedMachine>,
}

impl Builds {
    /// Returns the state machine in its initial state.
    pub(crate) fn initial(&self) -> BoxedMachine {
        self.machine.as_ref().map_or_else(|| BoxedMachine::new(Store::new()), TestedMachine::initial)
    }

    /// Returns the replica for the next incarnation of `node`.
    pub(crate) fn replica(
        &self,
        mut config: Config,
        workload: &Workload,
        seed: u64,
        node: NodeId,
    ) -> Box<dyn Process> {
        let draw = mix(seed ^ mix(self.last_change.as_nanos() + u64::from(node.0)));
        if self.is_founded && mix(draw) % 100 < workload.unleased_percent {
            config.clock_drift = 0;
        }
        if let Some(machine) = &self.machine {
            return Box::new(Replica::new(config, machine.initial()).expect("the configuration was checked"));
        }
        let (mut limits, now) = (store_limits(workload), self.last_change.as_nanos());
        let is_odd = draw % 2 == 1;
        let is_old = now < workload.old_builds_millis * 1_000_000
            && config.voters.contains(node)
            && (now == 0 || is_odd);
        if is_old {
            config.newest_version = FIRST_VERSION;
        } else if workload.other_defaults == 1 && self.is_founded {
            (config.sessions, config.session_window, config.session_bytes) = (1, 1, 1);
            limits = Limits { value: 1, total: 1, ..limits };
        }
        let replica =
            Replica::new(config, Store::with_limits(limits)).expect("the configuration was checked");
        if is_old { Box::new(OldBuild(replica)) } else { Box::new(replica) }
    }
}

/// A replica that stands for a build of version 1. It drops the messages that those cannot decode, and reports a
/// violation of I38 if its state contains anything that they cannot represent.
struct OldBuild(Replica<Store>);

impl Process for OldBuild {
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        if matches!(input, Input::Control(_))
            || matches!(input, Input::Receive { kind, .. } if kind > kind::PIECE)
        {
            return;
        }
        let (replica, earlier) = (&mut self.0, out.outputs().len());
        replica.turn(now, input, out);
        let findings = [
            (replica.version() > FIRST_VERSION, "an upgrade"),
            (replica.machine().volatile() > 0, "a key that expires"),
            (replica.members().is_some_and(|members| members.epoch > 0), "a stop-sign"),
        ];
        if let Some((_, what)) = findings.iter().find(|(is_found, _)| *is_found) {
            // The replica may have halted, and nothing after that would be observed.
            out.outputs_mut().truncate(earlier);
            out.observe(ObservationKind::CONTRACT, |text| {
                text.extend(format!("I38 {what} reached a build of version 1").bytes());
            });
        }
    }

    fn describe(&self, kind: Kind, frame: &[u8]) -> Option<String> {
        self.0.describe(kind, frame)
    }
}
