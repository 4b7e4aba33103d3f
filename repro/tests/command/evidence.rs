//! What a pass shows, and the tests that check nothing. The shell prints what runtimes and test runners print.

use crate::cluster_file::in_directory;
use crate::fakes::{Scratch, read_text};

const RUN: &str = "run c.toml --jobs 1 --rerun 0 --no-shrink";

/// Returns the invariant that a cluster breaks, or else the kinds of its warnings.
fn result(scratch: &Scratch, text: &str) -> String {
    scratch.put("c.toml", text);
    let json = in_directory(scratch, &format!("{RUN} --seeds 0..1 --json")).json();
    let kinds = json["warnings"].as_array().unwrap().iter().map(|warning| &warning["kind"]);
    let names = kinds.chain([&json["failed"][0]["invariant"]]).filter_map(|name| name.as_str());
    Vec::from_iter(names).join(" ")
}

#[test]
fn a_first_failure_is_judged_by_its_role_and_its_last_lines() {
    const STACK: &str = r"\n\ngoroutine 1 [running]:";
    const TRACE: &str = r"Traceback (most recent call last):\n  File a\n";
    let scratch = Scratch::new("evidence-failures");
    for (role, output, status, expected) in [
        ("server", &*format!("panic: out of range{STACK}"), 2, "crash"),
        ("server", &format!("panic: connection refused{STACK}"), 2, "crash"),
        ("server", "fatal error: no configuration", 2, "failed-exit"),
        ("server", r"thread 'main' panicked at connection.rs:1:2:\nEOF mark lost", 101, "crash"),
        ("server", &format!("{TRACE}OSError: odd"), 1, "exception"),
        ("server", &format!("{TRACE}AssertionError: negative"), 1, "crash"),
        ("server", "Exception in thread main java.lang.AssertionError", 1, "crash"),
        ("server", r"AssertionError [ERR_ASSERTION]: negative\n\nNode.js v20.0.0", 1, "crash"),
        ("server", "PHP Fatal error:  Uncaught AssertionError: negative", 255, "crash"),
        ("server", &format!("{TRACE}KeyError: 1"), 0, "exception"),
        ("server", &format!(r"{TRACE}KeyError: 1\nDuring handling of the above exception"), 0, ""),
        ("client", "AssertionError: lost", 1, "assertion"),
        ("client", "AssertionError: timeout", 1, "assertion"),
        ("test", "test result: good", 0, ""),
        ("client", "lost", 1, "failed-exit"),
        ("client", "Connection refused", 1, "failed-exit"),
        ("test", "Connection refused", 1, "it"),
        ("test", "=== 2 passed, 1 skipped in 0.01s ===", 0, ""),
        ("test", "2 skipped in 0.01s", 0, "it"),
        ("test", r"?   \ta\t[no test files]\nok  \tb\t0.1s", 0, ""),
        ("test", r"testing: warning: no tests to run\nPASS", 0, "it"),
        ("test", r"0 errors in 1.00s\n2 errors in 100 requests", 0, ""),
        ("test", "1 xpassed in 0.01s", 0, ""),
        ("test", "      Tests  no tests", 0, "it"),
        ("test", "[INFO] No tests to run.", 0, "it"),
        ("test", r"[INFO] No tests to run.\n[INFO] Tests run: 1, Failures: 0, Time elapsed: 1 s", 0, ""),
        ("test", r"Test Suites: 1 failed, 1 passed\nTests:       1 passed, 1 total", 0, "hidden-failure"),
        ("test", r"FAIL\tshop [build failed]", 0, "hidden-failure"),
        ("client", r"timed out\nAssertionError", 1, "assertion"),
        ("server", r"thread 'a' panicked at a:\nBrokenPipe\nthread 'b' panicked at b:\nAny", 101, "crash"),
        ("server", "NameError: name 'timeout' is not defined", 0, "exception"),
        ("client", "TypeError: fetch failed", 0, "exception"),
        ("test", r"# pass 1\n# fail 1", 0, "hidden-failure"),
    ] {
        let command = format!("[ -e seen ] && exit; : >seen; printf \"{output}\\n\"; exit {status}");
        let text = format!("faults = []\n{role}.it.command = '''{command}'''");
        assert_eq!(result(&scratch, &text), expected, "{text}");
    }
}

