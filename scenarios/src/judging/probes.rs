//! The probes of the replica: code locations that campaigns must reach. A report lists those that were not reached.

use seedfast_core::journal::Row;
use seedfast_sim::Probe;

/// The probes of the protocol and their meanings, in alphabetical order. A test compares this list with the sources.
const PROTOCOL: &[(&str, &str)] = &[
    ("accept-repeated", "An accept was sent again."),
    ("acceptor-without-room", "An acceptor did not vote because it had no room."),
    ("amnesiac-silent", "A replica that lost its votes did not vote."),
    ("ballot-reused", "A candidate campaigned again under the same ballot."),
    ("batch-of-several", "A batch held several commands."),
    ("batch-waited", "A batch waited for further commands of clients that had just received responses."),
    ("campaign-timed-out", "An election took longer than its timeout."),
    ("candidate-given-up", "A voter stopped waiting for a candidate that it had promised."),
    ("candidate-succeeded", "A candidate gave up, because another leader had already decided later slots."),
    ("candidate-without-room", "A promise was written to the metadata, because the log was short of space."),
    ("catch-up-requested", "A replica requested decided values."),
    ("command-decided-twice", "A command was decided in two slots and executed once."),
    ("command-refused", "A leader refused a command because it had no room for it."),
    ("command-too-new", "A leader refused a command that older builds cannot apply."),
    ("command-unknown", "A leader refused a command that it cannot decode."),
    ("decided-out-of-order", "A slot was decided before an earlier one."),
    ("device-full", "A write found the device full and was repeated."),
    ("digests-compared", "A replica compared its state with that of its leader."),
    ("frame-refused", "A replica refused a frame that no correct peer sends."),
    (
        "handover-given-up",
        "A leader accepted commands again, because its successor did not take over in time.",
    ),
    ("handover-without-volunteer", "A leader found no successor."),
    ("hole-filled", "A new leader filled a slot without votes with a no-op."),
    ("leader-for-a-part", "A new leader had room to propose only a part of the open slots at once."),
    ("leader-learned-other-value", "A leader learned a value that it had not proposed, and stepped down."),
    ("leader-proposed-the-rest", "A leader proposed the last of the open slots that had waited for room."),
    ("leader-stepped-down", "A leader stepped down."),
    ("leader-with-narrow-links", "A leader stepped down because its links carry too little."),
    ("leader-with-slow-device", "A leader stepped down because of its own device."),
    (
        "leader-with-slow-snapshot",
        "A leader whose clients waited too long for its snapshot found a successor.",
    ),
    ("leader-without-quorum", "A leader that reached no quorum stepped down."),
    ("leader-without-votes", "A leader that received no quorum of votes stepped down."),
    ("learner-promoted", "A leader began to make a learner a voter."),
    ("learner-without-room", "A replica had no room for a decided value."),
    ("leases-suspended", "A leader did without leases, because a clock drifted by more than the bound."),
    ("log-rewritten", "Copies of the open votes replaced the log."),
    ("member-removed", "A replica learned that it was removed."),
    (
        "message-of-other-configuration",
        "A replica received a message of an earlier or a later configuration.",
    ),
    ("no-campaign-with-slow-device", "A replica did not campaign because of its slow device."),
    ("no-room-to-lead", "A new leader proposed no barrier, because its log was short of space."),
    ("over-quota", "The leader refused a command that would exceed the quota of the state."),
    ("peer-snapshot-too-large", "The snapshot of a peer did not fit the device."),
    ("pre-vote-refused-far-behind", "A pre-vote was refused because the candidate is too far behind."),
    ("prepare-during-lease", "A voter ignored a prepare, because it had granted a lease."),
    ("prepare-repeated", "A prepare was repeated before its promise was durable."),
    (
        "promise-begins-later",
        "A promise began after the first requested slot, because earlier ones are trimmed.",
    ),
    ("promise-in-parts", "A promise consisted of several messages."),
    ("promise-on-its-way", "A long report of votes was not repeated, because it may only be late."),
    ("promise-overtaken", "A leader proposed before it received this acceptor's promise."),
    ("promise-waited-for-region", "A promise was made after the region was revoked and read again."),
    ("promise-with-votes", "A promise reported votes."),
    (
        "proposal-for-decided-slot",
        "An acceptor received a proposal for a slot in which another value is decided.",
    ),
    ("proposals-pipelined", "Two proposals were in flight at the same time."),
    ("read-at-follower", "A follower served a read."),
    ("read-waited-for-time", "A read waited for a slot with a later timestamp, because a key expires."),
    ("read-with-lease", "A leader served a read without a heartbeat round."),
    ("region-broken", "A leader gave up a follower's region, because a write failed."),
    ("region-full", "A leader sent a message, because a follower's region had no room."),
    ("remote-vote-counted", "A leader counted a vote from the completion of a one-sided write."),
    ("reply-from-session-table", "A repeated command received the stored reply."),
    (
        "reply-overtaken-by-promise",
        "A vote became durable after a higher ballot was promised, and was not sent.",
    ),
    ("rewrite-with-learned-value", "A rewrite of the log copied a value that was learned above a gap."),
    ("rewrite-with-promise", "A rewrite of the log moved a promise into the metadata."),
    ("rewrite-with-void-vote", "A rewrite of the log copied a vote of an earlier configuration."),
    ("segments-released", "Segments of the journal were released without a new snapshot."),
    ("session-unknown", "A command named a session that is not in the table."),
    ("snapshot-checksum-wrong", "A snapshot from a peer did not have the announced checksum."),
    ("snapshot-installed", "A replica installed the snapshot of a peer."),
    ("snapshot-lost", "A replica without a readable snapshot had to fetch one."),
    ("snapshot-served", "A replica sent a part of its snapshot to a peer."),
    ("snapshot-too-large", "A snapshot did not fit its area on the device."),
    ("snapshot-unreadable", "A requested snapshot could not be read."),
    ("stop-sign-adopted", "A new leader proposed the stop-sign of a predecessor."),
    ("stop-sign-dropped", "A new leader dropped a stop-sign that cannot have been decided."),
    ("sync-shared", "Several groups shared one sync."),
    (
        "take-over-ignored",
        "A replica did not take over, because the request came too late or it cannot lead.",
    ),
    ("took-over", "A replica campaigned at the request of its leader."),
    ("torn-record-in-region", "A follower read a record that was still being written."),
    ("transfer-given-up", "A snapshot transfer was given up because no peer continued it."),
    ("transfer-resumed", "A snapshot transfer continued after a restart."),
    ("upgrade-proposed", "A leader proposed a newer version."),
    ("value-adopted", "A new leader proposed the value of the highest vote that was reported to it."),
    ("value-learned", "A replica learned a decided value for which it had not voted."),
    ("vote-refused-far-ahead", "An acceptor refused to vote too far ahead."),
    ("vote-repeated", "An acceptor voted under a new ballot for the value that it already stores."),
    ("voted-out-of-order", "An acceptor voted in a slot before it voted in an earlier one."),
    ("votes-above-stop-sign", "A new leader dropped votes above a stop-sign."),
    (
        "votes-below-damaged-snapshot",
        "A replica recovered votes that its damaged snapshot should have replaced.",
    ),
    ("votes-in-revoked-region", "A follower found votes in its region after a revocation or a restart."),
    ("votes-recovered", "A replica recovered votes from its journal."),
    ("votes-too-far-ahead", "An election failed because reported votes were too far ahead."),
    ("window-full", "A leader had as many open slots as its window allows."),
];

