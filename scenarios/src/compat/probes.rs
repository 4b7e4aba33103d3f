//! The names that probes and the cases of recovery had in release 0.1.0. JSON output has them beside the current ones.

use seedfast_core::journal::Row;

/// The current and the former name of each probe of the protocol.
const PROTOCOL: &[(&str, &str)] = &[
    ("accept-repeated", "an accept was sent again"),
    ("acceptor-without-room", "an acceptor had no room to vote"),
    ("amnesiac-silent", "an amnesiac kept silent"),
    ("batch-of-several", "a batch held several commands"),
    ("batch-waited", "a batch waited for those who were just answered"),
    ("candidate-without-room", "a candidate had no room for what its quorum had voted for"),
    ("catch-up-requested", "a replica asked to catch up"),
    ("command-decided-twice", "a command was decided twice and carried out once"),
    ("command-refused", "a command was refused for want of room"),
    ("decided-out-of-order", "a slot was decided out of order"),
    ("device-full", "a write found the device full and waits"),
    ("frame-refused", "a frame was refused"),
    ("hole-filled", "a new leader closed a hole with a no-op"),
    ("leader-stepped-down", "a leader stepped down"),
    ("leader-without-quorum", "a leader out of reach of a quorum stepped down"),
    ("learner-without-room", "a learner had no room"),
    ("no-room-to-lead", "a replica had no room to lead"),
    ("peer-snapshot-too-large", "a peer's snapshot did not fit this device"),
    ("pre-vote-refused-far-behind", "a pre-vote was refused to a node far behind"),
    ("promise-begins-later", "a promise began behind what was asked for"),
    ("promise-with-votes", "a promise reported votes"),
    ("proposal-for-decided-slot", "a leader proposed for a slot that is forgotten"),
    ("proposals-pipelined", "two proposals were in flight at once"),
    ("reply-from-session-table", "a retried command was answered from the session table"),
    ("reply-overtaken-by-promise", "a withheld reply was overtaken by a higher promise"),
    ("session-unknown", "a command came for a session that is not in the table"),
    ("snapshot-checksum-wrong", "a fetched snapshot was not what its name says"),
    ("snapshot-installed", "a replica installed the snapshot of a peer"),
    ("snapshot-lost", "a replica lost its snapshot and has to fetch one"),
    ("snapshot-served", "a replica handed out a piece of its snapshot"),
    ("snapshot-too-large", "a snapshot did not fit its area"),
    ("snapshot-unreadable", "a snapshot that was asked for could not be read"),
    ("transfer-resumed", "a transfer went on where a former life had stopped"),
    ("value-adopted", "a new leader proposed a value again that it had heard of"),
    ("value-learned", "a replica learned a value that it had not voted for in time"),
    ("vote-refused-far-ahead", "an acceptor refused to vote too far ahead"),
    ("vote-repeated", "an acceptor voted again for the value that it has"),
    ("voted-out-of-order", "an acceptor voted out of order"),
    ("votes-recovered", "a replica recovered votes from its journal"),
    ("window-full", "the window was full"),
];

/// Each case of recovery with its number and the description in the name of its probe.
const RECOVERY: &[(Row, &str, &str)] = &[
    (Row::Unformatted, "D1", "an unformatted device was refused"),
    (Row::UnfitDevice, "D2", "a device that is too short was refused"),
    (Row::NotAJournal, "D3", "a device that holds something else was refused"),
    (Row::NewerFormat, "D4", "a device of a newer format was refused"),
    (Row::ForeignDevice, "D5", "a device of another cluster, group or node was refused"),
    (Row::OneMetadataCopy, "D6", "one metadata copy was unreadable or older, and was rewritten"),
    (Row::Contradiction, "D7", "metadata copies that contradict each other were refused"),
    (Row::MetadataLost, "D8", "a device without a whole metadata copy was refused"),
    (Row::Replacement, "D9", "the device took the place of a lost one"),
    (Row::Unreadable, "D10", "what must be known could not be read, and was refused"),
    (Row::NextRecord, "L1", "a record was taken"),
    (Row::CleanEnd, "L2", "the log ended where nothing was written"),
    (Row::TornTail, "L3", "a torn tail was cut"),
    (Row::HoleInTail, "L4", "records behind a hole in the unsynced tail were erased"),
    (Row::Damage, "L5", "damage at or below the durable mark was refused"),
    (Row::EarlierLap, "L6", "the log ended at a record of an earlier lap"),
    (Row::ForeignRecord, "L7", "a record of another cluster or group was met"),
    (Row::MisplacedRecord, "L8", "a misdirected record was met"),
    (Row::UsedNumber, "L9", "a record whose number was taken already was erased"),
    (Row::NewerRecord, "L10", "a record of a newer format was refused"),
    (Row::OtherPredecessor, "L11", "a record with another predecessor was erased"),
    (Row::LowerIncarnation, "L12", "a record of a lower incarnation than its predecessor's was erased"),
    (Row::Malformed, "L13", "a malformed record was refused"),
    (Row::OneMark, "L14", "one copy of the durable mark was unreadable, and was rewritten"),
    (Row::NoSnapshot, "S1", "there was no snapshot"),
    (Row::WholeSnapshot, "S2", "the snapshot was whole"),
    (Row::DamagedSnapshot, "S3", "the snapshot was damaged"),
    (Row::PartialSnapshot, "S4", "a part of another snapshot was found"),
];

/// Returns the name that a probe had in release 0.1.0, if that was another one.
#[doc(hidden)]
pub fn former_name(probe: &str) -> Option<String> {
    let of_protocol = PROTOCOL.iter().find(|(name, _)| *name == probe);
    let of_recovery = RECOVERY.iter().find(|(row, ..)| row.probe() == probe);
    (of_protocol.map(|(_, former)| (*former).to_owned()))
        .or(of_recovery.map(|(_, number, what)| format!("recovery {number}: {what}")))
}

/// Returns the number by which release 0.1.0 called a case of recovery.
#[doc(hidden)]
pub fn former_number(row: Row) -> Option<&'static str> {
    RECOVERY.iter().find(|(known, ..)| *known == row).map(|(_, number, _)| *number)
}
