//! Each runner lists its tests, runs one alone, and reports how it has ended.

use crate::binary::{ended, seedfast};
use crate::cluster_file::in_directory;
use crate::fakes::Scratch;
use seedfast_testkit::skip::leave_out;
use std::path::{Path, PathBuf};
use std::process::Command;

pub(super) fn is_installed(program: &str) -> bool {
    let is_found = Command::new(program).arg("--version").output().is_ok();
    if !is_found {
        leave_out(&format!("{program} is not installed"));
    }
    is_found
}

/// Returns `.venv` or `node_modules` of the directory in which CI has installed the runners.
fn packages(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("SEEDFAST_RUNNERS").map(|top| Path::new(&top).join(name));
    if path.is_none() {
        leave_out("SEEDFAST_RUNNERS is not set");
    }
    path
}

/// Runs each test of a project without faults, and expects these parts of the report.
#[track_caller]
fn check(runner: &str, command: &str, packages: Option<&Path>, files: &[(&str, &str)], expected: &[&str]) {
    let scratch = Scratch::new(&format!("suite-{runner}"));
    for (name, text) in files {
        scratch.put(name, text);
    }
    if let Some(path) = packages {
        std::os::unix::fs::symlink(path, Path::new(scratch.path()).join(path.file_name().unwrap())).unwrap();
    }
    scratch.put("c.toml", format!("[suite.tests]\ncommand = '{command}'\nfiles = ['.']"));
    let mut explore = seedfast(&["explore", "c.toml", "--bound", "0", "-j1", "--rerun", "0", "--verbose"]);
    let ran = ended(explore.current_dir(scratch.path()).env_remove("CARGO_TARGET_DIR").output());
    assert!(!ran.out.contains("idle-faults"), "{ran:?}");
    for part in expected {
        assert!(ran.out.contains(part) || ran.err.contains(part), "{part:?} is missing in {ran:?}");
    }
}

const PYTHON: [(&str, &str); 2] = [
    ("test_b.py", "import absent"),
    (
        "test_a.py",
        "import os, time, unittest
seen = []
class A(unittest.TestCase):
    def test_first(self) -> None: seen.append(1)
    def test_long(self) -> None: time.sleep(300)
    def test_second(self) -> None: seen[0]
    def test_wrong(self) -> None: self.assertEqual(1, 2)
    def test_hangs(self) -> None: time.sleep(9999)
    def test_aborts(self) -> None: os.abort()
    def test_bytes(self) -> None: raise ValueError(chr(0xdcff))
    def test_skips(self) -> None: self.skipTest('')
",
    ),
];
const PYTHON_VERDICTS: [&str; 7] = [
    "2 of 9 pass",
    "test_bytes: ValueError: ?",
    "test_second: IndexError",
    "test_wrong: AssertionError: 1 != 2",
    "test_hangs: no verdict after 10 min",
    "test_aborts: the runner was killed by signal 6",
    "test_b",
];

#[test]
fn unittest_is_found_behind_a_shell_that_replaces_its_path() {
    if is_installed("/usr/bin/python3") {
        check(
            "unittest",
            "PYTHONPATH=. /usr/bin/python3 -m unittest | cat",
            None,
            &PYTHON,
            &PYTHON_VERDICTS[..5],
        );
    }
}

#[test]
fn pytest_is_found_in_an_environment() {
    if let Some(venv) = packages(".venv") {
        check("pytest", "pytest -x", Some(&venv), &PYTHON, &PYTHON_VERDICTS);
    }
}

