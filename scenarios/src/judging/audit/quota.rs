//! A refusal for the quota is judged by the true size of the state of the replica that sends it (I48).

use crate::oracles::Verdict;
use seedfast_core::client::{OVER_QUOTA, Request, Response, Status};
use seedfast_core::codec::long;
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::paxos::Replica;
use seedfast_core::{Input, Output};

/// The query with which the audit reads the length of a machine that hides it from the replica.
pub(crate) const TRUE_LEN: &[u8] = b"the true length of the snapshot";
/// The share of the smallest area that clients can always use. It leaves the core free to size its reserve.
const USABLE_PERCENT: u64 = 40;

/// Judges the outputs for an input, in a group whose smallest area holds `capacity` bytes.
pub(super) fn judge_refusal(
    replica: &Replica<impl ChunkedMachine>,
    capacity: u64,
    input: &Input,
    outputs: &[Output],
) -> Verdict {
    let Input::Request { bytes, .. } = input else { return Ok(()) };
    let is_final =
        |response: Response<'_>| response.status == Status::Overloaded && response.payload == OVER_QUOTA;
    let is_refusal = |output: &Output| match output {
        Output::Respond { bytes, .. } => Response::decode(bytes).is_ok_and(is_final),
        _ => false,
    };
    if !outputs.iter().any(is_refusal) {
        return Ok(());
    }
    let (machine, command) =
        (replica.machine(), Request::decode(bytes).map_or(&[][..], |request| request.payload));
    let len = machine.snapshot_len().unwrap_or_else(|| {
        let mut reply = Vec::new();
        machine.query(TRUE_LEN, &mut reply);
        long(&reply, 0)
    });
    let sessions = replica.quota().map_or(0, |quota| quota.sessions);
    // An entry of the store with a short key and value takes a few times the bytes that set it.
    let needed = (4 * bytes.len() + machine.reply_size(command)) as u64;
    require!(
        "I48",
        "over-quota",
        100 * (len + sessions + needed) > USABLE_PERCENT * capacity,
        "a request of {} bytes is over quota, but the state has {len} bytes and its sessions {sessions}, in an area of {capacity}",
        bytes.len()
    );
    Ok(())
}
