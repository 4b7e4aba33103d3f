//! The modules of CPython's tests that exercise the kernel, as Debian packages them.

use super::{ForeignSuite, SuiteEvent, TestOutcome};
use crate::executables::package;
use crate::{TaskResult, shell};
use std::path::Path;

const PYTHON: &str = "/usr/bin/python3";
const DRIVER: &str = include_str!("cpython_driver.py");

pub(super) struct Cpython;

impl ForeignSuite for Cpython {
    fn name(&self) -> &'static str {
        "cpython"
    }

    fn groups(&self) -> &'static [&'static str] {
        &[
            "test_asyncio.test_events",
            "test_asyncio.test_sendfile",
            "test_asyncio.test_sock_lowlevel",
            "test_asyncio.test_streams",
            "test_asyncio.test_subprocess",
            "test_epoll",
            "test_fcntl",
            "test_mmap",
            // Only the tests whose name contains the part behind the colon.
            "test_multiprocessing_fork:WithProcesses",
            "test_os",
            "test_poll",
            "test_posix",
            "test_pty",
            "test_resource",
            "test_select",
            "test_selectors",
            "test_shutil",
            "test_signal",
            "test_socket",
            "test_subprocess",
            "test_tempfile",
            "test_threading",
            "test_time",
        ]
    }

    fn install(&self) -> TaskResult<String> {
        package(PYTHON, "python3", None)?;
        let python = |code| shell::text(shell::command(PYTHON).args(["-c", code]));
        let release = python("import sysconfig; print(sysconfig.get_python_version(), end='')")?;
        package(
            &format!("/usr/lib/python{release}/test/test_pty.py"),
            &format!("libpython{release}-testsuite"),
            None,
        )?;
        Ok(python("import sys; print(sys.version)")? + DRIVER)
    }

    fn prepare(
        &self,
        group: &str,
        pattern: &str,
        ended: &[&str],
        directory: &Path,
    ) -> TaskResult<Vec<String>> {
        shell::write(&directory.join("driver.py"), DRIVER)?;
        shell::write(&directory.join("ended"), ended.join("\n"))?;
        Ok([PYTHON, "driver.py", group, pattern].map(String::from).into())
    }

    fn event(&self, line: &str) -> Option<SuiteEvent> {
        let mut words = line.strip_prefix("@@ ")?.splitn(3, ' ');
        let outcome = match words.next()? {
            "began" => return Some(SuiteEvent::Began(words.next()?.into())),
            "done" => return Some(SuiteEvent::Done),
            "passed" => TestOutcome::Passed,
            "skipped" => TestOutcome::Skipped,
            _ => TestOutcome::Failed,
        };
        Some(SuiteEvent::Ended(words.next()?.into(), outcome, words.next().unwrap_or_default().into()))
    }
}