#[test]
fn an_exception_that_reports_a_failed_call_is_no_mistake() {
    let scratch = Scratch::new("evidence-injected");
    for (file, message, expected) in [
        ("/dev/full", "TypeError: commit lost", ""),
        ("/dev/null", "TypeError: commit lost", "exception"),
        ("/dev/full", "ReferenceError: connection", "exception"),
    ] {
        let text = format!("faults = []\nclient.it.command = 'echo x >{file}; echo {message}'");
        assert_eq!(result(&scratch, &text), expected, "{text}");
    }
}

#[test]
fn an_exit_right_after_a_failed_call_is_only_a_note() {
    const TRACE: &str = r"Traceback (most recent call last):\n  File a\n";
    let scratch = Scratch::new("evidence-noted");
    scratch.put("it.sh", "[ -e seen ] && exec sleep 2; : >seen; : 2>/dev/null <>/dev/tcp/127.0.0.1/1; printf \"$E\\n\"; exit $S");
    for (role, error, status, expected) in [
        ("server", r"thread 'main' panicked at a.rs:1:2:\nno database", 101, ""),
        ("server", &*format!("{TRACE}OSError: no database"), 1, ""),
        ("client", &format!("{TRACE}AssertionError: no database"), 1, ""),
        ("server", &format!("{TRACE}NameError: no database"), 1, "exception"),
    ] {
        let text = format!(
            "faults = []\nallow_warnings = ['no-connection']\nclient.waits.command = 'sleep 3'
            {role}.it = {{ command = 'bash it.sh', files = 'it.sh', env = {{ E = '''{error}''', S = {status} }} }}"
        );
        assert_eq!(result(&scratch, &text), expected, "{text}");
        let json = in_directory(&scratch, &format!("{RUN} --seeds 0..1 --json")).json();
        assert!(json["notes"].to_string().contains("no database"), "{json}");
    }
}

#[test]
fn only_a_failed_call_excuses_an_exit_whatever_its_message() {
    const REFUSED: &str = ": 2>/dev/null <>/dev/tcp/store/1";
    const OPEN: &str = "exec 3<>/dev/tcp/store/7000";
    let scratch = Scratch::new("evidence-reworded");
    scratch.put("store.py", include_str!("requests/store.py"));
    let is_broken = |role: &str, calls: &str, error: &str, status: u8| {
        scratch.put(
            "it.sh",
            format!(
                "[ -e seen ] && exec sleep 9; : >seen; sleep 1; {calls}; printf \"{error}\\n\"; exit {status}"
            ),
        );
        let text = format!(
            "faults = []\nserver.store = {{ command = 'python3 -S store.py', files = 'store.py' }}
            client.idle.command = 'sleep 8'\n{role}.it = {{ command = 'bash it.sh', files = 'it.sh' }}"
        );
        result(&scratch, &text).ends_with(if role == "server" { "crash" } else { "assertion" })
    };
    let rust = r"thread 'main' panicked at a.rs:1:2:\nWORDS";
    let errors = [
        ("server", rust, 101),
        ("server", r"panic: WORDS\n\ngoroutine 1 [running]:", 2),
        ("server", r"Traceback (most recent call last):\n  File a\nAssertionError: WORDS", 1),
        ("client", "AssertionError: WORDS", 1),
    ];
    for (calls, has_failed) in [
        (":", false),
        (REFUSED, true),
        (&format!("{REFUSED}; sleep 1"), false),
        (&format!("for _ in 1 2 3; do {REFUSED}; sleep 1; done"), true),
        (&format!("{REFUSED}; {OPEN}; echo GET a >&3; cat <&3"), false),
        // The store closes the connection after a malformed request, and waits for the rest of an incomplete one.
        (&format!("{OPEN}; echo >&3; cat <&3"), true),
        (&format!("{OPEN}; printf GET >&3; read -t 1 <&3; exec 3>&-"), true),
        (&format!("{OPEN}; for _ in 1 2; do printf a >&3; sleep 1; done; exec 3>&-"), false),
    ] {
        // Each message suggests the opposite of what has happened.
        let words = if has_failed { "applied <= commit" } else { "unreachable: connection timeout" };
        for (role, error, status) in errors {
            assert_eq!(
                is_broken(role, calls, &error.replace("WORDS", words), status),
                !has_failed,
                "{calls}; {error}"
            );
        }
    }
    assert!(is_broken("server", REFUSED, &rust.replace("WORDS", "attempt to add with overflow"), 101));
    assert!(!is_broken("server", REFUSED, &rust.replace("WORDS", "the pool failed with overflow"), 101));
    let wrapped = format!("({REFUSED}; echo AssertionError: refused; sleep 0.3; exit 1)");
    assert!(!is_broken("client", &wrapped, "", 1));
}

