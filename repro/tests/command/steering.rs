//! Rules, roles and moments of faults.

use crate::cluster_file::in_directory;
use crate::fakes::Scratch;
use seedfast_testkit::pins::assert_replay_pinned;

/// The last of three servers leads.
const SERVERS: &str = r#"
faults_for = "2s"
settle = "1s"
server.db = { instances = 3, command = ["bash", "-c", "[ {instance} = 2 ] && echo elected; exec sleep 99"] }
"#;

/// Runs a command on a cluster file, and checks its exit code and its output.
#[track_caller]
pub(crate) fn check(scratch: &Scratch, line: &str, code: u8, parts: &[&str]) -> String {
    let result = in_directory(scratch, line);
    let text = result.out + &result.err;
    assert_eq!(result.code, code, "{line}: {text}");
    parts.iter().for_each(|part| assert!(text.contains(part), "{line}: `{part}` is missing:\n{text}"));
    text
}

#[track_caller]
pub(crate) fn run(scratch: &Scratch, file: &str, code: u8, parts: &[&str]) -> String {
    scratch.put("c.toml", file);
    check(scratch, "run c.toml --seeds 0..2 --rerun 0 --jobs 1 --no-shrink --out o", code, parts)
}

#[test]
fn a_role_is_struck_and_a_spared_host_is_not() {
    let scratch = Scratch::new("roles");
    let rule = "faults = []\nroles.leader = 'elected'\nrules.r = { fault = 'kill', on = 'leader' }";
    let judge = "judges.j.never = 'killed'";
    run(&scratch, &format!("{SERVERS}{rule}\n{judge}"), 1, &["db-2 logged"]);
    let unused = format!("{SERVERS}strict = true\n{}", rule.replace("elected", "crowned"));
    run(&scratch, &unused, 1, &["role leader: no node ever held it", "rule r: it injected nothing"]);
    let defaults = format!("{SERVERS}faults = ['crashes']\n{judge}\n");
    run(&scratch, &format!("{defaults}spare = ['db-0', 'db-2']"), 1, &["db-1 logged"]);
    run(&scratch, &format!("{defaults}spare.db = 'crashes'"), 0, &[]);
    let client =
        "faults = []\nclient.c.command = 'sleep 1'\nrules.r = { fault = 'kill', on = 'c', at = '0.5s' }";
    assert!(!run(&scratch, client, 0, &["2 injections"]).contains("failed-exit"));
}

#[test]
fn a_strike_at_a_line_replays_shrinks_and_needs_its_rule() {
    let scratch = Scratch::new("moments");
    let file = r#"faults = []
        faults_for = "4s"
        client.c.command = ["bash", "-c", "t=$SECONDS; echo acquired; ((SECONDS - t > 1)) && echo expired; exit 0"]
        rules.r = { fault = "pauses", on = "c", when = "acquired", lasts = "3456ms" }
        judges.lease.never = "expired""#;
    run(&scratch, file, 1, &[]);
    check(&scratch, "replay o/c-0.repro --check", 1, &[]);
    let shrunk = check(&scratch, "shrink o/c-0.repro --jobs 1", 0, &["a line with \"acquired\""]);
    assert!(!shrunk.contains("3.456"), "{shrunk}");
    check(&scratch, "fixed o/c-0.repro --jobs 1", 1, &[]);
    scratch.put("c.toml", file.replace("rules.r", "rules.other"));
    check(&scratch, "replay c.toml o/c-0.repro", 2, &["needs the rule `r`"]);
}

#[test]
fn files_are_struck_by_their_names() {
    let scratch = Scratch::new("named-files");
    let file = |command: &str, rule: &str| {
        format!(
            "faults = []\nfaults_for = '2s'\nsettle = '2s'\nserver.s.command = 'echo starts; {command}'\nrules.r = {{ {rule} }}\njudges.j.never = 'BAD'"
        )
    };
    let syncs = "sleep 1; echo 1 >a; echo 1 >b.log; sync a && ! sync b.log && sync b.log && echo BAD";
    run(
        &scratch,
        &file(syncs, "fault = 'failed_sync', file = '*.log', at = '0s'"),
        1,
        &["BAD", "sync of *.log"],
    );
    let other_file = file(syncs, "fault = 'failed_sync', file = 'c', at = '0s'");
    run(&scratch, &other_file, 0, &["it injected nothing"]);
    for (fault, size) in [("damage", "-eq"), ("truncation", "-lt")] {
        let reads = format!(
            "printf abc >a; printf abc >b; sleep 1; [ \"$(cat a)\" != abc -a $(cat b) = abc -a $(wc -c <a) {size} 3 ] && echo BAD"
        );
        run(
            &scratch,
            &file(&reads, &format!("fault = '{fault}', file = '/srv/a', at = '0.5s'")),
            1,
            &["BAD"],
        );
    }
    let replaces = "[ -e new -a ! -s new ] && echo BAD; sleep 0.5; echo 1 >other; echo 1 >new; sleep 9";
    let rule = "fault = 'kill', when_file = 'new', at = '0s'";
    run(&scratch, &file(replaces, rule), 1, &["BAD"]);
    run(&scratch, &file(replaces, &format!("{rule}, delay = '10ms'")), 0, &["2 injections"]);
}

