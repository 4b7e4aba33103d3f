//! What is refused, and what is reported instead of hanging or ending the test.

use super::*;
use std::hint::black_box;

#[test]
fn an_unknown_call_is_refused_with_the_line_that_asked() {
    let (main, line) = (|| std::os::unix::fs::chroot("/srv"), line!());
    // The second node starts although the first has failed, and must not replace its report.
    let failure = run(&calm().programs("a", 2, main), 1).failure();
    assert!(failure.starts_with("unsupported: a-0: asked for a system call"), "{failure}");
    assert!(failure.ends_with(&format!("at tests/programs/refusals.rs:{line}")), "{failure}");
}

#[test]
fn a_spin_loop_is_named_and_the_next_run_works() {
    fn main() {
        if seedfast_host::instance() == 1 {
            sys_bypass::spin();
        }
    }
    let cluster = calm().clients("a", 2, main).spin_limit(Duration::from_millis(100));
    let failure = run(&cluster, 1).failure();
    assert!(failure.starts_with("spin: a-1: ") && failure.contains("sys_bypass.rs:"), "{failure}");
    let mut plan = cluster.plan(1);
    plan.workload.insert("instances.a".into(), 1);
    assert_eq!(execute(&cluster, 1, &plan).broken, None);
}

#[test]
fn a_stack_overflow_and_an_abort_are_verdicts() {
    fn recurse(depth: u64) -> u8 {
        let frame = black_box([depth as u8; 1 << 16]);
        if black_box(depth) == u64::MAX { 0 } else { recurse(depth + 1) ^ black_box(&frame)[0] }
    }
    let failure = alone(|| println!("{}", recurse(0))).failure();
    assert!(failure.starts_with("crash: alone-0: a segmentation fault or a stack overflow"), "{failure}");
    assert!(
        alone(|| std::process::abort()).failure().starts_with("crash: alone-0: the program aborted, at ")
    );
}

#[test]
fn a_panic_fails_the_run_unless_panics_are_allowed() {
    fn main() {
        println!("{}", std::thread::spawn(|| panic!("order {} is unknown", 7)).join().is_err());
    }
    assert!(
        alone(main)
            .failure()
            .starts_with("panic: alone-0: order 7 is unknown (host/tests/programs/refusals.rs:")
    );
    assert_eq!(run(&calm().clients("a", 1, main).allow_panics(), 1).printed(), ["true"]);
}

#[test]
fn a_declared_panic_takes_its_course_and_another_fails_the_run() {
    fn main() {
        if std::fs::File::create_new("seen").is_ok() {
            panic!("lease {} has expired", 7);
        }
        println!("restarted");
    }
    let declaring = |kind| calm().clients("a", 1, main).allow_panic("a", kind);
    assert_eq!(run(&declaring("panic: lease # has expired at refusals.rs"), 1).printed(), ["restarted"]);
    let failure = run(&declaring("panic: another at refusals.rs"), 1).failure();
    assert!(failure.starts_with("panic: a-0: lease 7 has expired"), "{failure}");
}

#[test]
fn programs_that_never_succeed_are_reported() {
    let failure = run(&calm().programs("a", 1, || std::fs::read("missing").map(drop)), 1).failure();
    assert_eq!(failure, "crash loop: a-0: failed 5 times after all faults had ended, last with status 1");
    let failure = alone(std::thread::park).failure();
    assert_eq!(failure, "clients finish: alone-0: had not succeeded 60s after all faults had ended");
}

#[test]
fn an_invalid_cluster_is_refused_in_one_sentence() {
    let refusal = |cluster: Cluster| cluster.scene(&cluster.plan(1), 1).err().expect("it is invalid");
    assert!(refusal(Cluster::new()).starts_with("the cluster has 0 instances"));
    assert!(refusal(Cluster::new().programs("a", 65, || ())).starts_with("the cluster has 65 instances"));
    assert!(
        refusal(Cluster::new().programs("My.Shop", 1, || ())).starts_with("`My.Shop` is not a host name")
    );
    assert!(refusal(Cluster::new().programs("a", 1, || ()).clients("a", 1, || ())).contains("added once"));
}
