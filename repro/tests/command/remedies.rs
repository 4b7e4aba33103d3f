//! A report names a cause only if the violation depends on it, and a remedy only with its evidence.

use crate::cluster_file::in_directory;
use crate::fakes::Scratch;
use crate::lifecycle::{RUN, assert_in_order};

const CAUSE: &str = "the cause:";
const HELP: &str = "what may help:";

/// Returns the report of seed 0, or the error.
fn report(scratch: &Scratch, text: &str) -> String {
    scratch.put("c.toml", format!("faults = []\nfaults_for = '1s'\nsettle = '10s'\n{text}"));
    let result = in_directory(scratch, "replay c.toml 0");
    result.out + &result.err
}

/// Returns the command of a server that listens on an address, and then runs some Perl with the socket in `$s`.
pub(crate) fn listener(address: &str, then: &str) -> String {
    let listen =
        format!("$s = IO::Socket::INET->new(LocalAddr => q({address}), Listen => 9, ReuseAddr => 1)");
    format!("['perl', '-MIO::Socket::INET', '-e', '{listen}; {then}']")
}

/// Checks that the first file has the remedy, and that the second one fails without any.
#[track_caller]
fn assert_remedy(scratch: &Scratch, remedy: &str, with_evidence: &str, without: &str) {
    assert_in_order(&report(scratch, with_evidence), &["BROKEN", HELP, remedy]);
    let text = report(scratch, without);
    assert!(text.contains("BROKEN") && !text.contains(HELP) && !text.contains("unexplained"), "{text}");
}

/// A database that loses power while `proxy` waits for it, and a client.
fn half_open(client: &str) -> String {
    let forward = "$d = IO::Socket::INET->new(q(db:70)); print $d qq(get\\n); <$d>";
    format!(
        "rules.off = {{ fault = 'power_loss', on = 'db', at = '0.5s', lasts = '100ms' }}
        server.db = {{ command = {}, ready.port = 70 }}
        server.proxy = {{ command = {}, after = ['db'] }}
        client.c.command = ['bash', '-c', '{client}']\n",
        listener("0.0.0.0:70", "$c = $s->accept; sleep 999"),
        listener("0.0.0.0:80", forward),
    )
}

#[test]
fn a_half_open_connection_is_the_cause_only_of_a_hang_that_waits_for_it() {
    let scratch = Scratch::new("blame");
    let waiting = half_open("sleep 0.2; exec 3<>/dev/tcp/proxy/80; echo get >&3; read <&3");
    let text = report(&scratch, &waiting);
    assert_in_order(&text, &[CAUSE, "half-open", "proxy-0, TCP", HELP, "c-0 still waits for proxy-0"]);
    let wrong_result = half_open("sleep 3") + "judges.stored.at_end = 'stored'";
    for (file, invariant) in [(half_open("sleep 999"), "clients finish"), (wrong_result, "stored")] {
        let text = report(&scratch, &file);
        assert_in_order(&text, &["BROKEN", invariant, "what the programs did"]);
        assert!(!text.contains(CAUSE) && !text.contains(HELP), "{text}");
    }
}

#[test]
fn a_program_that_does_not_come_up_shows_its_first_error() {
    let scratch = Scratch::new("first-error");
    let server = "[server.s]
        command = 'echo log_error=on; echo WARN no error log; echo ERROR bad drive; echo fatal; seq 40; exit 1'\n";
    let boot = report(&scratch, &format!("{server}ready.port = 1"));
    assert_in_order(&boot, &["Its first error:\n    ERROR bad drive\n", "Its last lines:", "40"]);
    assert_in_order(
        &report(&scratch, server),
        &["its last start printed:\n    ERROR bad drive\n    ..", "40"],
    );
}

#[test]
fn a_failed_boot_reports_its_first_failure_and_what_it_could_not_reach() {
    let file = "server.s = { command = ['bash', '-c', ': </dev/tcp/127.0.0.1/70'], ready.port = 1 }";
    let text = report(&Scratch::new("first-failure"), file);
    assert_in_order(
        &text,
        &["note: s-0 has failed", "refused", "do not start", "no server listens at localhost:70"],
    );
}

