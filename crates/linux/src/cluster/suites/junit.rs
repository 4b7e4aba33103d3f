//! The verdicts of a runner that writes JUnit XML, and the arguments that select one of its tests.

use seedfast_languages::suites::messages::RunnerVerdict;
use seedfast_sim::TestEnding;

/// What stands between the class and the name of a test.
const SEPARATOR: &str = " > ";

/// A test of a report.
pub(super) struct ReportedCase {
    pub(super) name: String,
    pub(super) verdict: RunnerVerdict,
    pub(super) output: String,
}

/// Quotes a word for a shell on a node. The node reads these bytes, so the quotes of `shlex` would change stored runs.
pub(super) fn quoted(word: &str) -> String {
    format!("'{}'", word.replace('\'', r"'\''"))
}

/// Returns a name without the parameters and the number of the case, which Surefire and PHPUnit report.
fn method_of(test: &str) -> &str {
    let test = test.split(" with data set ").next().unwrap_or(test);
    test.split(['(', '{', '[']).next().unwrap_or(test)
}

/// Returns the arguments that select a test, as one line for a shell.
pub(super) fn selection(arguments: &[String], name: &str) -> String {
    if name.is_empty() {
        return String::new();
    }
    let (class, test) = name.split_once(SEPARATOR).unwrap_or(("", name));
    // jest-junit puts a space before a test that is in no group.
    let test = test.trim_start();
    let method = method_of(test);
    let expand = |word: &String| {
        let parts =
            word.split("{test}").map(|part| part.replace("{method}", method).replace("{class}", class));
        Vec::from_iter(parts).join(test)
    };
    Vec::from_iter(arguments.iter().map(|word| quoted(&expand(word)))).join(" ").replace('\n', " ")
}

/// Whether the name in a report is that of a hook or of a whole class.
fn is_setup(name: &str) -> bool {
    let Some((class, test)) = name.split_once(SEPARATOR) else { return true };
    // jest-junit repeats every name as the class, and that has a space.
    (test == class && !test.contains(' '))
        || [" hook", "setUp", "initializationError", "classMethod"].iter().any(|word| test.contains(word))
}

/// Returns the results of the test with this name, or all if the name is empty.
pub(super) fn selected(mut cases: Vec<ReportedCase>, name: &str) -> Vec<ReportedCase> {
    let is_selected = |case: &ReportedCase| name.is_empty() || case.name == name;
    if cases.iter().any(is_selected) {
        cases.retain(is_selected);
        return cases;
    }
    // If a test's setup fails, runners report that hook or the class in place of the test.
    let has_failed =
        |case: &ReportedCase| !matches!(case.verdict.ending, TestEnding::Passed | TestEnding::Skipped);
    let setup = cases.into_iter().find(|case| has_failed(case) && is_setup(&case.name));
    Vec::from_iter(setup.map(|case| ReportedCase { name: name.to_owned(), ..case }))
}

#[cfg(not(feature = "cluster-file"))]
pub(super) fn cases(_: &[u8]) -> Result<Vec<ReportedCase>, String> {
    Err("JUnit XML needs the feature `images` of seedfast-host".to_owned())
}

#[cfg(feature = "cluster-file")]
pub(super) fn cases(report: &[u8]) -> Result<Vec<ReportedCase>, String> {
    super::xml::read(report, |all| {
        all.descendants().filter(|node| node.has_tag_name("testcase")).map(case).collect()
    })
}

