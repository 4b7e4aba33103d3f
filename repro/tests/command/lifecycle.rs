//! Parameters of cluster files, and how their programs start, become ready, stop and restart.

use crate::cluster_file::in_directory;
use crate::fakes::Scratch;

pub(crate) const RUN: &str = "run c.toml --jobs 1 --no-shrink";
const CALM: &str = "faults = []\nfaults_for = '1s'\n";

/// Returns the lines and the verdict of seed 0, or the error.
pub(crate) fn log(scratch: &Scratch, text: &str) -> String {
    scratch.put("c.toml", format!("{CALM}{text}"));
    let result = in_directory(scratch, "replay c.toml 0 --verbose --kind log");
    result.out + &result.err
}

#[track_caller]
pub(crate) fn assert_in_order(text: &str, parts: &[&str]) {
    let mut rest = text;
    for part in parts {
        let Some((_, after)) = rest.split_once(part) else { panic!("`{part}` is missing or early:\n{text}") };
        rest = after;
    }
}

#[test]
fn a_parameter_stays_with_its_bundles_campaigns_and_commands() {
    let scratch = Scratch::new("parameters");
    scratch.put("t", "{word}");
    scratch.put(
        "c.toml",
        "parameters = { word = 'good', faults = ['pauses'], strict = false }
        faults = ['{faults}']
        strict = '{strict}'
        allow_warnings = 'idle-faults'
        test.it = { templates = 't', command = '[ $(cat t)${word} = good ]' }",
    );
    let run = |line: &str| in_directory(&scratch, line);
    assert_eq!(run(&format!("{RUN} --seeds 0..1 --set faults=clocks,pauses")).code, 0);
    let failed = run(&format!("{RUN} --seeds 0..1 --set word=a/b; --out o --json")).json();
    assert_in_order(&failed.to_string(), &["replay c.toml --set word='a/b;' 0"]);
    let bundle = failed["failed"][0]["bundle"].as_str().unwrap();
    for (line, code, text) in [
        ("replay c.toml --set word=a/b; 0".to_owned(), 1, "BROKEN"),
        (format!("replay {bundle}"), 1, "BROKEN"),
        (format!("replay c.toml {bundle}"), 1, "BROKEN"),
        (format!("replay {bundle} --set word=good"), 0, "other parameters"),
        (format!("replay {bundle} --redact r.repro"), 1, "redacted"),
        ("replay r.repro".to_owned(), 2, "add --set word=VALUE"),
        ("replay r.repro --set word=a/b; --check".to_owned(), 1, "the same trace"),
        (format!("fixed {bundle} --jobs 1"), 1, ""),
        ("merge o".to_owned(), 1, "--set word="),
        (format!("{RUN} --seeds 0..1 --out o --resume"), 2, "--set word=a/b; there"),
        (format!("{RUN} --set wort=1"), 2, "did you mean `word`?"),
        (format!("{RUN} --set strict=1"), 2, "true or false"),
    ] {
        let result = run(&line);
        assert_eq!(result.code, code, "{line}: {}{}", result.out, result.err);
        assert_in_order(&(result.out + &result.err), &[text]);
    }
    assert_in_order(&log(&scratch, "parameters.a = 1\ntest.it.command = 'true'"), &["line 3: nothing uses"]);
}

#[test]
fn programs_start_in_the_order_of_their_conditions() {
    let text = log(
        &Scratch::new("conditions"),
        "client.c.command = 'echo client'
        after_boot.fill.command = 'sleep 1; echo filled'
        after_boot.second.command = 'echo second'
        [server]
        proxy = { command = 'echo proxy; exec sleep 99', after.api = 'started' }
        api = { command = 'echo api; exec sleep 99', after.migrate = 'completed' }
        migrate = { command = 'sleep 1; echo migrated', after.db = 'healthy' }
        db = { command = 'sleep 1; echo is up; :>up; exec sleep 99', ready.command = 'echo probe; [ -e up ]' }
        [judges]
        quiet.never = 'probe'",
    );
    assert_in_order(&text, &["is up", "migrated", "api", "proxy", "filled", "second", "client", "HELD"]);
}

#[test]
fn a_boot_fails_with_the_check_or_the_step_that_has_failed() {
    let scratch = Scratch::new("health");
    for (keys, expected) in [
        (
            "ready = { command = 'echo no; [ -e up ]', retries = 2 }",
            "attempt 2 of its health check exited with status 1 after \"no\"",
        ),
        (
            "ready = { command = '[ -e up ]', retries = 2, start_period = '2s', start_interval = '0.6s' }",
            "HELD",
        ),
        ("ready = { command = 'sleep 9; true', retries = 2, timeout = '1s' }", "did not end within 1s"),
        ("ready.command = 'absent'", "line 5: the executable `absent`"),
        ("[after_boot.fill]\ncommand = 'exit 3'", "fill-0: exited with status 3, and is not restarted"),
    ] {
        let text = log(&scratch, &format!("[server.db]\ncommand = 'sleep 1; :>up; exec sleep 999'\n{keys}"));
        assert_in_order(&text, &[expected]);
    }
}

#[test]
fn a_server_that_fails_at_once_is_slowed_down_and_still_a_crash_loop() {
    let scratch = Scratch::new("backoff");
    let looping = |settle| {
        let script = "script.numbers.restart-millis = 10";
        log(&scratch, &format!("settle = '{settle}'\n{script}\nserver.s.command = 'exit 1'"))
    };
    let text = looping("10s");
    assert!(text.matches("] started").count() < 12 && text.contains("crash loop"), "{text}");
    assert!(looping("200ms").contains("crash loop"));
}

#[test]
fn the_restart_policy_decides_about_a_server_that_ends_by_itself() {
    let scratch = Scratch::new("restarts");
    for (policy, end, starts) in [
        ("no", "exit 1", 1),
        ("no", "kill -9 $$", 1),
        ("on-failure", "exit 0", 1),
        ("on-failure:2", "exit 1", 3),
        ("always", "exit 0", 5),
    ] {
        let text = log(
            &scratch,
            &format!("settle = '1s'\nserver.s = {{ command = '{end}', restart = '{policy}' }}"),
        );
        assert_eq!(text.matches("] started").count(), starts, "{policy}: {text}");
    }
}