#[test]
fn a_test_that_is_left_out_has_the_error_of_its_server() {
    let scratch = Scratch::new("server-error");
    let server =
        listener("0.0.0.0:6379", r"$c = $s->accept; <$c>; print $c qq(-ERR no index\r\n); sleep 999");
    let runner = r#"exec 3<>/dev/tcp/db/6379; printf '*1\r\n$4\r\nTIME\r\n' >&3; read <&3
        echo '<testcase name="a"><error message="status 500"/></testcase>' >r"#;
    let suite = "suite.s = { command = 'bash runner', files = ['runner'], junit = 'r' }";
    scratch.put("runner", runner);
    scratch.put("c.toml", format!("server.db = {{ command = {server}, ready.port = 6379 }}\n{suite}"));
    for line in ["explore c.toml -j1", "run c.toml --seeds 0..1"] {
        assert_in_order(
            &in_directory(&scratch, line).exits(2).err,
            &["status 500; db-0 responded", "no index"],
        );
    }
}

#[test]
fn a_refused_call_is_named_and_a_routine_probe_is_not() {
    let scratch = Scratch::new("refused-calls");
    let (keyctl, userfaultfd, work) = ("syscall(250)", "syscall(323, 0)", "getppid for 1..99");
    let server = |perl: String| format!("[server.s]\ncommand = ['perl', '-e', '{perl}; exit 1']\n");
    let refused = server(format!("{keyctl}; syscall(161, 0); {userfaultfd}; {work}"));
    let calls = "refused `userfaultfd` (Function not implemented), `chroot` (Operation not permitted), which";
    assert_remedy(&scratch, calls, &refused, &server(format!("{keyctl}; {work}")));
    assert_in_order(&report(&scratch, &(refused + "ready.port = 1")), &["What may help:", calls]);
    assert_in_order(&report(&scratch, &server(keyctl.to_owned())), &[HELP, "`keyctl`"]);
}

#[test]
fn what_a_server_lacks_on_its_node_is_named_if_it_fails_from_that() {
    let scratch = Scratch::new("remedies-node");
    let on_machine = "/etc/shells";
    let server = |script: &str| format!("server.s.command = '''{script}'''");
    let syslog =
        "perl -MSocket -e 'socket S, AF_UNIX, SOCK_DGRAM, 0; connect S, pack_sockaddr_un q(/dev/log)'";
    for (remedy, failing, harmless) in [
        (
            "add it to `machine_paths`",
            format!("cat {on_machine}"),
            format!("[ -e {on_machine} ]; for n in $(seq 30); do [ -e /usr ]; done"),
        ),
        ("did not find settings: add it to `files`", "cat settings".to_owned(), "[ -e settings ]".to_owned()),
        ("lacks a directory for /data/a/b", "echo >/data/a/b".to_owned(), "mkdir -p /data/a/b".to_owned()),
        ("may not change its user", "perl -e '$> = 5'".to_owned(), "perl -e '$> = 1000'".to_owned()),
        ("logs to syslog", syslog.to_owned(), syslog.replace("/dev/log", "/run/other")),
        (
            "tried to reach api.example.com",
            "getent ahostsv4 api.example.com".to_owned(),
            "getent ahostsv4 s".to_owned(),
        ),
        ("needs a call that the model lacks", "kill -STOP $$".to_owned(), "true".to_owned()),
    ] {
        assert_remedy(
            &scratch,
            remedy,
            &server(&format!("{failing}; exit 1")),
            &server(&format!("{harmless}; exit 1")),
        );
    }
}

#[test]
fn a_wrong_address_is_named() {
    let scratch = Scratch::new("remedies-network");
    let file = |bound: &str, dialled: &str| {
        format!(
            "strict_loopback = true\nserver.db.command = {}
            test.t.command = ['bash', '-c', ': </dev/tcp/{dialled}; exit 1']",
            listener(bound, "sleep 999")
        )
    };
    for (remedy, bound, dialled, harmless) in [
        ("port 70 only on loopback: let it listen on 0.0.0.0", "127.0.0.1:70", "db/70", "db/70"),
        ("its own node: connect to db-0", "0.0.0.0:70", "127.0.0.1/70", "127.0.0.1/71"),
        ("on port 71, and listens on 70", "0.0.0.0:70", "db/71", "db/70"),
        ("tried to reach 192.0.2.1:70", "0.0.0.0:70", "192.0.2.1/70", "db/70"),
    ] {
        assert_remedy(&scratch, remedy, &file(bound, dialled), &file("0.0.0.0:70", harmless));
    }
}

#[test]
fn the_way_in_which_a_program_ends_is_named() {
    let scratch = Scratch::new("remedies-ends");
    let server = |command| format!("client.c.command = 'sleep 999'\nserver.s.command = '{command}'");
    assert_remedy(&scratch, "keep it in the foreground", &server("sleep 99 &"), &server("sleep 99 & wait"));
    let quits = server("echo up; sleep 1") + "\nserver.s.ready.line = 'up'";
    assert_remedy(&scratch, "restart = \"always\"", &quits, &server("echo up; sleep 1"));
    let client = |command| format!("client.c.command = '{command}'");
    assert_remedy(
        &scratch,
        "end the script with `exit 0`",
        &client("[ 1 = 2 ] && echo"),
        &client("echo; exit 1"),
    );
}

