//! The command line with a cluster: campaigns, replay, shrinking and the picture.

use super::*;

#[test]
fn a_failure_is_found_shrunk_replayed_and_drawn() {
    // Some failures need both clients of the register, but none needs these.
    let cluster = &*Box::leak(Box::new(judges::cluster(false).clients("idle", 3, || ())));
    let directory = std::path::Path::new(env!("CARGO_TARGET_TMPDIR")).join("host-tools");
    let _ = std::fs::remove_dir_all(&directory);
    let file = |name: &str| directory.join(name).display().to_string();
    let (code, text) = command_line(cluster, &["run", "--seeds", "0..200", "--out", &file("")]);
    assert_eq!(code, 1, "{text}");
    let mut files =
        std::fs::read_dir(&directory).unwrap().map(|entry| entry.unwrap().path().display().to_string());
    let shrunk = files.find(|name| name.ends_with("shrunk.repro")).expect(&text);
    let bundle =
        seedfast::bundle::Bundle::from_text(&std::fs::read_to_string(&shrunk).unwrap(), &shrunk).unwrap();
    assert!(bundle.plan.schedule.faults.len() == 1 && text.contains("register-0 loses power"), "{text}");
    assert_eq!(bundle.plan.workload[&"instances.idle".into()], 1, "{text}");

    let (code, text) =
        command_line(cluster, &["replay", &shrunk, "--check", "--verbose", "--history", &file("history")]);
    assert!(
        code == 1 && text.contains("log         [history] 0 write 100 x") && text.contains("tcp stream"),
        "{text}"
    );
    assert!(std::fs::read_to_string(file("history")).unwrap().contains(r#""type":"invoke""#));

    command_line(cluster, &["show", &shrunk, "--out", &file("picture.html")]);
    assert!(std::fs::metadata(file("picture.html")).is_ok());
}

#[test]
fn a_campaign_lists_the_antithesis_assertions_that_were_never_true() {
    fn main() -> std::io::Result<()> {
        let line = |message: &str, condition: bool| {
            let location = serde_json::json!({"file": "src/main.rs", "begin_line": 1});
            let assertion = serde_json::json!({
                "message": message, "display_type": "Sometimes", "hit": true, "condition": condition, "location": location,
            });
            format!("{}\n", serde_json::json!({"antithesis_assert": assertion}))
        };
        std::fs::write(
            std::env::var("ANTITHESIS_SDK_LOCAL_OUTPUT").unwrap(),
            line("seen", true) + &line("unseen", false),
        )
    }
    let cluster = &*Box::leak(Box::new(calm().clients("a", 1, main)));
    let (code, text) = command_line(cluster, &["run", "--seeds", "0..3"]);
    let listed: Vec<_> = text.lines().filter(|line| line.contains("has to be true in some run")).collect();
    assert!(code == 0 && matches!(listed[..], [line] if line.contains("unseen")), "{text}");
}