#[test]
fn a_cluster_that_does_not_test_what_it_says_has_a_warning() {
    let scratch = Scratch::new("evidence-kinds");
    for (faults, client, expected) in [
        ("pauses", "'sleep 9'", ""),
        ("pauses", "'true'", "short-clients"),
        ("disk_damage", "'sleep 9'", "idle-faults"),
        ("pauses", "'absent; sleep 9'", "missing-command"),
        ("pauses", "'sleep 9'\nclient.c.setup = 'false'", "failed-setup"),
        ("pauses", "['bash', '-c', 'sleep 9; echo >/dev/tcp/s/80; true']", "no-connection"),
        ("pauses", "'true'\nallow_warnings = ['faults: short-clients']", ""),
    ] {
        let text =
            format!("faults = ['{faults}']\nserver.s.command = 'sleep 99'\nclient.c.command = {client}");
        assert_eq!(result(&scratch, &text), expected, "{text}");
    }
}

#[test]
fn evidence_adds_up_over_shards_and_its_warnings_fail() {
    let scratch = Scratch::new("evidence-sums");
    let text = "faults = []\nnumbers.N = [1, 999]\nclient.c.command = '[ -e seen ] || { : >seen; echo lost $N; exit 3; }'";
    scratch.put("c.toml", text);
    let run = |flags: &str| in_directory(&scratch, &format!("{RUN} --seeds 1..5 {flags}"));
    run("--junit j.xml --html r.html")
        .exits(1)
        .prints("4 failed exits")
        .prints("DOUBTFUL  4 seeds, no invariant broken; 1 warning: client c");
    assert!(read_text(scratch.file("j.xml")).contains("<failure message=\"client c"));
    assert!(read_text(scratch.file("r.html")).contains("<span class=\"doubtful\">DOUBTFUL"));

    let whole = in_directory(&scratch, "run c.toml --seeds 1..5 --jobs 2 --json --out whole --rerun 0")
        .exits(1)
        .json();
    run("--shard 1/2 --out parts/1").exits(1);
    run("--shard 2/2 --out parts/2").exits(1);
    for again in [in_directory(&scratch, "merge parts --json"), run("--json --out whole --resume")] {
        let again = again.exits(1).json();
        assert_eq!((&again["evidence"], &again["warnings"]), (&whole["evidence"], &whole["warnings"]));
    }
    assert_eq!(whole["warnings"][0]["seed"], 1);
}

#[test]
fn the_printed_line_accepts_its_warning_and_no_other() {
    let scratch = Scratch::new("evidence-accepted");
    let text = r#"faults = []
        client.c.command = 'absent; echo done'
        judges.'one "token": \ each'.unique = 'holds '"#;
    let mut line = String::new();
    for remaining in [2, 1] {
        scratch.put("c.toml", format!("{line}\n{text}"));
        let ran = in_directory(&scratch, &format!("{RUN} --seeds 0..1")).exits(1);
        let lines: Vec<_> = ran.out.lines().filter_map(|line| line.strip_prefix("  if intended  ")).collect();
        assert_eq!(lines.len(), remaining, "{}", ran.out);
        line = format!("{line}\n{}", lines[0]);
    }
    scratch.put("c.toml", format!("{line}\n{text}"));
    in_directory(&scratch, &format!("{RUN} --seeds 0..1 --strict")).exits(0).prints("HELD");
}

