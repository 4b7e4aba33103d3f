//! The judge of suites: its outcomes, whatever the wording, and the passes that check too little.

use crate::cluster_file::in_directory;
use crate::fakes::{Scratch, read_text};
use crate::recording::pins::programs::assert_regression_pinned;
use crate::requests::{item_subjects, strings};
use seedfast_core::random::Random;
use seedfast_testkit::pins::assert_replay_pinned;
use serde_json::Value;

const STORE: &str = "server.store = { command = 'python3 -S store.py', files = 'store.py' }";
const UNITTEST: &str = "command = 'python3 -m unittest'";
const EXPLORE: &str = "explore c.toml -j1 --rerun 0";
/// Words that name faults, mistakes and the results of runners.
const PHRASES: [&str; 12] = [
    "connection error",
    "ConnectionResetError",
    "ECONNRESET",
    "timed out",
    "UNAVAILABLE",
    "EOF",
    "HTTP status 500",
    "TypeError",
    "AssertionError",
    "Traceback",
    "skipped",
    "OK",
];

fn project(name: &str, suite: &str, mut words: impl FnMut() -> String) -> Scratch {
    let scratch = Scratch::new(name);
    scratch.put("c.toml", format!("{STORE}\n[suite.tests]\nfiles = ['app.py', 'test_app.py']\n{suite}\n"));
    scratch.put("store.py", include_str!("requests/store.py"));
    for (file, text) in
        [("app.py", include_str!("verdicts/app.py")), ("test_app.py", include_str!("verdicts/test_app.py"))]
    {
        let lines = text
            .lines()
            .map(|line| line.replace("WORDS", &words()).replace("words", &words().replace(' ', "_")) + "\n");
        scratch.put(file, lines.collect::<String>());
    }
    scratch
}

fn plain(name: &str, suite: &str) -> Scratch {
    project(name, suite, || "connection error".to_owned())
}

fn put_tests(scratch: &Scratch, bodies: &[&str]) {
    let mut text = "import app, unittest\nclass App(unittest.TestCase):\n".to_owned();
    text.extend(
        bodies.iter().zip(0..).map(|(body, number)| format!("    def test_{number}(self): {body}\n")),
    );
    scratch.put("test_app.py", text);
}

fn make_known(scratch: &Scratch, list: &Value) {
    scratch.put(
        "c.toml",
        read_text(scratch.file("c.toml")) + "[known]\n" + &strings(list, "known_line").join("\n"),
    );
}

#[test]
fn no_verdict_depends_on_messages_log_lines_or_names() {
    for seed in 0..3 {
        let mut random = Random::from_seed(seed);
        let words = || {
            let phrases = (0..2 * seed).map(|_| PHRASES[random.below(PHRASES.len() as u64) as usize]);
            phrases.collect::<Vec<_>>().join(" ")
        };
        let scratch = project("verdicts-reworded", UNITTEST, words);
        let found = in_directory(&scratch, &format!("{EXPLORE} --json")).exits(1).json();
        let tests = read_text(scratch.file("test_app.py"));
        let leak = tests.split([' ', '(']).find(|word| word.starts_with("test_leak")).unwrap();
        let findings = [
            "tests (fault at a request): INCR at charge_patiently in app.py, on key late",
            "tests (fault at a request): SELECT charge at charge in app.py",
            "tests (fault at a request): SET at attempt in app.py, on key hang",
            "tests (fault at a request): the runner exits",
            "tests (no recovery): RuntimeError at migrate in app.py",
            &format!("tests (no recovery): hang at test_app.App.{leak}"),
        ];
        assert_eq!(strings(&found["signatures"], "kind"), findings, "seed {seed}");
        let items = item_subjects(&found);
        let expected = [
            "tests (leftover): tests to store",
            "tests (no timeout): tests to store",
            "tests (replaced error): _queue.Empty at take in app.py",
            "tests (swallowed error): attempt in app.py",
            "tests (timing): tests to store",
        ];
        assert_eq!(items, expected, "seed {seed}");
        let outcomes = serde_json::json!({ "handled": 29, "review": 14, "finding": 17 });
        assert_eq!(found["exploration"]["requests"]["outcomes"], outcomes, "seed {seed}");
    }
}

