//! Checks the readers against `errors.txt` in the folder of each language.
//!
//! A case begins with `## `. After its output, `=> ` precedes the error and each cause, with a star at the user's frames,
//! and `-> ` precedes each row of the timeline.

use super::{last_error, read_errors};
use seedfast_sim::ProgramError;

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
    let folders = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/src")).unwrap().flatten();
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