#[test]
fn a_warning_that_few_seeds_can_have_by_chance_waits_for_strict_or_merge() {
    let scratch = Scratch::new("evidence-chance");
    let run = |flags: &str| in_directory(&scratch, &format!("{RUN} --seeds 0..2 {flags}"));
    let servers = "faults = []\nnumbers.N = [1, 2]\nserver.s.command = 'echo up; exec sleep 99'";
    scratch.put("c.toml", format!("{servers}\nroles.leader = 'elected'"));
    run("--junit j.xml").exits(0).prints("no-holder");
    assert!(!read_text(scratch.file("j.xml")).contains("<failure"));
    run("--strict").exits(1);
    run("--shard 1/2 --out roles/1").exits(0);
    in_directory(&scratch, "merge roles --partial").exits(0);
    run("--shard 2/2 --out roles/2").exits(0);
    in_directory(&scratch, "merge roles").exits(1).prints("DOUBTFUL").prints("role leader: no-holder");

    scratch.put("c.toml", format!("{servers}\njudges.j.unique = 'elected '"));
    run("--json").exits(1);
    run("--shard 1/2 --out judges/1").exits(0).prints("no-match");
    in_directory(&scratch, "merge judges").exits(2).prints("INCOMPLETE");
    in_directory(&scratch, "merge judges --partial").exits(1).prints("DOUBTFUL");
}

#[test]
fn the_lines_that_accept_warnings_add_up() {
    let scratch = Scratch::new("evidence-lines");
    let run = |cluster: &str| {
        scratch.put("c.toml", cluster);
        let json = in_directory(&scratch, &format!("{RUN} --seeds 0..1 --json")).json();
        let lines = json["warnings"].as_array().unwrap().iter().map(|warning| &warning["allow_line"]);
        Vec::from_iter(lines.map(|line| line.as_str().unwrap().to_owned()))
    };
    let cluster =
        "faults = []\nserver.db.command = 'sleep 99'\njudges.a.unique = 'x '\njudges.b.unique = 'y '";
    let [first, second] = <[String; 2]>::try_from(run(cluster)).unwrap();
    assert_eq!(run(&format!("{first}\n{cluster}")), [second.as_str()]);
    assert_eq!(run(&format!("{first}\n{second}\n{cluster}")), [""; 0]);
    assert_eq!(run(&format!("{}\n{cluster}", first.replace("true", "false"))), [first, second]);
    assert_eq!(
        run(&format!("allow_warnings = ['a: no-match']\n{cluster}")),
        [r#"allow_warnings = ["a: no-match", "b: no-match"]  # replaces that key"#]
    );
}

#[test]
fn a_campaign_without_a_seed_is_doubtful() {
    let scratch = Scratch::new("evidence-no-seeds");
    in_directory(&scratch, "run toy --for 1ns --out o --junit j.xml").exits(1).prints("DOUBTFUL  0 seeds");
    assert!(read_text(scratch.file("j.xml")).contains("<failure message=\"campaign: no new seed ran"));
    assert_eq!(in_directory(&scratch, "merge o --json").exits(1).json()["warnings"][0]["kind"], "no-seeds");

    scratch.put("c.toml", "allow_warnings = 'no-seeds'\nfaults = []\ntest.t.command = 'true'");
    let fresh = "run c.toml -j1 --fresh --seeds 1 --out fresh";
    in_directory(&scratch, fresh).exits(0);
    in_directory(&scratch, &format!("{fresh} --resume")).exits(1).prints("no new seed ran");
}

#[test]
fn a_stored_campaign_keeps_its_warnings() {
    let stored = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/campaigns/evidence");
    crate::fakes::seedfast(&["merge", stored]).exits(1).prints("2 failed exits").prints("DOUBTFUL");
}

#[test]
fn an_inline_script_of_a_test_or_a_judge_stops_at_the_line_that_fails() {
    let scratch = Scratch::new("evidence-scripts");
    let run = |table: &str, script: &str| {
        scratch.put(
            "c.toml",
            format!("faults = []\nclient.c.command = 'echo a'\n{table}.command = '''{script}'''"),
        );
        in_directory(&scratch, &format!("{RUN} --seeds 0..1"))
    };
    for (script, line) in [
        ("true; test a = b; true", "line 1 of its script failed: true; test a = b; true"),
        ("true\ntest a = b\ntrue", "line 2 of its script failed: test a = b"),
        ("for n in 1 2; do\n  true\n  test $n = 1\ndone\ntrue", "line 3 of its script failed: test $n = 1"),
        (
            "trap 'echo done' EXIT\nis() {\n  test $1 = a\n}\nis a\nis b\ntrue",
            "line 6 of its script failed: is b",
        ),
        ("echo logged in\ntest a = b\ntrue", "line 2 of its script failed: test a = b"),
        ("trap 'echo done' 0\ntest a = b\ntrue", "line 2 of its script failed: test a = b"),
        ("trap 'exit $?' EXIT\ntest a = b\ntrue", "line 2 of its script failed: test a = b"),
        ("trap - EXIT\ntest a = b\ntrue", "it runs with `sh -e`"),
    ] {
        for table in ["test.it", "judge.it", "after_heal.it"] {
            run(table, script).exits(1).prints(line).prints("`|| true`");
        }
    }
    let syntax = r#"false || true
false && true
test $? = 1 # it's kept
text="one
two $(echo "it's
three")"
test "$(echo $text)" = "one two it's three"
cat >f <<'END'
four
END
test "$(cat f)" = \
    four
case five in
    four) false ;;
    # between patterns
    five)
        echo six |
            grep six ;;
esac
seven()
{
    true
}
if seven
then test $((1 << 3)) = 8
fi"#;
    run("test.it", syntax).exits(0);
    run("test.it", &format!("{syntax}\nfalse\ntrue")).exits(1).prints("line 27 of");
    run("test.it", "trap 'kill $child' EXIT\nsleep 0.1 & child=$!\nwait").exits(0);
    run("client.it", "false; true").exits(0);
    scratch.put("it.sh", "#!/bin/sh\nfalse\ntrue\n");
    run("test.it", "./it.sh").exits(0);
}

