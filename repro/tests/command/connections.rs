//! Resets, long outages, slow threads and regions in cluster files, reports and scripts.

use crate::fakes::Scratch;
use crate::steering::{check, run};

/// The client sends a number again if it gets no reply.
const RETRIES: &str = r#"faults = []
faults_for = "2s"
judges.once.unique = "stored "
server.db.command = ["perl", "-MSocket", "-e", """
    $| = 1; socket S, AF_INET, SOCK_STREAM, 0; bind S, sockaddr_in(7, INADDR_ANY); listen S, 9;
    while (accept C, S) { while (<C>) { print "stored $_"; syswrite C, $_ } }"""]
client.app.command = ["perl", "-MSocket", "-e", """
    $SIG{PIPE} = 'IGNORE';
    for $n (1..20) {
        until (syswrite C, "$n$/" and <C>) { socket C, AF_INET, SOCK_STREAM, 0; connect C, sockaddr_in(7, inet_aton 'db') }
        select undef, undef, undef, 0.1;
    }"""]
"#;

/// Shrinks a failure of `file` to a script, and checks that the script fails with these words.
#[track_caller]
fn check_script(scratch: &Scratch, file: &str, seed: u64, parts: &[&str]) {
    let printed = check(scratch, &format!("shrink o/c-{seed}.repro --jobs 1 --script"), 0, &[]);
    let lines = printed.lines().skip_while(|line| *line != "[script]");
    let script = Vec::from_iter(lines.take_while(|line| !line.starts_with("seed = ")));
    run(scratch, &format!("{file}\n{}", script.join("\n")), 1, parts);
}

#[test]
fn only_a_lost_reply_makes_a_retry_take_effect_twice() {
    let scratch = Scratch::new("resets");
    let story = "FAULT a connection from app-0 to db-0 is reset, and a reply is lost";
    for end in ["db", "app"] {
        let file = |fault| format!("{RETRIES}rules.r = {{ fault = '{fault}', on = '{end}', at = '0.55s' }}");
        for fault in ["reset", "lost_request"] {
            run(&scratch, &file(fault), 0, &["rule r: 2 injections", "connection resets in 2"]);
        }
        run(&scratch, &file("lost_reply"), 1, &["stored 7", story]);
    }
    check_script(&scratch, RETRIES, 0, &[story]);
}

#[test]
fn resets_are_a_family_of_their_own() {
    let scratch = Scratch::new("drawn-resets");
    for (settings, code) in [("['resets']", 1), ("['messages']", 0), ("['resets']\nspare = 'db'", 0)] {
        scratch.put("c.toml", RETRIES.replacen("[]", settings, 1) + "server.db.ready.port = 7");
        check(&scratch, "run c.toml --seeds 0..12 --rerun 0 --jobs 1 --no-shrink --out o", code, &[]);
    }
}

#[test]
fn a_long_outage_shrinks_to_the_patience_of_its_victim() {
    let scratch = Scratch::new("long-outage");
    let file = r#"faults = ["crashes"]
        faults_for = "1s"
        settle = "1s"
        spare = "app"
        judges.patient.never = "gave up"
        server.db.command = ["perl", "-e", "socket S, 2, 1, 0; bind S, pack('S n x12', 2, 7); listen S, 999; sleep"]
        server.app.command = ["perl", "-e", """$| = 1; $db = pack 'S n a4 x8', 2, 7, scalar gethostbyname 'db'; while (sleep 1) {
            socket C, 2, 1, 0; connect C, $db or ++$failed < 4 or print "gave up$/" }"""]"#;
    let line = "run c.toml --seeds 6..7 --rerun 0 --jobs 1 --no-shrink --out o";
    scratch.put("c.toml", format!("longest_outage = '2s'\nallow_warnings = 'patient: no-output'\n{file}"));
    check(&scratch, line, 0, &[]);
    scratch.put("c.toml", file);
    check(&scratch, line, 1, &["(a long outage)", "set `longest_outage`"]);
    check_script(&scratch, file, 6, &["down for at least 5 s (a long outage)"]);
}

#[test]
fn a_slow_child_breaks_a_test_that_sleeps_and_not_one_that_waits() {
    let scratch = Scratch::new("slow-threads");
    for (wait, code, part) in
        [("wait", 0, "HELD"), ("select undef, undef, undef, 0.02", 1, "children of t-0 are slow")]
    {
        let test = format!("fork or exec qw(touch up); {wait}; -e q(up) or die");
        scratch.put("c.toml", format!("faults = 'slow_threads'\ntest.t.command = ['perl', '-e', '{test}']"));
        check(&scratch, "run c.toml --seeds 0..12 --rerun 0 --jobs 1 --no-shrink --out o", code, &[part]);
    }
}

#[test]
fn the_latency_of_regions_outlasts_shrinking() {
    let scratch = Scratch::new("regions");
    let regions = "regions.eu = { hosts = 'db', latency.us = '1s' }\nregions.us.hosts = ['app-0']";
    let file = format!("{RETRIES}judges.first.never = 'stored 1'\n{regions}");
    // After the warm-up, the handshake and the request cross three times.
    run(&scratch, &file, 1, &["at 3.10"]);
    check_script(&scratch, &file, 0, &["at 3.10"]);
}

#[test]
fn mistakes_are_named_with_their_line() {
    let scratch = Scratch::new("connection-mistakes");
    for (setting, advice) in [
        ("rules.r = { fault = 'resets', lasts = '1s' }", "remove `lasts`"),
        ("rules.r = { fault = 'lost_reply', at = 'end' }", "give `at` a time"),
        ("spare.db = 'resets'", "spare it `messages`"),
        ("longest_outage = '2d'", "at most 24h"),
        ("regions.eu = {}", "needs `hosts`"),
        ("regions.eu.hosts = []", "is empty"),
        ("regions.eu.hosts = 'db-2'", "cannot contain `db-2`"),
        ("regions = { eu.hosts = 'db', us.hosts = 'db-1' }", "`db-1` is in the regions `eu` and `us`"),
        ("regions = { eu.hosts = 'db-0', us.hosts = 'db-1' }", "need a `latency`"),
        ("regions.eu = { hosts = 'db', latency.us = '1ms' }", "`us`, which is no region"),
        ("regions.eu = { hosts = 'db', latency.eu = '40s' }", "up to 2s"),
        (
            "regions = { a = { hosts = 'db-0', latency.b = '1s' }, b = { hosts = 'db-1', latency.a = '2s' } }",
            "two values",
        ),
    ] {
        let file = format!("server.db = {{ command = 'sleep 9', instances = 2 }}\n{setting}");
        run(&scratch, &file, 2, &["line 2", advice]);
    }
}
