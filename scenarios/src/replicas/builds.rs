//! The build with which each incarnation of a replica starts: the current one, an older one, one with other defaults,
//! or one without leases.

use crate::paxos_scene::store_limits;
use crate::replicated::TestedMachine;
use crate::workload::Workload;
use seedfast_core::codec::Malformed;
use seedfast_core::machine::{BoxedMachine, Chunk, ChunkedMachine};
use seedfast_core::paxos::wire::kind;
use seedfast_core::paxos::{Config, FIRST_VERSION, Replica};
use seedfast_core::random::mix;
use seedfast_core::{Input, Instant, Kind, NodeId, Now, ObservationKind, Outbox, Process, WallTime};
use seedfast_kv::{Command, Limits, Store};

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
            config.newest_version = workload.old_version as u8;
        } else if workload.other_defaults == 1 && self.is_founded {
            (config.sessions, config.session_window, config.session_bytes) = (1, 1, 1);
            limits = Limits { value: 1, total: 1, ..limits };
        }
        let store = Store::with_limits(limits);
        if is_old {
            let store = OldStore { store, version: config.newest_version, has_applied_newer: false };
            return Box::new(OldBuild(Replica::new(config, store).expect("the configuration was checked")));
        }
        Box::new(Replica::new(config, store).expect("the configuration was checked"))
    }
}

/// A replica that stands for an older build. It drops the messages that such a build cannot decode, and reports a
/// violation of I38 if it applies a command that its build lacks, or its state contains anything that its build cannot
/// represent.
struct OldBuild(Replica<OldStore>);

impl Process for OldBuild {
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        let version = self.0.machine().version;
        let is_first = version == FIRST_VERSION;
        let last = if is_first { kind::PIECE } else { kind::REGION_BROKEN };
        if matches!(input, Input::Control(_)) || matches!(input, Input::Receive { kind, .. } if kind > last) {
            return;
        }
        let (replica, earlier) = (&mut self.0, out.outputs().len());
        replica.turn(now, input, out);
        let findings = [
            (replica.version() > version, "an upgrade"),
            (is_first && replica.machine().store.volatile() > 0, "a key that expires"),
            (is_first && replica.members().is_some_and(|members| members.epoch > 0), "a stop-sign"),
            (replica.machine().has_applied_newer, "a newer command"),
        ];
        if let Some((_, what)) = findings.iter().find(|(is_found, _)| *is_found) {
            // The replica may have halted, and nothing after that would be observed.
            out.outputs_mut().truncate(earlier);
            out.observe(ObservationKind::CONTRACT, |text| {
                text.extend(format!("I38 {what} reached a build of version {version}").bytes());
            });
        }
    }

    fn describe_state(&self) -> Option<String> {
        self.0.describe_state()
    }

    fn describe(&self, kind: Kind, frame: &[u8]) -> Option<String> {
        self.0.describe(kind, frame)
    }
}

/// The store of an older build. A real one would take a newer command for a malformed one, and diverge.
struct OldStore {
    store: Store,
    version: u8,
    has_applied_newer: bool,
}

/// Whether a command is one of version 3. The store's own `version_of` is under test.
fn is_of_version_3(command: &[u8]) -> bool {
    match Command::decode(command) {
        Ok(Command::Transaction { commands, .. }) => commands.iter().any(is_of_version_3),
        command => matches!(command, Ok(Command::Scan { .. } | Command::Keys { .. } | Command::Flush)),
    }
}

impl ChunkedMachine for OldStore {
    fn apply(&mut self, time: WallTime, command: &[u8], reply: &mut Vec<u8>) {
        self.has_applied_newer |= is_of_version_3(command);
        self.store.apply(time, command, reply);
    }

    fn query(&self, query: &[u8], reply: &mut Vec<u8>) {
        self.store.query(query, reply);
    }

    fn advance(&mut self, time: WallTime) {
        self.store.advance(time);
    }

    fn is_outdated(&self, now: WallTime, query: Option<&[u8]>) -> bool {
        self.store.is_outdated(now, query)
    }

    fn reply_size(&self, command: &[u8]) -> usize {
        self.store.reply_size(command)
    }

    fn settings(&self) -> Vec<u8> {
        self.store.settings()
    }

    fn configure(&mut self, settings: &[u8]) {
        self.store.configure(settings);
    }

    fn version_of(&self, command: &[u8]) -> u8 {
        self.store.version_of(command)
    }

    fn digest(&self) -> u64 {
        self.store.digest()
    }

    fn freeze(&mut self) {
        self.store.freeze();
    }

    fn chunk(&mut self, most: usize, bytes: &mut Vec<u8>) -> Chunk {
        self.store.chunk(most, bytes)
    }

    fn thaw(&mut self) {
        self.store.thaw();
    }

    fn restore_begin(&mut self) {
        self.store.restore_begin();
    }

    fn restore_chunk(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        self.store.restore_chunk(bytes)
    }

    fn restore_check(&self) -> Result<(), Malformed> {
        self.store.restore_check()
    }

    fn restore_end(&mut self) -> Result<(), Malformed> {
        self.store.restore_end()
    }
}
