//! Tests `check`: its verdicts and exit codes, and the EDN that `replay --history` writes.

use crate::fakes::{Scratch, read_text, seedfast, seedfast_over};
use serde_json::json;

/// Returns the first block of a language on the manual's page about transactions.
fn example(language: &str) -> String {
    let page = read_text(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/simulating/transactions.md"));
    let block = page.split("```").find_map(|block| block.strip_prefix(language));
    block.expect("the page has the example").trim_start().into()
}

#[test]
fn write_skew_is_reported_as_the_manual_shows() {
    let scratch = Scratch::new("check-skew");
    let path = scratch.put("skew.jsonl", example("json"));
    let shown = example("text").replace("skew.jsonl", &path);
    seedfast(&["check", &path, "--model", "serializable"]).exits(1).prints(shown.split_once('\n').unwrap().1);
    seedfast(&["check", &path, "--model", "snapshot-isolation"]).exits(0).prints("1 G2-item").prints("HELD");
    let report = seedfast(&["check", &path, "--json"]).exits(1).json();
    assert_eq!(report["model"], "strict-serializable");
    assert_eq!(report["anomalies"][0]["lines"], json!([1, 2]));
}

#[test]
fn a_history_that_was_not_checked_is_no_pass() {
    let scratch = Scratch::new("check-refused");
    let check = |text: &str| seedfast(&["check", &scratch.put("history", text)]).exits(2);
    check("[]").notes("nothing to check");
    check("0 :invoke :add 1").notes("add --model");
    check(&example("json").replace("\"ok\"", "ok")).notes("history: line 3: ");
    check(&example("json").replace("\"ok\"", "\"info\"")).prints("UNCHECKED");
    let counter = scratch.put("counter", "0 :invoke :add 1\n0 :ok :add 1");
    seedfast(&["check", &counter, "-m", "counter"])
        .exits(1)
        .prints("DOUBTFUL")
        .prints("if intended  --allow-warning unchecked");
    seedfast(&["check", &counter, "-m", "counter", "--allow-warning", "unchecked"]).exits(0).prints("HELD");
    seedfast(&["check", &counter, "-m", "counter", "--allow-warning", "unsorted"]).exits(1);
    seedfast(&["check", &counter, "--allow-warning", "all"]).exits(2).notes("no-invocations");
    seedfast(&["check", &counter, "-m", "counter", "--strict"]).exits(2);
}

/// Returns the log of operations that follow each other, each given as its function, argument and result.
fn log(operations: &[[&str; 3]]) -> String {
    let entries =
        |[f, argument, result]: &[&str; 3]| format!("0 :invoke :{f} {argument}\n0 :ok :{f} {result}\n");
    operations.iter().map(entries).collect()
}

#[test]
fn a_read_of_a_value_that_was_never_written_breaks_every_model() {
    let scratch = Scratch::new("check-unwritten");
    let help = seedfast(&["check", "--help"]).exits(0).out;
    let (models, _) = help.rsplit_once("Models: ").unwrap().1.split_once("\n\n").unwrap();
    for model in models.split(',').map(str::trim) {
        // The value 9 stands between two correct reads, because some models look at the last read only.
        let around = |write, f, [right, wrong]: [&'static str; 2], argument| {
            log(&[write, [f, argument, right], [f, argument, wrong], [f, argument, right]])
        };
        let histories = match model {
            "linearizable" | "cas-register" | "kv" | "causal" | "causal-convergence" => {
                vec![around(["write", "1", "1"], "read", ["1", "9"], "nil")]
            }
            "set" | "set-full" | "linearizable-set" => {
                vec![around(["add", "1", "1"], "read", ["[1]", "[1 9]"], "nil")]
            }
            "broadcast" => vec![around(["broadcast", "1", "1"], "read", ["[1]", "[1 9]"], "nil")],
            "comments" => vec![around(["write", "1", "1"], "read", ["[1]", "[1 9]"], "nil")],
            "sequential" => vec![around(["write", "1", "1"], "read", ["[1 [1]]", "[9 [9]]"], "nil")],
            "echo" => vec![log(&[["echo", "1", "{:echo 9}"]])],
            "kafka" => vec![log(&[["poll", "[[:poll]]", "[[:poll {1 [[0 9]]}]]"]])],
            "counter" | "pn-counter" => vec![around(["add", "1", "1"], "read", ["1", "9"], "nil")],
            "queue" | "exactly-once-queue" | "fifo-queue" => {
                vec![log(&[["enqueue", "1", "1"], ["dequeue", "nil", "9"]])]
            }
            "stream" => vec![log(&[["send", "1", "1"], ["poll", "nil", "[[0 1] [1 9]]"]])],
            "bank" => {
                vec![log(&[["read", "nil", "[5 5]"], ["read", "nil", "[1 9]"], ["transfer", "nil", "nil"]])]
            }
            // These have no reads.
            "mutex" | "fenced-lock" | "unique-ids" => Vec::new(),
            _ => vec![
                around(
                    ["txn", "[[:w :k 1]]", "[[:w :k 1]]"],
                    "txn",
                    ["[[:r :k 1]]", "[[:r :k 9]]"],
                    "[[:r :k nil]]",
                ),
                log(&[["txn", "[[:r :k nil]]", "[[:r :k [9]]]"]]),
            ],
        };
        for history in histories {
            let path = scratch.put("history", history);
            let report = seedfast(&["check", &path, "--model", model, "--json"]).exits(1).json();
            let name = report["anomalies"][0]["name"].as_str().unwrap();
            assert!(["unexpected", "garbage-read", "too-high"].contains(&name), "{model}: {name}");
        }
    }
}

#[test]
fn the_registers_of_transactions_can_have_an_initial_value() {
    let scratch = Scratch::new("check-initial");
    let read = |result| ["txn", "[[:r :k nil]]", result];
    let write = ["txn", "[[:w :k 1]]", "[[:w :k 1]]"];
    let check = |operations: &[[&str; 3]], initial| {
        let path = scratch.put("history", log(operations));
        seedfast(&["check", &path, "--model", "rw-register", "--initial-value", initial])
    };
    let fresh = [read("[[:r :k 0]]"), write, read("[[:r :k 1]]")];
    check(&fresh, "0").exits(0);
    check(&fresh, "7").exits(1).prints("garbage-read");
    check(&fresh, "1").exits(2).notes("1 is the initial state");
    check(&[write, read("[[:r :k 0]]")], "0").exits(1).prints("G-single-process");
    let append = ["txn", "[[:append :k 1]]", "[[:append :k 1]]"];
    check(&[append, read("[[:r :k [0 1]]]")], "[0]").exits(2).notes("lists start empty");
}

#[test]
fn registers_that_begin_at_a_value_get_a_hint() {
    let scratch = Scratch::new("check-hint");
    let check = |model, operations: &[[&str; 3]]| {
        seedfast(&["check", &scratch.put("history", log(operations)), "--model", model]).exits(1)
    };
    let of_registers = [["read", "nil", "0"], ["write", "1", "1"]];
    let of_transactions = [["txn", "[[:r :k nil]]", "[[:r :k 0]]"], ["txn", "[[:w :k 1]]", "[[:w :k 1]]"]];
    for (model, [read, write]) in [
        ("causal", of_registers),
        ("causal-convergence", of_registers),
        ("linearizable", of_registers),
        ("rw-register", of_transactions),
        ("multi-register", of_transactions),
    ] {
        check(model, &[read, write]).prints("add --initial-value 0");
        // No initial value explains a read that follows a write.
        let corrupt = check(model, &[write, read]);
        assert!(!corrupt.out.contains("--initial-value"), "{model}: {}", corrupt.out);
    }
    check("long-fork", &of_transactions).prints("add --initial-value 0");
    let [read, write] = of_registers;
    check("causal", &[read, write, read]).prints("add --initial-value 0");
}

#[test]
fn read_init_is_a_read() {
    let scratch = Scratch::new("check-read-init");
    let check = |operations: &[[&str; 3]]| {
        let path = scratch.put("history", log(operations));
        seedfast(&["check", &path, "--model", "causal", "--initial-value", "0"])
    };
    let read = ["read-init", "[7 nil]", "[7 0]"];
    let write = ["write", "[7 1]", "[7 1]"];
    check(&[read, write]).exits(0);
    check(&[write, read]).exits(1).prints("1 stale");
}

#[test]
fn a_refusal_lists_only_functions_that_the_model_decides() {
    let scratch = Scratch::new("check-functions");
    let path = scratch.put("history", log(&[["jump", "1", "1"]]));
    seedfast(&["check", &path, "--model", "causal"]).exits(2).notes("functions read, write, get, put;");
    seedfast(&["check", &path, "--model", "linearizable"]).exits(2).notes("write, cas, delete");
}

#[test]
fn an_element_that_was_never_acknowledged_is_not_called_lost() {
    let scratch = Scratch::new("check-vanished");
    let reads = log(&[["add", "1", "1"], ["read", "nil", "[1 2]"], ["read", "nil", "[1]"]]);
    let path = scratch.put("history", format!("1 :invoke :add 2\n1 :info :add 2\n{reads}"));
    seedfast(&["check", &path]).exits(1).prints("never acknowledged").prints("set-full: 1 vanished");
    seedfast(&["check", &path, "--model", "set"]).exits(0);
}

#[test]
fn a_history_is_exported_as_edn_by_its_extension() {
    let scratch = Scratch::new("check-export");
    let path = scratch.file("history.edn");
    seedfast_over(&seedfast_scenarios::all(), &["replay", "steady", "1", "--history", &path]).exits(0);
    assert!(read_text(&path).contains(":type :invoke"));
}

#[test]
fn the_concatenated_logs_of_two_clients_get_a_warning() {
    let scratch = Scratch::new("check-unsorted");
    let write = "{:type :invoke :f :write :value 1 :time 3} {:type :ok :f :write :time 4}";
    let read = "{:type :invoke :f :read :time 1} {:type :ok :f :read :time 2}";
    seedfast(&["check", &scratch.put("unsorted", format!("{write}{read}"))]).exits(1).prints("sort them");
    seedfast(&["check", &scratch.put("sorted", format!("{read}{write}")), "--strict"]).exits(0);

    // In the order of the file the read is legal, and in that of the times it is stale.
    let late = "{:type :invoke :f :read :time 5} {:type :ok :f :read :time 6}";
    let fresh = "{:type :invoke :f :read :time 7} {:type :ok :f :read :value 1 :time 8}";
    let path = scratch.put("hidden", format!("{late}{write}{fresh}"));
    let report = seedfast(&["check", &path, "--json"]).exits(1).json();
    assert_eq!(report["verdict"], "doubtful");
    assert_eq!(report["allow_flags"], json!(["--allow-warning unsorted"]));
}

#[test]
fn only_a_model_with_real_time_needs_invocations() {
    let scratch = Scratch::new("check-completions");
    let path = scratch.put("history", "0 :ok :txn [[:append :k 1]]\n1 :ok :txn [[:r :k [1]]]");
    for model in ["serializable", "strong-session-serializable", "strong-session-snapshot-isolation"] {
        seedfast(&["check", &path, "-m", model]).exits(0);
    }
    seedfast(&["check", &path, "-m", "strict-serializable"])
        .exits(1)
        .prints("--allow-warning no-invocations");
}

#[cfg(target_os = "linux")]
#[test]
fn an_endless_history_is_refused_before_the_memory_runs_out() {
    let script = "yes '0 :invoke :write 1\n0 :ok :write 1' | (ulimit -v 500000; exec \"$0\" check -)";
    let ran = std::process::Command::new("sh").args(["-c", script, env!("CARGO_BIN_EXE_seedfast")]).output();
    crate::binary::ended(ran).exits(2).notes("a fifth of the usable memory");
}

#[test]
fn the_command_lines_of_elle_cli_work() {
    let scratch = Scratch::new("check-elle");
    let path = scratch.put("skew.json", example("json"));
    let check = |flags: &str| {
        seedfast(&Vec::from_iter(["check", "-m", "list-append", &path].into_iter().chain(flags.split(' '))))
    };
    check("-c read-atomic,PL-SI -a G1,G-single -f json -s 1 -p svg -t 1 -b 1 -g 2").exits(0);
    check("-c read-committed,serializable,repeatable-read").exits(1).prints("repeatable-read: 1 G2-item");
    assert_eq!(check("-c read-committed -a G2 -v").exits(1).json()["model"], "read-committed, no G2");
    check("-c prefix --strict").exits(0).prints("prefix: no forbidden anomaly");
    check("-c update-serializable").exits(2).prints("UNCHECKED").prints("stronger serializable has G2-item");
    check("-c causal").exits(2).notes("every history would pass");
    check("-a G7").exits(2).notes("not checked");
    let valid = scratch.put("valid", log(&[["add", "1", "1"], ["read", "nil", "1.0"]]));
    seedfast(&["check", &path, &valid, "-d", &scratch.file("out")]).exits(1).prints("BROKEN").prints("HELD");
    assert!(read_text(scratch.file("out/G2-item.txt")).contains("T1 -rw-> T2"));
}

#[test]
fn only_the_reads_that_maelstrom_marks_are_final() {
    let scratch = Scratch::new("check-final");
    let text = "{:process 0 :type :invoke :f :add :value 2} {:process 0 :type :ok}
        {:process 0 :type :invoke :f :read} {:process 0 :type :ok :value 0}
        {:process 1 :type :invoke :f :read :final? true} {:process 1 :type :ok :value 2}";
    seedfast(&["check", &scratch.put("marked", text), "-m", "g-counter"]).exits(0);
    seedfast(&["check", &scratch.put("plain", text.replace("true", "nil")), "-m", "g-counter"]).exits(1);
}
