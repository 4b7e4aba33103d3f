//! Messages and responses that wait for the log.

use super::*;
use seedfast_boundary::{BufferMut, ConnectionId, Now, PeerSet, Process};
use seedfast_typed::{Context, ReplyTo, ServingProcess, TypedProcess, TypedService, encode, protocol_node};

/// Sends to itself and to a peer, and responds. A request says whether to append first, and the length of the response.
#[derive(Default)]
struct HoldingNode {
    log: TypedLog<u8>,
    received: usize,
    dropped: usize,
}

impl TypedProcess for HoldingNode {
    type Message = u8;

    fn start(&mut self, start: &Start, cx: &mut Context<'_, Self>) {
        self.log.open(start, DeviceId(0), cx.out);
    }

    fn receive(&mut self, _: NodeId, _: u8, _: &mut Context<'_, Self>) {
        self.received += 1;
    }

    fn input(&mut self, input: Input, cx: &mut Context<'_, Self>) {
        self.log.input(&input, cx.out);
    }
}

impl TypedService for HoldingNode {
    type Request = (bool, usize);
    type Response = String;

    fn request(&mut self, (appends, length): (bool, usize), reply: ReplyTo, cx: &mut Context<'_, Self>) {
        if appends {
            self.log.append(1).unwrap();
        }
        self.log.send_when_durable(NODE, &1, cx);
        // It is only called if the outbox observes.
        let is_observing = cx.out.observing();
        self.log.step_when_durable(|| assert!(is_observing), cx);
        self.log.send_when_durable(NodeId(0), &2, cx);
        self.dropped += usize::from(!self.log.respond_when_durable(reply, &"x".repeat(length), cx));
    }
}

struct HoldingHost {
    process: ServingProcess<HoldingNode>,
    image: Vec<u8>,
    out: Outbox,
}

impl HoldingHost {
    fn new() -> Self {
        let process = ServingProcess(protocol_node(HoldingNode::default(), PeerSet::first(2), false));
        let mut host = HoldingHost { process, image: formatted(DISK, None), out: Outbox::new(false) };
        host.turn(Input::Start(start(DISK)));
        while host.complete() {}
        host
    }

    fn turn(&mut self, input: Input) {
        self.process.turn(Now::default(), input, &mut self.out);
        self.process.turn(Now::default(), Input::EndOfBurst, &mut self.out);
    }

    fn complete(&mut self) -> bool {
        let completion = self.image.complete_next(&mut self.out);
        completion.map(|(op, result)| self.turn(Input::Completed { op, result })).is_some()
    }

    fn request(&mut self, appends: bool, length: usize) {
        let bytes = encode(&(appends, length), BufferMut::new());
        self.turn(Input::Request {
            group: seedfast_boundary::GroupId(0),
            connection: ConnectionId(1),
            session: seedfast_boundary::SessionId::NONE,
            sequence: 1,
            bytes,
        });
    }

    /// Returns how many messages the node has sent to itself and to its peer, and how many responses.
    fn sent(&mut self) -> [usize; 3] {
        let outputs = self.out.outputs().to_vec();
        if let Some(Output::Timer { id, .. }) =
            outputs.iter().find(|output| matches!(output, Output::Timer { .. }))
        {
            self.turn(Input::Timer { id: *id });
        }
        let messages = outputs.iter().filter(|output| matches!(output, Output::Send { .. }));
        let responses = outputs.iter().filter(|output| matches!(output, Output::Respond { .. }));
        [self.process.0.protocol().received, messages.count(), responses.count()]
    }
}

#[test]
fn outputs_wait_for_exactly_the_records_before_them() {
    let mut host = HoldingHost::new();
    for appends in [false, true, false, true] {
        host.request(appends, 0);
        assert_eq!(host.sent(), [1; 3]);
    }
    for sent in [3, 4] {
        host.complete();
        assert_eq!(host.sent(), [sent; 3]);
    }
}

#[test]
fn a_stalled_device_holds_a_bounded_number_of_outputs_and_bytes() {
    let mut host = HoldingHost::new();
    // Each request then also holds a step, which takes no room.
    host.out = Outbox::new(true);
    for (dropped, (length, fitting)) in [(16 << 20, 3), (0, 65_536 / 3)].into_iter().enumerate() {
        (0..=fitting).for_each(|number| host.request(number == 0, length));
        assert_eq!(host.process.0.protocol().dropped, dropped + 1);
        while host.complete() {}
    }
}

#[cfg(feature = "sim")]
#[test]
fn a_step_keeps_its_place_among_the_held_outputs() {
    let mut host = HoldingHost::new();
    host.out = Outbox::new(true);
    let reported = |host: &HoldingHost| -> Vec<&str> {
        let names = host.out.outputs().iter().filter_map(|output| match output {
            Output::Observe { kind: seedfast_typed::STEP, .. } => Some("step"),
            Output::Send { .. } => Some("message"),
            _ => None,
        });
        names.collect()
    };
    host.request(true, 0);
    assert!(reported(&host).is_empty());
    host.complete();
    assert_eq!(reported(&host), ["step", "message"]);
}
