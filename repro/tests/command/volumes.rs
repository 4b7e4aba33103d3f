//! Volumes that nodes share, and the devices of mounts.

use crate::compose::{CLUSTER, project, run};
use crate::fakes::Ran;

const LOGS: &str = "replay c.toml 0 --verbose --kind log";

/// Runs functions of `volumes.py` on two instances of a program.
fn on_two_nodes(top: &str, role: &str, cases: &str, line: &str) -> Ran {
    let cluster = format!(
        "{top}\n[{role}.p]\ninstances = 2\nfiles = 'p.py'\nmounts.'/v'.volume = 'v'\n\
         command = '/usr/bin/python3 -S p.py {{instance}} {cases}'"
    );
    run(&project(&[("c.toml", &cluster), ("p.py", include_str!("volumes.py"))]), line)
}

#[test]
fn nodes_share_files_locks_watches_and_sockets() {
    on_two_nodes("faults = []", "test", "files contention watches sockets", LOGS).exits(0);
}

#[test]
fn a_crash_releases_locks_and_sockets_and_loses_no_write() {
    for fault in ["kill", "power_loss"] {
        let top = format!(
            "faults_for = '9s'\nscript.steps = [{{ at = '3s', fault = '{fault}', on = 'p-0', lasts = '5s' }}]"
        );
        on_two_nodes(&top, "server", "crash", LOGS).exits(0).prints("took over");
        on_two_nodes(&top, "server", "backlog", LOGS).exits(0).prints("arrived: True").prints("kept: True");
    }
}

/// Runs `a`, which replaces a file of a volume once and then loses power, beside `b`, which mounts that volume too.
fn with_power_loss(sync: &str, other: &str, line: &str) -> Ran {
    let cluster = format!(
        "faults = []\nsettle = '2s'\nrules.r = {{ fault = 'power_loss', on = 'a', at = '1s', lasts = '1s' }}
        judges.durable = {{ never = 'lost the value' }}
        [server.a]\nmounts.'/v'.volume = 'v'\ncommand = '''
        if mkdir /data/begun; then sync; sleep 0.5; echo value >/v/new; mv /v/new /v/f; {sync}
        else grep -qs value /v/f || echo lost the value; fi; echo serves; sleep 99'''\n{other}"
    );
    run(&project(&[("c.toml", &cluster)]), line)
}

const READER: &str =
    "[server.b]\nmounts.'/v'.volume = 'v'\nread_only = '/v'\ncommand = 'echo reads; sleep 99'";
const SEEDS: &str = "run c.toml --seeds 0..12 --jobs 1 --no-shrink --rerun 12";

#[test]
fn a_volume_with_one_writer_loses_what_that_has_not_synced() {
    let writes_first =
        format!("{READER}\n[after_boot.c]\nmounts.'/v'.volume = 'v'\ncommand = 'echo old >/v/f'");
    for others in [READER, &writes_first] {
        with_power_loss("", others, SEEDS).exits(1).prints("BROKEN").prints("/v/");
        with_power_loss("sync /v/f", others, SEEDS).exits(1).prints("the directory /v was not synced");
        with_power_loss("sync /v/f /v", others, SEEDS).exits(0);
    }
    with_power_loss("sync", READER, SEEDS).exits(0);
    with_power_loss("", &READER.replace("reads;", "reads; sleep 0.8; sync /v/f;"), SEEDS).exits(0);
}

#[test]
fn readers_lose_power_with_their_writer() {
    let starts = |ran: Ran| ran.exits(0).out.matches("log         reads").count();
    assert_eq!(starts(with_power_loss("sync", READER, LOGS)), 2);
    // Each of the two reads the volume of the other.
    let cluster = "faults = []\nsettle = '2s'\nrules.r = { fault = 'power_loss', on = 'a', at = '1s', lasts = '1s' }
        server.a = { command = 'echo reads; sleep 99', mounts = { '/v'.volume = 'v', '/w'.volume = 'w' }, read_only = '/w' }
        server.b = { command = 'echo reads; sleep 99', volumes_from = 'a:ro', mounts.'/w'.volume = 'w' }";
    assert_eq!(starts(run(&project(&[("c.toml", cluster)]), LOGS)), 4);
}

#[test]
fn a_volume_that_power_losses_spare_is_a_warning() {
    let second_writer = READER.replace("read_only = '/v'", "");
    let test = READER.replace("server.b", "test.b").replace("sleep 99", "sleep 3");
    for other in [&second_writer, &test] {
        with_power_loss("", other, SEEDS)
            .exits(1)
            .prints("DOUBTFUL")
            .prints("untested-volume")
            .prints("/v/f");
    }
}

