//! Conformance of messages between machines. A frame may be lost, reordered or duplicated, but a delivered frame is
//! intact and comes from the sender that it names.

use super::kit::{after, in_use, pattern, pause};
use super::{Case, CaseResult, Site, case, claim, machine};
use seedfast_core::buffer::Buffer;
use seedfast_core::codec::{Reader, Write};
use seedfast_core::id::{GroupId, Kind, NodeId, PeerSet};
use seedfast_core::input::Input;
use seedfast_core::random::Random;
use seedfast_core::runtime::race::{Either, race};
use seedfast_core::runtime::{Endpoint, Membership, Runtime};
use std::collections::BTreeSet;
use std::future::poll_fn;

pub(super) fn cases<R: Runtime>() -> Vec<Case<R>> {
    vec![
        case!(every_frame_is_intact_and_names_its_sender).on_machines(3),
        case!(a_frame_of_the_largest_size_arrives).on_machines(2),
        case!(a_node_never_receives_its_own_frames).on_machines(2),
        case!(a_peer_is_reachable_only_while_its_address_is_set).with_peer(machine!(check_frame_numbers)),
        case!(a_restarted_peer_is_reachable_again).with_peer(machine!(report_the_run, report_the_run)),
        case!(excess_frames_are_dropped_and_writable_follows)
            .with_peer(machine!(slow_peer))
            .with_peer(machine!(prompt_peer)),
        case!(a_batch_of_frames_is_no_larger_than_requested).on_machines(2),
        case!(a_node_has_one_endpoint_at_a_time),
        case!(a_node_that_is_not_a_member_cannot_join),
    ]
}

fn membership(site: &Site) -> Membership {
    Membership { cluster: site.cluster, me: site.me, members: site.members.clone() }
}

pub(super) async fn join<R: Runtime>(runtime: &R, site: &Site) -> Result<R::Endpoint, String> {
    runtime.endpoint(membership(site)).await.map_err(|error| format!("joining: {error}"))
}

const GROUP: GroupId = GroupId(77);
/// The number of the frame with which a node reports that it has received every frame that it expects.
const DONE: u64 = u64::MAX;

/// Length in bytes of the sender, the number and the length at the front of each frame.
const HEAD: usize = 17;

/// A frame that contains its sender, its number and its length, followed by bytes that are derived from them. Its kind
/// is derived from its number.
fn frame(me: NodeId, number: u64, length: usize) -> Buffer {
    let mut bytes = Vec::new();
    bytes.u8(me.0);
    bytes.u64(number);
    bytes.u64(length as u64);
    bytes.bytes(&pattern(number ^ u64::from(me.0) << 56, length));
    Buffer::from(bytes)
}

fn kind(number: u64) -> Kind {
    Kind((number % 100) as u8)
}

fn send(endpoint: &mut impl Endpoint, me: NodeId, to: PeerSet, number: u64, length: usize) {
    endpoint.send(to, kind(number), GROUP, frame(me, number, length));
}

/// Returns the number of a received frame after comparing the frame with the one that `from` sent under this number.
///
/// # Errors
/// The frame is not the one that was sent.
fn check(from: NodeId, kind_: Kind, group: GroupId, bytes: &[u8]) -> Result<u64, String> {
    let mut fields = Reader::new(bytes);
    let head = (fields.u8(), fields.u64(), fields.u64());
    let (Ok(sender), Ok(number), Ok(length)) = head else {
        return Err(format!("a malformed frame of {} bytes arrived from {from}", bytes.len()));
    };
    if NodeId(sender) != from {
        return Err(format!("a frame of n{sender} was delivered as one from {from}"));
    }
    let expected = frame(from, number, usize::try_from(length).unwrap_or(0).min(64 << 20));
    if *expected != *bytes {
        return Err(format!("frame {number} of {from} was changed, and has {} bytes", bytes.len()));
    }
    if kind_ != kind(number) || group != GROUP {
        return Err(format!("frame {number} of {from} arrived as {kind_:?} of {group:?}"));
    }
    Ok(number)
}

