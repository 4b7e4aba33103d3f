//! The decision table: what one fault at one request says about the code under test.
//!
//! A caller cannot tell a lost request from a lost reply; only the server's state differs. So each run has a *twin*, with
//! the same fault on the other side of the request's effect. The table compares a run with its twin, and with the test's
//! repeat on what survived. It reads classes, places and traffic, and never a message.
//!
//! Twins are not compared if their callers have read different replies, which can happen with several requests in
//! flight.
//!
//! # Findings
//!
//! A fault is a finding if:
//!
//! - the test hangs or crashes (except for the items below), a server exits, or a judge fails;
//! - the test fails while its twin passes or fails elsewhere;
//! - the result is wrong after a retry that follows a broken connection, or because a write was sent again after a
//!   timeout;
//! - an assertion is false after a retry that follows a killed server, if that server has kept its data or no reply
//!   shows a loss. Under `junit`, the `type` of the failure has to name an assertion; or
//! - the test fails when it is repeated after the fault.
//!
//! Otherwise the fault is handled if the test passes, if the caller never reads the lost reply, or if the error reaches
//! the test: as a status 5xx, as the driver's error, or as an error that names the driver's as its cause.
//!
//! # Items to review
//!
//! One item collects the runs in which the same type of fault caused the same error at the same line. The pattern that
//! marks an item as known contains that line, so paste it again when the line moves. To cover all faults and lines, cut
//! the pattern off before `; fault:`.
//!
//! | item | what happened |
//! |---|---|
//! | swallowed error | both twins fail after the call has returned something, such as `None` or status 401 |
//! | replaced error | your code raises another error without a cause, such as `queue.Empty` or a `TypeError` in a handler |
//! | unknown error | both twins fail, and the runner does not report the error's origin: Go, Rust, and JUnit XML without an `error` that has a stack |
//! | no timeout | the caller waits for a held reply |
//! | uncaught error | your code does not catch an error, but the runner does. If that leaves an HTTP request unanswered, it is a finding |
//! | failed start | a runner that reports through JUnit XML exits with an error and writes no report, and the request precedes the first one whose loss fails a test. The runner may have been loading the application, or have crashed in its first test |
//! | ignored status | the test continues after a status 5xx, and the twins then differ |
//! | timing | the test also fails if the reply is merely delayed for as long as the caller waits before a retry, so it may be measuring time |
//! | sent by a test | the test has called the database's driver itself, or hangs at its own request |
//! | leftover | the test fails when it runs again, but its own fixtures or skipped cleanup, its assertion within a callback, or a server that has lost its data may be the cause |
//! | no verdict, missed | the test is skipped, meets its runner's timeout or polls too often; or the run ends before the fault |
//!
//! # Recovery
//!
//! After each fault, the test runs again on the same servers, provided that it can pass twice without faults. It is
//! tried after 0.5 s, after 15 s and after `hang_after`, until it passes. If polling workers make the last wait slow to
//! simulate, lower `hang_after` to your longest lease.
//!
//! After a server was killed, the test has to pass again only if that server has kept its data. Seedfast assumes so if
//! the restarted server reads a journal or a database that it had opened for writing. A server that buffers writes in
//! its own memory can therefore cause a finding.
//!
//! Under Python and Node, the test is repeated in the same process. Other runners have to start anew.

use super::comparison::RunComparison;
use seedfast_campaign::user_error::UserError;
use seedfast_sim::TestEnding::{Busy, Crashed, Hung, Passed, Skipped, TimedOut};
use seedfast_sim::{ErrorOrigin, FailureRule};

/// The verdict on one schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RequestVerdict {
    /// The failures of the run that have this rule are bugs.
    Finding(&'static FailureRule),
    /// It has the value of `verdict` in JSON.
    Handled(&'static str),
    Review(ReviewReason),
}

/// Why a schedule cannot be decided.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ReviewReason {
    /// The part of an item's kind by which it is made known.
    pub(super) rule: &'static str,
    /// The value of `verdict` in JSON.
    pub(super) json: &'static str,
    pub(super) advice: &'static str,
}

const fn review(rule: &'static str, json: &'static str, advice: &'static str) -> RequestVerdict {
    RequestVerdict::Review(ReviewReason { rule, json, advice })
}

pub(super) const WRONG_RESULT: RequestVerdict = RequestVerdict::Finding(&FailureRule::FaultAtRequest);
pub(super) const EXITED: RequestVerdict = RequestVerdict::Finding(&FailureRule::ServerExit);
pub(super) const UNRECOVERED: RequestVerdict = RequestVerdict::Finding(&FailureRule::NoRecovery);
/// A judge of the cluster has failed, and no rule of a test applies.
const VIOLATED: RequestVerdict = RequestVerdict::Finding(&FailureRule::None);
const TOLERATED: RequestVerdict = RequestVerdict::Handled("tolerated");
pub(super) const REPEATED: RequestVerdict = RequestVerdict::Handled("repeated");
pub(super) const REPORTED: RequestVerdict = RequestVerdict::Handled("reported");

const MISSED: RequestVerdict = review("missed", "missed", "check why the run ends before this fault");
pub(super) const UNDECIDED: RequestVerdict = review(
    "no verdict",
    "undecided",
    "the test skips itself, times out or polls too often to wait for a lease",
);
pub(super) const WAITED: RequestVerdict =
    review(FailureRule::NoTimeout.as_str(), "waited", "set a timeout, unless the caller may wait for ever");