#[test]
fn an_item_is_in_every_report_and_fails_until_it_is_known() {
    let scratch = plain("verdicts-items", UNITTEST);
    let explore = |flags: &str| in_directory(&scratch, &format!("{EXPLORE} --test take {flags}"));
    explore("--html r.html")
        .exits(1)
        .prints("DOUBTFUL")
        .prints("TO REVIEW")
        .prints("4 items to review; tried 4 of 4 faults in 1 of 1 test")
        .prints("nothing-decided");
    assert!(read_text(scratch.file("r.html")).contains("TO REVIEW"));
    let found = explore("--test wrap --json --junit j.xml").exits(1).json();
    assert!(read_text(scratch.file("j.xml")).contains("type=\"review\""));
    make_known(&scratch, &found["review"]);
    let ran = explore("--test wrap --strict").exits(0);
    assert!(!ran.out.contains("TO REVIEW") && !ran.out.contains("not seen"), "{}", ran.out);
}

#[test]
fn drawn_faults_find_a_logged_retry_and_a_leak_and_accept_a_lease() {
    let scratch =
        plain("verdicts-drawn", "command = 'python3 -m unittest -k charge -k leak -k lease -k none'");
    let found =
        in_directory(&scratch, "run c.toml --seeds 0..120 -j1 --rerun 0 --keep-going --no-shrink --json")
            .exits(1)
            .json();
    let kinds = strings(&found["signatures"], "kind");
    assert!(
        matches!(kinds[..], [leak, charge] if leak.contains("(no recovery)") && leak.contains("leak") && charge.contains("charge")),
        "{kinds:?}"
    );
    assert_eq!(item_subjects(&found), ["tests (swallowed error): attempt in app.py"]);
    for bundle in strings(&found["signatures"], "bundle") {
        in_directory(&scratch, &format!("fixed {bundle} -j1")).exits(1).prints("NOT FIXED");
    }
}

#[test]
fn no_verdict_of_drawn_faults_depends_on_words() {
    let [one, other] = ["ECONNRESET timed out", "OK"].map(|words| {
        let scratch = project("verdicts-drawn-reworded", UNITTEST, || words.to_owned());
        put_tests(&scratch, &[&format!("assert app.charge() == 1, '{words}'; app.take(); app.wrap()")]);
        let found =
            in_directory(&scratch, "run c.toml --seeds 0..80 -j1 --rerun 0 --keep-going --no-shrink --json")
                .exits(1)
                .json();
        (found["signatures"][0]["seeds"].as_u64().unwrap(), item_subjects(&found).join("\n"))
    });
    assert_eq!(one, other);
}

#[test]
fn an_item_is_replayed_and_covers_only_itself_unless_its_pattern_has_no_fault() {
    let scratch = plain("verdicts-split", UNITTEST);
    let first = "assert app.attempt('SET a') and app.attempt('SET b'), 'unsaved'";
    put_tests(&scratch, &[first]);
    let found = in_directory(&scratch, &format!("{EXPLORE} --json")).exits(1).json();
    let item = &found["review"][0];
    assert_eq!(
        item["kind"],
        "tests (swallowed error): attempt in app.py; fault: lost reply, AssertionError at test_app.py:3"
    );
    assert_eq!(item["runs"], 2);
    let (_, bundle) = item["replay"].as_str().unwrap().rsplit_once(" replay ").unwrap();
    in_directory(&scratch, &format!("replay {bundle}")).prints("unsaved").prints("timeline");

    make_known(&scratch, &found["review"]);
    put_tests(&scratch, &[first, "assert app.attempt('SET c'), 'forgotten'"]);
    in_directory(&scratch, EXPLORE).prints("forgotten (1 run)").prints("4 items to review");
    let released = "\nold = '^tests (swallowed error): attempt in app.py$'";
    scratch.put("c.toml", read_text(scratch.file("c.toml")) + released);
    // Every fault in these tests is to review, which stays a warning.
    assert!(!in_directory(&scratch, EXPLORE).exits(1).prints("nothing-decided").out.contains("TO REVIEW"));
}

/// Explores one test of a client that keeps its connection, and returns the faults of its findings.
fn faults_of_findings(name: &str, journal: &str, body: &str) -> Vec<String> {
    let scratch = plain(name, UNITTEST);
    for file in ["store.py", "app.py"] {
        scratch.put(file, include_str!("verdicts/sessions.py").replace("JOURNAL", journal));
    }
    put_tests(&scratch, &[body]);
    let found = in_directory(&scratch, &format!("{EXPLORE} --json")).json();
    let groups = found["exploration"]["requests"]["groups"].as_array().unwrap().iter();
    let faults = groups
        .filter(|group| group["outcome"] == "finding")
        .flat_map(|group| group["faults"].as_array().unwrap());
    faults.map(|fault| fault.as_str().unwrap().to_owned()).collect()
}