/// Waits up to `millis` milliseconds for frames, checks them, and returns the sender and the number of each.
async fn receive<R: Runtime>(
    runtime: &R,
    endpoint: &mut R::Endpoint,
    millis: u64,
) -> Result<Vec<(NodeId, u64)>, String> {
    let mut inputs = Vec::new();
    let _ = race(runtime, poll_fn(|cx| endpoint.poll_receive(cx, &mut inputs, 1000)), pause(runtime, millis))
        .await;
    let frames = inputs.into_iter().filter_map(|input| match input {
        Input::Receive { from, kind, group, frame } => {
            Some(check(from, kind, group, &frame).map(|number| (from, number)))
        }
        Input::Writable { .. } => None,
        other => Some(Err(format!("an endpoint returned {other:?}"))),
    });
    frames.collect()
}

/// Sends the same frame to `to` repeatedly until this run ends, because a frame may be lost and the receivers wait for
/// it.
fn keep_sending<R: Runtime>(runtime: &R, mut endpoint: R::Endpoint, me: NodeId, to: PeerSet, number: u64) {
    let inner = runtime.clone();
    runtime.spawn(async move {
        loop {
            send(&mut endpoint, me, to, number, 0);
            let _ = receive(&inner, &mut endpoint, 20).await;
        }
    });
}

/// Sends a frame of each of these lengths to every peer, repeatedly, until every peer's frames have arrived and every
/// peer has reported `DONE`.
async fn exchange<R: Runtime>(
    runtime: &R,
    site: &Site,
    mut endpoint: R::Endpoint,
    lengths: &[usize],
) -> CaseResult {
    let peers: PeerSet = site.members.iter().map(|(node, _)| *node).collect();
    let others = peers.without(site.me);
    let count = lengths.len() as u64;
    let mut missing: BTreeSet<(NodeId, u64)> =
        others.iter().flat_map(|peer| (0..count).map(move |number| (peer, number))).collect();
    let mut waiting: BTreeSet<NodeId> = others.iter().collect();
    for round in 0.. {
        if missing.is_empty() {
            send(&mut endpoint, site.me, others, DONE, 0);
            pause(runtime, 5).await;
        }
        // Each round starts with another frame, because there is not always room for all of them.
        for number in (0..count).map(|number| (number + round) % count) {
            let length = lengths[number as usize];
            send(&mut endpoint, site.me, others, number, length);
            if length > 1 << 20 {
                pause(runtime, 5).await;
            }
        }
        // The rounds become longer, so that a network that cannot carry all frames of a round can catch up.
        let next_round = after(runtime, 30 * (round + 1).min(60));
        while runtime.now().monotonic < next_round {
            for (from, number) in receive(runtime, &mut endpoint, 10).await? {
                claim!(others.contains(from), "a frame arrived from {from}, which is not a peer");
                if number == DONE {
                    waiting.remove(&from);
                } else {
                    claim!(number < count, "frame {number} arrived from {from}, which never sent it");
                    missing.remove(&(from, number));
                }
            }
        }
        if missing.is_empty() && waiting.is_empty() {
            break;
        }
    }
    keep_sending(runtime, endpoint, site.me, others, DONE);
    Ok(())
}

/// Frames of all sizes between three machines keep their bytes, kind, group and sender.
async fn every_frame_is_intact_and_names_its_sender<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    let endpoint = join(&runtime, &site).await?;
    let mut random = Random::from_seed(5);
    let mut lengths = vec![0, 1, 2, 495, 4096, 70_000];
    lengths.extend((0..60).map(|_| random.below(3000) as usize));
    exchange(&runtime, &site, endpoint, &lengths).await
}

/// `frame_limit` is the length of a frame that can be sent.
async fn a_frame_of_the_largest_size_arrives<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    let endpoint = join(&runtime, &site).await?;
    let limit = endpoint.frame_limit() as usize;
    claim!(limit >= 64 << 10, "no frame may be longer than {limit} bytes");
    exchange(&runtime, &site, endpoint, &[limit - HEAD, 100]).await
}

/// A frame to a set that holds its sender goes to the others only.
async fn a_node_never_receives_its_own_frames<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    let mut endpoint = join(&runtime, &site).await?;
    let all: PeerSet = site.members.iter().map(|(node, _)| *node).collect();
    let mut received = 0;
    for round in 0.. {
        send(&mut endpoint, site.me, all, round, 10);
        send(&mut endpoint, site.me, PeerSet::one(site.me), round, 10);
        for (from, _) in receive(&runtime, &mut endpoint, 5).await? {
            claim!(from != site.me, "a node received its own frame");
            received += 1;
        }
        if round > 30 && received > 3 {
            break;
        }
    }
    keep_sending(&runtime, endpoint, site.me, all, 0);
    Ok(())
}

