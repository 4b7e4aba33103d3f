//! Recognises the errors by which programs report a broken connection, a timeout, or a server that is restarting.

use seedfast_campaign::__private::fault_mentions;
use seedfast_sim::__private::{TestEnding, TestExecution};

/// Whether a test has failed with the error that a fault causes, which is no bug.
pub(crate) fn is_reported(report: &TestExecution) -> bool {
    report.ending != TestEnding::Hung
        && [&report.error, &report.output].iter().any(|text| fault_mentions(text) > 0)
}
