//! Reads from the output of test runners how many tests have run. Most of them succeed if that is none.

/// The results that the runners of a program have printed.
#[derive(Default)]
pub(super) struct RunnerResults {
    pub(super) passed: u64,
    /// The last line with results.
    pub(super) summary: Option<String>,
    /// The first line that reports a failed test.
    pub(super) failure: Option<String>,
    /// Whether tests of Go have passed. Without `-v` it prints no number.
    has_uncounted: bool,
    /// Whether Go's next `PASS` or `ok` only repeats what was counted.
    is_go_counted: bool,
    /// The number of tests that Python's `unittest` has announced, which includes the skipped ones.
    announced: Option<u64>,
}

fn leading_number(text: &str) -> Option<u64> {
    text.trim_start().split(|letter: char| !letter.is_ascii_digit()).next()?.parse().ok()
}

fn number_after(line: &str, marker: &str) -> Option<u64> {
    leading_number(line.split_once(marker)?.1)
}

fn number_before(line: &str, marker: &str) -> Option<u64> {
    line.split_once(marker)?.0.rsplit(' ').next()?.parse().ok()
}

/// Whether a line is the summary of pytest: `2 passed, 1 skipped in 0.01s`.
fn is_of_pytest(line: &str) -> bool {
    const RESULTS: [&str; 9] =
        ["passed", "failed", "skipped", "deselected", "xfailed", "xpassed", "warning", "error", "rerun"];
    let is_result = |part: &str| {
        part.split_once(' ').is_some_and(|(number, word)| {
            number.parse::<u64>().is_ok_and(|number| number > 0)
                && RESULTS.contains(&word.trim_end_matches('s'))
        })
    };
    // Scripts print similar lines, such as `2 errors in 100 requests`.
    let is_time = |time: &str| {
        let seconds = time.split_once('s').and_then(|(seconds, _)| seconds.trim_end().split_once('.'));
        seconds.is_some_and(|(whole, hundredths)| whole.parse::<u64>().is_ok() && hundredths.len() == 2)
    };
    line.split_once(" in ").is_some_and(|(results, time)| {
        is_time(time) && (results == "no tests ran" || results.split(", ").all(is_result))
    })
}

/// Whether a line begins the report of a failed test.
pub(super) fn begins_failure(line: &str) -> bool {
    ["--- FAIL", "not ok ", "✖ ", "● ", "E   ", "FAIL: ", "ERROR: test", "---- "]
        .iter()
        .any(|mark| line.trim_start().starts_with(mark))
}

impl RunnerResults {
    pub(super) fn line(&mut self, line: &str) {
        let line = line.trim_matches([' ', '=']);
        let Some((passed, failed)) =
            self.of_go(line).or_else(|| self.of_unittest(line)).or_else(|| of_others(line))
        else {
            return;
        };
        self.passed = self.passed.saturating_add(passed);
        self.summary = Some(line.to_owned());
        if failed > 0 {
            self.failure.get_or_insert_with(|| line.to_owned());
        }
    }

    /// Whether a runner has reported, and no test has passed or failed.
    pub(super) fn ran_nothing(&self) -> bool {
        self.summary.is_some() && self.passed == 0 && !self.has_uncounted && self.failure.is_none()
    }

    fn of_go(&mut self, line: &str) -> Option<(u64, u64)> {
        let counted = match line.split_once(": ").unwrap_or((line, "")) {
            ("--- PASS", _) => (1, 0),
            ("--- FAIL", _) => (0, 1),
            ("--- SKIP", _) | ("testing", "warning: no tests to run") => (0, 0),
            _ if line.ends_with("[no test files]") || line.ends_with("[no tests to run]") => {
                return Some((0, 0));
            }
            _ if line.starts_with("FAIL\t") && line.ends_with(" failed]") => return Some((0, 1)),
            ("PASS", "") => {
                self.has_uncounted |= !std::mem::take(&mut self.is_go_counted);
                return None;
            }
            _ => {
                let follows_skip = self.summary.as_ref().is_some_and(|last| last.starts_with("--- SKIP"));
                self.has_uncounted |= line.starts_with("ok  \t") && !follows_skip;
                return None;
            }
        };
        self.is_go_counted = true;
        Some(counted)
    }

    fn of_unittest(&mut self, line: &str) -> Option<(u64, u64)> {
        if line.starts_with("Ran ") && line.contains(" test") {
            self.announced = number_after(line, "Ran ");
            return self.announced.filter(|tests| *tests == 0).map(|_| (0, 0));
        }
        let tests = self.announced.take_if(|_| line.starts_with("OK") || line.starts_with("FAILED ("))?;
        let skipped = number_after(line, "skipped=").unwrap_or(0);
        Some(if line.starts_with("OK") { (tests.saturating_sub(skipped), 0) } else { (0, 1) })
    }
}

/// Returns the numbers of passed and of failed tests in a summary of the other runners.
fn of_others(line: &str) -> Option<(u64, u64)> {
    let begins = |texts: &[&str]| texts.iter().any(|text| line.starts_with(text));
    let before = |marker| number_before(line, marker).unwrap_or(0);
    let after = |marker| number_after(line, marker).unwrap_or(0);
    let is_counted = line.starts_with(|first: char| first.is_ascii_digit());
    let has_results = || {
        [" passed", " failed", " skipped", " todo", " total"]
            .iter()
            .any(|word| number_before(line, word).is_some())
    };
    if (begins(&["test result: ", "Tests:  ", "Tests  "]) && has_results())
        || ((is_counted || begins(&["no tests"])) && is_of_pytest(line))
    {
        // Cargo, Jest, Vitest and pytest.
        let passed = [" passed", " xfailed", " xpassed"].into_iter().map(before).fold(0, u64::saturating_add);
        Some((passed, before(" failed").max(before(" error"))))
    } else if begins(&["Test Suites: ", "Test Files  "]) {
        // Jest and Vitest count no test of a file that they cannot load.
        Some((0, number_before(line, " failed")?))
    } else if begins(&["# pass ", "ℹ pass "]) {
        Some((number_after(line, "pass ")?, 0))
    } else if begins(&["# fail ", "ℹ fail "]) {
        Some((0, number_after(line, "fail ").filter(|failed| *failed > 0)?))
    } else if begins(&["Tests run: ", "[INFO] Tests run: ", "[WARNING] Tests run: ", "[ERROR] Tests run: "]) {
        // Maven also prints such a line for each class, with its name after its time.
        let failed = after("Failures: ").saturating_add(after("Errors: "));
        let passed = after("run: ").saturating_sub(failed).saturating_sub(after("Skipped: "));
        let is_of_class = line.contains(" in ") || line.contains(" sec");
        (!is_of_class).then_some((passed, failed))
    } else if is_counted
        && line.split_once(' ').is_some_and(|(_, rest)| rest.starts_with("passing (") || rest == "failing")
    {
        // Mocha.
        Some((before(" passing"), before(" failing")))
    } else {
        begins(&[
            "No tests found",
            "No test files found",
            "Tests  no tests",
            "[INFO] No tests to run.",
            "[INFO] Tests are skipped.",
            "0 examples, 0 failures",
            "OK (0 tests)",
        ])
        .then_some((0, 0))
    }
}
