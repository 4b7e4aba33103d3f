//! Chooses the frame of a stack that a report names as the sender of a request.

use seedfast_sim::explanation::SourceFrame;

/// The words in the names of files with tests.
const TEST_FILES: [&str; 5] = ["test", "tests", "spec", "conftest", "testutil"];
/// Parts of the paths of the files that have only tests and their helpers.
const TEST_SUPPORT: [&str; 8] =
    ["tests/", "test/", "spec/", "conftest", "fixtures", "_test.go", ".test.", ".spec."];
/// The beginnings of the functions that a runner calls. A lone `test_x.py` may also have the code under test.
const TEST_FUNCTIONS: [&str; 6] = ["test", "setup", "teardown", "asyncsetup", "asyncteardown", "<anonymous>"];

/// The names of the functions through which a project sends all of its requests, in lower case and with letters only.
const WRAPPERS: &str = "call callscript cmd command do eval evalscript evalsha exec execcommand execute executecommand \
    executescript executesql inner invoke lambda post query request retry retrying roundtrip rpc runscript send \
    sendcommand sendrequest withretries withretry wrapped wrapper";
/// The files that a runner compiles in memory. A stack has the lines of the compiled text, which would mislead.
const TRANSPILED: [&str; 5] = [".coffee", ".ts", ".tsx", ".mts", ".cts"];

/// The line that sends a request.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct RequestSender {
    pub(super) line: String,
    /// It is empty for a test, because the same request from another test has the same cause.
    pub(super) function: String,
    /// Whether the function sends the requests of others, which are not on the stack, as after an `await`.
    pub(super) is_wrapper: bool,
    /// Whether the line is in a file of tests.
    pub(super) is_in_tests: bool,
    /// Whether a test calls the driver itself, so that no code of the project takes part.
    pub(super) is_direct: bool,
}

pub(super) fn package(frame: &SourceFrame) -> Option<&str> {
    frame.place.split_once('/').map(|(package, _)| package)
}

fn words(name: &str) -> impl Iterator<Item = &str> {
    name.split(|c: char| !c.is_alphanumeric())
}

fn is_test_path(path: &str) -> bool {
    let (folders, file) = path.rsplit_once('/').unwrap_or(("", path));
    // A project's own code may be in `ab_test/` or `api/spec/`.
    let is_of_tests = |folder: &str| {
        words(folder).next() == Some("test")
            || words(folder).any(|word| ["tests", "testutil"].contains(&word))
    };
    words(file).any(|word| TEST_FILES.contains(&word))
        || path.starts_with("spec/")
        || folders.split('/').any(is_of_tests)
}

/// Rust has its unit tests in a module within the file that they test.
pub(super) fn is_test_frame(frame: &SourceFrame) -> bool {
    is_test_path(&frame.place)
        || ["::tests::", "::test::"].iter().any(|module| frame.function.contains(module))
}

fn source_line(frame: &SourceFrame) -> String {
    match frame.place.rsplit_once(':') {
        Some((file, _)) if TRANSPILED.iter().any(|ending| file.ends_with(ending)) => file.to_owned(),
        _ => frame.place.clone(),
    }
}

fn is_wrapper(frame: &SourceFrame) -> bool {
    let name = frame.function.rsplit(['.', ':']).next().unwrap_or_default().replace(['_', '<', '>', '#'], "");
    WRAPPERS.split(' ').any(|wrapper| wrapper.eq_ignore_ascii_case(&name))
}

impl RequestSender {
    /// Finds it in a stack whose innermost frame is the first.
    pub(super) fn of(frames: &[SourceFrame]) -> Self {
        let Some(index) = frames.iter().position(|frame| frame.is_own) else { return Self::default() };
        let at = |frame: &SourceFrame| RequestSender {
            line: source_line(frame),
            is_wrapper: is_wrapper(frame),
            function: frame.function.clone(),
            ..Self::default()
        };
        let own = &frames[index];
        if !is_test_frame(own) {
            let mut of_project =
                frames.iter().filter(|frame| frame.is_own).take_while(|frame| !is_test_frame(frame));
            return at(of_project.find(|frame| !is_wrapper(frame)).unwrap_or(own));
        }
        // The first frame may be the runtime's.
        let libraries = frames.get(1..index).unwrap_or_default();
        let called = libraries.last().and_then(package);
        if own.is_interpreted
            && let Some(entry @ 1..) = libraries.iter().position(|frame| package(frame) == called)
        {
            // A package between the test and the driver may be the project, installed like a dependency.
            return at(&libraries[entry]);
        }
        let name = own.function.to_ascii_lowercase();
        let is_test =
            name.split(['.', ':']).any(|part| TEST_FUNCTIONS.iter().any(|start| part.starts_with(start)))
                || TEST_SUPPORT.iter().any(|part| own.place.contains(part));
        RequestSender {
            function: if is_test { String::new() } else { own.function.clone() },
            is_in_tests: true,
            is_direct: is_test && !libraries.is_empty(),
            ..at(own)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the sender, given the places between a driver and a test. Those without a package are the user's.
    fn sender(places: &[&str]) -> (String, bool) {
        let places = [&["redis/connection.py:1", "redis/client.py:2"], places, &["test_jobs.py:9"]].concat();
        let frames = Vec::from_iter(places.into_iter().map(|place| {
            let mut frame = SourceFrame::default();
            frame.place = place.to_owned();
            frame.function = place.to_owned();
            frame.is_own = !place.contains('/');
            frame.is_interpreted = true;
            frame
        }));
        let found = RequestSender::of(&frames);
        (found.line, found.is_direct)
    }

    #[test]
    fn the_sender_is_the_project_even_if_that_is_installed() {
        assert_eq!(sender(&["latest.py:3", "api.py:4"]), ("latest.py:3".into(), false));
        assert_eq!(sender(&["jobs/queue.py:3", "jobs/api.py:4"]), ("jobs/queue.py:3".into(), false));
        assert_eq!(sender(&["conftest.py:3", "worker.py:4"]), ("conftest.py:3".into(), true));
        assert_eq!(sender(&[]), ("test_jobs.py:9".into(), true));
    }

    #[test]
    fn only_the_usual_folders_have_tests() {
        assert!(
            ["test/a.js", "src/__tests__/a.js", "spec/a.rb", "api/a.spec.ts"].into_iter().all(is_test_path)
        );
        assert!(!["shop/spec/a.py", "ab_test/a.py", "api-spec/a.js"].into_iter().any(is_test_path));
    }

    #[test]
    fn a_unit_test_of_rust_is_no_code_of_the_project() {
        let mut frames = [(); 3].map(|()| SourceFrame::default());
        frames[2].place = "shop/src/lib.rs:350".to_owned();
        frames[2].function = "shop::tests::pays".to_owned();
        frames[2].is_own = true;
        assert!(RequestSender::of(&frames).is_direct);
    }

    #[test]
    fn a_lone_wrapper_in_typescript_is_marked_and_has_no_line() {
        let mut frame = SourceFrame::default();
        frame.place = "loader.ts:38".to_owned();
        frame.function = "evalScript".to_owned();
        frame.is_own = true;
        let found = RequestSender::of(&[frame]);
        assert_eq!((found.line.as_str(), found.is_wrapper), ("loader.ts", true));
    }
}
