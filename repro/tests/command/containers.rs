//! What a program sees of its container: process 1, the init, its groups and its health.

use crate::compose::{CLUSTER, project, run};
use crate::fakes::Ran;
use crate::lifecycle::assert_in_order;

/// Replays the service `a` with a script and further keys, beside an idle `b`.
fn replay(script: &str, [a, b]: [&str; 2], cluster: &str) -> Ran {
    let compose = format!(
        "services:\n  a: {{ image: a, command: [sh, /main], {a} }}\n  b: {{ image: b, command: sleep 9999, {b} }}"
    );
    let scratch = project(&[
        ("compose.yaml", &compose),
        ("image/main", script),
        ("image/etc/group", "audio:x:29:\n"),
        ("c.toml", &format!("{CLUSTER}{cluster}")),
    ]);
    run(&scratch, "replay c.toml 0 --verbose --kind log")
}

#[test]
fn process_1_gets_only_the_signals_that_it_handles_and_adopts_orphans() {
    let script = r#"echo is $$ of $PPID: /proc/[0-9]* /.docker* $(cat /proc/1/comm)
        for signal in 0 TERM KILL STOP TSTP SEGV ABRT; do sh -c "kill -$signal 1" || exit; done
        trap 'echo handled' USR1; kill -USR1 1
        trap 'exit 9' USR2; sh -c 'kill -USR2 -1' || echo no other process
        (sleep 1 & echo $! >/orphan); grep PPid /proc/$(cat /orphan)/status | tr '\t' ' '
        sh -c 'sleep 2; grep State /proc/$(cat /orphan)/status; sleep 2; echo outlasts' &
        exec sleep 3"#;
    let text = replay(script, ["", ""], "").exits(0).out;
    let parts = [
        "is 1 of 0: /proc/1 /.dockerenv sh",
        "handled",
        "no other process",
        "PPid: 1\n",
        "zombie",
        "exited with status 0",
    ];
    assert_in_order(&text, &parts);
    assert!(!text.contains("outlasts"), "{text}");
    replay("exec perl -MPOSIX -e abort", ["", ""], "").exits(1).prints("the program aborted");
}

#[test]
fn a_command_has_its_parent_outside_and_leaves_its_orphans_to_process_1() {
    let check = "healthcheck: { test: 'echo $$PPID >/parent; sleep 9 & echo $$! >/orphan', interval: 1s }";
    let script = "sleep 2; echo parents $(cat /parent; cut -d' ' -f4 /proc/$(cat /orphan)/stat); sleep 99";
    replay(script, [check, ""], "").exits(0).prints("parents 0 1\n");
}

#[test]
fn an_init_forwards_signals_and_reaps_orphans() {
    let script = "echo is $$ of $PPID, $(cat /proc/1/comm), in $(id -G) >/proc/1/fd/1
        orphan=$(sleep 1 & echo $!); sleep 2; test -e /proc/$orphan || echo reaped
        kill -KILL 1; trap 'echo forwarded' USR1; kill -USR1 1; exec sleep 99";
    let keys = "init: true, user: '5:6', group_add: [audio, 77]";
    let text =
        replay(script, [keys, ""], "rules.r = { fault = 'terminate', on = 'a', at = '1s' }").exits(0).out;
    let parts =
        ["is 7 of 1, docker-init, in 6 29 77", "reaped", "forwarded", "killed by signal 15", "is 7 of 1"];
    assert_in_order(&text, &parts);
    replay("", ["group_add: [video]", ""], "").exits(2).notes("`video` is not in its /etc/group");
    replay("sleep 99", ["group_add: [video]", ""], "omit = { service = 'a', keys = 'group_add' }").exits(0);
}

