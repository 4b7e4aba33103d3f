//! `explore` with one fault at each request: its verdicts, and what the other commands do with a finding.

mod checkpoints;

use crate::cluster_file::in_directory;
use crate::fakes::{Scratch, read_text};
use crate::json_keys::{FIXED_KEYS, REPLAY_KEYS, object_with};
use serde_json::{Value, json};
use std::collections::BTreeSet;

const STORE: &str = r#"parameters.fix = 0
server.store = { command = "python3 -S store.py", files = ["store.py"] }
"#;
const SUITE: &str = r#"suite.tests = { command = "python3 -m unittest", files = ["shop.py", "test_shop.py"], env.FIX = "{fix}" }"#;
const CLIENT: &str = r#"client.shop = { command = "python3 -S shop.py", files = ["shop.py"], env.FIX = "{fix}" }
judges."one charge" = { never = "charged 2", in = "shop" }
"#;
const CHARGED_TWICE: &str = "if the reply to `INCR` at shop.py:26 is lost, it is sent again, and \
    test_shop.Shop.test_charge fails: AssertionError: 2 != 1";

fn shop(name: &str, tables: &str) -> Scratch {
    let scratch = Scratch::new(name);
    scratch.put("c.toml", [STORE, tables].concat());
    scratch.put("store.py", include_str!("requests/store.py"));
    scratch.put("shop.py", include_str!("requests/shop.py"));
    scratch.put("test_shop.py", include_str!("requests/test_shop.py"));
    scratch
}

pub(crate) fn strings<'a>(array: &'a Value, field: &str) -> Vec<&'a str> {
    array.as_array().unwrap().iter().filter_map(|one| one[field].as_str()).collect()
}

/// Returns the distinct kinds of the items to review, without their faults and places.
pub(crate) fn item_subjects(found: &Value) -> Vec<&str> {
    let kinds = strings(&found["review"], "kind").into_iter();
    let subjects: BTreeSet<_> = kinds.map(|kind| kind.split_once("; fault: ").unwrap().0).collect();
    subjects.into_iter().collect()
}

#[test]
fn each_test_gets_its_verdict_whatever_the_jobs_and_shards() {
    let scratch = shop("requests-verdicts", SUITE);
    let whole = in_directory(&scratch, "explore c.toml -j 2 --json --junit j.xml").exits(1).json();
    assert_eq!(
        strings(&whole["signatures"], "kind"),
        [
            "tests (fault at a request): INCR at charge in shop.py, on key charges",
            "tests (fault at a request): LOCK at succeeds in shop.py, on key cart",
            "tests: test_shop.Shop.test_wrong: AssertionError: self.assertEqual(shop.call(\"GET price\"), #)",
        ]
    );
    let requests = &whole["exploration"]["requests"];
    assert_eq!(requests["left_out"], json!({ "test_shop.Shop.test_wrong": "AssertionError: 0 != 7" }));
    // Nine requests have four faults each. The findings are two charges and three hangs.
    let verdicts = json!({
        "tolerated": 12, "repeated": 1, "waited": 9, "reported": 3, "uncontrolled": 6, "finding": 5,
    });
    assert_eq!(requests["verdicts"], verdicts);
    assert!(read_text(scratch.file("j.xml")).contains(CHARGED_TWICE));

    for shard in [1, 2] {
        in_directory(
            &scratch,
            &format!("explore c.toml -j 1 --rerun 0 --shard {shard}/2 --out parts/{shard}"),
        );
    }
    let merged = in_directory(&scratch, "merge parts --json").exits(1).json();
    assert_eq!(merged["exploration"], whole["exploration"]);
    assert_eq!(merged["trace_hash_sum"], whole["trace_hash_sum"]);
    in_directory(&scratch, "merge parts --verbose")
        .prints(&format!("FINDING  {CHARGED_TWICE} (2 tests)"))
        .prints("tests-0 -> store-0 (a)  INCR charges  => 1  THE REPLY IS LOST")
        .prints("if the reply to `RPUSH` at shop.py:10 is lost, it is executed twice (1 test)")
        .prints("^tests (swallowed error): succeeds in shop.py; fault: lost reply, AssertionError at test_shop.py:");
}

