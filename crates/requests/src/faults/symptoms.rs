//! Reduces one run to the facts that the [judge](super::judge) compares. None of them is a message.

use super::RequestSchedule;
use super::call_site::is_test_frame;
use super::resends::RequestResend;
use super::survey::BaselineRun;
use super::traffic::{self, SeenRequest};
use crate::wire::WireProtocol;
use crate::wire::shape::DataAccess;
use seedfast_sim::explanation::SourceFrame;
use seedfast_sim::{
    Conversation, ErrorOrigin, FailureRecord, FailureRule, Nanos, Outcome, RequestFault, RequestPlace,
    RunActivity, TestEnding, TestExecution, TestRepeat,
};
use std::collections::{BTreeMap, BTreeSet};

/// Parts of the names that test frameworks give to the errors of their assertions.
const ASSERTION_CLASSES: [&str; 3] = ["Assertion", "Expectation", "ComparisonFailure"];

/// What one run shows by itself.
pub(super) struct RunSymptoms {
    pub(super) injected: Option<Nanos>,
    /// The first test that has failed, or else any.
    pub(super) test: TestExecution,
    /// Whether a report of several tests lacks some.
    pub(super) lacks_tests: bool,
    pub(super) breaks_cluster: bool,
    pub(super) has_exit: bool,
    /// Whether the caller has waited for a held reply until it came.
    pub(super) has_waited: bool,
    pub(super) answer: Option<ServiceAnswer>,
    /// Whether the request was sent once more than without the fault, and not refused.
    pub(super) is_retried: bool,
    /// Whether a copy of the request has had a reply after the fault. That may also be the next round of a poll.
    pub(super) has_answered_copy: bool,
    /// How the request was sent again after its reply was held.
    pub(super) resend: Option<RequestResend>,
    /// Whether a request has had a reply that it never has without the fault.
    pub(super) has_new_reply: bool,
    /// Whether any other request was sent more often than without the fault.
    pub(super) repeats_others: bool,
    /// How many bytes the caller has read from the connection with the fault, and whether that was reset.
    pub(super) seen: Option<(u64, bool)>,
    /// Whether a killed server has kept its data.
    pub(super) has_reloaded: bool,
    /// Whether, after the fault, a request for that server's stored data or its reply differs from the baseline's.
    pub(super) has_other_data: bool,
    /// Whether any other connection had a reply between the fault and the end of the test.
    pub(super) has_later_reply: bool,
    /// Whether the caller has sent anything in that time.
    pub(super) has_later_request: bool,
    /// The last repeat of the test, if that has failed, and whether the server has replied in it.
    pub(super) relapse: Option<(TestRepeat, bool)>,
    /// The shapes of the [`background`] requests around that repeat.
    pub(super) background: BTreeSet<u32>,
    /// The time from the fault to the caller's next connection to that server, or else to the end of the test.
    pub(super) pause: Nanos,
    /// When the caller has closed the connection with the fault.
    pub(super) closed: Option<Nanos>,
    /// A digest of all that the first run of the test has left, if that is known.
    pub(super) remains: Option<u64>,
}

/// What became of the HTTP request of the test, during which a service has met the fault.
#[derive(Clone, Copy)]
pub(super) struct ServiceAnswer {
    pub(super) status: Option<u16>,
    /// Whether it is a server error that was not retried.
    pub(super) is_error: bool,
    pub(super) is_last: bool,
}

pub(super) fn is_of_test(failure: &FailureRecord) -> bool {
    matches!(
        failure.identity.rule,
        FailureRule::FaultAtRequest
            | FailureRule::NoRecovery
            | FailureRule::NoTimeout
            | FailureRule::ServerExit
    )
}

/// Whether two tests have failed with the same class of error at the same place.
pub(super) fn are_alike(one: &TestExecution, other: &TestExecution) -> bool {
    (&one.test, &one.line, &one.exception.class) == (&other.test, &other.line, &other.exception.class)
        && one.ending.is_failure() == other.ending.is_failure()
        && (one.ending == TestEnding::Hung) == (other.ending == TestEnding::Hung)
}

/// Returns the frames of the error of a test, or of a cause of it, that a library has raised.
pub(super) fn library_error(test: &TestExecution) -> Option<&[SourceFrame]> {
    let chain = [&test.exception].into_iter().chain(&test.exception.causes);
    let mut stacks = chain.map(|error| &error.frames[..]).filter(|_| test.ending == TestEnding::Raised);
    stacks.find(|frames| frames.first().is_some_and(|frame| !frame.is_own))
}

