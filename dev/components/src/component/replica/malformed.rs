//! Requests and reports that are too short or too long, although their checksums are right.

use super::driver::{HOME, LoneReplica, MEDIUM, PEER};
use super::peers::three_voters;
use super::{CaseVerdict, same};
use seedfast_core::checksum::xxh3_64;
use seedfast_core::client::{REQUEST_HEADER, Request, Status, Verb};
use seedfast_core::paxos::wire::DigestFrame;
use seedfast_core::random::Random;
use seedfast_core::{Buffer, ConnectionId, Input, Outbox, SessionId};

/// Returns the first bytes of a frame, with their own checksum.
fn front(frame: &[u8], len: usize) -> Buffer {
    let mut bytes = frame[..len].to_vec();
    if let Some((checksum, checked)) = bytes.split_first_chunk_mut() {
        *checksum = xxh3_64(checked).to_le_bytes();
    }
    bytes.into()
}

pub(super) fn test(_: &mut Random) -> CaseVerdict {
    let lone = &mut LoneReplica::started(three_voters(), MEDIUM);
    let (group, mut read) = (HOME.group, Vec::new());
    let payload = &vec![0; lone.config.batch_bytes as usize];
    Request { verb: Verb::QueryAnywhere, acknowledged_below: 0, payload }.encode(&mut read);
    for len in (0..REQUEST_HEADER).chain([read.len()]) {
        lone.turn(Input::Request {
            group,
            connection: ConnectionId(0),
            session: SessionId::NONE,
            sequence: 1,
            bytes: front(&read, len),
        });
        same(
            format_args!("the response to a read of {len} bytes"),
            lone.take_responses(|response| response.status),
            vec![Status::Malformed],
        )?;
    }

    let mut report = lone.report_to_leader(1)?;
    report.sender = PEER;
    report.area = (PEER, 100);
    let (report, quota) = (report.encode(&mut Outbox::new(false)), lone.replica.quota());
    (0..=report.len()).try_for_each(|len| {
        lone.turn(Input::Receive { from: PEER, kind: DigestFrame::KIND, group, frame: front(&report, len) });
        same(
            format_args!("whether a report of {len} bytes counts"),
            lone.replica.quota() != quota,
            len == report.len(),
        )
    })
}
