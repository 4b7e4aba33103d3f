//! `seedfast run cluster.toml`, with the shell as every program.

use crate::binary::{ended, seedfast};
use crate::fakes::{Ran, Scratch, read, read_text};

/// A server that loses its file in a power loss, unless it syncs it.
const LOSSY: &str = r#"faults = ["power_losses"]
faults_for = "1s"
settle = "2s"

[server.store]
command = "./store.sh"
ready = { line = "serving" }

[judges]
"created once" = { unique = "created " }
"#;
const STORE: &str = "#!/bin/sh\n[ -s id ] || { echo 7 >id; echo created id; }\necho serving\nexec sleep 99\n";

pub(crate) fn in_directory(scratch: &Scratch, line: &str) -> Ran {
    ended(seedfast(&Vec::from_iter(line.split(' '))).current_dir(scratch.path()).output())
}

pub(crate) fn one_seed(scratch: &Scratch, text: impl AsRef<[u8]>) -> Ran {
    scratch.put("c.toml", text);
    in_directory(scratch, "replay c.toml 0 --verbose --kind log")
}

pub(crate) fn lossy(name: &str) -> Scratch {
    let scratch = Scratch::new(name);
    scratch.put("c.toml", LOSSY);
    scratch.put("store.sh", STORE);
    scratch
}

#[test]
fn a_failure_is_replayed_shrunk_and_fixed() {
    let scratch = lossy("file-commands");
    let run = |line: &str| in_directory(&scratch, line);
    let failure = run("run c.toml --seeds 0..20 --jobs 1 --no-shrink --json --junit j.xml").exits(1).json();
    let seed = &failure["failed"][0]["seed"];
    let (replay, bundle) = (format!("replay c.toml {seed}"), format!("seedfast-failures/c-{seed}.repro"));
    assert!(read_text(scratch.file("j.xml")).contains(&replay));
    run(&replay).exits(1).prints("created once");
    run(&format!("shrink {bundle} --jobs 1 --for 1s --out small.repro")).exits(0);
    run("show small.repro").exits(0);

    let elsewhere = Scratch::new("file-elsewhere");
    elsewhere.put("b.repro", read_text(scratch.file(&bundle)).replace(scratch.path(), "/absent"));
    in_directory(&elsewhere, "replay b.repro").exits(1).prints("recorded the same trace");

    scratch.put("store.sh", STORE.replace(">id;", ">id; sync;"));
    run(&format!("replay {bundle}")).exits(1).notes("the bundle's copy of store.sh");
    run(&format!("replay c.toml {bundle}")).exits(0).notes("other files").notes("store.sh");
    run(&format!("fixed {bundle} --jobs 1 --variations 2 --rate 9/10")).exits(0);
}

#[test]
fn parts_of_a_campaign_need_the_same_files() {
    let scratch = lossy("file-shards");
    let part = |index: u8| {
        let options = "--seeds 0..3 --rerun 0 --no-shrink --resume";
        in_directory(&scratch, &format!("run c.toml {options} --shard {index}/3 --out parts/{index}"))
    };
    assert!(part(1).code < 2 && part(2).code < 2);
    assert_eq!(in_directory(&scratch, "merge parts --partial --json").json()["seeds"], 2);
    scratch.put("store.sh", format!("{STORE}# edited\n"));
    part(1).exits(2).notes("another campaign (store.sh ");
    part(3);
    in_directory(&scratch, "merge parts").exits(2).notes("(store.sh ");
}

#[test]
fn an_executable_may_move_but_is_named_if_it_differs_or_lacks_a_library() {
    let [first, second] = ["file-first", "file-second-checkout"].map(Scratch::new);
    for scratch in [&first, &second] {
        std::fs::copy("/bin/sh", scratch.file("tool")).unwrap();
        scratch
            .put("c.toml", "client.a.command = ['./tool', '-c', 'echo bad $0']\njudges.good.never = 'bad'");
    }
    in_directory(&first, "run c.toml --seeds 0..1 --no-shrink --out .").exits(1);
    let replay = || in_directory(&second, &format!("replay {}", first.file("c-0.repro")));
    assert_eq!(replay().exits(1).prints("recorded the same trace").err, "");

    let mut tool = read("/bin/sh");
    tool.push(0);
    second.put("tool", &tool);
    assert!(!replay().exits(1).notes("other files").notes("/opt/cluster/tool ").err.contains("libc"));
    let name = memchr::memmem::find(&tool, b"libc.so.6").unwrap();
    tool[name + 3] = b'Q';
    second.put("tool", &tool);
    replay().exits(2).notes("c.toml, line 1").notes("libQ.so.6");
}

#[test]
fn a_stored_bundle_and_campaign_open() {
    let stored = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/campaigns/cluster-file");
    let run = |arguments: &[&str]| ended(seedfast(arguments).output());
    run(&["merge", stored]).exits(1).prints("replay stored.toml 0");
    run(&["replay", &format!("{stored}/stored-0.repro")]).exits(1).prints("a-0 logged \"bad\"");
}