/// `peer` adds and removes the address of a node.
async fn a_peer_is_reachable_only_while_its_address_is_set<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    let alone = Membership { members: vec![site.members[0].clone()], ..membership(&site) };
    let mut endpoint = runtime.endpoint(alone).await.map_err(|error| format!("joining alone: {error}"))?;
    let other = NodeId(1);
    // Sending to unknown peers must be harmless. These frames, with numbers below 1000, must not arrive.
    for number in 0..10 {
        send(&mut endpoint, site.me, PeerSet::one(other).with(NodeId(60)), number, 100);
        pause(&runtime, 1).await;
    }
    endpoint.peer(other, Some(site.members[1].1.as_bytes()));
    // A frame with a number from 1000 on must arrive eventually.
    let mut number = 1000;
    while !receive(&runtime, &mut endpoint, 5).await?.contains(&(other, 1)) {
        send(&mut endpoint, site.me, PeerSet::one(other), number, 100);
        number += 1;
    }
    endpoint.peer(other, None);
    // Frames in flight may still arrive. Frames with numbers from 1,000,000 on are sent after the peer was removed and
    // must not.
    for number in 0..20 {
        send(&mut endpoint, site.me, PeerSet::one(other), 1_000_000 + number, 100);
        pause(&runtime, 5).await;
    }
    Ok(())
}

async fn check_frame_numbers<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    let mut endpoint = join(&runtime, &site).await?;
    let (mut reached, mut rounds) = (false, 0);
    while !reached || rounds < 40 {
        rounds += u32::from(reached);
        for (_, number) in receive(&runtime, &mut endpoint, 5).await? {
            claim!(number >= 1000, "frame {number} arrived before the sender had this node's address");
            claim!(
                number < 1_000_000,
                "frame {number} was sent after the sender had removed this node's address"
            );
            reached = true;
        }
        if reached {
            send(&mut endpoint, site.me, PeerSet::one(NodeId(0)), 1, 0);
        }
    }
    keep_sending(&runtime, endpoint, site.me, PeerSet::one(NodeId(0)), 1);
    Ok(())
}

/// Frames are delivered in both directions after a peer has restarted.
async fn a_restarted_peer_is_reachable_again<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    let mut endpoint = join(&runtime, &site).await?;
    let other = PeerSet::one(NodeId(1));
    // The latest run of the other machine from which a frame arrived. Each run ends when it receives its own number.
    let mut run = 0;
    while run < 2 {
        send(&mut endpoint, site.me, other, run, 300);
        for (_, number) in receive(&runtime, &mut endpoint, 10).await? {
            claim!((1..=2).contains(&number), "frame {number} arrived and was never sent");
            run = run.max(number);
        }
    }
    keep_sending(&runtime, endpoint, site.me, other, run);
    Ok(())
}

async fn report_the_run<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    let mut endpoint = join(&runtime, &site).await?;
    let run = u64::from(site.incarnation);
    loop {
        send(&mut endpoint, site.me, PeerSet::one(NodeId(0)), run, 300);
        for (_, number) in receive(&runtime, &mut endpoint, 10).await? {
            claim!(number <= run, "frame {number} arrived and was never sent");
            if number == run {
                return Ok(());
            }
        }
    }
}

/// Length in bytes of each frame of the flood, and their number: together more than any endpoint buffers for one peer.
const FLOOD_FRAME: usize = 60 << 10;
const FLOOD: u64 = 4096;