#[test]
fn a_write_that_is_sent_again_after_a_timeout_is_a_finding_unless_only_time_matters() {
    let faults = |body| faults_of_findings("verdicts-resent", "data", body);
    assert_eq!(faults("assert app.insist('INCR') == 1"), ["held reply"]);
    assert_eq!(faults("assert app.insist('SET') == 1"), [""; 0]);
    assert_eq!(
        faults("import time; start = time.time(); app.insist('INCR'); assert time.time() < start + 30"),
        [""; 0]
    );
}

#[test]
fn a_lasting_failure_after_a_restart_is_a_finding_if_the_server_keeps_its_data() {
    let faults = |journal| faults_of_findings("verdicts-restart", journal, "assert app.run_script()");
    assert_eq!(faults("data"), ["server killed"]);
    assert_eq!(faults("/dev/null"), [""; 0]);
}

#[test]
fn a_false_assertion_after_a_retry_at_a_restarted_server_is_a_finding_unless_data_is_lost() {
    // The server forgets a subscription in a restart, so the poll sees no holder and ends early.
    let faults = |journal, take, poll| {
        let body = format!("app.persist('{take}'); assert all(app.persist('{poll}') for _ in range(3))");
        faults_of_findings("verdicts-holder", journal, &body)
    };
    assert_eq!(faults("data", "LOAD", "GET"), [""; 0]);
    assert!(faults("data", "SUBSCRIBE", "PUBSUB").contains(&"server killed".to_owned()));
    assert!(faults("/dev/null", "SUBSCRIBE", "PUBSUB").contains(&"server killed".to_owned()));
    assert_eq!(faults("/dev/null", "LOAD", "RUN"), [""; 0]);
    // No reply shows that data is lost.
    assert!(
        faults("/dev/null", "GET'); app.persist('SUBSCRIBE", "PUBSUB").contains(&"server killed".to_owned())
    );
}

#[test]
fn a_report_shows_a_false_assertion_after_a_restart_by_its_class() {
    let scratch = plain("verdicts-holder-junit", "command = 'python3 -S test_app.py'\njunit = 'r.xml'");
    for file in ["store.py", "app.py"] {
        scratch.put(file, include_str!("verdicts/sessions.py").replace("JOURNAL", "data"));
    }
    let runner = "import app
app.persist('SUBSCRIBE')
result = '' if all(app.persist('PUBSUB') for _ in range(3)) else '<failure type=\"CLASS\"/>'
with open('r.xml', 'w') as report: report.write(f'<testcase name=\"a\">{result}</testcase>')";
    for (class, verdict) in [("AssertionError", "BROKEN"), ("SessionError", "DOUBTFUL")] {
        scratch.put("test_app.py", runner.replace("CLASS", class));
        in_directory(&scratch, EXPLORE).exits(1).prints(verdict);
    }
}

#[test]
fn a_reply_that_the_caller_never_reads_cannot_be_missed() {
    let scratch = plain("verdicts-unread", UNITTEST);
    let body = r"c = app.socket.create_connection(('store', 7000)); c.send(b'SET a\n'); c.close(); app.time.sleep(1)";
    put_tests(&scratch, &[body]);
    in_directory(&scratch, EXPLORE).exits(0).prints("4 handled, 0 to review");
}

#[test]
fn a_reader_that_notices_how_its_connection_ends_has_no_finding() {
    let body = "\n        end = app.read()\n        assert end != 'reset'\n        assert end != 'closed'";
    assert_eq!(faults_of_findings("verdicts-reader", "data", body), [""; 0]);
}

#[test]
fn a_hang_after_an_assertion_in_a_callback_is_no_finding() {
    let body = "app.read_locked(lambda end: self.assertEqual(end, 'reply'))";
    assert_eq!(faults_of_findings("verdicts-callback", "data", body), [""; 0]);
}

#[test]
fn an_error_of_a_compiled_driver_is_handled() {
    let scratch = plain("verdicts-compiled", &format!("{UNITTEST}\nenv.PYTHONPATH = 'site-packages'"));
    scratch.put("c.toml", read_text(scratch.file("c.toml")).replace("'app.py'", "'app.py', 'site-packages'"));
    std::fs::create_dir(scratch.file("site-packages")).unwrap();
    scratch.put(
        "site-packages/driver.py",
        include_str!("verdicts/app.py").to_owned()
            + "\nexec(compile('def get(): return attempt(\"SET a\") or {}[0]', 'driver/wait.pyx', 'exec'))",
    );
    scratch.put("app.py", "import driver\ndef get(): return driver.get()");
    put_tests(&scratch, &["app.get()"]);
    in_directory(&scratch, EXPLORE).exits(0).prints("4 handled, 0 to review");
}