#[test]
fn programs_wait_for_the_servers_to_be_ready() {
    let scratch = Scratch::new("file-ready");
    let text = r#"faults = []
        numbers.COUNT = [4, 4]
        [server.app]
        command = "cat greeting; sleep 1; echo step 3"
        templates.greeting = "step 2 on {host} at {address}\n"
        after = "db"
        ready.line = "step 3"
        [server.db]
        setup = "echo up"
        command = "sleep 30; echo step 1 up"
        ready.line = "up"
        [client.user]
        command = "host=own; echo step $COUNT ${host} $WHO"
        env.WHO = "{host}""#;
    let ran = one_seed(&scratch, text).exits(0);
    let steps = Vec::from_iter(ran.out.lines().filter_map(|line| Some(line.split_once("  step ")?.1)));
    assert_eq!(steps, ["1 up", "2 on app-0 at 10.0.0.1", "3", "4 own user-0"]);
    let never = one_seed(&scratch, text.replace("ready.line = \"up\"", "ready.port = 80")).exits(2);
    never.notes("db-0").notes("port 80").notes("step 1 up");
    one_seed(&scratch, format!("{text}\n").replace("setup =", "after = 'app'\nsetup ="))
        .exits(2)
        .notes("for itself");
}

#[test]
fn each_judge_accepts_and_rejects() {
    let scratch = Scratch::new("file-judges");
    let history =
        |read| format!("[history] a write 7 x|[history] a ok|[history] b read - x|[history] b ok {read}");
    for (rule, good, bad) in [
        ("never = 'E', in = 'a'", "ok", "an E"),
        ("unique = 'id '", "id 1|id 2", "id 1|id 1"),
        ("agree = 'slot '", "x slot 1|x slot 1", "x slot 1|y slot 1"),
        ("at_end = 'done'", "done", "ok"),
        ("eventually = 'fine', within = '1s'", "fine", "ok"),
        ("every = 'got ', has = 'put '", "got 1|put 1", "got 1|put 2"),
        ("every = 'got ', follows = 'put '", "put 1|got 1", "got 1|put 1"),
        ("never = 'absent'", &history(7), &history(8)),
    ] {
        for (lines, code) in [(good, 0), (bad, 1)] {
            let program = format!("after_heal.a.command = ['echo', {:?}]", lines.replace('|', "\n"));
            let text =
                format!("faults = []\nclient.b.command = 'echo E'\n{program}\njudges.j = {{ {rule} }}");
            let ran = one_seed(&scratch, text).exits(code);
            assert_eq!(ran.out.contains("legal until a-0 logged \"[history] b ok 8\""), lines == history(8));
        }
    }
}

#[test]
fn files_as_editors_save_them_give_the_same_run() {
    let scratch = lossy("file-editors");
    let plain = one_seed(&scratch, LOSSY).prints("serving").out.clone();
    let windows = |text: &str| format!("\u{feff}{}", text.replace('\n', "\r\n"));
    scratch.put("store.sh", windows(STORE));
    assert_eq!(one_seed(&scratch, windows(LOSSY)).out, plain);
    let utf16 = Vec::from_iter(windows(LOSSY).encode_utf16().flat_map(u16::to_le_bytes));
    assert_eq!(one_seed(&scratch, utf16).out, plain);
}

#[test]
fn a_mistake_is_one_sentence_with_its_line() {
    let scratch = lossy("file-mistakes");
    for (right, wrong, expected) in [
        ("faults_for", "fault_for", "line 2: unknown key `fault_for`; did you mean `faults_for`?"),
        (
            "power_losses",
            "power-loss",
            "line 1: `faults` cannot be `power-loss`; did you mean `power_losses`?",
        ),
        ("\"1s\"", "1", "line 2: `faults_for` needs a time"),
        ("\"2s\"", "\"2s", "line 3: this is not valid TOML"),
        ("server.store", "servers.store", "line 5: unknown key `servers`; did you mean `server`?"),
        ("[server.store]", "[[server]]", "line 5: `server` needs a table, such as [server.NAME]"),
        ("server.store", "server.Store", "line 5: `Store` is not a host name"),
        ("command", "comand", "line 6: unknown key `comand`; did you mean `command`?"),
        ("./store.sh", "no-such-program -x", "line 6: the executable `no-such-program`"),
        ("./store.sh", "./absent", "line 6: cannot read the program ./absent"),
        ("ready", "replicas = 3\nready", "line 7: unknown key `replicas`; did you mean `instances`?"),
        ("ready", "instances = 0\nready", "line 7: `instances` needs a whole number from 1 to 64"),
        ("ready", "warm_up = '1s'\nready", "line 7: unknown key `warm_up`; it concerns the whole cluster"),
        ("ready", "files = ['absent']\nready", "line 7: cannot read"),
        ("ready", "after = 'stor'\nready", "line 7: `after` cannot be `stor`; did you mean `store`?"),
        ("line =", "lines =", "line 7: unknown key `lines`; did you mean `line`?"),
        ("unique", "every", "line 10: `created once` needs one rule"),
        (LOSSY, "", "line 1: there is no program"),
    ] {
        let ran = one_seed(&scratch, LOSSY.replace(right, wrong)).exits(2);
        assert_eq!(ran.notes(&format!("c.toml, {expected}")).err.lines().count(), 1);
    }
    in_directory(&scratch, "run absent.toml").exits(2).notes("cannot read absent.toml");
}