/// Returns the message of a failure, without the lines by which a runner introduces it.
#[cfg(feature = "cluster-file")]
fn message<'a>(result: roxmltree::Node<'a, '_>, name: &str) -> &'a str {
    // The converters for Go give every failure the same message.
    let given = result.attribute("message").filter(|given| !["", "Failed"].contains(given));
    let mut text = given.or(result.text()).unwrap_or_default().trim();
    // Minitest begins with the kind of the result, and a line that names the test.
    let heading = ["Failure:", "Error:"].into_iter().find_map(|word| text.strip_prefix(word));
    if let Some((_, rest)) = heading.and_then(|rest| rest.split_once(&format!("#{name}"))) {
        text = rest.strip_prefix(':').or(rest.split_once("]:").map(|split| split.1)).unwrap_or(text);
    }
    // A test of Go may log before it fails.
    let is_entry = |line: &&str| {
        line.split_whitespace().next().is_some_and(|place| place.contains(".go:") && place.ends_with(':'))
    };
    if let Some(last) = text.lines().rfind(is_entry).filter(|_| given.is_none()) {
        text = &text[text.rfind(last).unwrap_or(0)..];
    }
    // Go and PHPUnit name the test too.
    while let Some((first, rest)) = text.split_once('\n')
        && (first.starts_with("=== ") || first.contains(&format!("::{name}")))
    {
        text = rest;
    }
    text.trim()
}

/// Whether an error is the timeout of the runner itself. An assertion may have any message.
#[cfg(feature = "cluster-file")]
fn is_timeout(class: &str, message: &str) -> bool {
    match class {
        "org.junit.runners.model.TestTimedOutException" | "testTimeoutFailure" => true,
        // Mocha, Jest, Vitest and pytest give it no class of its own.
        "" | "Error" => [
            "Timeout of ",
            "thrown: \"Exceeded timeout of ",
            "Test timed out in ",
            "Failed: Timeout >",
            "Failed: Timeout (>",
        ]
        .iter()
        .filter_map(|words| message.trim_start_matches("Error: ").strip_prefix(words))
        .any(|rest| rest.starts_with(|first: char| first.is_ascii_digit())),
        _ => false,
    }
}

#[cfg(feature = "cluster-file")]
fn case(test: roxmltree::Node<'_, '_>) -> ReportedCase {
    use TestEnding::{Failed, Passed, Raised, Skipped, TimedOut};

    let joined = |parts: [Option<&str>; 2], separator| {
        Vec::from_iter(parts.into_iter().flatten().filter(|part| !part.is_empty())).join(separator)
    };
    // GoogleTest and CTest may state a result only here.
    let ending = match &*test.attribute("status").unwrap_or_default().to_ascii_lowercase() {
        "notrun" | "disabled" | "skipped" => Skipped,
        "fail" | "failed" => Failed,
        _ => Passed,
    };
    let mut verdict = RunnerVerdict { ending, ..RunnerVerdict::default() };
    let results = [
        ("failure", Failed),
        ("error", Raised),
        ("flakyFailure", Failed),
        ("flakyError", Raised),
        ("skipped", Skipped),
    ];
    let result = results
        .into_iter()
        .find_map(|(tag, ending)| Some((test.children().find(|child| child.has_tag_name(tag))?, ending)));
    if test.children().any(|child| child.has_tag_name("skipped") && child.attribute("type") == Some("todo")) {
        // Node reports the failure of an unfinished test too, but does not count it.
        verdict.ending = Skipped;
    } else if let Some((result, ending)) = result {
        let message = message(result, test.attribute("name").unwrap_or_default());
        let class = result.attribute("type").unwrap_or_default();
        verdict.error =
            joined([Some(class).filter(|class| !message.starts_with(class)), Some(message)], ": ");
        let stack: Vec<_> = result.text().unwrap_or_default().lines().collect();
        let mut exception = seedfast_languages::last_error(&stack).unwrap_or_default();
        class.clone_into(&mut exception.class);
        verdict.line = match exception.own_frame() {
            Some(frame) => frame.place.clone(),
            None => joined([test.attribute("file"), test.attribute("line")], ":"),
        };
        let is_of_runner = ending != Skipped && (class.contains('.') || exception.own_frame().is_none());
        verdict.ending = if is_of_runner && is_timeout(class, message) { TimedOut } else { ending };
        verdict.exception = Some(exception);
    }
    let texts = test.descendants().filter(roxmltree::Node::is_text).filter_map(|text| text.text());
    let output = Vec::from_iter(texts.map(str::trim).filter(|text| !text.is_empty())).join("\n");
    ReportedCase {
        name: joined([test.attribute("classname"), test.attribute("name")], SEPARATOR),
        verdict,
        output,
    }
}
