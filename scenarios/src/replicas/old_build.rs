//! A replica that stands for an older build: release 0.1.0 for version 1, 0.1.1 for version 2, and 0.1.2 and
//! 0.1.3 for version 3.
//!
//! It runs the current code without the messages, requests and settings that the release lacks.
//!
//! | lacks | version 2 (0.1.1) | version 1 (0.1.0), in addition |
//! |---|---|---|
//! | messages | `slow-snapshot`, `digest` | kinds 15 to 22; the sender's version in a frame; several messages for one `catch-up` |
//! | commands, which it logs and answers as malformed | `SCAN`, `KEYS`, `FLUSHALL` | deadlines; with a legacy store also transactions, `GETDEL`, `TYPE` and revisions |
//! | requests | | reads at followers, operators' commands |
//! | settings | | leases, regions, several groups |
//!
//! Version 3 and both of these lack the message `clock` and the commands of version 4. Version 4 (0.1.4) lacks stamps.

use crate::judging::audit::Audited;
use crate::workload::Workload;
use seedfast_core::client::{Request, Response, Status, Verb};
use seedfast_core::machine::{BoxedMachine, ChunkedMachine};
use seedfast_core::paxos::observe::{HaltCause, Observation};
use seedfast_core::paxos::wire::{Address, ClockFrame, DigestFrame, Message, kind};
use seedfast_core::paxos::{Config, FIRST_VERSION};
use seedfast_core::{
    Buffer, GroupId, Input, Kind, NodeId, Now, ObservationKind, Outbox, Output, Process, WallTime,
};
use seedfast_kv::{Command, Condition, Expiry, Store};
use seedfast_sim::CLUSTER;

/// An older build. It reports a violation of I38 if it continues after an upgrade.
/// Whether the upgrade was allowed is judged where it is proposed.
pub(super) struct OldBuild {
    /// The store is boxed, because the replica and its audits are compiled once for each type of machine.
    audited: Audited<BoxedMachine>,
    version: u8,
    me: NodeId,
}

impl OldBuild {
    pub(super) fn new(workload: &Workload, config: Config, store: Store) -> Self {
        let version = workload.old_version as u8;
        let clock_drift = if version == FIRST_VERSION { 0 } else { config.clock_drift };
        let config = Config { newest_version: version, clock_drift, ..config };
        let store = BoxedMachine::new(OldStore { store, version });
        let mut audited = Audited::new(config, store);
        if !workload.has_quota() {
            audited.replica.disable_quota();
        }
        OldBuild { audited, version, me: NodeId(0) }
    }

    /// Whether a request has a verb that this build lacks.
    fn lacks_verb(&self, frame: &[u8]) -> bool {
        self.version == FIRST_VERSION
            && Request::decode(frame).is_ok_and(|request| request.verb == Verb::QueryAnywhere)
    }

    /// Returns what has reached the state although this build cannot represent it.
    fn unsupported(&self, ends_burst: bool) -> Option<&'static str> {
        let replica = &self.audited.replica;
        let old: &OldStore = replica.machine().downcast().expect("`new` has boxed it");
        // A replica that finds the upgrade in its journal halts at its next input.
        let is_running = ends_burst && replica.members().is_some();
        let findings = [
            (is_running && replica.version() > old.version, "an upgrade"),
            (is_running && old.version == FIRST_VERSION && old.store.volatile() > 0, "a key that expires"),
        ];
        findings.into_iter().find_map(|(is_found, what)| is_found.then_some(what))
    }
}

/// Whether the builds of `version` cannot decode a command that the current one can.
pub(crate) fn lacks_command(version: u8, is_legacy: bool, command: &[u8]) -> bool {
    use Command::{Revision, Take, Transaction, Type};
    // Release 0.1.1 added these without a new version of the group, because it never runs beside 0.1.0.
    let is_added =
        || matches!(Command::decode(command), Ok(Take { .. } | Type { .. } | Revision | Transaction { .. }));
    first_version_with(command) > version || (version == FIRST_VERSION && is_legacy && is_added())
}

/// The reply of every release to a command or a query that it cannot decode.
pub(crate) const UNKNOWN_COMMAND: &[u8] = &[6, 4];