/// The probes of a log that is short of space, which the scenario `replica` reports too.
pub const OF_SPACE: [&str; 6] = [
    "candidate-without-room",
    "log-rewritten",
    "no-room-to-lead",
    "rewrite-with-learned-value",
    "rewrite-with-promise",
    "rewrite-with-void-vote",
];

/// Returns all probes: those of the protocol, and one for every row of the journal's recovery table.
pub fn of_a_replica() -> Vec<Probe> {
    let protocol = PROTOCOL.iter().map(|(name, meaning)| Probe { name, meaning });
    let recovery = Row::ALL.iter().map(|row| Probe { name: row.probe(), meaning: row.found() });
    protocol.chain(recovery).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use std::path::Path;

    /// Collects the string literals among the arguments of every call of `sometimes` in a directory.
    fn marked(directory: &Path, found: &mut Vec<String>) {
        for entry in fs::read_dir(directory).expect("the sources are there") {
            let path = entry.expect("it can be read").path();
            if path.is_dir() {
                marked(&path, found);
                continue;
            }
            let text = fs::read_to_string(&path).expect("a source is text");
            for call in text.split("sometimes(").skip(1) {
                let mut depth = 1;
                let end = call.find(|letter| {
                    depth += i32::from(letter == '(') - i32::from(letter == ')');
                    depth == 0
                });
                let literals = call[..end.expect("a call ends")].split('"').skip(1).step_by(2);
                found.extend(literals.map(str::to_owned));
            }
        }
    }

    #[test]
    fn every_probe_of_the_core_is_listed() {
        let mut found = Vec::new();
        marked(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../core/src"), &mut found);
        found.sort();
        found.dedup();
        let listed: Vec<&str> = PROTOCOL.iter().map(|(name, _)| *name).collect();
        assert_eq!(found, listed);
        assert!(of_a_replica().len() > found.len());
    }
}