const NOT_STARTED: RequestVerdict = review(
    "failed start",
    "uncontrolled",
    "the runner seems to exit before its first test: check that production restarts after a failed start",
);
const TIMING: RequestVerdict = review(
    "timing",
    "fails_when_slow",
    "a delay alone has this effect: check whether the test measures time",
);
const SENT_BY_TEST: RequestVerdict = review(
    "sent by a test",
    "sent_by_test",
    "the test calls the driver itself: check whether your code does the same",
);
pub(super) const LEFTOVER: RequestVerdict = review(
    "leftover",
    "uncontrolled",
    "check whether your code or only the test has left data or a connection behind",
);
pub(super) const UNCAUGHT: RequestVerdict = review(
    "uncaught error",
    "uncontrolled",
    "only the runner has caught this error: check that production has a handler",
);
const IGNORED: RequestVerdict = review(
    "ignored status",
    "logged",
    "the test continues after a status 5xx: check that the request is not half done",
);
const OPAQUE: RequestVerdict = review(
    "unknown error",
    "uncontrolled",
    "the runner does not report where errors come from: check that this is the injected one",
);
pub(super) const REPLACED: RequestVerdict = review(
    "replaced error",
    "uncontrolled",
    "this error does not name the fault as its cause: check that callers are not misled",
);
pub(super) const SWALLOWED: RequestVerdict = review(
    "swallowed error",
    "uncontrolled",
    "no error reaches the test: check that callers can tell this result from a real one",
);
/// Only drawn faults have this verdict.
pub(super) const OUTAGE: RequestVerdict = review(
    "outage",
    "uncontrolled",
    "it takes a long outage or several faults: check that this is how your code gives up",
);

type RowCondition = fn(&mut RunComparison<'_>) -> Result<bool, UserError>;

/// The first row that applies decides. A condition makes the further runs that it needs.
const TABLE: [(RowCondition, RequestVerdict); 25] = [
    // Nothing excuses these.
    (|it| Ok(it.run.breaks_cluster), VIOLATED),
    (|it| Ok(it.run.injected.is_none() && it.ignores_reply()), TOLERATED),
    (|it| Ok(it.run.injected.is_none()), MISSED),
    (|it| Ok(it.run.has_exit), EXITED),
    // While the application loads, no test can receive the error. Only a hook shows when that has ended.
    (|it| it.exits_before_tests(), NOT_STARTED),
    (|it| Ok(it.hangs_at_own_request()), SENT_BY_TEST),
    (|it| Ok(matches!(it.run.test.ending, Hung | Crashed)), WRONG_RESULT),
    // Without a runner around it, the service would have crashed before its answer.
    (
        |it| {
            Ok(it.run.test.origin == ErrorOrigin::Uncaught
                && it.run.answer.is_some()
                && it.run.status().is_none())
        },
        WRONG_RESULT,
    ),
    // The result depends on what the caller cannot know, and the test is not to blame.
    (|it| Ok(it.has_wrong_result()? && !it.is_sent_by_test() && !it.fails_when_slow()?), WRONG_RESULT),
    (|it| Ok(it.fails_by_resend()? && !it.is_sent_by_test()), WRONG_RESULT),
    (|it| Ok(it.hangs_after_interruption() && it.fails_again()?), LEFTOVER),
    (|it| Ok(it.fails_again()? && !it.may_be_leftover()?), UNRECOVERED),
    // A test that has waited so long may fail for the time alone.
    (|it| Ok(it.run.lacks_timeout() && !it.is_client_of_test()), WAITED),
    (|it| Ok(it.run.has_waited && it.run.test.ending != Passed), TIMING),
    (|it| Ok(matches!(it.run.test.ending, Skipped | TimedOut | Busy)), UNDECIDED),
    // The test has passed, or has received the error.
    (
        |it| Ok((it.run.test.ending == Passed || it.is_reported() || it.run.is_opaque()) && it.fails_again()?),
        LEFTOVER,
    ),
    (|it| Ok(it.run.test.ending == Passed && it.repeats_own_write()), REPEATED),
    (|it| Ok(it.run.test.ending == Passed), TOLERATED),
    (|it| Ok(it.ignores_status() && it.differs_from_twin()?), IGNORED),
    (|it| Ok(it.is_reported()), REPORTED),
    // It has failed in another way, which may still be how the code reports errors.
    (|it| Ok(it.run.test.origin == ErrorOrigin::Uncaught), UNCAUGHT),
    (|it| Ok(it.is_sent_by_test()), SENT_BY_TEST),
    (|it| it.fails_when_slow(), TIMING),
    (|it| Ok(it.run.is_opaque() && it.run.status().is_none()), OPAQUE),
    (|it| Ok(it.run.raiser().is_some() && it.run.status().is_none()), REPLACED),
];

pub(super) fn decide(comparison: &mut RunComparison<'_>) -> Result<RequestVerdict, UserError> {
    for (applies, verdict) in TABLE {
        if applies(comparison)? {
            return Ok(verdict);
        }
    }
    Ok(SWALLOWED)
}
