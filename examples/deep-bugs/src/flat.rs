//! Measures how many bugs a campaign with `--until-flat` would miss.

use crate::Options;
use crate::subjects::{BASELINES, BenchSubject};
use cpu_time::ProcessTime;
use seedfast_sim::{BehaviourSet, FLAT_SEEDS, World, with_new_behaviours};

/// The course of one subject, until its first failure or the end of its budget.
#[derive(Default)]
struct FlatTrial {
    seeds: u64,
    behaviours: usize,
    has_failed: bool,
    /// The number of seeds after which the campaign would have stopped without a failure.
    flat_after: Option<u64>,
}

fn trial(subject: &BenchSubject, options: &Options) -> FlatTrial {
    let mut world = World::new();
    let mut seen = BehaviourSet::default();
    let mut trial = FlatTrial::default();
    let mut last_new = 0;
    let start = ProcessTime::now();
    while !trial.has_failed && start.elapsed().as_secs_f64() < options.budget {
        if trial.seeds - last_new == FLAT_SEEDS {
            trial.flat_after.get_or_insert(trial.seeds);
        }
        let seed = options.base.wrapping_add(trial.seeds);
        let (result, new) = with_new_behaviours(&mut world, &mut seen, |world| (subject.run)(world, seed));
        trial.seeds += 1;
        trial.behaviours += new.len();
        trial.has_failed = result.violation.is_some();
        if !new.is_empty() {
            last_new = trial.seeds;
        }
    }
    trial
}

pub fn report(subjects: &[BenchSubject], options: &Options) {
    let (mut found, mut late, mut unfound, mut undecided) = (0, 0, 0, 0);
    println!("{:42} {:>9} {:>10} {:>10}", "subject", "seeds", "behaviours", "flat after");
    for subject in subjects.iter().filter(|subject| !subject.is_control() && subject.suite != BASELINES) {
        let FlatTrial { seeds, behaviours, has_failed, flat_after } = trial(subject, options);
        let (count, verdict) = match (has_failed, flat_after) {
            (true, None) => (&mut found, "found"),
            (true, Some(_)) => (&mut late, "missed, found later"),
            (false, Some(_)) => (&mut unfound, "missed, not found"),
            (false, None) => (&mut undecided, "undecided"),
        };
        *count += 1;
        let flat_after = flat_after.map_or("-".to_owned(), |seeds| seeds.to_string());
        println!("{:42} {seeds:>9} {behaviours:>10} {flat_after:>10}  {verdict}", subject.name());
    }
    println!(
        "\n{found} found before the curve was flat; {} missed, of which {late} appeared later; {undecided} need a larger --budget",
        late + unfound
    );
}
