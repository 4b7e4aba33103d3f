//! A leader election with a bug: `cargo run --example election -- run` finds it.

use seedfast::prelude::*;

#[derive(Debug, serde::Serialize, serde::Deserialize)]
enum Message {
    RequestVote { term: u64 },
    Vote { term: u64 },
}

/// One of three nodes. It votes once in each term, so a candidate with one more vote than its own leads.
#[derive(Default)]
struct Elector {
    term: u64,
    is_candidate: bool,
}

impl TypedProcess for Elector {
    type Message = Message;

    fn start(&mut self, _: &Start, cx: &mut Context<'_, Self>) {
        let timeout = Duration::from_millis(100 + cx.random.below(100));
        cx.set_timer(TimerId(0), timeout);
    }

    fn timer(&mut self, id: TimerId, cx: &mut Context<'_, Self>) {
        *self = Elector { term: self.term + 1, is_candidate: true };
        cx.broadcast(&Message::RequestVote { term: self.term });
        cx.set_timer(id, Duration::from_millis(300));
    }

    fn receive(&mut self, from: NodeId, message: Message, cx: &mut Context<'_, Self>) {
        match message {
            Message::RequestVote { term } if term > self.term => {
                *self = Elector { term, is_candidate: false };
                cx.send(from, &Message::Vote { term });
            }
            Message::Vote { term } if term == self.term && self.is_candidate => {
                cx.log(format!("{} leads term {term}", cx.node));
            }
            _ => {}
        }
    }
}

fn election() -> ProcessCluster {
    ProcessCluster::new("election", 3, |setup| Typed::new(Elector::default(), setup.nodes))
        .agree("one-leader", |line| line.after("leads term "))
}

fn main() -> std::process::ExitCode {
    seedfast::cli::main_with([election()])
}

#[seedfast::test(seeds = 200, jobs = 1)]
#[should_panic(expected = "one-leader  ")]
fn a_term_in_memory_gets_two_leaders() -> impl Scenario {
    election()
}
