//! Changes the members under load. A cluster grows from one replica to five and shrinks to three, and the pauses of
//! its writers are measured. Then disks are lost and replaced, while replicas are killed in the middle of the change.
//!
//! With another build, the first part is an upgrade instead: five replicas are killed and change their builds back and
//! forth, the version is raised, and two are removed.

use super::cluster::{ClusterSetup, TortureCluster};
use super::failover::{JOURNAL, WRITERS, conclude, wait_until_steady};
use super::settings::TortureSettings;
use super::writer::Writers;
use crate::TortureResult;
use seedfast_core::random::mix;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

/// Runs both parts, the second one `replacements` times.
pub fn run(settings: &TortureSettings, binary: &Path, replacements: u8) -> TortureResult {
    let setup = ClusterSetup { journal: JOURNAL, disks: false, mapped: false, observed: false };
    let mut cluster = TortureCluster::format(settings, binary, setup)?;
    match settings.other_binary {
        Some(_) => (0..cluster.len()).try_for_each(|index| cluster.start(index))?,
        None => cluster.start_alone(JOURNAL / settings.groups.next_power_of_two().min(16))?,
    }
    let writers = Writers::begin(WRITERS, &cluster.replicas(), settings.value_bytes);
    let prepared = match settings.other_binary {
        Some(_) => upgrade(&mut cluster, &writers, replacements, settings.seed),
        None => grow_and_shrink(&mut cluster, &writers),
    };
    let changed = prepared.and_then(|()| {
        (6..6 + replacements).try_for_each(|id| replace(&mut cluster, &writers, id, settings.seed))?;
        println!("{replacements} lost disks were replaced, with {} kills", cluster.counts.kills);
        Ok(())
    });
    conclude(settings, cluster, writers, changed)
}

fn upgrade(cluster: &mut TortureCluster, writers: &Writers, rounds: u8, seed: u64) -> TortureResult {
    for round in 0..u64::from(rounds) {
        let victims = 1 << wait_until_steady(cluster, writers)? | mix(mix(seed) ^ round);
        (0..cluster.len())
            .filter(|index| victims >> index & 1 == 1)
            .try_for_each(|index| cluster.kill(index))?;
        (0..cluster.len()).try_for_each(|index| cluster.start(index))?;
    }
    println!("replicas changed their builds {} times", cluster.counts.kills);
    cluster.finish_upgrade()?;
    (0..2).try_for_each(|_| cluster.remove_first())?;
    wait_until_steady(cluster, writers).map(drop)
}

fn grow_and_shrink(cluster: &mut TortureCluster, writers: &Writers) -> TortureResult {
    wait_until_steady(cluster, writers)?;
    for (before, after) in [(1, 2), (2, 3), (3, 4), (4, 5), (5, 4), (4, 3)] {
        writers.meter.reset();
        let began = Instant::now();
        if after > before { cluster.join(before, None) } else { cluster.remove_first() }?;
        cluster.wait_for_voters(after)?;
        let took = began.elapsed().as_secs_f64();
        wait_until_steady(cluster, writers)?;
        let gap = writers.meter.gap().as_secs_f64();
        println!("from {before} to {after} voters in {took:.3} s; longest time without a write {gap:.3} s");
    }
    Ok(())
}

/// Replaces one of three replicas by a new one with the number `id`.
fn replace(cluster: &mut TortureCluster, writers: &Writers, id: u8, seed: u64) -> TortureResult {
    let draw = |purpose: u64, count: u64| mix(mix(seed) ^ u64::from(id) << 8 ^ purpose) % count;
    let lost = draw(0, 3) as usize;
    cluster.destroy(lost)?;
    cluster.join(lost, Some(id))?;
    thread::sleep(Duration::from_millis(draw(1, 500)));
    let victims = 1 + draw(2, 7);
    (0..3).filter(|index| victims >> index & 1 == 1).try_for_each(|index| cluster.kill(index))?;
    (0..3).try_for_each(|index| cluster.start(index))?;
    cluster.wait_for_voters(3)?;
    wait_until_steady(cluster, writers).map(drop)
}
