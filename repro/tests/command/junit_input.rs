//! JUnit XML in the forms that test runners write.

use crate::cluster_file::in_directory;
use crate::fakes::Scratch;
use serde_json::{Value, json};

const EXPLORE: &str = "explore c.toml -j1 --bound 0 --json";
const PASSED: &str = "<testcase name='passed'/>";

fn project(report: impl AsRef<[u8]>) -> Scratch {
    let scratch = Scratch::new("junit-input");
    scratch.put("c.toml", "suite.tests = { command = 'cp in out', files = ['in'], junit = 'out' }");
    scratch.put("in", report);
    scratch
}

/// Returns the errors of the tests that fail.
fn errors(report: impl AsRef<[u8]>) -> Value {
    in_directory(&project(report), EXPLORE).exits(1).json()["exploration"]["requests"]["left_out"].clone()
}

#[test]
fn each_runner_has_its_message_in_another_form() {
    let results = [
        ("bats", "<failure>&#27;[31mred&#x1b;[0m\x01&#0;&#xD83D;\u{ffff}</failure>", "red"),
        ("surefire", "<error type='a.B'>\n<![CDATA[&amp#27;[1ma & b]]> &amp; c</error>", "a.B: a & b & c"),
        ("attribute", "<failure message='&amp;#27;[31mred'/>", "red"),
        ("phpunit", "<error type='Gone'>App\\A::phpunit\nGone: boom\n\n/A.php:6</error>", "Gone: boom"),
        ("minitest", "<failure message='Failure:&#10;A#minitest [a.rb:3]:&#10;Expected: 1'/>", "Expected: 1"),
        (
            "go",
            "<failure message='Failed' type=''>=== RUN   go&#xA;  a.go:5: retrying&#xA;  a.go:7: \u{fffd}[1m2</failure>",
            "a.go:7: 2",
        ),
        ("unescaped", "<failure message='/?a=1&b=2&nbsp;'/>", "/?a=1&b=2&nbsp;"),
    ];
    let cases =
        results.map(|(name, result, _)| format!("<testcase name='{name}'>{result}</testcase>")).concat();
    let expected: Value = results.into_iter().map(|(name, _, error)| (name, error)).collect();
    assert_eq!(errors(format!("<testsuite>{PASSED}{cases}</testsuite>")), expected);
}

#[test]
fn a_test_that_did_not_run_has_neither_passed_nor_failed() {
    let scratch = project(format!(
        "<testsuite>{PASSED}<testcase name='a' status='notrun'/>\
         <testcase name='b'><skipped type='todo'/><failure message='unfinished'/></testcase></testsuite>"
    ));
    let ran = in_directory(&scratch, "run c.toml -j1 --seeds 0..1 --verbose").exits(1);
    ran.prints("DOUBTFUL").prints("1 warning: suite tests: no test sends a request");
    assert!(ran.out.contains("1 passed test") && !ran.out.contains("unfinished"), "{}", ran.out);
}

#[test]
fn encodings_surroundings_and_long_lines_change_nothing() {
    let report =
        format!("<testsuite>{PASSED}<testcase name='é'><failure>wrong</failure></testcase></testsuite>");
    let long_tag = format!("<testsuite{}", " ".repeat((1 << 20) - "<testsuite><test".len()));
    let forms: [Vec<u8>; 7] = [
        format!("<?xml version='1.0' encoding='ISO-8859-1'?>{report}")
            .chars()
            .map(|letter| letter as u8)
            .collect(),
        format!("\u{feff}{report}\r\n").encode_utf16().flat_map(u16::to_le_bytes).collect(),
        report.chars().map(|letter| letter as u8).collect(),
        format!("<!DOCTYPE testsuite>{report}").into(),
        format!("> npm test <all>\n<testsuites>{report}</testsuites>\ndone in < 1 s").into(),
        format!("<testsuite></testsuite>\n<?xml version='1.0'?>{report}").into(),
        report.replace("<testsuite", &long_tag).into(),
    ];
    for form in forms {
        assert_eq!(errors(form), json!({ "é": "wrong" }));
    }
    for cut in [format!("<testsuites>{report}"), format!("{report}<testsuite>{PASSED}")] {
        in_directory(&project(cut), EXPLORE).exits(2).notes("the report is not XML");
    }
}

#[test]
fn only_the_timeout_of_a_runner_counts_as_one() {
    for (message, ending) in [("Timeout of 20ms exceeded", "timed out"), ("Timeout of an order", "failed")] {
        let scratch =
            project(format!("<a>{PASSED}<testcase name='b'><failure>{message}</failure></testcase></a>"));
        in_directory(&scratch, "run c.toml -j1 --seeds 0..1 --verbose")
            .prints(&format!("{ending}: {message}"));
    }
}
