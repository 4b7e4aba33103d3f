//! Requests to terminate. Signals affect the whole process, so this file contains a single test.

use seedfast_core::runtime::Runtime;
use seedfast_core::time::Duration;
use seedfast_runtime_real::{Options, ends_at_once, run};
use std::process::Command;

#[test]
fn the_first_signal_is_reported_and_does_not_end_the_process() {
    let result = run(Options::new(), |runtime| async move {
        let waiting = runtime.clone();
        let task = runtime.spawn(async move {
            waiting.terminated().await.expect("signals");
        });
        // The task has to run once to install the signal handlers.
        runtime.sleep(runtime.now().monotonic + Duration::from_millis(50)).await;
        assert!(!seedfast_core::runtime::Task::is_finished(&task));
        let me = std::process::id().to_string();
        assert!(Command::new("kill").args(["-TERM", &me]).status().expect("kill").success());
        while !seedfast_core::runtime::Task::is_finished(&task) {
            runtime.sleep(runtime.now().monotonic + Duration::from_millis(1)).await;
        }
        true
    });
    assert_eq!(result, Ok(true));
    assert_eq!(ends_at_once(), Ok(true), "the signal is still reported");
}
