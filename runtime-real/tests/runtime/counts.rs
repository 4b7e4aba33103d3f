//! Numbers of system calls and allocations per operation. No test asserts a duration.

use crate::common::{Temporary, abilities, free_addresses, pause, write_block};
use seedfast_core::id::{ClusterId, GroupId, Kind, NodeId, PeerSet};
use seedfast_core::input::Input;
use seedfast_core::outbox::Outbox;
use seedfast_core::runtime::{Endpoint, Membership, Runtime};
use seedfast_runtime_real::{Options, RealRuntime, RingCounters, run};
use std::future::poll_fn;

/// The counters and the allocations of `count` operations after as many for warm-up. Those of the setup and the warm-up
/// are subtracted, as measured in a run without the other operations.
fn cost(count: usize, scene: impl Fn(usize) -> RingCounters) -> (RingCounters, u64) {
    let mut counts = (RingCounters::default(), RingCounters::default());
    let few = allocation_counter::measure(|| counts.0 = scene(count)).count_total;
    let many = allocation_counter::measure(|| counts.1 = scene(2 * count)).count_total;
    (difference(counts.0, counts.1), many.saturating_sub(few))
}

fn difference(few: RingCounters, many: RingCounters) -> RingCounters {
    RingCounters {
        enters: many.enters.saturating_sub(few.enters),
        submissions: many.submissions - few.submissions,
        registered: many.registered - few.registered,
        completions: many.completions - few.completions,
    }
}

const COUNT: usize = 500;

fn appends(count: usize, name: &str, prefix: &str, options: &Options) -> RingCounters {
    let file = Temporary::device(name, 1 << 20);
    let device = format!("{prefix}{}", file.name());
    run(options.clone(), move |runtime| async move {
        let mut device = runtime.device(&device).await.expect("it was made");
        let mut out = Outbox::new(false);
        for index in 0..count as u64 {
            write_block(&mut device, &mut out, index % 256 * 4096, index as u8).await;
        }
        runtime.counts()
    })
    .expect("io_uring")
}

/// Asserts that an append takes `entries` entries, one completion and one system call, and allocates nothing itself.
fn an_append(name: &str, options: &Options, entries: u64) {
    let (counts, allocations) = cost(COUNT, |count| appends(count, name, "", options));
    let each = COUNT as u64;
    assert_eq!((counts.submissions, counts.completions), (entries * each, each));
    assert!(counts.enters <= each + each / 20, "{counts:?}");
    assert_eq!(counts.registered, if abilities().registered_files { counts.submissions } else { 0 });
    // The test allocates one vector for each completion.
    assert!(allocations <= each + each / 50, "{allocations} allocations");
}

#[test]
fn a_durable_append_takes_one_system_call_and_no_allocation() {
    seedfast_testkit::needs_io_uring!();
    // A write and its sync, with one completion.
    an_append("count-file", &Options::new().write_through(false), 2);
}

#[test]
fn a_synchronous_write_is_one_request() {
    seedfast_testkit::needs_io_uring!();
    an_append("count-through", &Options::new().write_through(true), 1);
}

#[test]
fn a_durable_append_on_mapped_memory_does_not_use_the_ring() {
    seedfast_testkit::needs_io_uring!();
    let (counts, allocations) = cost(COUNT, |count| appends(count, "count-mapped", "nvm:", &Options::new()));
    assert_eq!(counts, RingCounters::default());
    let each = COUNT as u64;
    // One more for the list of pages to sync.
    assert!(allocations <= 2 * each + each / 50, "{allocations} allocations");
}

/// Sends `burst` frames to an echo on another thread and waits until all of them are back, `count` times.
fn bursts(count: usize, burst: usize) -> RingCounters {
    let members: Vec<_> = (0..2).map(NodeId).zip(free_addresses(2)).collect();
    let membership = |me| Membership { cluster: ClusterId(1), me: NodeId(me), members: members.clone() };
    let echo = membership(1);
    let echo = std::thread::spawn(move || run(Options::new(), move |runtime| reflect(runtime, echo)));
    let mine = membership(0);
    let counts = run(Options::new(), move |runtime| async move {
        let mut endpoint = runtime.endpoint(mine).await.expect("a free address");
        let (mut inputs, mut out) = (Vec::with_capacity(4096), Outbox::new(false));
        let peer = PeerSet::one(NodeId(1));
        while endpoint.counts().received == 0 {
            let frame = out.pool().copy_from(&[1; 64]);
            endpoint.send(peer, Kind(1), GroupId(0), frame);
            pause(&runtime, 20).await;
        }
        pause(&runtime, 200).await;
        let _ = poll_fn(|cx| std::task::Poll::Ready(endpoint.poll_receive(cx, &mut inputs, 4096))).await;
        let before = runtime.counts();
        for _ in 0..count {
            inputs.clear();
            for _ in 0..burst {
                let frame = out.pool().copy_from(&[7; 64]);
                endpoint.send(peer, Kind(1), GroupId(0), frame);
            }
            while inputs.len() < burst {
                poll_fn(|cx| endpoint.poll_receive(cx, &mut inputs, 4096)).await;
            }
            for input in inputs.drain(..) {
                if let Input::Receive { frame, .. } = input {
                    out.pool().recycle(frame);
                }
            }
            endpoint.reclaim(&mut out);
        }
        let after = runtime.counts();
        endpoint.send(peer, Kind(0), GroupId(0), out.pool().copy_from(b""));
        pause(&runtime, 100).await;
        difference(before, after)
    });
    echo.join().expect("no panic").expect("io_uring");
    counts.expect("io_uring")
}

async fn reflect(runtime: RealRuntime, membership: Membership) {
    let mut endpoint = runtime.endpoint(membership).await.expect("a free address");
    let (mut inputs, mut out) = (Vec::new(), Outbox::new(false));
    loop {
        poll_fn(|cx| endpoint.poll_receive(cx, &mut inputs, 4096)).await;
        for input in inputs.drain(..) {
            if let Input::Receive { from, kind, group, frame } = input {
                if kind == Kind(0) {
                    return;
                }
                endpoint.send(PeerSet::one(from), kind, group, frame);
            }
        }
        endpoint.reclaim(&mut out);
    }
}

#[test]
fn a_round_trip_of_a_frame_takes_two_system_calls_and_no_allocation() {
    seedfast_testkit::needs_io_uring!();
    let (counts, allocations) = cost(COUNT, |count| bursts(count, 1));
    let each = COUNT as u64;
    // One send for each frame; receiving needs no further submissions.
    assert!(counts.submissions <= each + each / 20, "{counts:?}");
    assert!(counts.enters <= 2 * each + each / 10, "{counts:?}");
    assert_eq!(counts.registered, if abilities().registered_files { counts.submissions } else { 0 });
    // The number of allocations during the setup varies slightly; one for each frame would be far above this limit.
    assert!(allocations <= each / 5, "{allocations} allocations");
}

#[test]
fn the_frames_of_a_burst_to_one_peer_are_sent_in_one_request() {
    seedfast_testkit::needs_io_uring!();
    let (counts, allocations) = cost(COUNT, |count| bursts(count, 32));
    let each = COUNT as u64;
    assert!(counts.submissions <= each + each / 20, "{counts:?}");
    // The number of allocations during the setup varies slightly; one for each frame would be far above this limit.
    assert!(allocations <= each / 5, "{allocations} allocations");
}