#[test]
fn a_spared_change_of_names_is_a_warning_unless_it_is_of_a_lock() {
    for (change, is_warned) in [
        (": >/v/done", true),
        ("mv /v/old /v/new", true),
        ("rm /v/old", true),
        (": >/v/old", true),
        (": >/v/a.lock; rm /v/a.lock; : >/v/LOCK; mkfifo /v/fifo", false),
    ] {
        let cluster = format!(
            "faults = []\nsettle = '2s'\nrules.r = {{ fault = 'power_loss', on = 'a', at = '1s', lasts = '1s' }}
            judges.j.at_end = 'serves'
            [server.a]\nmounts.'/v'.volume = 'v'\ncommand = 'sleep 0.5; mkdir /data/begun && sync && {change}; echo serves; sleep 99'
            [server.b]\nmounts.'/v'.volume = 'v'\ncommand = 'echo text >/v/old; sleep 99'"
        );
        let ran = run(&project(&[("c.toml", &cluster)]), "run c.toml --seeds 0..2 --jobs 1 --no-shrink");
        assert_eq!(ran.exits(is_warned.into()).out.contains("untested-volume"), is_warned, "{change}");
    }
}

#[test]
fn a_sync_of_a_shared_volume_leaves_the_disk_of_the_node_unsynced() {
    let cluster = "faults = []\nsettle = '1s'\nrules.r = { fault = 'blackout', at = '1s', lasts = '1s' }
        [server.s]\ninstances = 4\nmounts.'/v'.volume = 'v'
        command = 'sleep 0.5; echo text >/data/f; sync -f /v; sleep 99'";
    run(&project(&[("c.toml", cluster)]), LOGS).exits(0).prints("power loss: ").prints("/data/f");
}

#[test]
fn a_replay_shows_the_shared_files_of_a_stopped_run() {
    on_two_nodes("faults = []", "server", "crash", "replay c.toml 0 --at 2s").exits(0).prints("/v/file");
}

#[test]
fn sqlite_shares_its_log_through_a_mapping_under_faults_and_after_a_shared_boot() {
    let top =
        "faults = ['crashes', 'power_losses', 'pauses']\nboot_once = true\nfaults_for = '3s'\nsettle = '5s'
        judges.intact.never = 'damaged|Error'\njudges.both.at_end = '2 writers'\nallow_warnings = 'untested-volume'";
    on_two_nodes(top, "server", "database", "run c.toml --seeds 0..3 --jobs 1 --no-shrink").exits(0);
}

#[test]
fn sharing_that_is_not_modelled_is_refused_by_name() {
    for (case, expected) in [
        ("fifo", "a FIFO between nodes, at /v/fifo"),
        ("datagrams", "datagrams between nodes, at /v/socket"),
        ("descriptors", "passing descriptors between nodes, at /v/socket"),
        ("futex", "a futex between nodes, at /v/semaphore"),
    ] {
        on_two_nodes("faults = []", "test", case, LOGS).exits(1).prints(expected);
    }
}