#[test]
fn what_a_fault_has_left_is_named_if_the_server_fails_from_it() {
    let scratch = Scratch::new("remedies-faults");
    // Not every power loss takes what is not synced.
    let first_failure = |fault: &str, check: &str, work: &str| {
        scratch.put(
            "c.toml",
            format!(
                "faults = []\nfaults_for = '1s'
                rules.r = {{ fault = '{fault}', on = 's', at = '0.5s', lasts = '100ms' }}
                server.s.disk_size = '1MiB'
                server.s.command = \"[ -e seen ] && {{ {check} || exit 1; }}; touch seen; sync; sleep 0.2; {work}; exec sleep 99\""
            ),
        );
        in_directory(&scratch, &format!("{RUN} --seeds 0..40 --rerun 0")).exits(1).out.clone()
    };
    for (remedy, fault, check, work) in [
        ("found s.pid from before", "kill", "[ ! -e s.pid ]", "echo $$ >s.pid"),
        ("/srv/id, which it had not synced", "power_loss", "read x <id", "touch id; sync; echo 1 >id"),
        (
            "/srv/log, which a power loss had torn",
            "power_loss",
            "grep -q new log",
            "echo old >log; sync; echo new 1<>log",
        ),
        (
            "took the directory /data/d",
            "power_loss",
            "[ -e /data/d ]",
            "mkdir /data/d; echo >/data/d/f; sync /data/d",
        ),
        ("an I/O error or a full disk", "kill", "cmp -n 2M big /dev/zero", "head -c 2M /dev/zero >big"),
    ] {
        assert_in_order(&first_failure(fault, check, work), &[HELP, remedy]);
    }
    for (fault, work) in
        [("kill", "echo $$ >s.pid"), ("power_loss", "echo 1 >id"), ("kill", "head -c 2M /dev/zero >big")]
    {
        let text = first_failure(fault, "false", work);
        assert!(text.contains("crash loop") && !text.contains(HELP), "{text}");
    }
}

#[test]
fn a_fault_is_blamed_only_if_the_failure_needs_it() {
    let scratch = Scratch::new("remedies-controls");
    for (fault, at, remedy) in [("full_disk", "0.1s", "a full disk"), ("power_loss", "0.4s", "a power loss")]
    {
        // Both servers read the nine files that the fault has damaged, but the second fails anyway.
        let cluster = |lines: u8| {
            format!(
                "file_system = 'ext4'
                script.steps = [{{ at = '{at}', fault = '{fault}', on = 's', lasts = '400ms' }}, {{ at = '0.9s', fault = 'kill', on = 's' }}]
                server.s.command = '[ -e 1 ] && {{ [ $(cat ? | grep -c x) = {lines} ] || exit 1; }}; touch $(seq 9); sync; sleep 0.25; echo x | tee ?; sleep 99'"
            )
        };
        assert_remedy(&scratch, remedy, &cluster(9), &cluster(10));
    }
}

#[test]
fn one_damaged_file_among_many_is_named() {
    let text = report(
        &Scratch::new("remedies-many"),
        "file_system = 'ext4'
        script.steps = [{ at = '0.9s', fault = 'power_loss', on = 's', lasts = '100ms' }]
        server.s.command = '[ -e 50 ] && { read x <50 || exit 1; }; sleep 0.2; for n in $(seq 400); do echo x >$n; done; sync .; sleep 99'",
    );
    assert_in_order(&text, &[HELP, "/srv/50, which", "LOSES POWER", "power loss: /srv/50 "]);
}

#[test]
fn faults_after_a_complete_anomaly_are_not_listed() {
    let text = report(
        &Scratch::new("late-faults"),
        "rules.early = { fault = 'pause', on = 's', at = '10ms', lasts = '10ms' }
        rules.late = { fault = 'kill', on = 's', at = '0.9s' }
        server.s.command = 'sleep 999'
        client.c.command = 'for entry in a+write+1+x a+ok b+read+-+x b+ok; do echo [history] $entry | tr + \" \"; sleep 0.05; done; sleep 2'",
    );
    let faults = text.split("what the programs did").next().unwrap();
    assert_in_order(
        faults,
        &["1 fault injected", "paused", "the operations that it names have ended; not listed: 1 later fault"],
    );
    assert!(!faults.contains("is killed"), "{text}");
}
