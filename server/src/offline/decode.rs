//! Decodes every value in the log. A replica that starts does not: it applies only those that are known to be decided,
//! and answers a command that it cannot decode with an error.

use super::dry::SyncDriver;
use super::medium::{JournalSource, Shielded};
use crate::machine::ServedMachine;
use seedfast_core::journal::{ExpectedOwner, Identity, Metadata, RecordKind};
use seedfast_core::paxos::commands_of;
use seedfast_kv::Command;

/// The length of the ID before the value in a record.
pub(super) const ID: usize = 8;

/// Returns the problem with the first value after the snapshot that this program cannot decode, if there is one.
pub(super) fn unknown_values(
    source: &dyn JournalSource,
    metadata: &Metadata,
    machine: &ServedMachine,
) -> Option<String> {
    // The commands of a user's machine are opaque.
    first_problem(source, metadata, &|command| machine.name.is_none() && Command::decode(command).is_err())
}

/// Does the same for the values that `restore` refuses. It copies an unknown command within a known value.
pub(super) fn unrestorable_value(source: &dyn JournalSource, metadata: &Metadata) -> Option<String> {
    first_problem(source, metadata, &|_| false)
}

fn first_problem(
    source: &dyn JournalSource,
    metadata: &Metadata,
    is_unknown: &dyn Fn(&[u8]) -> bool,
) -> Option<String> {
    let Identity { cluster, group, node, .. } = metadata.identity;
    let (first, mut found) = (metadata.snapshot.map_or(0, |snapshot| snapshot.slot), None);
    let mut driver = SyncDriver::new(Shielded::new(source));
    driver.recover(ExpectedOwner { cluster, group, node }, &mut |record| {
        // A vote for the same value as the one before it has only the ID.
        let has_value =
            matches!(record.kind, RecordKind::Vote | RecordKind::Learned) && record.payload.len() > ID;
        if found.is_some() || !has_value || record.slot < first {
            return;
        }
        found = match commands_of(&record.payload[ID..]) {
            Err(_) => Some(unknown_value(record.slot)),
            Ok(commands) => commands.iter().any(|command| is_unknown(command)).then(|| {
                format!(
                    "slot {} is intact and has a command that this program does not know, and would answer with an error: \
                     use a newer program, unless a native client has sent an invalid command",
                    record.slot
                )
            }),
        };
    });
    found
}

/// Returns the problem with a value that cannot be decoded.
pub(super) fn unknown_value(slot: u64) -> String {
    format!(
        "the value in slot {slot} is intact and has a format that this program does not know: use a newer program"
    )
}