#[test]
fn services_share_volumes_and_bind_mounts_as_on_one_host() {
    let compose = "
services:
  b:
    image: b
    command: /part/second
    depends_on: { a: { condition: service_completed_successfully } }
    volumes_from: ['a:ro']
    volumes:
      - data:/whole
      - { type: volume, source: data, target: /part, volume: { subpath: sub } }
      - ./src/out:/out
      - /dev/null:/whole/hidden
  a:
    image: a
    command: sh -e /src/first
    volumes: [data:/data, /data/nested, ./src:/src]
volumes: { data: }
";
    let first = "mkdir /data/sub /src/out; cp /src/second /data/sub; rm /src/gone
        echo one >/data/nested/f; echo two >/src/out/f; echo three >>/src/text; echo four >/data/hidden";
    let second = "#!/bin/sh
        echo read $(cat /data/nested/f /out/f /src/text /whole/hidden) /whole/* /whole/nested/* /src/g*.
        echo paths $(for d in /part /part/.. /whole/sub /data/sub/..; do env -C $d pwd -P; done).
        echo wrote $(for d in /data/sub /part /whole/sub /src/out /out; do touch $d/new && echo $d; done).
        [ /part/new -ef /data/sub/new ] && ! ln /part/new /whole/link && grep /part /proc/self/mountinfo
        grep ' /data ' /proc/mounts";
    let cluster = format!("{CLUSTER}test.t = {{ command = 'ls /d/sub/new', mounts.'/d'.volume = 'data' }}");
    let scratch = project(&[
        ("compose.yaml", compose),
        ("c.toml", &cluster),
        ("src/first", first),
        ("src/second", second),
        ("src/text", "zero\n"),
        ("src/gone", ""),
    ]);
    let ran = run(&scratch, LOGS).exits(0);
    ran.prints(
        "read one two zero three /whole/hidden /whole/nested /whole/old /whole/sub /whole/nested/* /src/g*.",
    );
    ran.prints("paths /part / /whole/sub /data.").prints("wrote /part /whole/sub /out.");
    ran.prints("253:0 /sub /part rw,")
        .prints("/data ext4 ro,")
        .notes("shared volumes: a-0:/data/nested, data, src");
    assert!(scratch.0.join("src/gone").exists() && !scratch.0.join("src/out").exists());
}

/// Runs a script of `a` and then one of `b`, each with its volumes.
fn in_turn([a, of_a]: [&str; 2], [b, of_b]: [&str; 2], cluster: &str) -> Ran {
    let compose = format!(
        "services:
          a: {{ image: a, command: [sh, -c, '{a}; sleep 999'], volumes: [{of_a}] }}
          b: {{ image: b, command: [sh, -c, 'sleep 1; {b}; sleep 999'], volumes: [{of_b}] }}"
    );
    let cluster = format!("{CLUSTER}{cluster}");
    run(&project(&[("compose.yaml", &compose), ("c.toml", &cluster), ("state/pg/old", "")]), LOGS)
}

#[test]
fn one_node_sees_its_own_changes_through_overlapping_binds() {
    in_turn([": >/inner/new; echo /outer/pg/*", "./state:/outer, ./state/pg:/inner"], [":", ""], "")
        .exits(0)
        .prints("/outer/pg/new");
    let nested = in_turn([":", "./state:/outer, ./state/pg:/outer/pg"], [":", ""], "").exits(0);
    assert!(!nested.err.contains("shared volumes"), "{}", nested.err);
}

#[test]
fn a_mount_of_the_whole_project_does_not_protect_a_database_from_faults() {
    let database = [": >/data/new", "./state/pg:/data"];
    let reader = ["echo sees /app/state/pg/*", ".:/app"];
    let ran = in_turn(database, reader, "").exits(0);
    ran.notes("do not show: a:/data").prints("sees /app/state/pg/old\n");
    assert!(!ran.err.contains("shared volumes"), "{}", ran.err);
    in_turn(database, [": >/app/state/pg/f", ".:/app"], "")
        .exits(1)
        .prints("data directory (/app/state/pg; give");
    in_turn(database, [": >/app/state/pg/f", ".:/app, /app/state/pg"], "").exits(0);
    for shared in [
        in_turn(database, reader, "server.a.mounts.'/data' = { from = 'state/pg', shared = true }"),
        in_turn(database, [reader[0], "./state:/app/state"], ""),
        in_turn([": >/uploads/new", "./state/pg:/uploads"], reader, ""),
    ] {
        shared.exits(0).prints("sees /app/state/pg/new");
    }
}

#[test]
fn a_volume_has_its_own_device_and_only_compose_forbids_links_to_it() {
    let script = "touch /f; echo $HOSTNAME $(stat -c %d / /data /v /t | sort -u | wc -l) \
        $(grep -cE ' /(data|v|t) ' /proc/mounts) $(ln /f /v/f && echo linked).";
    let compose = "services:\n  a: &a { image: a, command: sh /s, volumes: [./s:/s:ro, /data, /v], tmpfs: /t }\n  b: *a";
    let cluster = format!(
        "{CLUSTER}test.t = {{ command = 'sh s', files = 's', mounts = {{ '/v' = 'empty', '/t' = 'tmpfs' }} }}"
    );
    let scratch = project(&[("compose.yaml", compose), ("c.toml", &cluster), ("s", script)]);
    run(&scratch, LOGS).exits(0).prints("a-0 4 3 .").prints("t-0 4 3 linked.");
}

#[test]
fn mistakes_in_volumes_have_their_lines() {
    for (key, expected) in [
        ("mounts.'/v'.volume = 'medai'", "did you mean `media`?"),
        ("mounts.'/v'.volume = 'media/../x'", "cannot name a volume"),
        ("mounts.'/v' = { volume = 'media', shared = true }", "unknown key `shared`"),
        ("volumes_from = 'other'", "`other`, which is no program"),
        ("volumes_from = 't'", "lead back to it"),
    ] {
        let cluster = format!(
            "server.s = {{ command = 'true', mounts.'/v'.volume = 'media' }}\n[test.t]\ncommand = 'true'\n{key}"
        );
        run(&project(&[("c.toml", &cluster)]), LOGS).exits(2).notes("line 4: ").notes(expected);
    }
}
