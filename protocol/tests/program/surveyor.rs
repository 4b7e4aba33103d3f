//! A protocol that checks what its host promises, and records what it meets. It runs in both worlds.

use seedfast_protocol::boundary::{Completion, Durability, Incarnation, OperationId, Range, Step};
use seedfast_protocol::encoded_len;
use seedfast_protocol::prelude::*;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

const HEARTBEAT: TimerId = TimerId(0);
const CANCELLED: TimerId = TimerId(1);
const SLOW: TimerId = TimerId(2);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum SurveyRequest {
    Facts,
    /// The same, after this many milliseconds. Further ones meanwhile get no response.
    FactsAfter(u64),
    /// Sends the largest messages to node 1 while there is room, and then this many more.
    Fill(u8),
}

#[derive(Default)]
pub(crate) struct Surveyor {
    pub(crate) facts: BTreeSet<String>,
    incarnation: Incarnation,
    last: Instant,
    due: Instant,
    slow: Option<ReplyTo>,
}

impl Surveyor {
    fn meet(&mut self, fact: impl Into<String>, cx: &Context<'_, Self>) {
        assert!(cx.now.monotonic >= self.last, "the monotonic clock went back");
        self.last = cx.now.monotonic;
        self.facts.insert(fact.into());
    }
}

impl TypedProcess for Surveyor {
    type Message = String;

    fn start(&mut self, start: &Start, cx: &mut Context<'_, Self>) {
        assert!(self.facts.is_empty(), "the start is the first input");
        // Without `..`, so that no field goes unsurveyed.
        let Start { incarnation, entropy, cluster, node, devices, queue_depth, frame_limit } = start;
        assert!(*entropy != [0; 32] && cluster.0 != 0 && *node == cx.node);
        self.incarnation = *incarnation;
        let is_young = cx.now.monotonic.as_nanos() < 20_000_000_000;
        self.meet(format!("incarnation {}, young clock {is_young}", incarnation.0), cx);
        self.meet(format!("wall clock after 2020 {}", cx.now.wall.0 > 1_577_836_800_000_000_000), cx);
        let geometry: Vec<_> =
            devices.iter().map(|device| (device.media, device.atomic, device.alignment)).collect();
        self.meet(format!("{geometry:?} {queue_depth} {frame_limit} {:?}", cx.limits()), cx);
        let op = OperationId { incarnation: *incarnation, number: 1 };
        let all = Range { at: 0, length: devices[0].capacity };
        cx.out.submit(
            op,
            DeviceId(0),
            [Step::Drain, Step::Persist(all)].into_iter().collect(),
            Durability::Durable,
        );
        cx.send(cx.node, &String::new());
        cx.set_timer(CANCELLED, Duration::ZERO);
        cx.out.timer(CANCELLED, None);
        self.timer(HEARTBEAT, cx);
    }

    fn receive(&mut self, from: NodeId, text: String, cx: &mut Context<'_, Self>) {
        self.meet(format!("message of {} bytes, own {}", encoded_len(&text), from == cx.node), cx);
    }

    fn timer(&mut self, id: TimerId, cx: &mut Context<'_, Self>) {
        if let Some(reply) = self.slow.take_if(|_| id == SLOW) {
            return cx.respond(reply, &self.facts);
        }
        assert!(
            id == HEARTBEAT && cx.now.monotonic >= self.due,
            "a timer fired early, or after its cancellation"
        );
        self.due = cx.now.monotonic + Duration::from_millis(20);
        cx.out.timer(HEARTBEAT, Some(self.due));
        cx.broadcast(&String::new());
    }

    fn input(&mut self, input: Input, cx: &mut Context<'_, Self>) {
        if let Input::Completed { op, result } = &input {
            self.meet(
                format!("own sync {}", op.incarnation == self.incarnation && *result == Completion::Done),
                cx,
            );
        }
        self.meet(input.name(), cx);
    }
}

impl TypedService for Surveyor {
    type Request = SurveyRequest;
    type Response = BTreeSet<String>;

    fn request(&mut self, request: SurveyRequest, reply: ReplyTo, cx: &mut Context<'_, Self>) {
        match request {
            SurveyRequest::Facts => {}
            SurveyRequest::FactsAfter(_) if self.slow.is_some() => return,
            SurveyRequest::FactsAfter(millis) => {
                self.slow = Some(reply);
                return cx.set_timer(SLOW, Duration::from_millis(millis));
            }
            SurveyRequest::Fill(_) if cx.node != NodeId(0) => {}
            SurveyRequest::Fill(surplus) => {
                let mut largest = "x".repeat(cx.limits().message);
                largest.truncate(2 * largest.len() - encoded_len(&largest));
                let mut count = 0;
                while cx.room_towards(NodeId(1)) >= cx.limits().message {
                    cx.send(NodeId(1), &largest);
                    count += 1;
                }
                (0..surplus).for_each(|_| cx.send(NodeId(1), &largest));
                self.meet(format!("room for several messages {}", count > 1), cx);
            }
        }
        cx.respond(reply, &self.facts);
    }

    fn is_idempotent(request: &SurveyRequest) -> bool {
        !matches!(request, SurveyRequest::Fill(_))
    }
}