#[test]
fn a_script_stops_however_its_shell_is_called() {
    let scratch = Scratch::new("evidence-shells");
    scratch.put("it.sh", "test \"$2\" = 'false; true'\n");
    for (command, expected) in [
        ("['sh', '-c', 'false; true']", "it"),
        ("['/bin/sh', '-uc', 'test $1 = b; true', 'name', 'a']", "it"),
        ("\"bash -c 'false; true'\"", "it"),
        ("\"timeout 9 bash --norc -o pipefail -c 'false | cat; true'\"", "it"),
        ("['sh', 'it.sh', '-c', 'false; true']", ""),
    ] {
        let cluster = format!("faults = []\ntest.it = {{ command = {command}, files = ['it.sh'] }}");
        assert_eq!(result(&scratch, &cluster), expected, "{command}");
    }
}

#[test]
fn the_script_of_a_stored_test_stops_at_a_failed_command() {
    let scratch = Scratch::new("evidence-stored");
    scratch.put("c.toml", "faults = []\ntest.it.command = 'false; exit 7'");
    let json = in_directory(&scratch, &format!("{RUN} --seeds 0..1 --json")).exits(1).json();
    let bundle = read_text(scratch.0.join(json["failed"][0]["bundle"].as_str().unwrap()));
    assert!(!bundle.contains("strict"), "{bundle}");
    let lines = bundle.split_inclusive('\n').filter(|line| !line.starts_with("release = "));
    let old = lines.collect::<String>().replace("format = 10", "format = 9");
    assert!(old.contains("format = 9"), "{old}");
    scratch.put("old.repro", old);
    let replay = in_directory(&scratch, "replay old.repro").exits(1);
    assert!(!replay.out.contains("exited with status 7"), "{}", replay.out);
}

