//! One lasting symptom is one finding of `explore`, and a regression of 0.1.6 still applies.

use crate::cluster_file::in_directory;
use crate::fakes::Scratch;
use crate::recording::pins::programs::assert_regression_pinned;
use crate::requests::strings;

const CLUSTER: &str = "
server.store = { command = 'python3 -S store.py', files = 'store.py' }
suite.tests = { command = 'python3 -m unittest', files = ['app.py', 'test_app.py'] }
";
const EXPLORE: &str = "explore c.toml -j1 --rerun 0";
const LOCK: &str = "tests (no recovery): RuntimeError at migrate in app.py";

/// Returns the tests as 0.1.6 ran them. The type checker allows only one module `app` in the repository.
fn tests() -> String {
    include_str!("lasting/test_workers.py").replace("workers as app", "app")
}

fn project(name: &str) -> Scratch {
    let scratch = Scratch::new(name);
    scratch.put("c.toml", CLUSTER);
    scratch.put("store.py", include_str!("requests/store.py"));
    scratch.put("app.py", include_str!("lasting/workers.py"));
    scratch.put("test_app.py", tests());
    scratch
}

fn make_known(scratch: &Scratch, lines: &str) {
    scratch.put("c.toml", format!("{CLUSTER}[known]\n{lines}"));
}

#[test]
fn each_symptom_is_one_finding_that_includes_its_items() {
    let scratch = project("lasting-findings");
    let found = in_directory(&scratch, &format!("{EXPLORE} --json")).exits(1).json();
    let of_worker = |name| {
        let statement = format!("self.assertTrue(app.{name}.finishes())");
        format!("tests (no recovery): AssertionError at `{statement}` in test_app.App.test_order")
    };
    assert_eq!(strings(&found["signatures"], "kind"), [&*of_worker("mailer"), &of_worker("shipper"), LOCK]);
    // The store loses its data in a kill, so no such run is a finding.
    let items = strings(&found["review"], "kind");
    assert!(items.len() == 2 && items.iter().all(|item| item.contains("server killed")), "{items:?}");
    let bundle = strings(&found["signatures"], "bundle")[2];
    in_directory(&scratch, &format!("fixed {bundle} -j1")).exits(1).prints("NOT FIXED");
}

#[test]
fn a_former_regression_fails_until_its_present_kind_is_known() {
    let scratch = project("lasting-regression");
    std::fs::create_dir_all(scratch.file("seedfast-regressions/c")).unwrap();
    scratch.put("seedfast-regressions/c/a.regression", include_str!("lasting/lock-0.1.6.regression"));
    let tests = tests().replace("test_order", "order");
    scratch.put("test_app.py", tests);
    let present = format!("lock = '^{LOCK}$'");
    let former = "lock = '^tests (no recovery): DEL at migrate in app.py, on key lock$'";
    for (lines, expected) in [("", "failed"), (former, "failed"), (&present, "known")] {
        make_known(&scratch, lines);
        let found = in_directory(&scratch, &format!("{EXPLORE} --json")).json();
        assert_eq!(found["regressions"][0]["result"], expected, "{lines}");
        if lines.is_empty() {
            assert_regression_pinned("lasting/lock-0.1.6.regression", &scratch, &found);
        }
    }
}

#[test]
fn a_subcommand_is_no_key() {
    let scratch = project("lasting-subcommand");
    let app =
        "import time\ndef greet():\n    try: call('CLIENT SETINFO')\n    except OSError: time.sleep(9999)\n";
    scratch.put("app.py", [include_str!("lasting/workers.py"), app].concat());
    scratch.put(
        "test_app.py",
        "import app, unittest\nclass App(unittest.TestCase):\n    def test(self): app.greet()",
    );
    let found = in_directory(&scratch, &format!("{EXPLORE} --json")).exits(1).json();
    let start = "tests (fault at a request): CLIENT";
    assert_eq!(strings(&found["signatures"], "kind"), [format!("{start} SETINFO at greet in app.py")]);
}

