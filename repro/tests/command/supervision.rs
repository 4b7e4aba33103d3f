//! A correct server gets from Seedfast what it gets from a host and its supervisor.

use crate::fakes::Scratch;
use crate::lifecycle::{assert_in_order, log};
use crate::remedies::listener;

/// A database that is killed, and needs 20 s to recover.
fn slow_database(keys: &str) -> String {
    let server = listener("0.0.0.0:70", "push @all, $s->accept while 1")
        .replace("'$s =", "'sleep 20 if -e q(seen); open F, q(>seen); $s =");
    format!(
        "rules.r = {{ fault = 'kill', on = 'db', at = '0.5s' }}
        client.c.command = 'sleep 40'
        server.db = {{ command = {server}{keys} }}\n"
    )
}

fn api(script: &str) -> String {
    format!("server.api.command = ['bash', '-c', 'sleep 0.05; {script}']\n")
}

#[test]
fn a_server_may_exit_with_any_status_while_its_database_is_down() {
    let scratch = Scratch::new("dependency");
    for (status, keys) in [(1, ", ready.port = 70"), (1, ""), (0, ", ready.port = 70")] {
        let script = format!("{{ echo connected; read; }} </dev/tcp/db/70; exit {status}");
        let text = log(&scratch, &(slow_database(keys) + &api(&script)));
        assert_in_order(&text, &["connected", "refused", "connected", "HELD"]);
    }
}

#[test]
fn a_server_that_goes_on_failing_is_a_crash_loop() {
    let scratch = Scratch::new("dependency-loop");
    let broken =
        api("[ -e seen ] || { touch seen; read </dev/tcp/db/70; }; : </dev/tcp/db/70 && echo up; exit 1");
    assert_in_order(
        &log(&scratch, &(slow_database(", ready.port = 70") + &broken)),
        &["refused", " up", "crash loop"],
    );

    let waiting = slow_database(", ready.port = 70") + &api("read </dev/tcp/db/70; exit 1");
    let text = log(&scratch, &format!("settle = '10s'\n{waiting}"));
    assert_in_order(&text, &["crash loop", "api-0 failed while db-0 was unavailable"]);

    // The database is never ready again, and the client is done long before that excuse ends.
    let lost = "rules.r = { fault = 'kill', on = ['db'], at = '0.5s' }
        client.c.command = 'sleep 15'
        server.db = { command = '[ -e seen ] || { touch seen; echo up; }; sleep 999', ready.line = 'up' }
        server.api = { command = '[ -e seen ] || { touch seen; sleep 1; }; exit 1', after = ['db'] }";
    assert_in_order(&log(&scratch, lost), &["crash loop"]);

    // Neither is ever ready again, and the client is done long before the time for recovery is over.
    let peer = |own: &str, other: &str| {
        let script =
            format!("[ -e seen ] || {{ touch seen; echo up; sleep 1; }}; : </dev/tcp/{other}/1; exit 1");
        format!("server.{own} = {{ command = ['bash', '-c', '{script}'], ready.line = 'up' }}\n")
    };
    let text = log(&scratch, &(peer("a", "b") + &peer("b", "a") + "client.c.command = 'sleep 15'"));
    assert_in_order(&text, &["crash loop"]);
}

#[test]
fn a_server_that_exits_with_success_after_an_error_of_its_disk_starts_again() {
    let text = log(
        &Scratch::new("exit-after-error"),
        "server.s = { disk_size = '1MiB', command = '[ -e big ] || head -c 2M /dev/zero >big; exit 0' }",
    );
    assert_eq!(text.matches("] started").count(), 2, "{text}");
}

#[test]
fn servers_that_end_after_their_work_stay_down() {
    let once = format!("server.db.command = {}\n", listener("0.0.0.0:70", "$s->accept"));
    let text = log(&Scratch::new("finished"), &(once + &api("read </dev/tcp/db/70; exit 0")));
    assert!(text.matches("] started").count() == 2 && text.contains("HELD"), "{text}");
}

/// Returns the log of a server that a fault strikes once.
fn struck(scratch: &Scratch, fault: &str, keys: &str) -> String {
    log(scratch, &format!("rules.r = {{ fault = '{fault}', on = 's', at = '0.5s' }}\n[server.s]\n{keys}"))
}

#[test]
fn a_pid_file_of_an_earlier_start_names_no_process() {
    let server = "command = '''[ -e s.pid ] && kill -0 $(cat s.pid) && exit 1
        echo $$ >s.pid; echo runs as $$ $(cut -d' ' -f1 /proc/$$/stat); exec sleep 999'''";
    let text = struck(&Scratch::new("pids"), "kill", server);
    assert_in_order(&text, &["runs as 1000 1000", "runs as 2000 2000", "HELD"]);
}

#[test]
fn only_incomplete_pid_files_are_removed() {
    let server = "setup = 'touch installed.pid'
        command = 'echo has *; touch empty empty.pid; echo $$ >full.pid; exec sleep 999'";
    let text = struck(&Scratch::new("pid-files"), "kill", server);
    assert_in_order(
        &text,
        &["removed the incomplete pid file /srv/empty.pid", "has empty full.pid installed.pid"],
    );
}

#[test]
fn a_power_loss_removes_locks_from_run_and_keeps_data() {
    let scratch = Scratch::new("run-directory");
    let server = "setup = 'mkdir /run/s && touch /run/s/key'
        command = 'echo has /run/s/* /var/run/*.; mkdir -p /var/run/d.; touch /run/s/lock /var/run/d./f; sync; sleep 999'";
    let first = "has /run/s/key /var/run/*.";
    assert_in_order(&struck(&scratch, "power_loss", server), &[first, "has /run/s/key /var/run/d."]);
    assert_in_order(&struck(&scratch, "kill", server), &[first, "has /run/s/key /run/s/lock /var/run/d."]);
}

#[test]
fn a_stop_signal_reaches_the_server_behind_a_shell() {
    let scratch = Scratch::new("shell-signal");
    let server = "perl -e '$SIG{TERM} = sub { select undef, undef, undef, 0.1; print qq(flushed\\n); exit }; sleep 999'";
    let text =
        struck(&scratch, "terminate", &format!("command = '''cd /data; ({server}; true); echo went on'''"));
    assert_in_order(&text, &["received signal 15", "flushed", "killed by signal 15", "started"]);
    assert!(!text.contains("went on"), "{text}");

    // The shell must not start its next command while it waits for the slower of two.
    let looping = format!("command = '''{server} & while true; do sleep 9; echo went on; done'''");
    let text = struck(&scratch, "terminate", &format!("{looping}\n[client.c]\ncommand = 'sleep 2'"));
    assert!(text.contains("flushed") && !text.contains("went on"), "{text}");

    let trapping = format!("command = '''trap 'echo trapped; exit' TERM; {server} & wait'''");
    let text = struck(&scratch, "terminate", &trapping);
    assert!(text.contains("trapped") && !text.contains("flushed"), "{text}");
}
