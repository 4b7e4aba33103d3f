//! `[suite.NAME]`: its mistakes, its campaigns, and a runner in the shell that writes JUnit XML.

mod runners;

use crate::cluster_file::{in_directory, one_seed};
use crate::fakes::Scratch;

const RUNNER: &str = r#"#!/bin/sh
mkdir -p out
for test in "it's good" wrong second; do
    [ "${1:-$test}" = "$test" ] || continue
    result=
    [ "$test" = wrong ] && result='<failure type="AssertionError" message="1 &lt; 2"/>'
    [ "$test" = second ] && [ ! -e out/wrong.xml ] && result='<error><![CDATA[no earlier test]]></error>'
    echo "<testsuite><testcase classname='Shop' name=\"$test\">$result</testcase></testsuite>" >"out/$test.xml"
done
exit 1
"#;
const JUNIT: &str = "[suite.tests]\ncommand = 'true && ./runner'\nfiles = ['runner']\njunit = 'out/*.xml'\n";

#[test]
fn each_mistake_of_a_suite_has_its_sentence() {
    let scratch = Scratch::new("suite-mistakes");
    for (keys, sentence) in [
        ("runner = 'pytes'", "did you mean `pytest`"),
        ("runner = 'junit'", "needs `junit`"),
        ("runner = 'go'\njunit = 'r.xml'", "has both"),
        ("select = '-k {test}'", "only for a suite with `junit`"),
        ("junit = 'r.xml'\nselect = '-k'", "needs {test}, {class} or {method}"),
        ("junit = 'r.xml'\nselect = '-k ^{test}$'", "an array of arguments"),
        ("hang_after = '0s'", "above 0"),
        ("instances = 2", "unknown key `instances`"),
        ("", "found no test, and exited with status 0"),
        ("", "\n    nothing to do"),
        ("junit = 'r.xml'\nfiles.'r.xml' = '<testcase name=\"stale\"/>'", "r.xml was not written"),
    ] {
        one_seed(&scratch, format!("[suite.a]\ncommand = 'echo nothing to do'\n{keys}"))
            .exits(2)
            .notes(sentence);
    }
    for (file, sentence) in [
        ("[suite]\ncommand = 'true'", "[suite.NAME]"),
        ("suite.a = { command = 'echo text >r', junit = 'r' }", "is not XML"),
        ("suite.a = { command = 'echo \"<a/>\" >r', junit = 'r' }", "r has no test"),
        (
            "suite.a = { command = 'echo \"<testcase name=\\\"a\\\"><error/></testcase>\" >r', junit = 'r' }",
            "no test of the suite `a` passes",
        ),
        ("suite.a.command = 'go test -exec true'", "`-exec` would run"),
        ("suite.a.command = 'cd absent && cargo test'", "cannot be compiled in"),
    ] {
        one_seed(&scratch, file).exits(2).notes(sentence);
    }
}

#[test]
fn tests_that_fail_without_faults_are_listed_and_left_out() {
    let scratch = Scratch::new("suite-junit");
    scratch.put("runner", RUNNER);
    one_seed(&scratch, JUNIT).exits(0).prints("2 passed tests").prints("test Shop > wrong: it is left out");

    scratch.put("c.toml", format!("{JUNIT}select = '{{test}}'"));
    let ran = in_directory(&scratch, "run c.toml --seeds 0..12 -j1 --verbose").exits(1);
    ran.prints("DOUBTFUL");
    ran.prints("12 passed tests").prints("failed: AssertionError: 1 < 2").prints("failed: no earlier test");
}

const COUNTER: &str = r#"
import socket
listener, count = socket.create_server(("", 80)), 0
while True:
    with listener.accept()[0] as peer:
        try:
            count += len(peer.recv(1))
            peer.send(bytes([count]))
        except OSError:
            pass
"#;
const RUNNER_WITH_HOOK: &str = r#"
import socket
case = '<testcase classname="Shop orders" name="counts"/>'
try:
    with socket.create_connection(("counter", 80), timeout=1) as peer:
        peer.send(b"+")
        peer.recv(1)[0]
except (OSError, IndexError):
    case = '<testcase classname="Shop" name="before each hook"><failure>read ECONNRESET</failure></testcase>'
with open("report.xml", "w") as report:
    report.write(case)
"#;

#[test]
fn a_hook_that_fails_with_the_injected_error_is_no_finding() {
    if !runners::is_installed("/usr/bin/python3") {
        return;
    }
    let scratch = Scratch::new("suite-hook");
    scratch.put("counter.py", COUNTER);
    scratch.put("runner.py", RUNNER_WITH_HOOK);
    let file = "server.counter = { command = '/usr/bin/python3 counter.py', files = ['counter.py'], ready.port = 80 }
        suite.tests = { command = '/usr/bin/python3 runner.py', files = ['runner.py'], junit = 'report.xml', select = '{test}' }";
    scratch.put("c.toml", file);
    let ran = in_directory(&scratch, "explore c.toml -j1").exits(1);
    ran.prints("DOUBTFUL").prints("(unknown error): tests to counter");
}

const COUNTER_TESTS: &str = r#"
import socket, time, unittest
def add() -> int:
    with socket.create_connection(("counter", 80)) as peer:
        peer.send(b"+")
        return peer.recv(1)[0]