#[test]
fn a_finding_is_replayed_kept_fixed_and_made_known() {
    let scratch = shop("requests-finding", SUITE);
    let command = |line: &str, code| in_directory(&scratch, line).exits(code);
    let found = command("explore c.toml -j 1 --test charge --json", 1).json();
    let bundle = strings(&found["signatures"], "bundle")[0];
    command(&format!("replay {bundle}"), 1).prints(CHARGED_TWICE).prints("recorded the same trace");
    let replayed = object_with(REPLAY_KEYS, &command(&format!("replay {bundle} --json"), 1));
    assert_eq!(replayed["kind"], found["signatures"][0]["kind"]);
    let unfixed = object_with(FIXED_KEYS, &command(&format!("fixed {bundle} -j 1 --json"), 1));
    assert!(unfixed["fresh"].is_null() && unfixed["requests"].is_object(), "{unfixed}");
    command(&format!("keep {bundle}"), 0);

    // The request moves to another connection, so that the plan of the bundle misses it.
    let moved = include_str!("requests/shop.py")
        .replace("    return retry(", "    retry('GET a')\n    return retry(");
    scratch.put("shop.py", moved);
    command(&format!("fixed {bundle} -j 1"), 1).prints("NOT FIXED");
    command("run c.toml -j 1 --seeds 1", 1).prints("1 of 1 regression");
    command(&format!("fixed {bundle} -j 1 --set fix=1"), 0)
        .prints("2 affected tests causes it (20 schedules)");

    let known = strings(&found["signatures"], "known_line").join("\n");
    scratch.put("c.toml", format!("{STORE}{SUITE}\n[known]\n{known}"));
    command("explore c.toml -j 1 --test charge_total", 1).prints("DOUBTFUL").prints("no new failure");
}

#[test]
fn without_a_suite_the_judges_of_the_cluster_decide() {
    let scratch = shop("requests-judges", CLIENT);
    let explore =
        |flags: &str| in_directory(&scratch, &format!("explore c.toml -j 1 --deviations requests{flags}"));
    explore("")
        .exits(1)
        .prints("one charge  if the reply to `INCR` at shop.py:26 is lost: ")
        .prints("3 handled");
    explore(" --set fix=1").exits(0).prints("4 handled");
    explore(",loss").exits(2).notes("cannot be combined");
    explore(" -k 2").exits(2).notes("at most one fault");
    explore(" --test charge").exits(2).notes("has no table [suite.NAME]");
    in_directory(&scratch, "explore toy --deviations requests").exits(2).notes("only programs send requests");
}

#[test]
fn a_swallowed_error_is_found_however_the_test_waits_and_logging_it_is_no_fix() {
    let scratch = shop("requests-handlers", SUITE);
    scratch.put("test_shop.py", include_str!("requests/test_handlers.py"));
    let found = in_directory(&scratch, "explore c.toml -j 1 --rerun 0 --json").exits(1).json();
    assert_eq!(
        strings(&found["signatures"], "kind"),
        [
            "tests (fault at a request): ADD at succeeds in shop.py, on key job",
            "tests (fault at a request): PUT at succeeds in shop.py, on key job"
        ]
    );
    assert!(item_subjects(&found).contains(&"tests (replaced error): UnboundLocalError at take in shop.py"));
    let logging = include_str!("requests/shop.py").replace("return False", "print('connection lost')");
    scratch.put("shop.py", logging);
    let bundle = strings(&found["signatures"], "bundle")[0];
    in_directory(&scratch, &format!("fixed {bundle} -j 1")).exits(1).prints("NOT FIXED");
}

#[test]
fn a_sample_leaves_out_a_benchmark_and_a_backoff_is_no_finding() {
    let scratch = shop("requests-timing", SUITE);
    scratch.put("test_shop.py", include_str!("requests/test_timing.py"));
    let explore = |flags: &str| {
        let line = format!("explore c.toml -j 1 --rerun 0 --json --for 4m {flags}");
        in_directory(&scratch, &line).json()["exploration"]["requests"].take()
    };
    let sample = explore("--out o");
    assert_eq!(sample["verdicts"]["fails_when_slow"], 3, "{sample}");
    assert!(sample["left_out"]["test_shop.Timing.test_benchmark"].as_str().unwrap().contains("--test"));
    assert_eq!(explore("--out o --resume"), sample);
    assert_eq!(explore("--bound 0 --test Timing")["tests_passed"], 2);
    // Without a short test that sends a request, the long ones run.
    scratch.put("shop.py", "retry = succeeds = len");
    assert_eq!(explore("--bound 0")["tests_passed"], 2);
}