#[test]
fn the_final_checks_wait_for_a_container_that_ignores_its_stop_signal() {
    let cluster = "faults_for = '2s'\nsettle = '5s'
        rules.r = { fault = 'terminate', on = 'a', at = '1s' }
        after_heal.check.command = 'echo checked'";
    let script = "sleep 3; echo up as $$; sleep 30; echo runs on; exec sleep 999";
    let text = replay(script, ["stop_grace_period: 1m", ""], cluster).exits(0).out;
    let parts =
        ["up as 1\n", "has no handler", "runs on\n", "killed by SIGKILL", "up as 1\n", "checked", "HELD"];
    assert_in_order(&text, &parts);
}

#[test]
fn a_quiet_stretch_or_a_signal_that_arrives_after_the_heal_ends_the_grace_period() {
    let stop = "faults_for = '6s'\nsettle = '5s'\nrules.r = { fault = 'terminate', on = 'a', at = '2s' }";
    for cause in [
        "server.b.actions.calm = 'echo stop faults for 9 >/dev/antithesis'
        rules.q = { action = 'calm', on = 'b', at = '3s' }",
        "rules.p = { fault = 'pause', on = 'a', at = '1s', lasts = '9s' }",
    ] {
        let cluster = format!("{stop}\n{cause}\ntest.t.command = 'sleep 9; echo nine seconds'");
        let text = replay("echo is up; exec sleep 999", ["stop_grace_period: 1m", ""], &cluster).exits(0).out;
        assert_in_order(&text, &["has no handler", "killed by SIGKILL", "is up", "nine seconds", "HELD"]);
    }
}

#[test]
fn an_unhealthy_container_recovers_unless_a_dependant_has_given_up() {
    let slow = "sleep 200; : >/up; exec sleep 9999";
    let check = |retries| format!("healthcheck: {{ test: test -e /up, interval: 40s, retries: {retries} }}");
    let dependant = "depends_on: { a: { condition: service_healthy } }";
    replay(&slow.replace("200", "130"), [&check(2), "depends_on: [a], healthcheck: { retries: 1 }"], "")
        .exits(0);
    replay(slow, [&check(2), dependant], "")
        .exits(2)
        .notes("is unhealthy: attempt 2")
        .notes("`start_period`");
    replay(&slow.replace("200", "330"), [&check(10), dependant], "").exits(0);
    replay("exec sleep 9999", [&check(2), ""], "").exits(2).notes("has never passed").notes("ready = false");
}

#[test]
fn the_cluster_file_adds_or_removes_the_init() {
    let script = "echo runs as $$; exec sleep 99";
    replay(script, ["", ""], "server.a.init = true").exits(0).prints("runs as 7\n");
    replay(script, ["init: true", ""], "server.a.init = false").exits(0).prints("runs as 1\n");
}

#[test]
fn a_check_that_inherits_has_the_interval_of_docker() {
    let script = "sleep 1; : >/up; sleep 20; echo is late; exec sleep 9999";
    let dependant = r#"depends_on: { a: { condition: service_healthy } },
        entrypoint: 'sh -c "echo follows; exec sleep 9999"'"#
        .replace('\n', "");
    for (inherits, order) in [(true, ["is late", "follows"]), (false, ["follows", "is late"])] {
        let ready = format!("server.a.ready = {{ command = 'test -e /up', inherit = {inherits} }}");
        let text = replay(script, ["", &dependant], &format!("faults_for = '40s'\n{ready}")).exits(0).out;
        // The report repeats the lines, so only their first occurrences show the order.
        let [first, second] = order.map(|line| text.find(line).unwrap());
        assert!(first < second, "{text}");
    }
}

#[test]
fn an_omitted_mount_is_absent() {
    let script = "test -e /extra && echo is mounted || echo is omitted; exec sleep 99";
    let keys = ["volumes: ['./image/data:/extra']", ""];
    replay(script, keys, "").exits(0).prints("is mounted\n");
    replay(script, keys, "omit = [{ service = 'a', mounts = ['/extra'] }]").exits(0).prints("is omitted\n");
}