/// Returns the shapes that timers send: in the long pause before the last repeat, or during that repeat if they are not
/// the test's own. An event loop may run only while a test does.
pub(super) fn background(
    baseline: &BaselineRun,
    activity: &RunActivity,
    requests: &[SeenRequest],
) -> BTreeSet<u32> {
    let Some((first, repeat)) = activity.tests.first().zip(activity.repeats.first()) else {
        return BTreeSet::new();
    };
    let time = &repeat.last.time;
    let length = time.start.saturating_sub(first.time.end);
    // The short pauses and the fixtures lie outside.
    let pause = time.start - length / 2..time.start - length / 8;
    let is_new = |one: &SeenRequest| {
        one.shape.access != DataAccess::Routine
            && baseline.requests.iter().all(|own| own.shape_id != one.shape_id)
    };
    let periodic =
        requests.iter().filter(|one| pause.contains(&one.at) || (time.contains(&one.at) && is_new(one)));
    periodic.map(|one| one.shape_id).collect()
}

/// Returns what is compared of a test.
pub(super) fn without_words(test: &TestExecution) -> TestExecution {
    let mut test = TestExecution { error: String::new(), output: String::new(), ..test.clone() };
    // It hangs only because its runner has missed the failed assertion.
    let is_stray = test.ending == TestEnding::Hung && test.exception.own_frame().is_some_and(is_test_frame);
    if is_stray {
        test.ending = TestEnding::Failed;
        test.origin = ErrorOrigin::Code;
    }
    let is_in_library = test.exception.frames.iter().any(|frame| !frame.is_own && frame.place == test.line);
    if let Some(frame) = test.exception.own_frame().filter(|_| is_stray || is_in_library) {
        test.line = frame.place.clone();
    }
    test.exception.message.clear();
    test.exception.causes.iter_mut().for_each(|cause| cause.message.clear());
    test
}

impl RunSymptoms {
    pub(super) fn of(baseline: &BaselineRun, schedule: RequestSchedule, outcome: &Outcome) -> Self {
        let own = &baseline.requests[schedule.request];
        let activity = &outcome.activity;
        let place = own.place;
        let compared = activity
            .tests
            .iter()
            .filter(|test| baseline.failures.iter().all(|(name, _)| *name != test.test.name));
        let test = compared.min_by_key(|test| (!test.ending.is_failure(), test.ending != TestEnding::Passed));
        let ending = if baseline.test.is_some() { TestEnding::Skipped } else { TestEnding::Passed };
        let test = test.map_or_else(|| TestExecution { ending, ..TestExecution::default() }, without_words);

        let injected = activity.injected.unwrap_or(Nanos::MAX);
        let mut requests = traffic::requests(&activity.conversations);
        let is_on_route = |other: RequestPlace| (other.caller, other.server) == (place.caller, place.server);
        let relapse = activity.repeats.iter().find(|repeat| repeat.last.ending.is_failure()).map(|repeat| {
            let mut own = requests.iter().filter(|one| repeat.last.time.contains(&one.at));
            let is_answered = own.any(|one| one.has_reply && is_on_route(one.place));
            (TestRepeat { last: without_words(&repeat.last), ..*repeat }, is_answered)
        });
        let background = background(baseline, activity, &requests);
        requests.retain(|one| one.at <= test.time.end);
        let connections = activity.conversations.iter().filter(|one| is_on_route(one.end));
        let starts =
            connections.filter_map(|one| Some(one.writes[0].first()?.at)).filter(|at| *at > injected);
        let others = activity
            .conversations
            .iter()
            .filter(|one| (one.end.caller, one.end.stream) != (place.caller, place.stream));
        let has_later_reply =
            others.flat_map(|one| &one.writes[1]).any(|write| (injected..=test.time.end).contains(&write.at));
        let [usual, replies] =
            [&baseline.requests, &requests].map(|all| replies_by_request(all, test.time.start));
        let expected = data_exchanges(&baseline.requests, place.server, own.at);
        let exchanged = data_exchanges(&requests, place.server, injected.max(own.at + 1));
        let has_rule = |rule| outcome.failures.iter().any(|failure| failure.identity.rule == rule);
        RunSymptoms {
            injected: activity.injected,
            lacks_tests: activity.tests.len() < baseline.reported_tests.len(),
            breaks_cluster: !outcome.failures.iter().all(is_of_test),
            has_exit: has_rule(FailureRule::ServerExit)
                && activity.exits.iter().any(|node| !baseline.exits.contains(node)),
            has_waited: has_rule(FailureRule::NoTimeout),
            answer: service_answer(activity, &requests, test.node, own),
            is_retried: is_retried(&baseline.requests, own, &requests),
            has_answered_copy: own.shape.access != DataAccess::Routine
                && requests.iter().any(|one| {
                    let is_copy = one.digest == own.digest && is_on_route(one.place);
                    is_copy && one.at > injected && one.has_reply && !one.traits.is_error
                }),
            resend: match schedule.fault {
                RequestFault::HeldReply(_) => {
                    RequestResend::find(&baseline.requests, own, &requests, injected)
                }
                _ => None,
            },
            has_new_reply: replies.iter().any(|(digest, all)| {
                usual.get(digest).is_some_and(|known| all.iter().any(|reply| !known.contains(reply)))
            }),
            repeats_others: replies.iter().any(|(digest, all)| {
                *digest != own.digest && usual.get(digest).is_some_and(|known| all.len() > known.len())
            }),
            seen: activity.conversation(place).map(|own| (own.read[0], own.is_reset)),
            has_reloaded: activity.has_reloaded,
            has_other_data: !expected.starts_with(&exchanged),
            has_later_reply,
            has_later_request: requests
                .iter()
                .any(|one| one.at > injected && one.place.caller == place.caller),
            relapse,
            background,
            pause: starts.fold(test.time.end, Nanos::min).saturating_sub(injected),
            closed: activity.conversation(place).and_then(|own| own.closed),
            remains: baseline
                .remains
                .as_ref()
                .and_then(|known| known.after_fault(activity, schedule.fault, place)),
            test,
        }
    }

