//! The values of a log, valid and invalid: batches, settings and stop-signs.

use super::driver::HOME;
use super::machine::payload;
use super::{CaseVerdict, EdgeDraws, same};
use seedfast_core::checksum::xxh3_64;
use seedfast_core::client::Verb;
use seedfast_core::codec::Write;
use seedfast_core::paxos::wire::Entry;
use seedfast_core::paxos::{Ballot, Members, NEWEST_VERSION, Slot, ValueId, commands_of};
use seedfast_core::random::Random;
use seedfast_core::{Buffer, ClusterId, NodeId, PeerSet, SessionId};

/// Bytes of a batch with one command besides its payload.
pub(super) const BATCH_OVERHEAD: usize = 41;
/// Bytes of encoded settings besides those of the machine.
pub(super) const SETTINGS_OVERHEAD: usize = 33;
/// Maximum length in bytes of the machine's settings.
pub(super) const MAX_MACHINE_SETTINGS: usize = (4 << 10) - SETTINGS_OVERHEAD;

#[derive(Clone, Debug)]
pub(super) struct DrawnRequest {
    pub(super) verb: Verb,
    pub(super) session: SessionId,
    pub(super) sequence: u64,
    pub(super) acknowledged_below: u64,
    pub(super) payload: Vec<u8>,
}

impl DrawnRequest {
    /// Returns a request without a session whose reply has `length` bytes.
    pub(super) fn plain(verb: Verb, length: u32) -> Self {
        let (session, payload) = (SessionId::NONE, payload(length, 1));
        DrawnRequest { verb, session, sequence: 0, acknowledged_below: 0, payload }
    }
}

#[derive(Clone, Debug)]
pub(super) struct DrawnSettings {
    pub(super) cluster: ClusterId,
    pub(super) version: u8,
    /// The limits of sessions, of the unacknowledged commands of each, and of the bytes of all replies.
    pub(super) limits: [u32; 3],
    pub(super) machine: Vec<u8>,
}

impl DrawnSettings {
    pub(super) fn new(version: u8, limits: [u32; 3]) -> Self {
        DrawnSettings { cluster: HOME.cluster, version, limits, machine: Vec::new() }
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::from(self.cluster.0.to_le_bytes());
        bytes.u8(self.version);
        self.limits.iter().for_each(|limit| bytes.u32(*limit));
        bytes.block(&self.machine);
        bytes
    }
}

pub(super) fn batch(time: i64, commands: &[DrawnRequest], settings: Option<&DrawnSettings>) -> Vec<u8> {
    let mut bytes = Vec::from(time.to_le_bytes());
    bytes.u32(commands.len() as u32);
    for command in commands {
        [command.session.0, command.sequence, command.acknowledged_below].iter().for_each(|n| bytes.u64(*n));
        bytes.u8(command.verb as u8);
        bytes.block(&command.payload);
    }
    bytes.extend(settings.into_iter().flat_map(DrawnSettings::encode));
    bytes
}

pub(super) fn stop_sign(time: i64, members: &Members) -> Vec<u8> {
    [&time.to_le_bytes()[..], &u32::MAX.to_le_bytes(), &members.encode()].concat()
}

pub(super) fn entry(slot: Slot, value: &[u8]) -> Entry {
    Entry { slot, ballot: Ballot::ZERO, id: ValueId(xxh3_64(value)), value: Buffer::copy_from(value) }
}

/// Draws a configuration that begins at `first`, and clears `is_valid` if no changes lead to it.
pub(super) fn draw_members(random: &mut Random, is_valid: &mut bool, first: Slot) -> Members {
    let voters = PeerSet(random.edge(is_valid, &[0b11, 0b111], &[0]));
    Members {
        epoch: random.edge(is_valid, &[1, 2, 192], &[0, 193]),
        first,
        ballot: Ballot::new(random.edge(is_valid, &[1, 3 << 54], &[(3 << 54) + 1]), NodeId(0)),
        retired: PeerSet(random.edge(is_valid, &[0, 0b1_0000], &[0b10])),
        learner: random.edge(is_valid, &[None, Some(3), Some(63)], &[Some(1), Some(64)]).map(NodeId),
        addresses: (0..random.below(3)).map(|node| (NodeId(node as u8), "a".repeat(node as usize))).collect(),
        ..Members::initial(HOME.cluster, voters)
    }
}

/// Draws the commands of a batch, and clears `is_valid` if one of them does not belong into a log.
pub(super) fn draw_commands(random: &mut Random, is_valid: &mut bool) -> Vec<DrawnRequest> {
    let logged = [Verb::OpenSession, Verb::Command, Verb::QueryInLog, Verb::Once];
    let count = random.below(3) as u32;
    let mut verb = || random.edge(is_valid, &logged, &[Verb::Query, Verb::QueryAnywhere]);
    (0..count).map(|length| DrawnRequest::plain(verb(), length)).collect()
}

/// Checks that a value is decoded if and only if all of its parts are valid.
pub(super) fn decode(random: &mut Random) -> CaseVerdict {
    let is_valid = &mut true;
    if random.one_in(3) {
        let members = draw_members(random, is_valid, Slot(1));
        let value = stop_sign(0, &members);
        same("the members of a stop-sign", Members::of_value(&value), is_valid.then_some(members))?;
        return same("the commands of a stop-sign", commands_of(&value).ok(), is_valid.then(Vec::new));
    }
    let commands = draw_commands(random, is_valid);
    let settings = random.one_in(2).then(|| DrawnSettings {
        cluster: HOME.cluster,
        version: random.edge(is_valid, &[2, NEWEST_VERSION], &[1, NEWEST_VERSION + 1]),
        limits: [1 << 24, 1 << 16, 1 << 30].map(|most| random.edge(is_valid, &[1, most], &[0, most + 1])),
        machine: vec![0; random.edge(is_valid, &[0, 1, MAX_MACHINE_SETTINGS], &[MAX_MACHINE_SETTINGS + 1])],
    });
    let value = batch(0, &commands, settings.as_ref());
    let value = &value[..value.len() - random.edge(is_valid, &[0], &[1])];
    let payloads = commands.iter().filter(|command| command.verb != Verb::OpenSession);
    let payloads = payloads.map(|command| &command.payload[..]).collect();
    same("the commands of a batch", commands_of(value).ok(), is_valid.then_some(payloads))
}