/// Frames beyond a slow peer's buffer are dropped, `Writable` follows, other peers are unaffected.
async fn excess_frames_are_dropped_and_writable_follows<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    let mut endpoint = join(&runtime, &site).await?;
    let (slow, other) = (PeerSet::one(NodeId(1)), PeerSet::one(NodeId(2)));
    // Reach both peers first, so that frames that are lost later are lost for lack of room.
    let mut reached = PeerSet::EMPTY;
    while reached.len() < 2 {
        send(&mut endpoint, site.me, slow.with(NodeId(2)), 1_000_000, 0);
        for (from, _) in receive(&runtime, &mut endpoint, 10).await? {
            reached = reached.with(from);
        }
    }
    let flood = frame(site.me, 5, FLOOD_FRAME);
    for _ in 0..FLOOD {
        endpoint.send(slow, kind(5), GROUP, flood.clone());
    }
    // The other peer must receive frames although the slow one does not read, and it confirms this with a longer
    // response.
    let mut inputs = Vec::new();
    let mut served = false;
    let mut writable = false;
    let mut number = 10;
    while !served || !writable {
        if !served {
            send(&mut endpoint, site.me, other, number, 100);
        } else {
            // From now on frames are sent to the slow peer, too, which reads again after its pause.
            send(&mut endpoint, site.me, other.with(NodeId(1)), 1_000_001, 0);
        }
        number += 1;
        inputs.clear();
        let poll = poll_fn(|cx| endpoint.poll_receive(cx, &mut inputs, 100));
        let _ = race(&runtime, poll, pause(&runtime, 10)).await;
        for input in &inputs {
            match input {
                Input::Writable { peer } => writable |= *peer == NodeId(1),
                Input::Receive { from, frame, .. } if *from == NodeId(2) => {
                    served |= frame.len() == HEAD + 33;
                }
                _ => {}
            }
        }
    }
    keep_sending(&runtime, endpoint, site.me, other.with(NodeId(1)), 1_000_002);
    Ok(())
}

async fn slow_peer<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    let mut endpoint = join(&runtime, &site).await?;
    // It responds to the first frame, and then does not read for a while.
    while receive(&runtime, &mut endpoint, 10).await?.is_empty() {}
    (0..5).for_each(|_| send(&mut endpoint, site.me, PeerSet::one(NodeId(0)), 1, 0));
    pause(&runtime, 300).await;
    let mut flooded = 0u64;
    loop {
        for (_, number) in receive(&runtime, &mut endpoint, 10).await? {
            flooded += u64::from(number == 5);
            if number == 1_000_002 {
                claim!(flooded < FLOOD, "all {FLOOD} frames arrived: they were buffered without a bound");
                return Ok(());
            }
        }
        send(&mut endpoint, site.me, PeerSet::one(NodeId(0)), 1, 0);
    }
}

async fn prompt_peer<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    let mut endpoint = join(&runtime, &site).await?;
    loop {
        for (_, number) in receive(&runtime, &mut endpoint, 10).await? {
            if number == 1_000_002 {
                return Ok(());
            }
            // Frames with lower numbers are sent during the flood. Their response has a length of its own.
            let length = if number < 1_000_000 { 33 } else { 0 };
            send(&mut endpoint, site.me, PeerSet::one(NodeId(0)), 1, length);
        }
    }
}

/// `poll_receive` appends at most the requested number of frames and keeps the rest.
async fn a_batch_of_frames_is_no_larger_than_requested<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    let mut endpoint = join(&runtime, &site).await?;
    let other = PeerSet::first(2).without(site.me);
    let mut came = 0;
    let mut rounds = 0;
    while came < 12 || rounds < 20 {
        rounds += 1;
        (0..10).for_each(|number| send(&mut endpoint, site.me, other, number, 10));
        let mut inputs = Vec::new();
        for _ in 0..4 {
            let before = inputs.len();
            let poll = poll_fn(|cx| endpoint.poll_receive(cx, &mut inputs, 3));
            if let Either::Second(()) = race(&runtime, poll, pause(&runtime, 5)).await {
                break;
            }
            claim!(
                (1..=3).contains(&(inputs.len() - before)),
                "{} frames were returned at once",
                inputs.len() - before
            );
        }
        came += inputs.len();
    }
    keep_sending(&runtime, endpoint, site.me, other, 0);
    Ok(())
}

/// A second endpoint is refused until the first is dropped.
async fn a_node_has_one_endpoint_at_a_time<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    for _ in 0..3 {
        let _first = join(&runtime, &site).await?;
        in_use(runtime.endpoint(membership(&site)).await, "a second endpoint was opened for the same node")?;
    }
    Ok(())
}

/// A membership that does not include this node is invalid.
async fn a_node_that_is_not_a_member_cannot_join<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    let (_, address) = site.members[0].clone();
    let strangers = Membership { members: vec![(NodeId(9), address)], ..membership(&site) };
    claim!(runtime.endpoint(strangers).await.is_err(), "a node joined a membership that does not include it");
    Ok(())
}