#[test]
fn a_harmless_write_is_not_blamed_for_another_of_its_pipeline() {
    for order in ["SET, INCR", "INCR, SET"] {
        let scratch = shop("requests-pipelined", SUITE);
        let program = include_str!("requests/pipeline.py").replace("SET, INCR", order);
        scratch.put("store.py", &program);
        scratch.put("shop.py", &program);
        let test = "def test_charge(self): self.assertEqual(shop.charge(), 1)";
        scratch.put(
            "test_shop.py",
            format!("import shop, unittest\nclass Shop(unittest.TestCase):\n    {test}"),
        );
        let found = in_directory(&scratch, "explore c.toml -j 1 --rerun 100 --json").exits(1).json();
        let kinds = strings(&found["signatures"], "kind");
        let is_blamed =
            |name| kinds.iter().any(|kind| kind.contains(&format!("{name} at charge in shop.py")));
        // A fault at a later `SET` is a finding too, because the client then repeats the `INCR`.
        assert!(is_blamed("INCR") && !(order.starts_with("SET") && is_blamed("SET")), "{kinds:?}");
        let bundle = strings(&found["signatures"], "bundle")[0];
        in_directory(&scratch, &format!("replay {bundle}")).exits(1).prints("recorded the same trace");
        in_directory(&scratch, &format!("fixed {bundle} -j 1")).exits(1).prints("NOT FIXED");
    }
}

#[test]
fn a_driver_that_retries_a_pipeline_only_before_its_first_reply_is_correct() {
    let suite = "suite.tests = { command = 'python3 -S test_shop.py', files = '.', junit = 'r.xml', env.FIX = '{fix}' }";
    let scratch = shop("requests-half-read", suite);
    scratch.put("store.py", include_str!("requests/pipeline.py"));
    let runner = r#"import socket, store, time
def run():
    for _ in range(2):
        first = None
        try:
            peer = socket.create_connection(('store', 6379))
            peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            peer.send(store.SET); time.sleep(0.001); peer.send(store.INCR)
            first = peer.recv(4)
            return peer.recv(4)
        except OSError:
            if first: return None
with open('r.xml', 'w') as report: report.write('<testcase name="a">%s</testcase>' % ('' if run() else '<error/>'))"#;
    scratch.put("test_shop.py", runner);
    in_directory(&scratch, "explore c.toml -j 1 --rerun 0")
        .exits(1)
        .prints("DOUBTFUL")
        .prints("TO REVIEW  if the reply to `INCR`");
}

#[test]
fn an_error_of_an_installed_driver_that_the_project_hides_is_to_review() {
    let suite = r#"[suite.tests]
        command = "python3 -m unittest check_test"
        files = ["."]
        env = { PYTHONPATH = "site-packages", FIX = "{fix}" }"#;
    let scratch = shop("requests-own-reads", suite);
    std::fs::create_dir_all(scratch.file("site-packages/driver")).unwrap();
    scratch.put("site-packages/driver/__init__.py", include_str!("requests/shop.py"));
    let project = "import driver
def swallow():
    try: return [driver.call('SET a')]
    except OSError: return None
def report():
    try: return driver.call('INCR a')
    except OSError: pass
    raise RuntimeError('not counted')";
    scratch.put("jobs.py", project);
    let tests = "import driver, jobs, unittest
class Jobs(unittest.TestCase):
    def test_swallow(self): assert jobs.swallow()[0] == driver.retry('GET a')
    def test_report(self): assert jobs.report() == driver.retry('GET a')";
    scratch.put("check_test.py", tests);
    let found = in_directory(&scratch, "explore c.toml -j 1 --rerun 0 --json").exits(1).json();
    assert_eq!(found["failures"], 0);
    let items = item_subjects(&found);
    assert!(items.contains(&"tests (swallowed error): swallow in jobs.py"), "{items:?}");
    assert!(items.contains(&"tests (replaced error): RuntimeError at report in jobs.py"), "{items:?}");
}

#[test]
fn a_script_is_one_finding_whether_its_text_or_its_hash_is_sent() {
    let scratch = shop("requests-script", SUITE);
    let count = "def count():\n    return [retry('EVAL a'), retry('EVALSHA a')]\n";
    scratch.put("shop.py", [include_str!("requests/shop.py"), count].concat());
    let tests = "import shop, unittest
class Shop(unittest.TestCase):
    def test_count(self): assert shop.count() == [1, 2]";
    scratch.put("test_shop.py", tests);
    let found = in_directory(&scratch, "explore c.toml -j 1 --rerun 0 --json").exits(1).json();
    let kinds = ["tests (fault at a request): EVALSHA at count in shop.py"];
    assert_eq!(strings(&found["signatures"], "kind"), kinds);
    assert_eq!(found["signatures"][0]["seeds"], 2);
}