#[test]
fn a_server_that_detaches_or_quits_is_named() {
    let scratch = Scratch::new("file-daemon");
    let text = "faults = []\nclient.c.command = 'sleep 999'\n[server.s]\nready.line = 'up'\ncommand = 'echo up; sleep 0.01'";
    scratch.put("c.toml", text);
    let quits = in_directory(&scratch, "replay c.toml 0").exits(1);
    assert!(!quits.prints("s-0 has exited with status 0").out.contains("ld.so.cache"));
    scratch.put("c.toml", text.replace("0.01", "0.01; sleep 999 &"));
    in_directory(&scratch, "run c.toml --seeds 1 --no-shrink")
        .exits(1)
        .prints("s-0  ready: went into the background");
}

#[test]
fn gdb_shows_the_stack_of_an_executable() {
    if std::process::Command::new("gdb").arg("--version").output().is_err() {
        return seedfast_testkit::skip::leave_out("gdb is not installed");
    }
    let scratch = Scratch::new("file-gdb");
    scratch.put("c.toml", "faults = []\nclient.c.command = ['bash', '-c', 'kill -SEGV $$']");
    in_directory(&scratch, "replay c.toml 0 --gdb").exits(0).prints("in kill_builtin").prints("in main");
}

#[test]
fn fixed_is_undecided_if_the_judge_has_nothing_left_to_examine() {
    let scratch = Scratch::new("file-fixed-warning");
    for (judge, edits) in [
        ("never = 'bad 1'", [("true", 2, "a: no-output"), ("echo good", 0, "FIXED")]),
        ("unique = 'bad '", [("echo poor 1; echo poor 1", 2, "a: no-match"), ("echo bad 1", 0, "FIXED")]),
    ] {
        let put = |command: &str| {
            scratch.put("c.toml", format!("faults = []\nclient.c.command = '{command}'\njudges.a.{judge}"))
        };
        put("echo bad 1; echo bad 1");
        in_directory(&scratch, "run c.toml --seeds 0..1 --no-shrink --out o").exits(1);
        for (command, code, phrase) in edits {
            put(command);
            in_directory(&scratch, "fixed o/c-0.repro --jobs 1 --variations 0 --rate 9/10")
                .exits(code)
                .prints(phrase);
        }
    }
}

#[test]
fn fixed_runs_further_seeds_to_refute_a_warning() {
    let scratch = Scratch::new("file-fixed-refuted");
    let put = |command: &str| {
        let file = format!(
            "faults = []\nnumbers.N = [1, 30]\nclient.c.command = '{command}'\njudges.a.unique = 'leads '"
        );
        scratch.put("c.toml", file)
    };
    put("echo leads 1; echo leads 1");
    in_directory(&scratch, "run c.toml --seeds 0..1 --no-shrink --out o").exits(1);
    put("[ $N != 17 ] || echo leads 1");
    let fixed = "fixed o/c-0.repro --jobs 1 --variations 0 --rate 99/100 --for 10m --json";
    let report = in_directory(&scratch, fixed).exits(0).json();
    assert!(report["fresh"]["held"].as_u64() > report["seeds_needed"].as_u64(), "{report}");
}

#[test]
fn an_exploration_finds_the_power_loss() {
    let scratch = lossy("file-explore");
    scratch.put("store.sh", STORE.replace("exec", "sleep 0.2; echo late >other; exec"));
    in_directory(&scratch, "explore c.toml --deviations power --jobs 1 --no-shrink")
        .exits(1)
        .prints("created once");
}

#[test]
fn a_workload_is_judged_through_its_adapter() {
    const IDS: &str = r#"faults = []
[workload.ids]
kind = "unique-ids"
operations = 10
command = """n=0; while read -r line; do n=$((n + 1)); echo '{"type":"ok","value":"{host}-'$n'"}'; done"""
"#;
    let scratch = Scratch::new("file-workload");
    one_seed(&scratch, IDS).exits(0).prints("ids-4");
    one_seed(&scratch, IDS.replace("{host}", "")).exits(1).prints("unique-ids");
    one_seed(&scratch, IDS.replace("operations = 10", "model = \"set\""))
        .exits(2)
        .notes("line 4: `set` cannot");
}
