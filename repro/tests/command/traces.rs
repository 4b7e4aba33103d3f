//! `show --otlp` for the seeds of the built-in Paxos, and for the recordings of the store.

use crate::fakes::{Ran, Scratch, read, read_text, seedfast_over};
use crate::recording::recordings;
use seedfast::Replicated;
use seedfast_core::WallTime;
use seedfast_core::codec::{Malformed, Reader};
use seedfast_core::machine::StateMachine;
use seedfast_testkit::otlp::{ExportedTrace, read_traces};
use std::cell::Cell;

fn show(operands: &[&str], out: &str) -> Ran {
    seedfast_over(&seedfast_scenarios::all(), &[&["show", "--otlp", out], operands].concat())
}

fn export(operands: &[&str]) -> Vec<ExportedTrace> {
    let scratch = Scratch::new("traces");
    show(operands, &scratch.file("traces.jsonl")).exits(0).prints("the slowest");
    read_traces(scratch.file("traces.jsonl"))
}

/// Whether a trace has waited for the accept of another replica.
fn is_replicated(trace: &ExportedTrace) -> bool {
    let has = |start| trace.names().iter().any(|name| name.starts_with(start));
    has("accept from n") && has("accepted from n")
}

#[test]
fn a_command_waits_for_its_accept_in_every_kind_of_scene() {
    for scenario in ["steady", "groups", "full-stack"] {
        let traces: Vec<_> = ["1", "2"].iter().flat_map(|seed| export(&[scenario, seed])).collect();
        let replicated = traces.iter().find(|trace| is_replicated(trace) && trace.root.name == "RPUSH");
        let replicated = replicated.unwrap_or_else(|| panic!("{scenario} has no replicated RPUSH"));
        assert!(replicated.root.get("request").unwrap().starts_with("RPUSH \""), "{replicated:?}");
        assert!(replicated.events().iter().any(|step| step.starts_with("Decide {")), "{replicated:?}");
    }
}

#[test]
fn pipelined_replies_of_redis_are_paired_across_chunks() {
    let traces: Vec<_> = ["1", "2", "3"].iter().flat_map(|seed| export(&["connections", seed])).collect();
    let mut echoes = 0;
    for root in traces.iter().map(|trace| &trace.root).filter(|root| root.name == "ECHO") {
        let Some(reply) = root.get("response").filter(|reply| reply.starts_with('"')) else { continue };
        assert_eq!(root.get("request").unwrap(), format!("ECHO {reply}"));
        echoes += 1;
    }
    assert!(echoes > 10, "{echoes}");
}

/// A counter whose queries read a cache that only a snapshot renews.
#[derive(Default)]
struct StaleCounter {
    count: u64,
    cached: Cell<u64>,
}

impl StateMachine for StaleCounter {
    fn apply(&mut self, _: WallTime, _: &[u8], _: &mut Vec<u8>) {
        self.count += 1;
    }

    fn query(&self, _: &[u8], reply: &mut Vec<u8>) {
        reply.extend(self.cached.get().to_string().bytes());
    }

    fn snapshot(&self, bytes: &mut Vec<u8>) {
        self.cached.set(self.count);
        bytes.extend(self.count.to_le_bytes());
    }

    fn restore(bytes: &[u8]) -> Result<Self, Malformed> {
        let count = Reader::new(bytes).u64()?;
        Ok(StaleCounter { count, cached: count.into() })
    }

    fn digest(&self) -> u64 {
        self.count
    }
}

#[test]
fn only_the_attempts_of_a_rejected_read_are_errors_although_all_reads_are_equal() {
    let counter =
        Box::leak(Box::new(Replicated::new("counter", StaleCounter::default, |_| "add", |_| "get")));
    let scratch = Scratch::new("traces-errors");
    let out = scratch.file("traces.jsonl");
    for seed in ["1", "2", "3"] {
        let ran = seedfast_over(&[&*counter], &["show", "counter", seed, "--otlp", &out]);
        ran.exits(0).prints("that a judge has rejected");
        let traces = read_traces(&out);
        let errors: Vec<_> =
            traces.iter().map(|trace| &trace.root).filter(|root| root.error().is_some()).collect();
        let last = errors.last().unwrap();
        let response = last.get("response").unwrap().strip_prefix("Done ").unwrap();
        assert!(last.error().unwrap().contains(&format!("was {response}, but")), "{last:?}");
        for attempt in &errors {
            assert_eq!((&attempt.service, attempt.get("sequence")), (&last.service, last.get("sequence")));
        }
    }
}

#[test]
fn recordings_of_the_store_have_the_names_of_commands_and_their_values_on_request() {
    let (first, others) = (Scratch::new("traces-first"), Scratch::new("traces-others"));
    for (number, bytes) in recordings(0).iter().enumerate() {
        (if number == 0 { &first } else { &others }).put(&format!("{number}.rec"), bytes);
    }
    let out = first.file("traces.jsonl");
    show(&[first.path(), others.path()], &out).exits(0).prints("RECORDED  seedfast-kv");
    let (names, traces) = (read_text(&out), read_traces(&out));
    assert!(traces.iter().any(|trace| is_replicated(trace) && trace.events().contains(&"Decide")));
    assert!(
        traces.iter().any(|trace| trace.root.name == "RPUSH" && trace.root.get("response") == Some("Done"))
    );
    assert!(!names.contains("\\\"") && !names.contains("description"));

    show(&[others.path(), &first.file("0.rec")], &out).exits(0);
    assert!(read_text(&out) == names, "the order of the operands has changed the export");
    show(&[first.path(), others.path(), "--values"], &out).exits(0);
    assert!(read_text(&out).contains("RPUSH \\\""));
}

#[test]
fn what_cannot_be_exported_is_refused_and_leaves_no_file() {
    let scratch = Scratch::new("traces-refused");
    let sound = scratch.put("sound.rec", &recordings(0)[0]);
    let mut damaged = read(&sound);
    let middle = damaged.len() / 2;
    damaged[middle] ^= 1;
    let damaged = scratch.put("damaged.rec", damaged);
    let differing = scratch.put("differing.rec", &recordings(7)[0]);
    let (before, bytes, out) = (scratch.names(), read(&sound), scratch.file("traces.jsonl"));
    for (operands, out, sentence) in [
        (&[&*damaged][..], &*out, "does not replay to its end"),
        (&[&differing], &out, "does not replay to its end"),
        (&[&sound, &sound], &out, "have the same node and incarnation"),
        (&[&sound, "absent"], &out, "absent is not a recording"),
        (&[&sound, "--start", "10m"], &out, "recordings have their real times"),
        (&[&differing], &sound, "is a recording: name another file"),
        (&["toy", "1"], &out, "no client has sent a request"),
        (&["steady", "1", "2"], &out, "leave out 2"),
        (&["steady", "1"], &scratch.file("absent/traces.jsonl"), "create its directory"),
    ] {
        let ran = show(operands, out).exits(2);
        assert_eq!(ran.notes(sentence).err.lines().count(), 1, "{ran:?}");
        assert_eq!(scratch.names(), before);
    }
    assert!(read(&sound) == bytes);
}

#[test]
#[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
fn unmodified_programs_are_refused() {
    let scratch = crate::cluster_file::lossy("traces-programs");
    let ran = crate::cluster_file::in_directory(&scratch, "show c.toml 0 --otlp traces.jsonl").exits(2);
    assert_eq!(ran.notes("runs unmodified programs").err.lines().count(), 1);
    assert!(!scratch.names().iter().any(|name| name.contains("traces")));
}
