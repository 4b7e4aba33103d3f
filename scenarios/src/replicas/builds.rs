//! The build with which each incarnation of a replica starts: the current one, an older one, one with other defaults,
//! or one without leases.

use crate::judging::audit::Audited;
use crate::paxos_scene::store_limits;
use crate::replicated::TestedMachine;
use crate::workload::Workload;
use seedfast_core::codec::Malformed;
use seedfast_core::machine::{BoxedMachine, Chunk, ChunkedMachine};
use seedfast_core::paxos::observe::{HaltCause, Observation};
use seedfast_core::paxos::wire::kind;
use seedfast_core::paxos::{Config, FIRST_VERSION};
use seedfast_core::random::mix;
use seedfast_core::{Input, Instant, Kind, NodeId, Now, ObservationKind, Outbox, Output, Process, WallTime};
use seedfast_kv::{Command, Expiry, Limits, Store};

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
            return current_build(config, machine.initial(), workload);
        }
        let (mut limits, now) = (store_limits(workload), self.last_change.as_nanos());
        let is_odd = draw % 2 == 1;
        let is_old = now < workload.old_builds_millis * 1_000_000
            && usize::from(node.0) < config.voters.len()
            && (now == 0 || is_odd);
        if is_old {
            config.newest_version = workload.old_version as u8;
            if config.newest_version == FIRST_VERSION {
                config.clock_drift = 0;
            }
        } else if workload.other_defaults == 1 && self.is_founded {
            (config.sessions, config.session_window, config.session_bytes) = (1, 1, 1);
            limits = Limits { value: 1, total: 1, ..limits };
        }
        let store = Store::with_limits(limits);
        if is_old {
            let store = OldStore { store, version: config.newest_version, has_applied_newer: false };
            return Box::new(OldBuild(Audited::new(config, store)));
        }
        current_build(config, store, workload)
    }
}

fn current_build(
    config: Config,
    machine: impl ChunkedMachine + 'static,
    workload: &Workload,
) -> Box<dyn Process> {
    let audited = Audited::new(config, machine);
    if workload.audited == 1 { Box::new(audited) } else { Box::new(audited.replica) }
}

/// A replica that stands for an older build. It neither sends nor receives the messages that such a build lacks, and in
/// version 1 has no leases and takes no commands of operators. It reports a violation of I38 if it applies a command that
/// its build lacks, or continues after an upgrade. Whether the upgrade was allowed is judged where it is proposed.
struct OldBuild(Audited<OldStore>);

impl OldBuild {
    /// Returns what has reached the state although this build cannot represent it.
    fn unsupported(&self, ends_burst: bool) -> Option<&'static str> {
        let (replica, old) = (&self.0.replica, self.0.replica.machine());
        // A replica that finds the upgrade in its journal halts at its next input.
        let is_running = ends_burst && replica.members().is_some();
        let findings = [
            (is_running && replica.version() > old.version, "an upgrade"),
            (is_running && old.version == FIRST_VERSION && old.store.volatile() > 0, "a key that expires"),
            (old.has_applied_newer, "a newer command"),
        ];
        findings.into_iter().find_map(|(is_found, what)| is_found.then_some(what))
    }
}

/// Lets the oracles treat the halt at an upgrade like one after an error of the device: the replica is started again
/// when faults end, with the current build.
fn excuse_halt_at_upgrade(output: &mut Output) {
    if let Output::Observe { kind, bytes } = output
        && let Ok(Some(Observation::Halt { why, .. })) = Observation::decode(*kind, bytes)
        && why.starts_with("the group was upgraded")
    {
        let mut excused = Vec::new();
        Observation::Halt { cause: HaltCause::Device, why }.encode(&mut excused);
        *bytes = excused.into();
    }
}

impl Process for OldBuild {
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        let version = self.0.replica.machine().version;
        let last = if version == FIRST_VERSION { kind::PIECE } else { kind::REGION_BROKEN };
        match input {
            Input::Control(_) if version == FIRST_VERSION => return,
            Input::Receive { kind, .. } if kind > last => return,
            _ => {}
        }
        let (earlier, ends_burst) = (out.outputs().len(), matches!(input, Input::EndOfBurst));
        self.0.turn(now, input, out);
        let is_newer = |output: &mut Output| matches!(output, Output::Send { kind, .. } if *kind > last);
        out.outputs_mut().extract_if(earlier.., is_newer).for_each(drop);
        if let Some(what) = self.unsupported(ends_burst) {
            // The replica may have halted, and nothing after that would be observed.
            out.outputs_mut().truncate(earlier);
            out.observe(ObservationKind::CONTRACT, |text| {
                text.extend(format!("I38 {what} reached a build of version {version}").bytes());
            });
        } else if let [.., reason, Output::Halt { .. }] = &mut out.outputs_mut()[earlier..] {
            excuse_halt_at_upgrade(reason);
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

/// Returns the first version whose builds can apply a command. The store's own `version_of` is under test.
pub(crate) fn first_version_with(command: &[u8]) -> u8 {
    match Command::decode(command) {
        Ok(Command::Transaction { commands, .. }) => {
            commands.iter().map(first_version_with).max().unwrap_or(1)
        }
        Ok(Command::Scan { .. } | Command::Keys { .. } | Command::Flush) => 3,
        Ok(Command::Expire { .. } | Command::TimeToLive { .. }) => 2,
        Ok(Command::Set { expiry, .. }) if expiry != Expiry::Never => 2,
        _ => 1,
    }
}

impl ChunkedMachine for OldStore {
    fn apply(&mut self, time: WallTime, command: &[u8], reply: &mut Vec<u8>) {
        self.has_applied_newer |= first_version_with(command) > self.version;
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