#[test]
fn giving_up_after_several_faults_is_to_review() {
    let scratch = plain("verdicts-outage", UNITTEST);
    let body = "assert any(app.attempt('SET a') or app.time.sleep(2) for _ in range(2))";
    put_tests(&scratch, &[body]);
    scratch.put("app.py", include_str!("verdicts/app.py").replace("None = 5", "None = 0.1"));
    scratch.put("c.toml", read_text(scratch.file("c.toml")) + "[client.idle]\ncommand = 'true'");
    in_directory(&scratch, "run c.toml --seeds 0..60 -j1 --rerun 0")
        .exits(1)
        .prints("DOUBTFUL")
        .prints("(outage)");
}

#[test]
fn a_known_failure_covers_one_key_unless_its_pattern_has_none() {
    let scratch = plain("verdicts-known", UNITTEST);
    let [views, balance] = ["views", "balance"].map(|key| format!("assert app.retry('INCR {key}') == 1"));
    put_tests(&scratch, &[&views]);
    make_known(&scratch, &in_directory(&scratch, &format!("{EXPLORE} --json")).json()["signatures"]);
    put_tests(&scratch, &[&views, &balance]);
    in_directory(&scratch, EXPLORE).exits(1).prints("on key balance$").prints(": 1 finding");
    scratch.put("c.toml", read_text(scratch.file("c.toml")).replace(", on key views$", ""));
    in_directory(&scratch, EXPLORE).exits(0);
}

#[test]
fn a_test_that_fails_without_faults_is_a_finding_until_it_is_known() {
    let scratch = plain("verdicts-failing", UNITTEST);
    let passing = "app.wrap()";
    let mut bodies = vec!["assert app.call('INCR a') == 2", "app.time.sleep(9999)", "app.os._exit(3)"];
    bodies.extend([passing; 3]);
    put_tests(&scratch, &bodies);
    in_directory(&scratch, EXPLORE)
        .exits(1)
        .prints("FINDING  without any fault, tests-0: test_app.App.test_0 failed at test_app.py:3")
        .prints("deselect it in the `command` of its suite, or mark it as known")
        .prints(".repro\n  if known")
        .prints("3 findings; tried 12 of 12 faults in 3 of 6 tests");
    in_directory(&scratch, &format!("{EXPLORE} --test test_3")).exits(0);

    let found = in_directory(&scratch, &format!("{EXPLORE} --bound 0 --json")).exits(1).json();
    let bundles = strings(&found["signatures"], "bundle");
    assert_eq!(bundles.len(), 3);
    for bundle in bundles {
        in_directory(&scratch, &format!("replay {bundle}")).exits(1).prints("recorded the same trace");
    }
    make_known(&scratch, &found["signatures"]);
    in_directory(&scratch, &format!("{EXPLORE} --bound 0 --strict")).exits(0).prints("(3 known)");
    bodies[3] = "assert False";
    put_tests(&scratch, &bodies);
    in_directory(&scratch, &format!("{EXPLORE} --bound 0")).exits(1).prints(": 1 finding");
}

#[test]
fn a_failing_test_of_a_whole_suite_is_a_finding_and_hides_no_other() {
    let scratch = plain("verdicts-failing-part", "command = 'python3 -S test_app.py'\njunit = 'r.xml'");
    let runner = "import app
try: result = '' if app.charge() == 1 else '<failure>twice</failure>'
except OSError: result = ''
cases = f'<testcase name=\"a\"><failure>wrong</failure></testcase><testcase name=\"b\">{result}</testcase>'
with open('r.xml', 'w') as report: report.write(f'<testsuite>{cases}</testsuite>')";
    scratch.put("test_app.py", runner);
    let found = in_directory(&scratch, &format!("{EXPLORE} --json")).exits(1).json();
    let kinds = ["tests (fault at a request): SELECT charge at charge in app.py", "tests: a: wrong"];
    assert_eq!(strings(&found["signatures"], "kind"), kinds);
    make_known(&scratch, &found["signatures"]);
    in_directory(&scratch, &format!("{EXPLORE} --strict")).exits(0);
}