    /// Whether the runner has given no data by which an error could be distinguished from a wrong result.
    pub(super) fn is_opaque(&self) -> bool {
        self.test.origin == ErrorOrigin::Unknown
            && (self.test.ending != TestEnding::Raised || self.test.exception.frames.is_empty())
    }

    /// Whether the test has failed by an assertion. An opaque runner shows that only by the class of the error.
    pub(super) fn has_false_assertion(&self) -> bool {
        let class = &self.test.exception.class;
        self.test.ending == TestEnding::Failed
            && (!self.is_opaque() || ASSERTION_CLASSES.iter().any(|part| class.contains(part)))
    }

    /// Returns the function of the project that has raised the test's error.
    pub(super) fn raiser(&self) -> Option<&SourceFrame> {
        self.test.exception.own_frame().filter(|frame| !is_test_frame(frame))
    }

    pub(super) fn lacks_timeout(&self) -> bool {
        self.has_waited && !self.resend.is_some_and(|resend| resend.shares_connection)
    }

    pub(super) fn status(&self) -> Option<u16> {
        self.answer?.status
    }
}

/// Returns the digests of the replies from a time on, by those of their requests.
fn replies_by_request(requests: &[SeenRequest], since: Nanos) -> BTreeMap<u64, Vec<u64>> {
    let mut replies = BTreeMap::<_, Vec<_>>::new();
    for one in requests
        .iter()
        .filter(|one| one.at >= since && one.has_reply && one.shape.access != DataAccess::Routine)
    {
        replies.entry(one.digest).or_default().push(one.reply_digest);
    }
    replies
}

/// Returns the digests of the requests for a server's stored data from a time on, and of their replies.
fn data_exchanges(requests: &[SeenRequest], server: u8, since: Nanos) -> Vec<(u64, u64)> {
    let later = requests.iter().filter(|one| one.place.server == server && one.at >= since);
    later.filter(|one| one.shape.uses_stored_data()).map(|one| (one.digest, one.reply_digest)).collect()
}

fn service_answer(
    activity: &RunActivity,
    requests: &[SeenRequest],
    node: u8,
    own: &SeenRequest,
) -> Option<ServiceAnswer> {
    let is_open = |call: &SeenRequest| {
        let has_replied = |connection: &Conversation| {
            connection.writes[1].iter().any(|write| write.written >= call.place.reply && write.at < own.at)
        };
        let is_own = (call.place.caller, call.place.stream) == (own.place.caller, own.place.stream);
        call.at <= own.at && !is_own && !activity.conversation(call.place).is_some_and(has_replied)
    };
    let calls = requests.iter().filter(|one| one.place.caller == node && one.protocol == WireProtocol::Http);
    let calls = calls.filter(|call| call.shape.access != DataAccess::Routine);
    // Of concurrent calls, the one with an error has met the fault.
    let call = calls.clone().filter(|call| is_open(call)).min_by_key(|call| !call.traits.is_error)?;
    let next = calls.filter(|next| next.place.server == call.place.server).find(|next| next.at > own.at);
    Some(ServiceAnswer {
        status: call.traits.status,
        is_error: call.traits.is_error && next.is_none_or(|next| next.digest != call.digest),
        is_last: next.is_none(),
    })
}

fn is_retried(baseline: &[SeenRequest], own: &SeenRequest, requests: &[SeenRequest]) -> bool {
    let later = |requests: &[SeenRequest]| {
        let alike = requests.iter().filter(|other| {
            other.digest == own.digest && other.at >= own.at && other.place.caller == own.place.caller
        });
        alike.filter(|other| other.at == own.at || (other.has_reply && !other.traits.is_error)).count()
    };
    // Any new connection logs in, and a request that recurs more often is polling.
    own.shape.access != DataAccess::Routine && later(requests) == later(baseline) + 1
}