class Counter(unittest.TestCase):
    def setUp(self) -> None:
        time.sleep(100)
    def test_gives_up(self) -> None:
        self.assertEqual([add() for _ in range(9)][-1], 9)
    def test_retries(self) -> None:
        for expected in range(1, 10):
            try:
                count = add()
            except OSError:
                count = add()
            self.assertEqual(count, expected)
"#;

#[test]
fn faults_meet_the_drawn_test_and_only_its_wrong_result_is_a_failure() {
    let Some(scratch) = project("suite-campaign", "") else { return };
    let run = |line: &str| in_directory(&scratch, line);
    scratch.put("test_counter.py", COUNTER_TESTS);
    let ran = run("run c.toml --seeds 0..80 -j1 --keep-going --no-shrink --json").exits(1);
    ran.prints("expected errors").prints("test_retries failed at test_counter.py:18: AssertionError");
    assert!(!ran.out.contains("test_gives_up"), "{}", ran.out);

    let bundle = format!("seedfast-failures/c-{}.repro", ran.json()["failed"][0]["seed"]);
    run(&format!("replay {bundle}")).exits(1).prints("recorded the same trace");
    scratch.put("test_counter.py", COUNTER_TESTS.replace("test_retries", "test_again"));
    run(&format!("replay c.toml {bundle}")).exits(2).notes("has no test `test_counter.Counter.test_retries`");
}

/// Returns a project with the counter, and these methods in its class of tests.
fn project(name: &str, tests: &str) -> Option<Scratch> {
    let scratch = runners::is_installed("/usr/bin/python3").then(|| Scratch::new(name))?;
    scratch.put("counter.py", COUNTER);
    let (client, _) = COUNTER_TESTS.split_once("    def setUp").unwrap();
    scratch.put("test_counter.py", format!("{client}{tests}"));
    scratch.put(
        "c.toml",
        "server.counter = { command = '/usr/bin/python3 counter.py', files = 'counter.py', ready.port = 80 }\n\
         suite.tests = { command = '/usr/bin/python3 -m unittest', files = 'test_counter.py' }",
    );
    Some(scratch)
}

#[test]
fn under_run_a_test_that_measures_time_or_has_its_own_error_is_to_review() {
    let tests = "
    def test_time(self) -> None:
        start = time.time()
        add(), add()
        self.assertLess(time.time() - start, 0.1)
    def test_value(self) -> None:
        try: result = add(), add()
        except OSError: result = None
        self.assertTrue(result)";
    let Some(scratch) = project("suite-controls", tests) else { return };
    let ran = in_directory(&scratch, "run c.toml --seeds 0..40 -j1 --no-shrink --json").exits(1);
    assert_eq!(ran.json()["failed"], serde_json::json!([]));
    ran.prints("(timing): tests to counter").prints("test test_counter.Counter.test_value");
}

#[test]
fn a_sample_warns_of_a_test_that_does_not_end() {
    let tests = "
    def test_ends(self) -> None:
        socket.setdefaulttimeout(1)
        with socket.create_connection(('counter', 80)) as peer: peer.send(b'+'); peer.recv(1)
    def test_polls(self) -> None:
        while True: socket.create_connection(('counter', 80)).close(); time.sleep(0.01)";
    let Some(scratch) = project("suite-endless", tests) else { return };
    let ran = in_directory(&scratch, "explore c.toml -j1 --for 2m").exits(1);
    ran.prints("DOUBTFUL").prints("test test_counter.Counter.test_polls: it is left out");
}

#[test]
fn many_undecided_schedules_are_a_warning() {
    let tests = "
    def test_skips(self) -> None:
        socket.setdefaulttimeout(1)
        try: add()
        except (OSError, IndexError): self.skipTest('no server')";
    let Some(scratch) = project("suite-undecided", tests) else { return };
    in_directory(&scratch, "explore c.toml -j1 --strict").exits(1).prints("runs have no verdict");
}

#[test]
fn a_secret_in_the_name_of_a_test_reaches_no_file() {
    const SECRET: &str = "q8Zr2LmX9vTb4Kd7";
    let tests = "
    def check(self) -> None:
        socket.setdefaulttimeout(1)
        try: count = add()
        except OSError: count = add()
        self.assertEqual(count, 1)
Counter.test_plain = lambda self: None
setattr(Counter, 'test[0]', Counter.test_plain)
setattr(Counter, 'test[%s]' % open('.env').read()[10:], Counter.check)";
    let Some(scratch) = project("suite-secret", tests) else { return };
    let path = |name: &str| std::path::Path::new(scratch.path()).join(name);
    let cluster = std::fs::read_to_string(path("c.toml")).unwrap();
    scratch.put("c.toml", cluster.replace("'test_counter.py'", "['test_counter.py', '.env']"));
    scratch.put(".env", format!("API_TOKEN={SECRET}"));
    in_directory(&scratch, "explore c.toml -j1 --out out").exits(1).prints("test[***] #2 fails");
    let files = Vec::from_iter(path("out").read_dir().unwrap().map(|entry| entry.unwrap().path()));
    for file in &files {
        assert!(!String::from_utf8_lossy(&std::fs::read(file).unwrap()).contains(SECRET), "{file:?}");
    }
    let bundle = files.iter().find(|file| file.extension() == Some("repro".as_ref())).unwrap();
    in_directory(&scratch, &format!("replay {}", bundle.display()))
        .exits(1)
        .prints("recorded the same trace");
    in_directory(&scratch, &format!("keep {}", bundle.display())).exits(0);
}
