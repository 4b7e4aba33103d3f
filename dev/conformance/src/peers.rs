//! Conformance of the mesh over any runtime's streams and devices: which nodes may participate.

use super::kit::pause;
use super::{Case, CaseResult, Site, case, claim, machine};
use seedfast_core::buffer::Buffer;
use seedfast_core::id::{GroupId, Kind, NodeId, PeerSet};
use seedfast_core::input::Input;
use seedfast_core::journal::DeviceOrigin;
use seedfast_core::runtime::race::race;
use seedfast_core::runtime::{Endpoint, Error, Membership, Runtime};
use seedfast_core::transport::{Identification, JournalId, Limits, Mesh, Refused};
use std::future::poll_fn;

pub(super) fn cases<R: Runtime>() -> Vec<Case<R>> {
    vec![
        case!(a_peer_that_was_formatted_anew_is_refused_and_its_replacement_is_not).with_peer(machine!(
            founding_1,
            founding_2_is_refused,
            replacement_3,
            founding_2_is_refused,
            founding_1,
            replacement_4
        )),
        case!(
            a_journal_is_recorded_before_anything_is_taken_from_its_node,
            [
                machine!(
                    a_journal_is_recorded_before_anything_is_taken_from_its_node,
                    refuse_after_the_crash
                ),
                machine!(founding_1_until_the_other_is_gone, founding_2_is_refused)
            ]
        ),
        case!(a_frame_above_the_limit_is_dropped_and_counted).with_peer(machine!(replacement_4)),
    ]
}

const GROUP: GroupId = GroupId(5);
const LIMITS: Limits = Limits { frame: 1000, ..Limits::DEFAULT };

/// The journal of the node under test. The other node always keeps its own.
fn journal(serial: u64, origin: DeviceOrigin) -> JournalId {
    JournalId { serial, origin }
}

/// Joins the mesh with this journal. The address and device of an earlier run may still be in use for a moment.
async fn join<R: Runtime>(runtime: &R, site: &Site, journal: JournalId) -> Result<Mesh<R>, String> {
    let members = (0..).map(NodeId).zip(site.services.iter().cloned()).collect();
    let membership = Membership { cluster: site.cluster, me: site.me, members };
    loop {
        let identification = Identification { journal, registry: site.devices[1].clone() };
        match Mesh::open_identified(runtime, membership.clone(), LIMITS, identification).await {
            Err(Error::InUse(_)) => pause(runtime, 5).await,
            opened => return opened.map_err(|why| format!("joining: {why}")),
        }
    }
}

/// Sends `serial` to the other node and returns the serials received from it within a short time.
async fn talk<R: Runtime>(runtime: &R, site: &Site, mesh: &mut Mesh<R>, serial: u64) -> Vec<u64> {
    let other = PeerSet::first(2).without(site.me);
    mesh.send(other, Kind(1), GROUP, Buffer::copy_from(&serial.to_le_bytes()));
    let mut inputs = Vec::new();
    let _ = race(runtime, poll_fn(|cx| mesh.poll_receive(cx, &mut inputs, 1000)), pause(runtime, 10)).await;
    let serials = inputs.into_iter().filter_map(|input| match input {
        Input::Receive { frame, .. } => (*frame).try_into().ok().map(u64::from_le_bytes),
        _ => None,
    });
    serials.collect()
}

/// Continues to exchange frames until the case is over, because the other node may still wait for one.
fn stay<R: Runtime>(runtime: &R, site: Site, mut mesh: Mesh<R>, serial: u64) -> CaseResult {
    let inner = runtime.clone();
    runtime.spawn(async move {
        loop {
            talk(&inner, &site, &mut mesh, serial).await;
        }
    });
    Ok(())
}

/// The other node's journal.
const CONSTANT: u64 = 100;
/// The serial that the other node sends after its crash, although its journal is the same.
const AGAIN: u64 = 101;

/// Peers record each other's journals, and refuse a founding journal other than the recorded one.
async fn a_peer_that_was_formatted_anew_is_refused_and_its_replacement_is_not<R: Runtime>(
    runtime: R,
    site: Site,
) -> CaseResult {
    let mut mesh = join(&runtime, &site, journal(CONSTANT, DeviceOrigin::Founding)).await?;
    loop {
        for serial in talk(&runtime, &site, &mut mesh, CONSTANT).await {
            claim!(serial != 2, "a frame arrived from the node with the reformatted journal");
            if serial == 4 {
                return stay(&runtime, site, mesh, CONSTANT);
            }
        }
    }
}

