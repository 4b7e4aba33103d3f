//! The test that `seedfast shrink toy-double-vote 26` prints, with one changed line: the bundle names the toy without
//! its bug, so the test passes. `shrink.rs` compares it with the present output.

// T1 breaks at 0.004339575s with 3 nodes and 1 fault.
// t=0.000s in 2.2 ms: n0 loses power (down after output 2 of turn 5, keeping nothing of the last write)
#[test]
fn toy_double_vote_26_t1() {
    seedfast::replay_bundle(
        &seedfast_scenarios::all(),
        r#"
format = 10
release = "0.3.0"
scenario = "toy"
seed = 26
plan_hash = "461f453658eb468a"
[verdict]
invariant = "T1"
what = "n1 decided 0, and n0 decided 1"
at = 4339575
trace_hash = "ae63337f874f4920e2a245a14993b939"
events = 80
[build]
program = "seedfast"
commit = "187c83c965943557ab6ed60fdcfce1ae648418c8"
dirty = true
sources = "5bfcee352ff7cfdf"
lock = "0da44b6267507aad"
compiler = "rustc 1.95.0 (59807616e 2026-04-14)"
contracts = true
[plan.schedule]
nodes = 3
clients = 0
end = "5ms"
disk = { stall = 0, stall_max = "0s", sync_min = "1ms", sync_max = "1ms", write_min = "100us", write_max = "100us" }
network = { loss = 0, corruption = 0, duplication = 0, latency_min = "1ms", latency_max = "1ms", reordering = 0, tail = 0, tail_max = "0s", throttle = 0 }
turns = { burst = 0, burst_max = "0s" }
clock = []
fault = [
    { at = "0s", kind = "crash", target = { node = 0 }, loss = "power", cut = { after-output = 2 }, restart_after = "0s" },
]
"#,
    );
}
