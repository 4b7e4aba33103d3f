//! An operator's command gets the status that its documentation promises, and takes effect (I34, I38, C2).

use super::super::term::TermRecord;
use super::turn::DutyTurn;
use crate::oracles::Verdict;
use seedfast_core::client::Status;
use seedfast_core::paxos::control::Control;
use seedfast_core::paxos::{FIRST_VERSION, MemberChange};
use seedfast_core::{Input, PeerSet};

/// Judges the response to a command. After a change of the members that failed, a leader `may_pause` before the next.
pub(super) fn judge(turn: &DutyTurn<'_>, may_pause: bool) -> Verdict {
    let Input::Control(command) = turn.input else { return Ok(()) };
    let (before, after, status) = (turn.before.steering, turn.after.steering, turn.status());
    let expected = match (MemberChange::parse(&command.bytes), turn.command(), turn.term()) {
        (Some(_), _, None) | (_, Some(Control::Upgrade { .. }), None) => Status::NotLeader,
        // A new leader may or may not know the version yet, and one for a part of the slots never does.
        (Some(_), ..) if !turn.has_caught_up() || turn.holds_requests() => {
            let is_invalid =
                status == Some(Status::Malformed) && (turn.holds_requests() || has_stop_signs(turn));
            if is_invalid { Status::Malformed } else { Status::Overloaded }
        }
        (Some(_), ..) if may_pause && status == Some(Status::Overloaded) => Status::Overloaded,
        (Some(change), _, Some(term)) => of_change(turn, term, &change),
        (_, Some(Control::Upgrade { force }), Some(term)) => of_upgrade(turn, term, force),
        (_, Some(Control::Transfer(to)), term) => {
            match to.map_or(turn.peers(), PeerSet::one).and(turn.members.voters) {
                PeerSet::EMPTY => Status::Malformed,
                _ if term.is_none() => Status::NotLeader,
                _ if before.is_transferring => Status::Overloaded,
                _ => Status::Done,
            }
        }
        (_, Some(command), _) => {
            let has_effect = match command {
                Control::Drain => after.is_drained,
                Control::Undrain => !after.is_drained && (before.is_drained || before == after),
                Control::Priority(priority) => after.priority == priority,
                _ => true,
            };
            require!("I34", has_effect, "`{command}` leaves {after:?}");
            Status::Done
        }
        (None, None, _) => Status::Malformed,
    };
    require!(
        "I31",
        status == Some(expected),
        "`{}` gets {status:?} instead of {expected:?}",
        command.bytes.escape_ascii()
    );
    Ok(())
}

fn version(turn: &DutyTurn<'_>) -> u8 {
    turn.replica.version().max(turn.config.least_version)
}

fn has_stop_signs(turn: &DutyTurn<'_>) -> bool {
    version(turn) > FIRST_VERSION
}

/// The other voters that have replied recently, and after the election.
pub(super) fn responsive(turn: &DutyTurn<'_>, term: &TermRecord) -> PeerSet {
    term.peers_with(|peer| peer.at.is_some_and(|at| term.begun < at && turn.is_recent(at))).and(turn.peers())
}

fn of_change(turn: &DutyTurn<'_>, term: &TermRecord, change: &MemberChange) -> Status {
    let (members, voters) = (turn.members, turn.members.voters);
    let (is_valid, next) = match *change {
        MemberChange::Add { node, replaces, .. } => {
            let is_new = !voters.contains(node) && !members.retired.contains(node);
            (is_new && members.learner.is_none() && replaces.is_none_or(|old| voters.contains(old)), voters)
        }
        MemberChange::Remove(node) => {
            (members.learner.map_or(voters.contains(node), |learner| learner == node), voters.without(node))
        }
    };
    if !is_valid || next.is_empty() || !has_stop_signs(turn) {
        Status::Malformed
    } else if turn.before.steering.is_transferring {
        Status::Overloaded
    } else if responsive(turn, term).with(turn.me).and(next).len() >= next.majority() {
        Status::Done
    } else if turn.is_recent(term.begun) {
        Status::Overloaded
    } else {
        Status::Malformed
    }
}

fn of_upgrade(turn: &DutyTurn<'_>, term: &TermRecord, force: bool) -> Status {
    let (newest, responsive) = (turn.config.newest_version, responsive(turn, term));
    let is_any_silent = responsive != turn.peers();
    let is_any_old = responsive.iter().any(|peer| turn.replica.version_of(peer) < Some(newest));
    if version(turn) >= newest {
        Status::Done
    } else if turn.before.steering.is_transferring || is_any_silent && turn.is_recent(term.begun) {
        Status::Overloaded
    } else if is_any_old || is_any_silent && !force {
        Status::Malformed
    } else {
        Status::Done
    }
}