#[test]
fn a_pass_that_checks_little_has_a_warning() {
    let scratch = plain("verdicts-empty", "command = 'python3 -m unittest && python3 -m unittest'");
    put_tests(&scratch, &["app.wrap()", "self.skipTest('')", "self.skipTest('')"]);
    let warnings = |line: &str| {
        let found = in_directory(&scratch, &format!("{line} --strict --json")).exits(1).json();
        strings(&found["warnings"], "kind").join(" ")
    };
    assert_eq!(warnings(EXPLORE), "left-out second-runner");
    scratch.put("c.toml", "allow_warnings = ['left-out']\n".to_owned() + &read_text(scratch.file("c.toml")));
    assert_eq!(warnings(EXPLORE), "second-runner");
    put_tests(&scratch, &["pass"]);
    assert!(warnings("run c.toml --seeds 0..2 -j1").contains("no-requests second-runner"));
}

#[test]
fn an_exit_without_a_report_is_a_finding_unless_it_precedes_the_tests() {
    let scratch = plain("verdicts-start", "command = 'python3 -S test_app.py'\njunit = 'r.xml'");
    let runner = "import app
app.call('GET schema')
try: app.wrap(); app.die(); result = ''
except Exception: result = '<error/>'
with open('r.xml', 'w') as report: report.write(f'<testcase name=\"a\">{result}</testcase>')";
    scratch.put("test_app.py", runner);
    // Each of the four faults at `GET schema` and at `SET die` ends the runner.
    let exits = || {
        let found = in_directory(&scratch, &format!("{EXPLORE} --json")).exits(1).json();
        assert_eq!(strings(&found["signatures"], "kind"), ["tests (fault at a request): the runner exits"]);
        let has_failed_start = item_subjects(&found).iter().any(|item| item.contains("(failed start)"));
        (found["signatures"][0]["seeds"].as_u64().unwrap(), has_failed_start)
    };
    assert_eq!(exits(), (4, true));

    scratch.put("test_app.py", runner.replace("app.wrap(); app.die()", "app.die(); app.wrap()"));
    assert_eq!(exits(), (4, true));

    // Without a later failure, nothing shows that the tests had yet to begin.
    scratch.put("test_app.py", runner.replace("app.wrap(); ", ""));
    assert_eq!(exits(), (8, false));
}

#[test]
fn a_runner_with_reports_is_run_again_and_may_not_lose_a_test() {
    let scratch = plain("verdicts-junit", "command = 'python3 -S test_app.py'\njunit = '*.xml'");
    let runner = "import app
def run(name, test):
    try: test(); result = ''
    except Exception: result = '<error/>'
    with open(name + '.xml', 'w') as report: report.write(f'<testcase name=\"{name}\">{result}</testcase>')
run('migrates', app.migrate)
run('dies', app.die)";
    scratch.put("test_app.py", runner);
    in_directory(&scratch, EXPLORE)
        .exits(1)
        .prints("*.xml lacks 1 of its tests")
        .prints("(no recovery): failure at migrates");
}

#[test]
fn a_service_may_answer_with_a_server_error_but_not_exit() {
    let service =
        "[server.api]\ncommand = 'python3 -S api.py'\nfiles = ['api.py', 'app.py']\nready.port = 80";
    let scratch = plain("verdicts-service", &format!("{UNITTEST}\n{service}"));
    let api = r"import app, contextlib, socket
listener = socket.create_server(('', 80))
while True:
    with listener.accept()[0] as peer, contextlib.suppress(OSError, IndexError):
        status = int(peer.recv(999).split()[1][1:])
        if app.attempt('SET a'): status = 200
        if not status: raise SystemExit(1)
        peer.sendall(b'HTTP/1.1 %d X\r\nContent-Length: 0\r\n\r\n' % status)";
    scratch.put("api.py", api);
    let [reports, hides, exits] = [503, 401, 0].map(|status| {
        format!(r"c = app.socket.create_connection(('api', 80), 9); c.send(b'GET /{status} HTTP/1.1\r\n\r\n'); assert c.recv(99)[9:12] in (b'200', b'')")
    });
    put_tests(&scratch, &[&reports, &hides, &exits]);
    let found = in_directory(&scratch, &format!("{EXPLORE} --json")).exits(1).json();
    assert_eq!(strings(&found["signatures"], "kind"), ["tests (exit): SET at attempt in app.py, on key a"]);
    assert_eq!(item_subjects(&found), ["tests (swallowed error): status 401 after a call from api to store"]);
    put_tests(&scratch, &[&exits]);
    in_directory(&scratch, "run c.toml --seeds 0..100 -j1 --no-shrink --keep-going")
        .exits(1)
        .prints("api-0 exited during the test");
}

