//! Every bound that a server ships with is varied by `everything` or, for connections, by `full-stack`: each one has
//! the server's default in some runs, and another value in others. A new bound does not compile here until it is
//! listed, and fails the test until it is drawn.

use seedfast_core::journal::Options;
use seedfast_core::paxos::Config;
use seedfast_core::random::Random;
use seedfast_core::runtime::clients;
use seedfast_core::{Geometry, GroupId, NodeId, PeerSet, transport};
use seedfast_kv::{Limits, resp, server, shipped};
use seedfast_scenarios::full_stack::limits::ServerLimits;
use seedfast_scenarios::library::EVERYTHING;
use seedfast_scenarios::paxos_scene::{config, device_of, format_of, store_limits};
use seedfast_scenarios::workload::Workload;
use seedfast_sim::Scenario;
use std::collections::{BTreeMap, BTreeSet};

/// Everything that bounds one replica.
struct Bounds {
    replica: Config,
    journal: Options,
    device: Geometry,
    store: Limits,
    server: ServerLimits,
}

impl Bounds {
    fn shipped(device: Geometry) -> Self {
        Bounds {
            replica: shipped::config(device.capacity, GroupId(0), PeerSet::first(3)),
            journal: shipped::layout(&device),
            device,
            store: shipped::limits(device.capacity),
            server: ServerLimits::SHIPPED,
        }
    }

    fn drawn(seed: u64, random: &mut Random) -> Self {
        let (plan, choose) = (EVERYTHING.plan(seed), |count| random.below(count as u64) as usize);
        let workload = Workload::from_plan(&plan.workload).expect("a drawn plan makes sense");
        let frame = plan.schedule.frame_limit;
        Bounds {
            replica: config(plan.schedule.nodes, &workload),
            journal: format_of(&workload),
            device: device_of(&workload, NodeId(0)),
            store: store_limits(&workload),
            server: ServerLimits::of_run(&workload, seed).of_incarnation(frame, choose),
        }
    }

    fn list(self) -> Vec<(&'static str, u64)> {
        let Config {
            group: _, // It names the group.
            voters,
            heartbeat,
            election_min,
            election_max,
            retransmit,
            window,
            eager,
            gather,
            rest,
            batch_commands,
            batch_bytes,
            log_bytes,
            snapshot_slots,
            snapshot_bytes,
            piece_bytes,
            tail_slots,
            waiting,
            sessions,
            session_window,
            session_bytes,
            clock_drift,
            // The scenario `upgrade` varies these from one incarnation to the next.
            least_version: _,
            newest_version: _,
        } = self.replica;
        let Options { copy, area, segment, segments } = self.journal;
        let Geometry { media, atomic, alignment, capacity } = self.device;
        let Limits { key, value, list, reply, total } = self.store;
        let mut all = vec![
            ("voters", voters.len() as u64),
            ("heartbeat", heartbeat.as_nanos()),
            ("election_min", election_min.as_nanos()),
            ("election_max", election_max.as_nanos()),
            ("retransmit", retransmit.as_nanos()),
            ("window", window.into()),
            ("eager", eager.into()),
            ("gather", gather.as_nanos()),
            ("rest", rest.as_nanos()),
            ("batch_commands", batch_commands.into()),
            ("batch_bytes", batch_bytes.into()),
            ("log_bytes", log_bytes),
            ("snapshot_slots", snapshot_slots),
            ("snapshot_bytes", snapshot_bytes),
            ("piece_bytes", piece_bytes.into()),
            ("tail_slots", tail_slots),
            ("waiting", waiting.into()),
            ("sessions", sessions.into()),
            ("session_window", session_window.into()),
            ("session_bytes", session_bytes.into()),
            ("clock_drift", clock_drift.into()),
            ("copy", copy),
            ("area", area),
            ("segment", segment),
            ("segments", segments.into()),
            ("media", media as u64),
            ("atomic", atomic.into()),
            ("alignment", alignment.into()),
            ("capacity", capacity),
            ("key", key as u64),
            ("value", value as u64),
            ("list", list as u64),
            ("reply", reply as u64),
            ("total", total as u64),
        ];
        all.extend(of_connections(self.server));
        all
    }
}

fn of_connections(ServerLimits { peers, clients, resp }: ServerLimits) -> Vec<(&'static str, u64)> {
    let transport::Limits { frame, outgoing, incoming, hello, min_delay, max_delay } = peers;
    let clients::Limits { in_flight, requests, responses, producing, total, patience } = clients;
    let server::Limits { requests: parser, waiting, output, transaction, read } = resp;
    let resp::Limits { argument, arguments, line, request } = parser;
    vec![
        ("peers.frame", frame.into()),
        ("peers.outgoing", outgoing as u64),
        ("peers.incoming", incoming as u64),
        ("peers.hello", hello.as_nanos()),
        ("peers.min_delay", min_delay.as_nanos()),
        ("peers.max_delay", max_delay.as_nanos()),
        ("clients.in_flight", in_flight as u64),
        ("clients.requests", requests as u64),
        ("clients.responses", responses as u64),
        ("clients.producing", producing as u64),
        ("clients.total", total as u64),
        ("clients.patience", patience.as_nanos()),
        ("resp.waiting", waiting as u64),
        ("resp.output", output as u64),
        ("resp.transaction", transaction as u64),
        ("resp.read", read as u64),
        ("resp.argument", argument as u64),
        ("resp.arguments", arguments as u64),
        ("resp.line", line as u64),
        ("resp.request", request as u64),
    ]
}

/// Bounds whose exact value follows from the state that a run can build, or from the size of the journal.
const MEASURED: [&str; 2] = ["area", "capacity"];

#[test]
fn every_bound_of_the_server_is_drawn_with_its_default_and_with_other_values() {
    let mut drawn = BTreeMap::<&str, BTreeSet<u64>>::new();
    let mut random = Random::new(&[1; 32]);
    for seed in 0..3_000 {
        for (name, value) in Bounds::drawn(seed, &mut random).list() {
            drawn.entry(name).or_default().insert(value);
        }
    }
    let constant: Vec<_> =
        drawn.iter().filter(|(_, values)| values.len() < 2).map(|(name, _)| *name).collect();
    assert!(
        constant.is_empty(),
        "no plan varies {constant:?}: draw them in scenarios/src/plans/sampler/bounds.rs"
    );
    // Some bounds follow from the size of the journal: it is enough that plans have the value of one server.
    let mut servers = BTreeMap::<&str, Vec<u64>>::new();
    for size in [shipped::SMALLEST, 1 << 30, 1 << 36] {
        for (name, value) in Bounds::shipped(Geometry::disk(size)).list() {
            servers.entry(name).or_default().push(value);
        }
    }
    servers.retain(|name, values| {
        !MEASURED.contains(name) && !values.iter().any(|value| drawn[name].contains(value))
    });
    assert!(servers.is_empty(), "no plan has the server's default: {servers:?}");
}
