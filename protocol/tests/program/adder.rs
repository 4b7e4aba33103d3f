//! A node on Tokio that adds each request to a durable sum, after a sleep and a message to itself.

use seedfast_protocol::prelude::*;
use seedfast_protocol::{TokioHandle, TokioNode, TokioProcess};
use std::error::Error;
use std::time::Duration;

/// The requests that make a task panic, and use a thread.
const PANIC: u64 = 1_000_001;
const THREAD: u64 = 1_000_002;
/// The requests that wait for a task that panics, and then reply or fail in the same turn.
const PANIC_AND_REPLY: u64 = 1_000_003;
const PANIC_AND_FAIL: u64 = 1_000_004;

pub(crate) struct TokioAdder;

impl TokioProcess for TokioAdder {
    type Message = u64;
    type Request = u64;
    type Response = u64;

    async fn run(&self, node: TokioHandle<Self>) -> Result<(), Box<dyn Error>> {
        let (log, recovered) = node.open_log::<u64, u64>().await;
        let mut sum = recovered.checkpoint.unwrap_or(0) + recovered.records.iter().sum::<u64>();
        loop {
            let (amount, reply) = node.next_request().await;
            match amount {
                PANIC => drop(tokio::spawn(async { panic!("as requested") })),
                THREAD => drop(tokio::spawn(async { tokio::task::spawn_blocking(|| ()).await })),
                PANIC_AND_REPLY | PANIC_AND_FAIL => {
                    _ = tokio::spawn(async { panic!("as requested") }).await;
                    if amount == PANIC_AND_FAIL {
                        return Err("the task is gone".into());
                    }
                    reply.send(sum);
                    continue;
                }
                _ => {}
            }
            let began = tokio::time::Instant::now();
            tokio::time::sleep(Duration::from_millis(node.random() % 20)).await;
            // A recording compares messages, so it depends on Tokio's clock.
            node.send(node.id(), began.elapsed().as_nanos() as u64);
            node.send(NodeId(1), node.recv().await.1);
            sum += amount;
            log.write(amount, || sum).await?;
            reply.send(sum);
        }
    }
}

/// It receives nothing, and its function ends at once.
struct TokioSink;

impl TokioProcess for TokioSink {
    type Message = u64;
    type Request = ();
    type Response = ();

    async fn run(&self, _: TokioHandle<Self>) -> Result<(), Box<dyn Error>> {
        Ok(())
    }
}

pub(crate) fn adder() -> Protocol<TokioNode<TokioAdder>> {
    Protocol::new("tally", 1, |_| TokioNode::new(TokioAdder)).nodes(2, |_| TokioNode::new(TokioSink))
}