/// Removes the fields that version 1 lacks from an intact frame: the sender's version, and the size of a catch-up.
fn to_first_version(group: GroupId, sender: NodeId, kind: Kind, frame: &mut Buffer, out: &mut Outbox) {
    let address = Address { cluster: CLUSTER, group, epoch: 0 };
    let Ok(mut message) = Message::decode(&address, sender, kind, frame) else { return };
    if let Message::CatchUp(request) = &mut message {
        request.messages = 1;
    }
    *frame = message.encode_as(&address, sender, 0, out);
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
    fn turn(&mut self, now: Now, mut input: Input, out: &mut Outbox) {
        let version = self.version;
        let last = match version {
            FIRST_VERSION => kind::PIECE,
            2 => kind::REGION_BROKEN,
            3 => DigestFrame::KIND,
            _ => ClockFrame::KIND,
        };
        match input {
            Input::Control(_) if version == FIRST_VERSION => return,
            Input::Receive { kind, .. } if kind > last => return,
            Input::Receive { from, kind: kind::CATCH_UP, group, ref mut frame }
                if version == FIRST_VERSION =>
            {
                to_first_version(group, from, kind::CATCH_UP, frame, out);
            }
            Input::Request { connection, session, sequence, ref bytes, .. } if self.lacks_verb(bytes) => {
                let (status, mut response) = (Status::Malformed, out.buffer());
                Response { status, leader: None, session, sequence, payload: &[] }.encode(&mut response);
                return out.respond(connection, response.freeze());
            }
            Input::Start(ref start) => self.me = start.node,
            _ => {}
        }
        let (earlier, ends_burst) = (out.outputs().len(), matches!(input, Input::EndOfBurst));
        self.audited.turn(now, input, out);
        for mut output in out.outputs_mut().split_off(earlier) {
            match output {
                Output::Send { kind, .. } if kind > last => continue,
                Output::Send { kind, group, ref mut frame, .. } if version == FIRST_VERSION => {
                    to_first_version(group, self.me, kind, frame, out);
                }
                _ => {}
            }
            out.push(output);
        }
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

    super::forward_queries_to!(audited);
}

/// The store of an older build. Its leader logs any bytes, and it takes a newer command for a malformed one.
struct OldStore {
    store: Store,
    version: u8,
}

impl OldStore {
    fn lacks(&self, command: &[u8]) -> bool {
        lacks_command(self.version, self.store.is_legacy(), command)
    }
}

/// Returns the first version whose log may contain a command. The store's own `version_of` is under test.
pub fn first_version_with(command: &[u8]) -> u8 {
    use Condition::{IfDigestEqual, IfDigestNotEqual, IfNotEqual};
    match Command::decode(command) {
        Ok(Command::Transaction { commands, .. }) => {
            commands.iter().map(first_version_with).max().unwrap_or(1)
        }
        Ok(Command::DeleteIf { .. } | Command::Digest { .. }) => 4,
        Ok(Command::Set { condition: IfNotEqual(_) | IfDigestEqual(_) | IfDigestNotEqual(_), .. }) => 4,
        Ok(Command::Scan { .. } | Command::Keys { .. } | Command::Flush) => 3,
        Ok(Command::Expire { .. } | Command::TimeToLive { .. }) => 2,
        Ok(Command::Set { expiry, .. }) if expiry != Expiry::Never => 2,
        _ => 1,
    }
}

impl ChunkedMachine for OldStore {
    fn apply(&mut self, time: WallTime, command: &[u8], reply: &mut Vec<u8>) {
        if self.lacks(command) {
            return reply.extend(UNKNOWN_COMMAND);
        }
        self.store.apply(time, command, reply);
    }

    fn query(&self, query: &[u8], reply: &mut Vec<u8>) {
        if self.lacks(query) {
            return reply.extend(UNKNOWN_COMMAND);
        }
        self.store.query(query, reply);
    }

    fn snapshot_len(&self) -> Option<u64> {
        self.store.snapshot_len()
    }

    fn max_snapshot_len(&self) -> Option<u64> {
        self.store.max_snapshot_len()
    }

    fn growth(&self, command: &[u8]) -> Option<u64> {
        self.store.growth(command)
    }

    crate::forward_state_to!(store);
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_core::paxos::Slot;
    use seedfast_core::paxos::wire::{CatchUp, newest_of};

    #[test]
    fn each_release_lacks_the_commands_of_later_ones() {
        let lacking = |command: Command<'_>| {
            let mut payload = Vec::new();
            command.encode(&mut payload);
            [1, 2, 3].map(|version| lacks_command(version, true, &payload))
        };
        assert_eq!(lacking(Command::Count), [false; 3]);
        assert_eq!(lacking(Command::Take { key: b"k" }), [true, false, false]);
        assert_eq!(lacking(Command::Keys { pattern: b"*" }), [true, true, false]);
        assert_eq!(lacking(Command::Digest { key: b"k" }), [true; 3]);
    }

    #[test]
    fn a_frame_of_version_1_states_no_version_and_requests_one_message() {
        let (address, sender) = (Address { cluster: CLUSTER, group: GroupId(0), epoch: 0 }, NodeId(1));
        let request = |messages| Message::CatchUp(CatchUp { from: Slot(4), stateless: false, messages });
        let out = &mut Outbox::new(false);
        let mut frame = request(8).encode(&address, sender, out);
        to_first_version(address.group, sender, kind::CATCH_UP, &mut frame, out);
        assert_eq!(newest_of(&frame), 0);
        assert_eq!(Message::decode(&address, sender, kind::CATCH_UP, &frame), Ok(request(1)));
    }
}
