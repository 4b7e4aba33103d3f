//! Two elections: that of `repro/examples/election.rs` with its bug, and the fix.

use seedfast::prelude::*;

#[expect(dead_code, reason = "only the example calls its `main`")]
#[path = "../../examples/election.rs"]
mod volatile;

#[derive(Debug, serde::Serialize, serde::Deserialize)]
enum Message {
    RequestVote { term: u64 },
    Vote { term: u64 },
}

#[derive(Default)]
struct Elector {
    term: u64,
    is_candidate: bool,
    is_recovered: bool,
    /// Each record is a term, and the node that got this node's vote in it.
    votes: TypedWal<(u64, u8)>,
}

impl Elector {
    fn vote(&mut self, term: u64, candidate: NodeId, cx: &mut Context<'_, Self>) {
        self.term = term;
        self.is_candidate = candidate == cx.node;
        self.votes.append((term, candidate.0));
        Self::reset_timer(cx);
    }

    fn reset_timer(cx: &mut Context<'_, Self>) {
        let timeout = Duration::from_millis(200 + cx.random.below(200));
        cx.set_timer(TimerId(0), timeout);
    }
}

impl TypedProcess for Elector {
    type Message = Message;

    fn start(&mut self, start: &Start, cx: &mut Context<'_, Self>) {
        self.votes.open(start, DeviceId(0), cx.out);
    }

    fn timer(&mut self, _: TimerId, cx: &mut Context<'_, Self>) {
        self.vote(self.term + 1, cx.node, cx);
    }

    fn receive(&mut self, from: NodeId, message: Message, cx: &mut Context<'_, Self>) {
        match message {
            Message::RequestVote { term } if self.is_recovered && term > self.term => {
                self.vote(term, from, cx);
            }
            Message::Vote { term } if term == self.term && self.is_candidate => {
                cx.log(format!("{} leads term {term}", cx.node));
            }
            _ => {}
        }
    }

    fn input(&mut self, input: Input, cx: &mut Context<'_, Self>) {
        let Some(durable) = self.votes.input(&input, cx.out) else { return };
        for (term, candidate) in durable.records {
            if durable.is_recovery {
                self.term = term;
            } else if NodeId(candidate) == cx.node {
                cx.broadcast(&Message::RequestVote { term });
            } else {
                cx.send(NodeId(candidate), &Message::Vote { term });
            }
        }
        if durable.is_recovery {
            self.is_recovered = true;
            Self::reset_timer(cx);
        }
    }
}

fn election() -> ProcessCluster {
    ProcessCluster::new("election", 3, |setup| Typed::new(Elector::default(), setup.nodes))
        .agree("one-leader", |line| line.after("leads term "))
}

#[seedfast::test(seeds = 200)]
fn one_leader_is_elected() -> impl Scenario {
    election()
        .eventually("elects", |log| !log.since_heal().is_empty())
        .within(std::time::Duration::from_secs(5))
}
