//! Measures how long writes are unavailable when the leader's process is killed and all other replicas are restarted,
//! as by a supervisor, a deployment or a second failure: at the same time, or later, when the election has begun.
//! With `--planned` nothing is killed, and the leader is asked to hand over.

use super::RespConnection;
use super::cluster::{ClusterSetup, TIMEOUT, TortureCluster};
use super::settings::TortureSettings;
use super::stall::StallProbe;
use super::watch;
use super::writer::Writers;
use crate::{TortureError, TortureResult, failed};
use seedfast_kv::resp::answer::RespValue;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

/// Number of clients; each writes one value after the other.
pub(super) const WRITERS: usize = 50;
/// Size of each journal in bytes, the same as `seedfast-kv local` uses.
pub(super) const JOURNAL: u64 = 256 << 20;
/// Writes must continue for this time, without a gap longer than [`PAUSE`], before the next kill.
const STEADY: Duration = Duration::from_millis(1_500);
/// The longest gap between acknowledged writes that counts as steady.
const PAUSE: Duration = Duration::from_secs(1);
/// The goal for the longest time without a write. The logs of a run that misses it are kept.
const GOAL: Duration = Duration::from_secs(3);
/// Polling interval.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Kills the leader `kills` times and prints how long writes were unavailable.
pub fn run(settings: &TortureSettings, binary: &Path, kills: u64) -> TortureResult {
    let setup = ClusterSetup { journal: JOURNAL, disks: false, mapped: false, observed: false };
    let mut cluster = TortureCluster::format(settings, binary, setup)?;
    (0..cluster.len()).try_for_each(|index| cluster.start(index))?;
    let writers = Writers::begin(WRITERS, &cluster.replicas(), settings.value_bytes);
    let probe = StallProbe::begin(&settings.out)
        .map_err(|why| TortureError::Cannot(format!("cannot write to {}: {why}", settings.out.display())))?;
    // The longest gap, the number of its failover, and how long the machine stalled in that one.
    let (mut gaps, mut worst) = (Vec::new(), (Duration::ZERO, 0, Duration::ZERO));
    let measured = wait_until_steady(&mut cluster, &writers).and_then(|mut leader| {
        (1..=kills).try_for_each(|number| {
            probe.take();
            let gap = match settings.planned {
                true => hand_over(&mut cluster, &writers, &mut leader),
                false => fail_over(&mut cluster, &writers, &mut leader, settings.restart_after),
            };
            let gap = gap.map_err(|why| match why {
                TortureError::Failed(why) => {
                    TortureError::Failed(format!("failover {number} of {kills}: {why}"))
                }
                cannot => cannot,
            })?;
            gaps.push(gap);
            worst = worst.max((gap, number, probe.take()));
            if number % 20 == 0 {
                eprintln!(
                    "{number} failovers, longest time without a write so far {}",
                    seconds(gaps.iter().max())
                );
            }
            Ok(())
        })
    });
    gaps.sort_unstable();
    let quantile =
        |percent: usize| seconds(gaps.get((gaps.len() * percent / 100).min(gaps.len().saturating_sub(1))));
    let what = match settings.planned {
        true => "transfer of the leadership".to_owned(),
        false => format!(
            "kill -9 of the leader, all others restarted {} ms later",
            settings.restart_after.as_millis()
        ),
    };
    println!(
        "{what}: {} times, {} replicas, {WRITERS} writers of {} bytes",
        gaps.len(),
        cluster.len(),
        settings.value_bytes
    );
    println!(
        "time without successful writes: shortest {}, median {}, p90 {}, longest {}",
        quantile(0),
        quantile(50),
        quantile(90),
        quantile(100)
    );
    let (longest, number, stall) = worst;
    println!(
        "the longest was number {number}, during which a probe of the disk waited for {} in all",
        seconds(Some(&stall))
    );
    let keep = settings.keep || longest > GOAL;
    if longest > GOAL {
        println!(
            "that is more than {}, so data and logs stay in {}",
            seconds(Some(&GOAL)),
            settings.out.display()
        );
    }
    conclude(&TortureSettings { keep, ..settings.clone() }, cluster, writers, measured)
}

