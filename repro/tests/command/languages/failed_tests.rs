//! Each case of `outputs.txt` has the output of a program, and after `=> ` what identifies each of its failures.

use seedfast_languages::PrintedError;
use seedfast_languages::suites::failed_tests::failed_tests;

#[test]
fn tests_and_errors_are_read_from_the_output_of_runners_and_runtimes() {
    let mut wrong = Vec::new();
    for case in include_str!("outputs.txt").split("\n\n") {
        let (expected, lines): (Vec<_>, Vec<_>) =
            case.lines().skip(1).partition(|line| line.starts_with("=> "));
        let mut found = Vec::from_iter(failed_tests(&lines).iter().map(|test| {
            let place = String::from_iter(test.error.frames.iter().map(|frame| format!(" at {frame}")));
            format!("=> {} | {}{place}", test.name, test.error.essence)
        }));
        if found.is_empty() {
            let error = PrintedError::last(&lines, lines.len(), case.starts_with("server"));
            found.push(format!("=> {} {:?}", error.essence, error.frames));
        }
        if found != expected {
            wrong.push(format!("{case}\nbut found\n{}", found.join("\n")));
        }
        // The beginning of a long output is discarded, and a kill cuts its end.
        for part in (0..=lines.len()).flat_map(|cut| [&lines[..cut], &lines[cut..]]) {
            failed_tests(part);
            PrintedError::last(part, 1, false);
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n\n"));
}