fn check_javascript(runner: &str, command: &str, packages: Option<&Path>, imports: &str) {
    let tests = "const assert = require('assert');
        describe('shop', () => {
            it('pays', () => new Promise((done) => setTimeout(done, 20000)));
            it('pays (twice)', () => assert.ok(false, 'charged twice'));
            it('pays', () => { throw new TypeError(String.fromCharCode(0xd83d)); });
        });
        describe('other', () => {
            beforeAll(() => { throw new Error('no fixture'); });
            it('pays', () => {});
        });";
    let manifest = format!(r#"{{ "scripts": {{ "test": "NODE_OPTIONS=--no-warnings {command}" }} }}"#);
    let tests = [imports, tests].concat();
    let files =
        [("package.json", &*manifest), ("a.test.js", &tests), ("b.test.js", "throw new Error('no file')")];
    let expected = [
        "1 of 5 pass",
        "a.test.js > shop > pays (twice): AssertionError: charged twice",
        "a.test.js > shop > pays #2: TypeError",
        "a.test.js > other > pays: Error: no fixture",
        "b.test.js: Error: no file",
    ];
    check(runner, "npm test", packages, &files, &expected);
}

#[test]
fn the_runner_of_node_is_found_behind_npm() {
    if is_installed("/usr/bin/npm") {
        check_javascript(
            "node",
            "node --test",
            None,
            "const { describe, it, before: beforeAll } = require('node:test');",
        );
    }
}

#[test]
fn jest_and_vitest_are_found_behind_npm() {
    if let Some(modules) = packages("node_modules") {
        check_javascript("jest", "jest", Some(&modules), "");
        check_javascript("vitest", "vitest --globals", Some(&modules), "");
    }
}

#[test]
fn a_server_within_a_test_gets_faults_and_the_error_of_a_thread_is_no_finding() {
    let Some(environment) = packages(".venv") else { return };
    let scratch = Scratch::new("suite-own-server");
    std::os::unix::fs::symlink(environment, scratch.file(".venv")).unwrap();
    let test = "import socket, threading
def test_echo():
    listener = socket.create_server(('127.0.0.1', 7000))
    client = socket.create_connection(('127.0.0.1', 7000), 5)
    server, replies = listener.accept()[0], []
    threading.Thread(target=lambda: server.send(server.recv(9)), daemon=True).start()
    caller = threading.Thread(target=lambda: client.send(b'hello') and replies.append(client.recv(9)))
    caller.start()
    caller.join()
    assert replies == [b'hello']";
    scratch.put("test_echo.py", test);
    scratch.put("c.toml", "[suite.tests]\ncommand = 'pytest'\nfiles = ['.']");
    let found = in_directory(&scratch, "explore c.toml -j1 --json").exits(1).json();
    assert_eq!(found["failures"], 0);
    assert_eq!(found["exploration"]["requests"]["outcomes"]["review"], 3, "{found}");
}

#[test]
fn mocha_keeps_its_filters_but_not_its_workers_timeouts_and_retries() {
    let Some(modules) = packages("node_modules") else { return };
    let tests = "let attempts = 0;
        describe.only('shop', () => {
            beforeEach(function (done) { this.timeout(5); setTimeout(done, 20000); });
            it('pays', function (done) { this.timeout(5); setTimeout(done, 20000); });
            it('pays', () => { if (!attempts++) throw new Error('first attempt'); });
            it('throws', (done) => { setTimeout(() => { throw new Error('uncaught'); }); });
            it('is filtered', () => {});
            it.skip('is skipped', () => {});
            describe('other', () => {
                before(() => { throw new Error('no fixture'); });
                it('pays', () => {});
            });
        });
        it('is not exclusive', () => {});";
    let files = [
        (
            ".mocharc.yml",
            "{ spec: '*.test.*', parallel: true, jobs: 2, retries: 2, node-option: [no-warnings] }",
        ),
        ("a.test.js", "before(() => absent); describe('open', () => { throw new Error('no file'); })"),
        ("b.test.mjs", tests),
    ];
    let expected = [
        "1 of 5 pass",
        "most are left out",
        "a.test.js: Error: no file",
        "b.test.mjs > shop > pays #2: Error: first attempt",
        "b.test.mjs > shop > throws: Error: uncaught",
        "b.test.mjs > shop > other > pays: Error: no fixture",
    ];
    check("mocha", "mocha --grep filtered --invert", Some(&modules), &files, &expected);
}

#[test]
fn a_client_with_which_a_test_calls_its_own_app_needs_no_timeout() {
    let Some(modules) = packages("node_modules") else { return };
    let scratch = Scratch::new("suite-own-app");
    std::os::unix::fs::symlink(modules, scratch.file("node_modules")).unwrap();
    let test = "const http = require('http');
        it('greets', (done) => {
            http.createServer((_, reply) => reply.end()).listen(8000);
            http.get('http://127.0.0.1:8000', () => done());
        });";
    scratch.put("test.js", test);
    scratch.put("c.toml", "[suite.tests]\ncommand = 'mocha'\nfiles = ['.']");
    let found = in_directory(&scratch, "explore c.toml -j1 --json").exits(1).json();
    assert_eq!(found["failures"], 0);
    assert_eq!(found["exploration"]["requests"]["verdicts"]["tolerated"], 1);
}

#[test]
fn ava_reports_the_values_and_exceptions_of_its_tests() {
    let Some(modules) = packages("node_modules") else { return };
    let tests = "const test = require('ava').default;
        test.before((t) => { t.context.price = 1; });
        test('pays', async (t) => { t.timeout(5); await new Promise((done) => setTimeout(done, 20000)); t.pass(); });
        test.serial('pays twice', (t) => t.is(2, t.context.price));
        test('throws', async () => { throw new TypeError('no order'); });
        test.skip('is skipped', () => {});";
    let files = [("package.json", "{}"), ("a.test.js", "throw new Error('no file')"), ("b.test.js", tests)];
    let expected = [
        "1 of 4 pass",
        "a.test.js: Error: no file",
        "b.test.js > pays twice: AssertionError: Difference (- actual, + expected): - 2 + 1",
        "b.test.js > throws: TypeError: no order",
    ];
    check("ava", "ava", Some(&modules), &files, &expected);
    check("ava", "ava", Some(&modules), &files[..2], &["none of its files can be loaded"]);
}

#[test]
fn tape_runs_a_test_with_its_subtests_and_its_plan() {
    let Some(modules) = packages("node_modules") else { return };
    let tests = "const test = require('tape');
        test('pays', { timeout: 5 }, (t) => { setTimeout(t.end, 20000); });
        test('pays', (t) => t.test('twice', async (inner) => inner.equal(2, 1, 'charges')));
        test('plans', (t) => { t.plan(1); t.end(); });
        test('throws', async () => { throw new TypeError('no order'); });
        test.skip('is skipped', () => {});";
    let expected = [
        "1 of 4 pass",
        "a.js > pays #2: AssertionError: charges: expected 1, got 2",
        "a.js > plans: AssertionError: plan != count",
        "a.js > throws: TypeError: no order",
    ];
    check("tape", "tape a.js | cat", Some(&modules), &[("a.js", tests)], &expected);
}

#[test]
fn each_hook_runs_its_test_again_in_the_same_process() {
    let Some((modules, venv)) = packages("node_modules").zip(packages(".venv")) else { return };
    let test = "let isTaken = false;
        it('leaks', async (...context) => {
            if (isTaken) throw new Error('taken');
            isTaken = true;
            await new Promise((resolve, reject) => {
                const socket = require('net').connect(7000, 'store').on('data', resolve).on('error', reject);
                socket.on('end', resolve).setTimeout(1000, resolve).write('GET a\\n');
            });
            isTaken = false;
            context[0]?.pass?.();
        });";
    let scratch = Scratch::new("suite-recovery");
    std::os::unix::fs::symlink(modules, scratch.file("node_modules")).unwrap();
    std::os::unix::fs::symlink(venv, scratch.file(".venv")).unwrap();
    scratch.put("package.json", "{}");
    scratch.put("store.py", include_str!("../requests/store.py"));
    scratch.put("app.py", include_str!("../verdicts/app.py"));
    scratch.put("test_app.py", "import app\ndef test_leaks(): app.leak()");
    for (command, import) in [
        ("pytest", ""),
        ("jest", ""),
        ("vitest --globals", ""),
        ("mocha a.test.js", ""),
        ("ava", "const it = require('ava').default;"),
        ("tape a.test.js", "const it = require('tape');"),
        ("node --test", "const { it } = require('node:test');"),
    ] {
        scratch.put("a.test.js", [import, test].concat());
        let store = "server.store = { command = 'python3 -S store.py', files = 'store.py' }";
        scratch.put(
            "c.toml",
            format!("{store}\nsuite.tests = {{ command = '{command}', files = '.', hang_after = '20s' }}"),
        );
        let symptom = match command {
            "pytest" => "hang at test_app.py::test_leaks$",
            _ => "Error at a.test.js:3 in a.test.js > leaks$",
        };
        in_directory(&scratch, "explore c.toml -j1 --rerun 0")
            .exits(1)
            .prints(&format!("(no recovery): {symptom}"))
            .prints(" 0 to review");
    }
}

#[test]
fn cargo_compiles_on_the_machine_and_keeps_its_filter() {
    let files = [
        ("Cargo.toml", "package = { name = 'shop', edition = '2021' }\nlib.path = 'lib.rs'\n[workspace]"),
        ("lib.rs", "#[test] fn pays() {} #[test] fn pays_twice() { assert!(1 > 2) } #[test] fn other() {}"),
    ];
    let expected = ["1 of 2 pass", "shop::pays_twice: assertion failed: 1 > 2"];
    check("cargo", "cargo test --offline -p shop pays", None, &files, &expected);
}

#[test]
fn go_compiles_on_the_machine_and_keeps_its_filter() {
    let tests = r#"package shop
        import "testing"
        func TestPay(t *testing.T) {}
        func TestPayTwice(t *testing.T) { t.Run("again", func(t *testing.T) { t.Error("\n\tError Trace:\ta\n\tError:\tcharged\n\ttwice\n\tTest:\tb") }) }
        func TestPayPanics(t *testing.T) { panic("no order") }
        func TestPaySuite(t *testing.T) { t.Run("TestA", func(t *testing.T) {}); t.Run("TestAB", func(t *testing.T) { t.Error("unpaid") }) }
        func TestOther(t *testing.T) {}"#;
    if is_installed("go") {
        let expected = [
            "2 of 5 pass",
            "shop::TestPaySuite/TestAB: unpaid",
            "shop::TestPayTwice: charged twice",
            "shop::TestPayPanics: panic: no order",
        ];
        check(
            "go",
            "go test -run Pay ./... 2>&1 | cat",
            None,
            &[("go.mod", "module shop"), ("a_test.go", tests)],
            &expected,
        );
    }
}

#[test]
fn an_old_version_of_a_runner_is_named() {
    if is_installed("node") {
        let command = "mkdir -p node_modules/ava; cp cli.js package.json node_modules/ava; node node_modules/ava/cli.js";
        let files = [("cli.js", ""), ("package.json", r#"{ "version": "3.15.0" }"#)];
        check("old", command, None, &files, &["AVA 3.15.0 is not supported: use AVA 4 or later"]);
    }
}