/// Stops the writers and the replicas, and checks that no acknowledged write was lost.
pub(super) fn conclude(
    settings: &TortureSettings,
    mut cluster: TortureCluster,
    writers: Writers,
    measured: TortureResult,
) -> TortureResult {
    let (meter, read) = (writers.meter.clone(), writers.end());
    let verdict = measured.and_then(|()| match (meter.wrong(), read) {
        (Some(wrong), _) => failed(wrong),
        (None, false) => failed("not every key could be read at the end"),
        (None, true) => cluster.end(),
    });
    match &verdict {
        Ok(()) => println!("no acknowledged write was lost ({} were acknowledged)", meter.written()),
        Err(_) => eprintln!("data and logs are in {}", settings.out.display()),
    }
    drop(cluster);
    if verdict.is_ok() && !settings.keep {
        // The data is not needed any more; files that cannot be removed do not affect the result.
        let _ = std::fs::remove_dir_all(&settings.out);
    }
    verdict
}

fn seconds(time: Option<&Duration>) -> String {
    time.map_or("-".into(), |time| format!("{:.3} s", time.as_secs_f64()))
}

/// Kills the leader and restarts the others. Returns the longest time without a write until writes are steady again;
/// `leader` is the new one from then on.
fn fail_over(
    cluster: &mut TortureCluster,
    writers: &Writers,
    leader: &mut usize,
    delay: Duration,
) -> TortureResult<Duration> {
    let meter = &writers.meter;
    meter.reset();
    cluster.kill(*leader)?;
    thread::sleep(delay);
    for index in (0..cluster.len()).filter(|index| index != leader) {
        cluster.kill(index)?;
    }
    (0..cluster.len()).try_for_each(|index| cluster.start(index))?;
    *leader = wait_until_steady(cluster, writers)?;
    Ok(meter.gap())
}

/// Lets the leader hand over. Returns the longest time without a write until shortly after that.
fn hand_over(cluster: &mut TortureCluster, writers: &Writers, leader: &mut usize) -> TortureResult<Duration> {
    let until = Instant::now() + TIMEOUT;
    let connection = RespConnection::open(cluster.replicas()[*leader].resp, until);
    writers.meter.reset();
    match connection.and_then(|mut to| to.words(&[b"SEEDFAST", b"TRANSFER"], until)) {
        Ok(RespValue::Bytes(_)) => {}
        other => return failed(format!("the leader replied {other:?}")),
    }
    let written = writers.meter.written();
    while writers.meter.written() < written + 2 * WRITERS as u64 && Instant::now() < until {
        thread::sleep(POLL_INTERVAL);
    }
    let gap = writers.meter.gap();
    *leader = wait_until_steady(cluster, writers)?;
    Ok(gap)
}

/// Waits until writes have been steady for [`STEADY`], and returns the leader's index.
pub(super) fn wait_until_steady(cluster: &mut TortureCluster, writers: &Writers) -> TortureResult<usize> {
    let until = Instant::now() + TIMEOUT;
    let mut since = None;
    loop {
        thread::sleep(POLL_INTERVAL);
        cluster.ended()?;
        match since {
            _ if writers.meter.idle() > PAUSE => since = None,
            None => since = Some(Instant::now()),
            Some(since) if since.elapsed() >= STEADY => {
                let leads =
                    |replica| watch::ask(replica, Duration::from_secs(1)).is_some_and(|found| found.leads);
                if let Some(leader) = cluster.replicas().iter().position(leads) {
                    return Ok(leader);
                }
            }
            Some(_) => {}
        }
        if Instant::now() >= until {
            return failed(format!("writes did not resume within {} s", TIMEOUT.as_secs()));
        }
    }
}
