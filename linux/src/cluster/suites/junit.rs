//! The verdicts of a runner that writes JUnit XML, and the arguments that select one of its tests.

use seedfast_languages::__private::suites::messages::RunnerVerdict;
use seedfast_sim::__private::TestEnding;

/// What stands between the class and the name of a test.
const SEPARATOR: &str = " > ";

/// A test of a report.
pub(super) struct ReportedCase {
    pub(super) name: String,
    pub(super) verdict: RunnerVerdict,
    pub(super) output: String,
}

/// Quotes a word for a shell.
pub(super) fn quoted(word: &str) -> String {
    format!("'{}'", word.replace('\'', r"'\''"))
}

/// Returns a name without the parameters and the number of the case, which Surefire reports but cannot select.
fn method_of(test: &str) -> &str {
    test.split(['(', '{', '[']).next().unwrap_or(test)
}

/// Returns the arguments that select a test, as one line for a shell.
pub(super) fn selection(arguments: &[String], name: &str) -> String {
    if name.is_empty() {
        return String::new();
    }
    let (class, test) = name.split_once(SEPARATOR).unwrap_or(("", name));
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
    test == class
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
pub(super) fn cases(_: &str) -> Result<Vec<ReportedCase>, String> {
    Err("JUnit XML needs the feature `images` of seedfast-host".to_owned())
}

#[cfg(feature = "cluster-file")]
pub(super) fn cases(report: &str) -> Result<Vec<ReportedCase>, String> {
    // Runners copy the colours of messages, which XML does not allow.
    let report = report.replace(|c: char| c.is_control() && !c.is_whitespace(), "").replace("&#x1B;", "");
    let document =
        roxmltree::Document::parse(report.trim()).map_err(|why| format!("the report is not XML: {why}"))?;
    Ok(document.descendants().filter(|node| node.has_tag_name("testcase")).map(case).collect())
}

/// Hides a method in messages and stacks if its name would count as the error of a fault, as `test_after_timeout` does.
#[cfg(feature = "cluster-file")]
fn without_method(text: String, method: &str) -> String {
    if seedfast_campaign::__private::fault_mentions(method) == 0 {
        return text;
    }
    let hide = |text: String, mark| text.replace(&format!("{mark}{method}"), &format!("{mark}<test>"));
    ["#", ".", "`", " in "].into_iter().fold(text, hide)
}

#[cfg(feature = "cluster-file")]
fn case(test: roxmltree::Node<'_, '_>) -> ReportedCase {
    use TestEnding::{Failed, Raised, Skipped, TimedOut};

    let joined = |parts: [Option<&str>; 2], separator| {
        Vec::from_iter(parts.into_iter().flatten().filter(|part| !part.is_empty())).join(separator)
    };
    let method = method_of(test.attribute("name").unwrap_or_default());
    let mut verdict = RunnerVerdict::default();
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
    if let Some((result, ending)) = result {
        let message = result.attribute("message").or(result.text()).unwrap_or_default().trim();
        // Minitest begins with the kind of the result, and a line that names the test.
        let heading = ["Failure:", "Error:"].into_iter().find_map(|word| message.strip_prefix(word));
        let named = heading.and_then(|rest| rest.split_once(&format!("#{}", test.attribute("name")?)));
        let after_place =
            named.and_then(|(_, rest)| rest.strip_prefix(':').or(rest.split_once("]:").map(|split| split.1)));
        let message = after_place.map_or(message, str::trim);
        let class = result.attribute("type").filter(|class| !message.starts_with(class));
        // These are the words of Mocha, Jest, JUnit 4 and pytest.
        let timeouts = ["Timeout of ", "Exceeded timeout of ", "test timed out after ", "Failed: Timeout"];
        verdict.ending = if timeouts.iter().any(|words| message.contains(words)) { TimedOut } else { ending };
        verdict.error = without_method(joined([class, Some(message)], ": "), method);
        verdict.line = joined([test.attribute("file"), test.attribute("line")], ":");
    }
    let texts = test.descendants().filter(roxmltree::Node::is_text).filter_map(|text| text.text());
    let output = Vec::from_iter(texts.map(str::trim).filter(|text| !text.is_empty())).join("\n");
    ReportedCase {
        name: joined([test.attribute("classname"), test.attribute("name")], SEPARATOR),
        verdict,
        output: without_method(output, method),
    }
}

#[cfg(all(test, feature = "cluster-file"))]
mod tests {
    #[test]
    fn the_name_of_a_test_is_not_taken_for_the_error_of_a_fault() {
        let report = r#"<testcase classname="A" name="test_no_connection_error">
            <failure message="Failure:&#10;A#test_no_connection_error [a.rb:3]:&#10;Expected: 1">
            a.rb:3:in `test_no_connection_error'</failure></testcase>"#;
        let case = super::cases(report).unwrap().remove(0);
        assert_eq!([case.verdict.error, case.output], ["Expected: 1", "a.rb:3:in `<test>'"]);
    }
}