async fn accepted<R: Runtime>(runtime: R, site: Site, own: JournalId) -> CaseResult {
    let mut mesh = join(&runtime, &site, own).await?;
    while talk(&runtime, &site, &mut mesh, own.serial).await.is_empty() {}
    stay(&runtime, site, mesh, own.serial)
}

async fn refused<R: Runtime>(runtime: R, site: Site, own: JournalId) -> CaseResult {
    let mut mesh = join(&runtime, &site, own).await?;
    let watch = mesh.watch();
    while watch.reformatted().is_none() {
        let received = talk(&runtime, &site, &mut mesh, own.serial).await;
        claim!(received.is_empty(), "the other node sent a frame to the node with journal {own}");
    }
    claim!(
        matches!(watch.reformatted(), Some(Refused::SelfReformatted { by: NodeId(0), .. })),
        "the reason is {:?}",
        watch.reformatted()
    );
    stay(&runtime, site, mesh, own.serial)
}

async fn founding_1<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    accepted(runtime, site, journal(1, DeviceOrigin::Founding)).await
}

async fn founding_2_is_refused<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    refused(runtime, site, journal(2, DeviceOrigin::Founding)).await
}

async fn replacement_3<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    accepted(runtime, site, journal(3, DeviceOrigin::Replacement)).await
}

async fn replacement_4<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    accepted(runtime, site, journal(4, DeviceOrigin::Replacement)).await
}

/// A node that crashes at its first frame from a peer still has the peer's journal on record.
async fn a_journal_is_recorded_before_anything_is_taken_from_its_node<R: Runtime>(
    runtime: R,
    site: Site,
) -> CaseResult {
    let mut mesh = join(&runtime, &site, journal(CONSTANT, DeviceOrigin::Founding)).await?;
    // If the network was down for a while, the other node may have moved on already.
    while talk(&runtime, &site, &mut mesh, CONSTANT).await.is_empty() && !refuses(&mesh) {}
    Ok(())
}

fn refuses<R: Runtime>(mesh: &Mesh<R>) -> bool {
    matches!(mesh.counts().last_refused, Some(Refused::PeerReformatted { node: NodeId(1), .. }))
}

async fn refuse_after_the_crash<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    // Meanwhile the node under test ends, too, and restarts with another journal.
    pause(&runtime, 500).await;
    let mut mesh = join(&runtime, &site, journal(CONSTANT, DeviceOrigin::Founding)).await?;
    while !refuses(&mesh) {
        let received = talk(&runtime, &site, &mut mesh, AGAIN).await;
        claim!(!received.contains(&2), "the record of a journal was lost in a crash");
    }
    stay(&runtime, site, mesh, CONSTANT)
}

async fn founding_1_until_the_other_is_gone<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    let mut mesh = join(&runtime, &site, journal(1, DeviceOrigin::Founding)).await?;
    let watch = mesh.watch();
    // A node that sends a frame has recorded this node's journal.
    let mut received = Vec::new();
    while received.is_empty() || watch.counts().links == 0 {
        received.extend(talk(&runtime, &site, &mut mesh, 1).await);
    }
    // A frame is dropped if there is no stream: the other node has crashed, and may have restarted already.
    let dropped = watch.counts().dropped;
    while watch.counts().dropped == dropped && !received.contains(&AGAIN) {
        received.extend(talk(&runtime, &site, &mut mesh, 1).await);
    }
    Ok(())
}

/// An oversized frame is dropped and the next one is delivered.
async fn a_frame_above_the_limit_is_dropped_and_counted<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    let mut mesh = join(&runtime, &site, journal(CONSTANT, DeviceOrigin::Founding)).await?;
    mesh.send(PeerSet::one(NodeId(1)), Kind(1), GROUP, Buffer::from(vec![0; 1001]));
    let counts = mesh.counts();
    claim!((counts.oversized, counts.last_oversized) == (1, Some((1001, 1000))), "the counts are {counts:?}");
    while !talk(&runtime, &site, &mut mesh, CONSTANT).await.contains(&4) {}
    stay(&runtime, site, mesh, CONSTANT)
}
