//! Light seeds, and the budgets of restarts and of long outages.

use crate::cluster_file::in_directory;
use crate::fakes::Scratch;
use serde_json::Value;

/// Returns a server that runs `start` before it is ready, and `work` once a second.
fn server(name: &str, start: &str, work: &str) -> String {
    format!(
        "server.{name}.ready.line = 'up'\n\
         server.{name}.command = ['perl', '-e', '$| = 1; {start}; print qq(up$/); while (sleep 1) {{ {work} }}']\n"
    )
}

fn summary(scratch: &Scratch, file: &str, seed: u64) -> Value {
    scratch.put("c.toml", format!("settle = '1s'\n{file}"));
    let line = format!("run c.toml --seeds {seed}..{} --rerun 0 --jobs 1 --json --out o", seed + 1);
    in_directory(scratch, &line).exits(0).json()
}

fn drawn(summary: &Value) -> u64 {
    summary["evidence"]["faults"]["counts"]["drawn"].as_u64().unwrap()
}

#[test]
fn a_cycle_begins_with_few_faults_and_has_dense_seeds() {
    let scratch = Scratch::new("light-seeds");
    let file = "server.db.command = ['sleep', '99']";
    let [stalls, crashes, dense] = [7_000, 7_002, 7_005].map(|seed| summary(&scratch, file, seed));
    assert!((2..=3).contains(&drawn(&stalls)) && stalls["faults"]["recovery"].is_null(), "{stalls}");
    assert!(
        (1..=4).contains(&drawn(&crashes))
            && ["crash", "power-loss"].iter().any(|name| crashes["faults"][name].is_u64()),
        "{crashes}"
    );
    assert!(drawn(&dense) > 4, "{dense}");
}

#[test]
fn a_costly_start_limits_the_default_crashes_and_no_rule() {
    let scratch = Scratch::new("restart-budget");
    let file = |start| format!("faults = 'power_losses'\n{}", server("db", start, ""));
    let losses = |file: &str| summary(&scratch, file, 1)["faults"]["power-loss"].as_u64().unwrap_or(0);
    let costly = file("getppid for 1..9000");
    assert!(losses(&file("")) > 1);
    assert!(losses(&costly) <= 1);
    assert_eq!(
        losses(&format!("{costly}rules.r = {{ fault = 'power_loss', every = '2500ms', lasts = '1ms' }}")),
        4
    );
}

#[test]
fn an_outage_is_shorter_if_the_wait_is_costly_or_no_program_notices_it() {
    let scratch = Scratch::new("outage-budget");
    let seconds = |seed, work, other: &str| {
        let file = format!("faults = 'pauses'\n{}{other}", server("db", "", work));
        summary(&scratch, &file, seed)["sim_seconds"].as_f64().unwrap()
    };
    let app = "spare = 'app'\nserver.app.command = ['sleep', '999']";
    let seed = (6..70).step_by(7).find(|seed| seconds(*seed, "", app) > 240.0).unwrap();
    // Work that soon ends raises the estimate, and keeps this test cheap.
    let busy = seconds(seed, "getppid for 1..($n++ < 3) * 3000", app);
    assert!((120.0..220.0).contains(&busy), "{busy}");
    let idle =
        "allow_warnings = 'short-clients'\nafter_heal.check.command = 'true'\nclient.c.command = 'true'";
    assert!(seconds(seed, "", idle) < 30.0);
}

#[test]
fn triggers_cut_replicas_off_and_crash_only_servers_that_start_cheaply() {
    let scratch = Scratch::new("triggered-seeds");
    let has_triggers = |start, instances: u8, seed: u64| {
        let server = server("db", start, "open F, q(>f); print F 1; close F; print qq(works$/)");
        scratch.put("c.toml", format!("settle = '1s'\nserver.db.instances = {instances}\n{server}"));
        (0..3).any(|cycles| {
            let line = format!("replay c.toml {} --verbose --kind fault", seed + 14 * cycles);
            in_directory(&scratch, &line).exits(0).out.contains("right after")
        })
    };
    assert!(has_triggers("", 1, 9));
    let crashed = in_directory(&scratch, "run c.toml --seeds 9..11 --rerun 0 --json --out o").exits(0).json();
    assert!(["crash", "power-loss"].iter().any(|name| crashed["faults"][name].is_u64()), "{crashed}");
    assert!(!has_triggers("getppid for 1..3000", 1, 9));
    assert!(has_triggers("", 3, 11));
    assert!(!has_triggers("", 1, 11));
}
