//! The judges of a cluster file: patterns, fields, models and commands.

use crate::cluster_file::{in_directory, lossy, one_seed};
use crate::fakes::{Scratch, read_text};

/// Returns a cluster whose client prints the lines between `|`.
fn printing(lines: &str, judges: &str) -> String {
    format!("faults = []\nclient.a.command = ['echo', {:?}]\n{judges}", lines.replace('|', "\n"))
}

#[test]
fn patterns_fields_and_models_accept_and_reject() {
    let scratch = Scratch::new("judges-rules");
    for (rule, lines, good, bad) in [
        (r"unique.pattern = 'id (\d) '", "id 1 at 5|id ", "2 at 5", "1 at 6"),
        ("agree = { field = ['k'], value = 'v', in = 'a' }", "k=1 v=2 t=3|k=1 t=4 v=", "2", "3"),
        ("never_decreases = 'term ', per = 'start'", "term 9|term ", "10", "8"),
        ("model = 'kv', initial_value = -1", "I [history] r read|I [history] r ok ", "-1", "-"),
        ("model = 'bank', total_amount = 9, in = ['a']", "I [history] r read|I [history] r ok 4 ", "5", "4"),
    ] {
        for (end, code) in [(good, 0), (bad, 1)] {
            one_seed(&scratch, printing(&[lines, end].concat(), &format!("judges.j = {{ {rule} }}")))
                .exits(code);
        }
    }
    for (rule, advice) in [
        ("unique.pattern = '('", "not a valid pattern"),
        ("unique = 'a', field = 'b'", "inside its rule"),
        ("never = { field = 'level', value = 'error' }", "select lines with"),
        ("model = 'serialisable'", "did you mean `serializable`"),
        ("model = 'set', initial_value = 0", "needs the model"),
        ("command = 'true'", "[judge.NAME]"),
    ] {
        one_seed(&scratch, printing("", &format!("judges.j = {{ {rule} }}")))
            .exits(2)
            .notes("line 3")
            .notes(advice);
    }
}

#[test]
fn the_directory_for_assertions_can_be_removed_but_not_moved_silently() {
    let scratch = Scratch::new("judges-assertions");
    let client = "faults = []\n[client.a]\ncommand = 'echo is ${ANTITHESIS_OUTPUT_DIR-unset}'";
    one_seed(&scratch, format!("{client}\nenv.ANTITHESIS_OUTPUT_DIR = ''")).exits(0).prints("is unset");
    scratch.put("c.toml", format!("{client}\nenv.ANTITHESIS_OUTPUT_DIR = '/tmp'"));
    in_directory(&scratch, "run c.toml --seeds 0..1 --jobs 1 --json")
        .exits(1)
        .prints("redirected-assertions");
}

#[test]
fn a_command_gets_the_run_and_passes_only_by_its_status() {
    let scratch = Scratch::new("judges-command");
    let judged = |command: &str| {
        let lines = r#"[history] {"process":0,"type":"invoke","f":"own"}|id 1"#;
        one_seed(
            &scratch,
            printing(lines, &format!("judges.u.unique = 'id '\njudge.j.command = '{command}'")),
        )
    };
    judged("cat - $SEEDFAST_LINES $SEEDFAST_HISTORY")
        .exits(0)
        .prints(r#""node":"a-0","program":"a","text":"id 1"}"#)
        .prints(r#""f":"own","value":null}"#);
    judged("grep ^id; exit 3").exits(1).prints("j-0: exited with status 3").prints("| id 1");
    judged("sleep 999").exits(1).prints("j-0: had not succeeded");
    judged("true; absent").exits(1).prints("status 127");
    judged("absent").exits(2).notes("install it");
}

#[test]
fn the_finding_of_a_command_is_shrunk_and_replays_from_its_bundle() {
    let scratch = lossy("judges-bundle");
    let text = read_text(scratch.file("c.toml"));
    let (servers, _) = text.split_once("[judges]").unwrap();
    scratch.put("c.toml", format!("{servers}[judge.once]\ncommand = './once.sh'"));
    scratch.put("once.sh", "#!/bin/sh\n[ $(grep -c ^created) -lt 2 ] || { echo created again; exit 1; }\n");
    let failure =
        in_directory(&scratch, "run c.toml --seeds 0..20 --jobs 1 --no-shrink --json").exits(1).json();
    let seed = &failure["failed"][0]["seed"];
    in_directory(
        &scratch,
        &format!("shrink seedfast-failures/c-{seed}.repro --jobs 1 --for 1s --out small.repro"),
    )
    .exits(0);
    scratch.put("once.sh", "#!/bin/sh\n");
    in_directory(&scratch, "replay small.repro").exits(1).prints("| created again").prints("the same trace");
}

#[test]
fn a_line_after_the_heal_ends_a_run_early() {
    let scratch = Scratch::new("judges-ends-when");
    let cluster = |lines: &str| {
        let server = "echo synced; sleep 2; echo synced; sleep 1; echo wrong; sleep 99";
        format!(
            "faults = []\nfaults_for = '1s'\nends_when = {lines}\nserver.a.command = {server:?}\njudges.j.never = 'wrong'"
        )
    };
    one_seed(&scratch, cluster("'synced'")).exits(0);
    one_seed(&scratch, cluster("['synced', { pattern = 'sy.c', in = 'a' }]")).exits(0);
    one_seed(&scratch, cluster("['synced', 'absent']")).exits(1);
    for (lines, advice) in [("[]", "needs a line"), ("7", "in quotes"), ("{ text = 'a', in = 'b' }", "`b`")] {
        one_seed(&scratch, cluster(lines)).exits(2).notes("line 3").notes(advice);
    }
}