#[test]
fn a_binary_of_go_tests_is_asked_for_its_skipped_tests() {
    let scratch = Scratch::new("evidence-go");
    std::fs::copy("/bin/echo", scratch.file("shop.test")).unwrap();
    let cluster = "faults = []\njudges.verbose.never = '-test.v'\ntest.it.command = './shop.test PASS'";
    assert_eq!(result(&scratch, cluster), "verbose");
}

#[test]
fn a_forbidden_line_in_a_buffer_is_a_warning() {
    let scratch = Scratch::new("evidence-buffers");
    // Each prints its text at its first start only.
    let programs = [
        ("/usr/bin/perl", r#"perl -e 'print "TEXT\n" if mkdir "seen"; sleep 99'"#),
        (
            "/usr/bin/perl",
            r#"perl -e 'binmode STDOUT, ":encoding(latin1)"; print "TEXT\n" if mkdir "seen"; sleep 99'"#,
        ),
        ("/usr/bin/perl", r#"perl -e 'print "TEXT\n" if mkdir "seen"; sleep 99' | cat"#),
        (
            "/usr/bin/ruby",
            r#"ruby --disable-gems -e 'puts "TEXT" if (Dir.mkdir "seen" rescue nil); sleep 99'"#,
        ),
        (
            "/usr/bin/ruby",
            r#"ruby --disable-gems -e 'puts "TEXT" if (Dir.mkdir "seen" rescue nil); exit!(0)'; sleep 99"#,
        ),
        ("/usr/bin/sed", "(mkdir seen && echo TEXT; sleep 99) | sed s/a/a/"),
    ];
    let faults =
        ["", "rules.r = { fault = 'kill', at = '1s' }", "rules.r = { fault = 'power_loss', at = '1s' }"];
    for (_, program) in programs.into_iter().filter(|(path, _)| std::path::Path::new(path).exists()) {
        let cases = faults.map(|fault| (fault, "bad sum", "buffered"));
        for (fault, text, expected) in cases.into_iter().chain([("", "all is well", "")]) {
            let command = program.replace("TEXT", text);
            let cluster = format!(
                "faults = []\nfaults_for = '2s'\nsettle = '2s'\njudges.j.never = 'bad sum'\n{fault}
                server.it.command = '''echo starts; {command} '''"
            );
            assert_eq!(result(&scratch, &cluster), expected, "{cluster}");
        }
    }
}

#[test]
fn a_start_script_may_probe_with_a_silenced_command() {
    let scratch = Scratch::new("evidence-probes");
    let probe =
        r#"sh -c 'printf "Traceback (most recent call last):\n  File a\nAssertionError\n" >&2; exit 1'"#;
    for target in ["2>log", "2>/dev/null", "2>&1 | grep -q new"] {
        let cluster = format!(
            "faults = []\njudges.j.at_end = 'serves'\nserver.it.command = '''{probe} {target} || echo serves; sleep 99'''"
        );
        assert_eq!(result(&scratch, &cluster), "", "{target}");
    }
}

#[test]
fn the_setup_of_one_instance_does_not_excuse_that_of_another() {
    let scratch = Scratch::new("evidence-setup");
    let cluster =
        "faults = []\nserver.it = { instances = 2, command = 'sleep 99', setup = 'test {instance} = 0' }";
    assert_eq!(result(&scratch, cluster), "failed-setup");
}

#[test]
fn a_script_may_have_thousands_of_steps() {
    let scratch = Scratch::new("evidence-steps");
    let step = |n: u32| format!("{{ at = '{}ms', fault = 'pause', on = 's', lasts = '1ms' }},\n", 2 * n);
    let steps = String::from_iter((1..4_000).map(step));
    let cluster = |last: &str| format!("server.s.command = 'sleep 99'\nscript.steps = [\n{steps}{last}]");
    assert_eq!(result(&scratch, &cluster("")), "");
    scratch.put("c.toml", cluster("{ at = '1h', fault = 'kill' }"));
    in_directory(&scratch, RUN)
        .exits(2)
        .notes("line 4002: the rule `step 4000` begins when the faults have ended");
}
