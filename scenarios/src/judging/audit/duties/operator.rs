//! An operator's command takes effect, or is refused for a reason that applies (I31, I34).

use super::super::SLACK;
use super::turn::DutyTurn;
use crate::oracles::Verdict;
use seedfast_core::PeerSet;
use seedfast_core::client::Status;
use seedfast_core::paxos::control::Control;

pub(super) fn judge(turn: &DutyTurn<'_>) -> Verdict {
    let Some(command) = turn.command() else { return Ok(()) };
    let steering = turn.after.steering;
    let is_free = turn.has_caught_up() && !turn.before.steering.is_transferring;
    let (is_possible, has_effect) = match command {
        Control::Snapshot => (true, true),
        Control::Drain => (true, steering.is_drained),
        Control::Undrain => (true, !steering.is_drained),
        Control::Priority(priority) => (true, steering.priority == priority),
        Control::Transfer(to) => {
            let has_nominee = !to.map_or(turn.peers(), PeerSet::one).and(turn.peers()).is_empty();
            (is_free && has_nominee, steering.is_transferring || to == Some(turn.me))
        }
        Control::Upgrade { .. } => (is_free && are_peers_ready(turn), turn.after.leads.is_some()),
    };
    let status = turn.status();
    if status == Some(Status::Done) {
        require!("I34", "command-effect", has_effect, "`{command}` leaves {steering:?}");
    } else {
        require!("I31", "command-accepted", !is_possible, "`{command}` gets {status:?}");
    }
    Ok(())
}

/// Whether all other voters have just replied to this leader, with builds as new as its own.
fn are_peers_ready(turn: &DutyTurn<'_>) -> bool {
    let Some(term) = turn.term() else { return false };
    let is_recent = |at| term.begun < at && turn.now < at + turn.config.election_min.over(SLACK);
    let responsive = term.peers_with(|peer| peer.at.is_some_and(is_recent));
    let is_new = |peer| turn.replica.version_of(peer) >= Some(turn.config.newest_version);
    turn.peers().iter().all(|peer| responsive.contains(peer) && is_new(peer))
}
