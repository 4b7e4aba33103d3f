//! Keeps the known leader up to date, also while no client sends requests.
//!
//! In each period it sends a small read to the replicas, unless the previous one is still pending. A follower rejects
//! it and names the leader. A leader responds after a read-index round, so a leader without a quorum does not respond,
//! and after a whole period without a response this node no longer reports a leader. `CLUSTER INFO`, `INFO` and
//! `/ready` depend on this; no command does, because the replicas check the leadership for each one. In each period it
//! also closes connections whose request has been incomplete for too long.

use super::service::RespService;
use crate::blocks::Blocks;
use crate::command::Command;
use alloc::vec::Vec;
use core::future::poll_fn;
use seedfast_core::client::{Request, Response, Verb};
use seedfast_core::runtime::Alarm;
use seedfast_core::runtime::clients::Clients;
use seedfast_core::{Buffer, Duration, SessionId};
use seedfast_runtime::connect_internally;

/// The default period.
pub const PERIOD: Duration = Duration::from_millis(500);

/// Runs until it is dropped. It is woken by `alarm`, which no other task may set.
pub async fn watch(mut alarm: impl Alarm, clients: Clients, service: RespService, period: Duration) {
    // Each group has a connection of its own, because a read that waits for room holds up those behind it.
    let mut groups: Vec<_> = service
        .settings()
        .groups
        .iter()
        .map(|group| (group.id, connect_internally(&clients), false))
        .collect();
    let mut payload = Vec::new();
    Command::Exists { keys: Blocks::from(&[&b""[..]][..]) }.encode(&mut payload);
    let mut answers: Vec<Buffer> = Vec::new();
    let mut sequence = 0;
    loop {
        for (group, connection, waiting) in &mut groups {
            if *waiting {
                // The last read got no response, so no leader is known to be reachable.
                service.set_leader(*group, None);
            } else {
                sequence += 1;
                let mut frame = service.buffer();
                Request { verb: Verb::Query, acknowledged_below: 0, payload: &payload }.encode(&mut frame);
                connection.request(*group, SessionId::NONE, sequence, frame.freeze());
                *waiting = true;
            }
        }
        alarm.set(Some(service.now().monotonic + period));
        poll_fn(|cx| {
            for (group, connection, waiting) in &mut groups {
                while connection.poll_answers(cx, &mut answers).is_ready() {
                    for frame in answers.drain(..) {
                        if let Ok(response) = Response::decode(&frame) {
                            service.update_leader(*group, &response);
                            *waiting = false;
                        }
                        service.recycle(frame);
                    }
                }
            }
            alarm.poll_due(cx)
        })
        .await;
        clients.expire(service.now().monotonic);
    }
}
