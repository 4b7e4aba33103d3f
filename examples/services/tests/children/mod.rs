//! A service that starts child processes with tokio.

use seedfast_host::prelude::*;
use tokio::process::Command;

#[tokio::main]
async fn supervise() -> std::io::Result<()> {
    let mut slow = Command::new("sleep").arg("100").spawn()?;
    let quick = Command::new("sh").args(["-c", "sleep 1; echo done"]).output().await?;
    assert_eq!(quick.stdout, b"done\n");
    assert!(tokio::time::timeout(Duration::from_secs(1), slow.wait()).await.is_err());
    slow.kill().await?;
    println!("{}", slow.wait().await?);
    Ok(())
}

#[seedfast::test(seeds = 20, rerun = 100)]
fn tokio_awaits_and_kills_children() -> impl Scenario {
    let cluster = Cluster::new().faults([]).with_preemption().clients("supervisor", 1, supervise);
    cluster.at_end("the slow child was killed", |log| log.contains("signal: 9"))
}
