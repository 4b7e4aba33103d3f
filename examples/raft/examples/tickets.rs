//! Async code on both runtimes (`docs/protocols/tokio.md`). `real` runs it on this machine, and `run` simulates it.

use seedfast::boundary::ObservationKind;
use seedfast::prelude::*;
use seedfast::runtime::{Error, Runtime, accept, read, write_all};
use seedfast::simulation::{AsyncNode, ProcessCluster, SimRuntime};

/// Gives each connection the next number.
async fn server(runtime: impl Runtime, address: &str) -> Result<(), Error> {
    let mut listener = runtime.listen(address).await?;
    for ticket in 0..=u8::MAX {
        let mut stream = accept(&mut listener).await?;
        // A customer that has gone does not stop the server.
        _ = write_all(&mut stream, &[ticket]).await;
    }
    Ok(())
}

async fn customer(runtime: &impl Runtime, address: &str, report: impl Fn(String)) {
    for _ in 0..20 {
        runtime.sleep(runtime.now().monotonic + Duration::from_millis(100)).await;
        let mut ticket = Vec::new();
        if let Ok(mut stream) = runtime.connect(address).await
            && let Ok(1) = read(&mut stream, &mut ticket, 1).await
        {
            report(format!("got ticket {}", ticket[0]));
        }
    }
}

fn simulated() -> ProcessCluster {
    let main = async |runtime: SimRuntime, start: Start| {
        if start.node == NodeId(0) {
            return format!("{:?}", server(runtime, "n0:7000").await);
        }
        customer(&runtime, "n0:7000", |line| runtime.observe(ObservationKind::LOG, line.as_bytes())).await;
        "done".to_owned()
    };
    ProcessCluster::new("tickets", 3, move |_| AsyncNode::new(main))
        .unique("one owner", |line| line.after("got ticket "))
}

fn real() -> Result<(), Error> {
    seedfast::real::run(seedfast::real::Options::new(), async |runtime| {
        let serving = server(runtime.clone(), "127.0.0.1:7000");
        runtime.spawn(async { eprintln!("the server has ended: {:?}", serving.await) });
        customer(&runtime, "127.0.0.1:7000", |line| println!("{line}")).await;
    })
}

fn main() -> Result<ExitCode, Error> {
    match std::env::args().nth(1).as_deref() {
        Some("real") => real().map(|()| ExitCode::SUCCESS),
        _ => Ok(seedfast::simulation::main_with([simulated()])),
    }
}

#[seedfast::test(seeds = 20)]
fn tickets_are_unique_without_crashes() -> impl Scenario {
    simulated().faults(&[FaultFamily::Messages, FaultFamily::Partitions]).strict()
}

#[test]
fn the_manual_shows_this_code() {
    let page = include_str!("../../../docs/protocols/tokio.md");
    let (_, section) = page.split_once("## Async code without Tokio").expect("the page has the section");
    for block in section.split("```rust\n").skip(1).filter_map(|rest| rest.split("```").next()) {
        assert!(include_str!("tickets.rs").contains(block), "{block}");
    }
}