#[test]
fn the_exits_of_a_runner_are_one_finding() {
    let scratch = project("lasting-exits");
    let app = "import os\ndef send(line):\n    try: call(line)\n    except OSError: os._exit(1)\n";
    scratch.put("app.py", [include_str!("lasting/workers.py"), app].concat());
    let tests = "import app, unittest
class App(unittest.TestCase):
    def test_one(self): app.send('SET a'); app.send('GET b')
    def test_other(self): app.send('DEL c')";
    scratch.put("test_app.py", tests);
    let found = in_directory(&scratch, &format!("{EXPLORE} --json")).exits(1).json();
    assert_eq!(strings(&found["signatures"], "kind"), ["tests (fault at a request): the runner exits"]);
    let bundle = strings(&found["signatures"], "bundle")[0];
    in_directory(&scratch, &format!("replay {bundle}")).exits(1).prints("the runner exits$");
    in_directory(&scratch, &format!("fixed {bundle} -j1")).exits(1).prints("NOT FIXED");
    in_directory(&scratch, &format!("keep {bundle}")).exits(0);
    make_known(&scratch, strings(&found["signatures"], "known_line")[0]);
    let found = in_directory(&scratch, &format!("{EXPLORE} --json")).json();
    assert_eq!(found["regressions"][0]["result"], "known");
}

#[test]
fn a_finding_in_a_whole_suite_is_not_fixed_without_its_test() {
    let scratch = project("lasting-whole");
    scratch.put("c.toml", CLUSTER.replace("-m unittest'", "-S test_app.py', junit = 'r.xml'"));
    let put_case = |case: &str| {
        let runner = format!(
            "import app
def count():
    for _ in range(2):
        try: return app.call('INCR a')
        except OSError: pass
b = '<testcase name=\"b\">%s</testcase>'
counted = count()
cases = '<testcase name=\"a\"/><testcase name=\"wrong\"><failure/></testcase>' + {case}
with open('r.xml', 'w') as report: report.write(f'<testsuite>{{cases}}</testsuite>')"
        );
        scratch.put("test_app.py", runner);
    };
    put_case("b % ('' if counted == 1 else '<failure/>')");
    let found = in_directory(&scratch, &format!("{EXPLORE} --json")).exits(1).json();
    assert!(strings(&found["signatures"], "kind")[0].contains("INCR at"), "{found}");
    let bundle = strings(&found["signatures"], "bundle")[0];
    in_directory(&scratch, &format!("keep {bundle}")).exits(0);
    for (case, code, verdict, regression) in [
        ("b % '<failure/>'", 1, "b now fails without faults", "stale"),
        ("b % '<skipped/>'", 2, "is skipped or deleted now", "stale"),
        ("''", 2, "is skipped or deleted now", "stale"),
        ("b % ''", 0, "no fault at any request", "held"),
    ] {
        put_case(case);
        in_directory(&scratch, &format!("fixed {bundle} -j1")).exits(code).prints(verdict);
        let found = in_directory(&scratch, &format!("{EXPLORE} --json")).json();
        assert_eq!(found["regressions"][0]["result"], regression, "{case}");
    }
}

#[test]
fn a_finding_is_not_fixed_by_silencing_the_server_that_its_judge_reads() {
    let scratch = project("lasting-silenced");
    let other = "server.other.command = 'echo up; sleep 9999'\njudges.once.never = 'count 2'";
    scratch.put("c.toml", format!("{CLUSTER}{other}"));
    let test = "import app, unittest
class App(unittest.TestCase):
    def test_count(self):
        app.call('DEL a')
        try: app.call('INCR a')
        except ConnectionResetError: app.call('INCR a')";
    scratch.put("test_app.py", test);
    let store = include_str!("requests/store.py");
    let log = "print('count', counters.get(key), flush=True); connection.sendall";
    scratch.put("store.py", store.replace("connection.sendall", log));
    let found = in_directory(&scratch, &format!("{EXPLORE} --json")).exits(1).json();
    let bundle = strings(&found["signatures"], "bundle")[0];
    scratch.put("store.py", store);
    in_directory(&scratch, &format!("fixed {bundle} -j1")).exits(2).prints("once, in store");
}
