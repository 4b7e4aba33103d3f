//! What is required of programs after the faults, and from when.

use super::*;
use std::time::SystemTime;

const SECOND: i64 = 1_000_000_000;

fn step(seconds: i64) -> Fault {
    Fault::Step { target: NODE_0, by: seconds * SECOND }
}

fn one_second_of_faults() -> Cluster {
    calm().faults_for(Duration::from_secs(1))
}

/// Converts a deadline on the wall clock into a sleep, which no later step shortens.
fn scheduler() {
    let due = SystemTime::now() + Duration::from_secs(2);
    sleep(500);
    std::thread::sleep(due.duration_since(SystemTime::now()).unwrap_or_default());
    println!("due");
    sleep(1_000_000);
}

#[test]
fn the_heal_sets_the_wall_clock_right() {
    fn main() {
        let start = SystemTime::now();
        sleep(2_000);
        println!("{}", start.elapsed().map_or(0, |time| time.as_secs()));
    }
    let cluster = one_second_of_faults().clients("a", 1, main);
    for seconds in [-90, 90] {
        assert_eq!(run_with(&cluster, 1, &[(500, step(seconds))]).printed(), ["2"]);
    }
}

#[test]
fn a_deadline_counts_from_the_end_of_what_a_step_has_delayed() {
    let within = |seconds| {
        let cluster = one_second_of_faults().programs("a", 1, scheduler);
        let judged =
            cluster.eventually("it runs", |log| log.since_heal().iter().any(|line| line.contains("due")));
        run_with(&judged.within(Duration::from_secs_f64(seconds)), 1, &[(200, step(-90))])
    };
    assert_eq!(within(5.0).printed(), ["due"]);
    // The job is due 0.9 s after the heal and its 90 s, so the judge still has its bound.
    assert!(within(0.5).failure().starts_with("it runs: still false"));
}

#[test]
fn a_final_check_starts_when_no_step_delays_anything() {
    let cluster = one_second_of_faults().programs("a", 1, scheduler).after_heal("check", || {
        sleep(2_000);
        println!("checked");
    });
    assert_eq!(run_with(&cluster, 1, &[(200, step(-90))]).printed(), ["due", "checked"]);
}

#[test]
fn a_client_that_a_step_delays_beyond_the_usual_end_is_not_late() {
    fn main() {
        let due = SystemTime::now() + Duration::from_secs(2);
        sleep(500);
        std::thread::sleep(due.duration_since(SystemTime::now()).unwrap_or_default());
    }
    assert_eq!(run_with(&one_second_of_faults().clients("a", 1, main), 1, &[(200, step(-90))]).broken, None);
}

#[test]
fn a_server_may_refuse_to_start_until_its_stored_time_has_come() {
    let main = |needs: u64| {
        move || {
            let now = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs();
            if std::fs::read_to_string("time").is_ok_and(|stored| now < stored.parse().unwrap()) {
                std::process::exit(1);
            }
            sleep(300);
            std::fs::write("time", (SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs() + needs).to_string())
                .unwrap();
            sleep(1_000_000);
        }
    };
    let faults = [(200, step(90)), (900, crash(seedfast_sim::Loss::Process, None))];
    let ran = |needs| {
        let cluster = one_second_of_faults().programs("a", 1, main(needs)).clients("c", 1, || sleep(9_000));
        run_with(&cluster, 1, &faults)
    };
    assert_eq!(ran(0).broken, None);
    assert!(ran(999).failure().starts_with("crash loop"));
}

#[test]
fn a_judge_of_the_end_waits_for_work_that_a_fault_has_delayed() {
    let cluster = |works: bool| {
        let worker = move || {
            sleep(300);
            if works {
                println!("sent");
            }
        };
        let cluster = one_second_of_faults().programs("worker", 1, worker).clients("a", 1, || sleep(400));
        cluster.line_rule("the mail is sent", LineRule::AtEnd(LineSelector::text("sent")))
    };
    let pause = [(200, Fault::Pause { target: NODE_0, lasts: 800 * MILLI, sampled: false })];
    assert_eq!(run_with(&cluster(true), 1, &pause).printed(), ["sent"]);
    assert!(run_with(&cluster(false), 1, &pause).failure().starts_with("the mail is sent"));
}

#[test]
fn a_long_test_is_no_hang_and_has_one_trace_before_and_after_it_was_measured() {
    let cluster = calm().test("suite", || sleep(80_000));
    let [first, second] = [(); 2].map(|()| run(&cluster, 1));
    assert_eq!(first.broken, None);
    assert_eq!((first.hash, first.lines), (second.hash, second.lines));
}

#[test]
fn a_long_client_that_a_fault_makes_hang_is_still_late() {
    fn main() {
        let is_restarted = std::fs::File::create_new("started").is_err();
        (0..if is_restarted { 9_999 } else { 80 }).for_each(|_| sleep(1_000));
    }
    let cluster = calm().clients("a", 1, main);
    let failure = run_with(&cluster, 1, &[(500, crash(seedfast_sim::Loss::Process, Some(0)))]).failure();
    assert!(failure.starts_with("clients finish: a-0: had not succeeded 161s after"), "{failure}");
    assert!(!failure.contains("without faults"), "{failure}");
}

#[test]
fn a_settle_of_the_user_is_kept_and_the_failure_says_what_the_test_needs() {
    let cluster = calm().settle(Duration::from_secs(5)).test("suite", || sleep(80_000));
    let failure = run(&cluster, 1).failure();
    assert!(failure.contains("Even without faults, the clients need 80.0 s: raise `settle`"), "{failure}");
    let failure = run(&calm().test("suite", || sleep(9_000_000)), 1).failure();
    assert!(failure.contains("Even without faults, the clients are not done after 11 min"), "{failure}");
}

#[test]
fn the_report_names_a_clock_and_a_pause_that_still_act() {
    let cluster = Cluster::new().faults([FaultFamily::Clocks]).clients("a", 1, || sleep(20_000));
    let pause = FaultRule::new([FaultShape::Pause]).on("idle").at(Duration::from_secs(8));
    let two_seconds = Duration::from_secs(2);
    let cluster = cluster.rule("pause", pause.lasts(two_seconds..=two_seconds));
    let cluster = cluster.programs("idle", 1, || sleep(99_000)).programs("b", 1, || {
        sleep(9_000);
        panic!("at nine seconds");
    });
    let (_, report) = command_line(Box::leak(Box::new(cluster)), &["replay", "cluster", "1"]);
    let acting = report.split_once("  ongoing  ").unwrap_or_else(|| panic!("{report}")).1;
    let acting = acting.split("\n\n").next().unwrap();
    assert!(acting.contains("idle-0 is paused for 2") && acting.contains("the wall clock of"), "{report}");
}
