//! The work that `explore` saves by checkpoints and by shared repeats changes none of its results.

use super::{SUITE, shop, strings};
use crate::binary::{ended, seedfast};
use crate::fakes::{Ran, Scratch};

const LOCKS: &str = r#"server.store = { command = "python3 -S locks.py {server}", files = ["locks.py"] }
suite.tests = { command = "python3 -S locks.py {test}", files = ["locks.py"], junit = "r.xml" }
parameters = { server = "redis-server", test = "lock" }"#;

/// Explores with a checkpoint at each request, as far as this memory allows.
fn explore(scratch: &Scratch, mebibytes: &str, flags: &str) -> Ran {
    let mut command = seedfast(&["explore", "c.toml", "--json"]);
    command.args(flags.split(' ')).current_dir(scratch.path());
    command.env("SEEDFAST_CHECKPOINT_MIB", mebibytes);
    ended(command.env("SEEDFAST_FORCE_CHECKPOINTS", "1").env("SEEDFAST_LOG_STARTS", "1").output())
}

fn count(ran: &Ran, what: &str) -> usize {
    ran.err.matches(&format!(" ns: {what}")).count()
}

fn assert_same_results(one: &Ran, other: &Ran) {
    for field in ["trace_hash_sum", "exploration"] {
        assert!(!one.json()[field].is_null());
        assert_eq!(one.json()[field], other.json()[field]);
    }
}

fn locks(name: &str) -> Scratch {
    let scratch = Scratch::new(name);
    scratch.put("c.toml", LOCKS);
    scratch.put("locks.py", include_str!("locks.py"));
    scratch
}

#[test]
fn traces_are_the_same_with_all_some_and_no_checkpoints() {
    let scratch = shop("checkpoints-traces", SUITE);
    let none = explore(&scratch, "1", "--test charge -j 1 --rerun 0").exits(1);
    none.notes("no room for ");
    assert_eq!(count(&none, "resumed"), 0);

    let all = explore(&scratch, "4000", "--test charge -j 1 --rerun 30").exits(1);
    assert_same_results(&none, &all);
    // The four faults at each of the three requests share a checkpoint with their controls.
    assert_eq!(count(&all, "taken"), 3);
    assert!(count(&all, "resumed") >= 12);

    let sizes = none.err.split("no room for ").filter_map(|rest| rest.split(' ').next()?.parse::<u64>().ok());
    let room = sizes.max().unwrap() * 5 / 4;
    let some = explore(&scratch, &room.to_string(), "--test charge -j 1 --rerun 0").exits(1);
    assert_same_results(&none, &some);
    assert!(count(&some, "taken") > 3 && count(&some, "resumed") > 0, "{}", some.err);

    explore(&scratch, "1GB", "-j 1").exits(2).notes("SEEDFAST_CHECKPOINT_MIB is `1GB`");
}

#[test]
fn a_checkpoint_is_given_up_when_a_file_that_it_maps_is_truncated() {
    let scratch = locks("checkpoints-mapped");
    // This runner starts from a template, whose table shares a file with that of the checkpoints.
    scratch.put("c.toml", LOCKS.replace("-S locks.py {test}", "locks.py {test}"));
    let flags = "--set test=mapping -j 1 --rerun 0";
    let with = explore(&scratch, "4000", flags).exits(1);
    assert_eq!(with.json()["failures"], 0);
    with.notes("not taken (a mapped file");
    assert!(count(&with, "taken") > 1);
    assert_same_results(&with, &explore(&scratch, "0", flags));
}

#[test]
fn only_faults_that_leave_the_same_writes_and_files_share_a_repeat() {
    let scratch = locks("checkpoints-repeats");
    let run = |setting| explore(&scratch, "4000", &format!("--set {setting} -j 1 --rerun 0")).exits(1).json();
    let [shared, separate, of_files] = ["test=lock", "server=own-server", "test=file"].map(run);
    assert_eq!(shared["exploration"], separate["exploration"]);
    assert!(shared["events"].as_u64() < separate["events"].as_u64());
    for found in [shared, of_files] {
        assert!(strings(&found["signatures"], "kind").iter().any(|kind| kind.contains("no recovery")));
    }
}