#[test]
fn a_recovery_can_be_demanded_between_faults() {
    let scratch = Scratch::new("recovery");
    let file = |start: &str, between: bool| {
        format!(
            "faults = []\nfaults_for = '8s'\nsettle = '3s'\nrules.r = {{ fault = 'kill', at = '0s', lasts = '1h' }}
            server.s.command = '{start} while :; do echo serves; sleep 1; done'
            judges.j = {{ eventually = 'serves', within = '2s', between_faults = {between} }}"
        )
    };
    let late = "while [ $(date +%-S) -lt 8 ]; do sleep 1; done;";
    run(&scratch, &file("", true), 0, &["recoveries"]);
    run(&scratch, &file(late, false), 0, &[]);
    run(&scratch, &file(late, true), 1, &["2s into the quiet stretch"]);
}

#[test]
fn a_kill_of_a_paused_server_does_not_reach_into_the_quiet_stretch() {
    let file = "faults = []\nfaults_for = '4s'\nsettle = '3s'
        rules.pause = { fault = 'pause', at = '0s', lasts = '1h' }
        rules.kill = { fault = 'kill', at = '0.1s', lasts = '1h' }
        server.s.command = 'while sleep 0.5; do sleep 0.5; echo serves; done'
        judges.j = { eventually = 'serves', within = '2.5s', between_faults = true }";
    run(&Scratch::new("paused-kill"), file, 0, &["recoveries"]);
}

#[test]
fn a_fault_that_waits_for_a_write_in_vain_has_not_struck() {
    let scratch = Scratch::new("armed");
    for fault in ["kill_in_write", "failed_sync"] {
        let file = |command: &str| {
            format!(
                "faults = []\nfaults_for = '1s'\nsettle = '1s'\nrules.r = {{ fault = '{fault}', at = '0s' }}
                server.s.command = 'sleep 0.5; {command} exec sleep 9'"
            )
        };
        run(&scratch, &file(""), 0, &["it injected nothing"]);
        let writes = file("for n in 1 2 3 4 5 6 7 8 9; do echo >$n; done; sync 1;");
        assert!(!run(&scratch, &writes, 0, &["times armed"]).contains("injected nothing"));
    }
}

#[test]
fn a_mistake_in_a_rule_has_its_line() {
    let scratch = Scratch::new("rule-mistakes");
    for (rule, advice) in [
        ("fault = 'brige'", "did you mean `bridge`?"),
        ("fault = 'kill', on = 'db-3'", "no program, host or entry of [roles]"),
        ("fault = 'kill', every = '0s'", "raise `every`"),
        ("fault = 'kill', at = '2s'", "raise `faults_for`"),
        ("fault = 'kill', file = 'a'", "use `when_file`"),
        ("fault = 'kill', lasts = ['2s', '1s']", "the shorter one first"),
        ("fault = 'truncation'", "needs the `file`"),
        ("fault = []", "has no fault"),
    ] {
        run(&scratch, &format!("{SERVERS}rules.r = {{ {rule} }}"), 2, &["line 5", advice]);
    }
}

#[test]
fn stored_strikes_replay_and_newer_ones_are_refused() {
    let scratch = Scratch::new("stored-strikes");
    let stored = include_str!("strikes-1.repro");
    scratch.put(
        "c.toml",
        format!("{SERVERS}roles.leader = 'elected'\nrules.r = {{ fault = 'kill', when = 'elected' }}"),
    );
    scratch.put("1.repro", stored);
    scratch.put("2.repro", stored.replace("version = 1", "version = 4"));
    let sentences = [
        "stays down",
        "2 is cut off",
        "a ring",
        "sync of wal",
        "a bit flips",
        "loses its end",
        "all faults end",
        "is wiped",
        "is stopped for",
        "is started",
        "is restarted",
        "is upgraded",
        "`compact` runs",
        "right after a line",
    ];
    check(&scratch, "replay c.toml 1.repro --verbose --kind fault", 0, &sentences);
    check(&scratch, "replay c.toml 2.repro", 2, &["only strikes with a `version` from 1 to 3"]);
    scratch.put("3.repro", include_str!("strikes-2.repro"));
    let sentences =
        ["db-0 is reset", "a request is lost", "a reply is lost", "each by up to 50 ms", "a long outage"];
    check(&scratch, "replay c.toml 3.repro --verbose --kind fault", 0, &sentences);
    assert_replay_pinned("steering/strikes-1.repro", &in_directory(&scratch, "replay c.toml 1.repro").out);
    assert_replay_pinned("steering/strikes-2.repro", &in_directory(&scratch, "replay c.toml 3.repro").out);
}