#[test]
fn a_stored_bundle_with_a_held_reply_keeps_its_finding() {
    let scratch = Scratch::new("verdicts-stored");
    scratch.put("b.repro", include_str!("../campaigns/held-reply.repro"));
    let replay = in_directory(&scratch, "replay b.repro").exits(1);
    replay.prints("2 != 1");
    assert_replay_pinned("campaigns/held-reply.repro", &replay.out);
}

#[test]
fn the_replay_of_a_failed_test_names_the_campaign_of_its_seed_alone() {
    let scratch = plain("verdicts-one-seed", UNITTEST);
    put_tests(&scratch, &["self.assertEqual(app.attempt('SET a'), 1)"]);
    let mut replays = (0..20).map(|seed| (seed, in_directory(&scratch, &format!("replay c.toml {seed}"))));
    let (seed, failed) = replays.find(|(_, ran)| ran.code == 1).expect("a fault fails the test");
    failed.notes(&format!("`run --seeds {seed}..{}`", seed + 1));
}

#[test]
fn a_kept_missing_timeout_fails_until_it_is_fixed_or_known() {
    let scratch = plain("verdicts-kept-timeout", UNITTEST);
    let waits = ["app.call('GET a', None)"];
    put_tests(&scratch, &waits);
    let found = in_directory(&scratch, &format!("{EXPLORE} --json")).exits(1).json();
    std::fs::create_dir_all(scratch.file("seedfast-regressions/c")).unwrap();
    scratch.put("seedfast-regressions/c/a.regression", include_str!("verdicts/timeout-0.1.4.regression"));
    let result = |code| {
        let found = in_directory(&scratch, &format!("{EXPLORE} --json")).exits(code).json();
        found["regressions"][0]["result"].clone()
    };
    let failed = in_directory(&scratch, &format!("{EXPLORE} --json")).exits(1).json();
    assert_regression_pinned("verdicts/timeout-0.1.4.regression", &scratch, &failed);
    put_tests(&scratch, &["app.call('GET a')"]);
    assert_eq!(result(0), "held");
    put_tests(&scratch, &waits);
    make_known(&scratch, &found["review"]);
    assert_eq!(result(0), "held");
}

#[test]
fn an_exit_is_known_by_its_request_or_as_any_exit_which_covers_no_signal() {
    let scratch = plain("verdicts-kept-exit", UNITTEST);
    let tests = "import app, unittest\nclass A(unittest.TestCase):\n    def test_0(self): app.die()\n";
    scratch.put("test_app.py", tests);
    std::fs::create_dir_all(scratch.file("seedfast-regressions/c")).unwrap();
    scratch.put("seedfast-regressions/c/a.regression", include_str!("verdicts/exit-0.1.7.regression"));
    let cluster = read_text(scratch.file("c.toml"));
    for kind in ["SET at attempt in app.py, on key die", "the runner exits"] {
        scratch.put("c.toml", format!("{cluster}[known]\nours = '^tests (fault at a request): {kind}$'"));
        let found = in_directory(&scratch, &format!("{EXPLORE} --json")).json();
        assert_eq!(found["regressions"][0]["result"], "known", "{kind}");
        assert_eq!(strings(&found["signatures"], "known"), ["ours"], "{kind}");
    }
    scratch
        .put("app.py", read_text(scratch.file("app.py")).replace("os._exit(0)", "os.kill(os.getpid(), 15)"));
    in_directory(&scratch, EXPLORE).exits(1).prints("the runner is killed by SIGTERM");
}

#[test]
fn the_kind_of_a_failure_has_no_frame_of_a_java_library() {
    let scratch = Scratch::new("verdicts-java-frames");
    let stack = "java.lang.AssertionError: twice\n\tat org.junit.Assert.fail(Assert.java:89)\n\tat Shop.pay(Shop.java:4)\n";
    scratch.put("stack", stack);
    let cluster = "faults = []\ntest.t = { files = ['stack'], command = 'cat stack; exit 1' }";
    for (rest, code) in [("twice at Shop.pay", 0), ("twice at Shop.ship", 1)] {
        scratch.put(
            "c.toml",
            format!("{cluster}\nallow_warnings = 'mostly-known'\nknown.ours = '^t: AssertionError: {rest}$'"),
        );
        in_directory(&scratch, "run c.toml --seeds 0..1 -j1 --no-shrink").exits(code);
    }
}
