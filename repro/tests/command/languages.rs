//! Checks the readers of `crates/languages`, those of errors against `errors.txt` in the folder of each language.
//!
//! A case begins with `## `. After its output, `=> ` precedes the error and each cause, with a star at the user's frames,
//! and `-> ` precedes each row of the timeline.

mod failed_tests;
mod templates;

use seedfast_languages::runtimes::thread_dumps;
use seedfast_languages::{last_error, native_frame, outage, read_errors, script_frame};
use seedfast_sim::ProgramError;
use seedfast_sim::explanation::WaitKind;

fn described(error: &ProgramError) -> String {
    let mut text = format!("=> {} | {} |", error.class, error.message);
    for frame in &error.frames {
        text += &format!(" {}{}@{}", if frame.is_own { "*" } else { "" }, frame.function, frame.place);
    }
    text
}

fn results(lines: &[&str]) -> Vec<String> {
    let error = last_error(lines);
    let errors = error.iter().flat_map(|error| [error].into_iter().chain(&error.causes));
    let rows = read_errors(lines).into_iter().map(|report| {
        let row = report.into_row();
        format!("-> {}{}", row.text.trim(), row.place.map(|place| format!(" at {place}")).unwrap_or_default())
    });
    errors.map(described).chain(rows).collect()
}

#[test]
fn each_language_has_classes_frames_and_causes() {
    let folders =
        std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../crates/languages/src")).unwrap().flatten();
    let cases: String =
        folders.flat_map(|folder| std::fs::read_to_string(folder.path().join("errors.txt"))).collect();
    assert!(!cases.is_empty());
    let mut wrong = String::new();
    for case in cases.split("## ").skip(1) {
        let (expected, lines): (Vec<_>, Vec<_>) =
            case.lines().skip(1).partition(|line| line.starts_with("=> ") || line.starts_with("-> "));
        // Most callers discard empty lines.
        let compact: Vec<&str> = lines.iter().copied().filter(|line| !line.is_empty()).collect();
        if let Some(found) = [results(&lines), results(&compact)].iter().find(|found| **found != expected) {
            wrong += &format!("{case}but found\n{}\n\n", found.join("\n"));
        }
        // The beginning of a long output is discarded, and a kill cuts its end.
        for cut in 0..lines.len() {
            results(&lines[..cut]);
            results(&lines[cut..]);
        }
    }
    assert!(wrong.is_empty(), "{wrong}");
}

#[test]
fn only_transport_words_precede_an_outage() {
    for message in [
        "redis.exceptions.ConnectionError: Error 111 connecting to db:6379. Connection refused.",
        "ConnectionError: Error while reading from db:6379 : (104, 'Connection reset by peer')",
        "psycopg.OperationalError: connection to server at \"db\" (10.0.0.1), port 5432 failed: Connection refused",
        "psycopg.OperationalError: consuming input failed: server closed the connection unexpectedly",
        "Error: connect ECONNREFUSED 10.0.0.1:80",
        "Get \"http://db/a?k=v\": read tcp 10.0.0.2:9->10.0.0.1:80: read: connection reset by peer",
        "Post \"http://db:80/pay\": EOF",
        "curl: (56) Recv failure: Connection reset by peer",
        "curl: (7) Failed to connect to db port 80 after 0 ms: Connection refused",
        "called `Result::unwrap()` on an `Err` value: Os { code: 111, kind: ConnectionRefused }",
        "urllib.error.URLError: <urlopen error timed out>",
        "TimeoutError: timed out",
    ] {
        assert!(outage(message).is_some(), "{message}");
    }
    for message in ["charged twice after ECONNRESET", "order lost (connection reset)", "Error: é → ETIMEDOUT"]
    {
        assert_eq!(outage(message), None, "{message}");
    }
}

#[test]
fn a_script_has_its_path_in_the_project() {
    let place = |path| script_frame("pay", path, 3).1.place;
    assert_eq!(["/srv/lib/a.py", "file:///srv/src/a.mjs"].map(place), ["lib/a.py:3", "src/a.mjs:3"]);
}

#[test]
fn the_sources_of_an_interpreter_are_not_those_of_the_user() {
    let is_own = |object| native_frame(object, "write", Some(("uv/stream.c", 664))).1.is_own;
    assert_eq!(["node", "libuv.so.1", "node_server"].map(is_own), [false, false, true]);
}

#[test]
fn each_runtime_names_the_line_of_the_user() {
    let go = "goroutine 7 gp=0x1 m=nil [sync.Mutex.Lock, 1 minutes]:\nsync.(*Mutex).Lock(...)\n\t/go/src/sync/mutex.go:46\n\
              main.pay(0x1)\n\t/shop/main.go:12 +0x1d fp=0x2\ncreated by main.main in goroutine 1\n\t/shop/main.go:30 +0x2";
    let java = "\"a\" #9 tid=0x1 waiting for monitor entry\n\tat Bank.pay(Bank.java:14)\n\t- locked <0x1> (a Bank)\n\
                \tat java.lang.Thread.run(java.base@17/Thread.java:840)";
    for (dump, place) in [(go, "main.go:12"), (java, "Bank.java:14")] {
        let threads: Vec<_> = thread_dumps().flat_map(|runtime| (runtime.read)(dump)).collect();
        let [thread] = &threads[..] else { panic!("{dump}") };
        let own = thread.frames.iter().filter(|(_, frame)| frame.is_own).map(|(_, frame)| &*frame.place);
        assert_eq!((thread.wait, Vec::from_iter(own)), (WaitKind::Lock, vec![place]));
    }
}
