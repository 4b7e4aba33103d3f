//! Runs every story in `scenarios/stories/` and compares its output with the text of the file.
//!
//! `SEEDFAST_REWRITE=1 cargo test -p seedfast-scenarios --test simulated stories` writes the current output into the files.
//! Review the difference before you commit it.

use seedfast_scenarios::story::script::run;
use std::path::PathBuf;

#[test]
#[expect(clippy::disallowed_methods, reason = "the variable configures the test, not a simulated run")]
fn every_story_has_the_expected_output() {
    let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("stories");
    let rewrite = std::env::var_os("SEEDFAST_REWRITE").is_some();
    let mut names: Vec<PathBuf> = std::fs::read_dir(&folder)
        .expect("the directory of the stories")
        .map(|entry| entry.expect("a story").path())
        .collect();
    names.sort();
    let mut wrong = Vec::new();
    for path in &names {
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let text = std::fs::read_to_string(path).expect("a story is text");
        assert!(text.starts_with("# "), "{name} does not begin with a description");
        let result = std::panic::catch_unwind(|| run(&text));
        match result {
            Ok(Ok(actual)) if actual == text => {}
            Ok(Ok(actual)) if rewrite => std::fs::write(path, actual).expect("the story can be rewritten"),
            Ok(Ok(actual)) => {
                wrong.push(format!("{name} has another output:\n{}", difference(&text, &actual)))
            }
            Ok(Err(error)) => wrong.push(format!("{name}: {error}")),
            Err(_) => wrong.push(format!("{name} violated an invariant or timed out (see above)")),
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n\n"));
    assert!(names.len() >= 30, "there are at least thirty stories, not {}", names.len());
}

/// The first lines that differ.
fn difference(expected: &str, actual: &str) -> String {
    let line = expected.lines().zip(actual.lines()).position(|(a, b)| a != b);
    let line = line.unwrap_or(expected.lines().count().min(actual.lines().count()));
    let show = |text: &str| text.lines().skip(line).take(6).collect::<Vec<_>>().join("\n    ");
    format!("  line {}, expected:\n    {}\n  actual:\n    {}", line + 1, show(expected), show(actual))
}
