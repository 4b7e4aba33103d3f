//! The conditions of the [decision table](super::judge), and the further runs that they compare.

use super::call_site::{RequestSender, is_test_frame, package};
use super::survey::BaselineRun;
use super::symptoms::{RunSymptoms, are_alike, background, library_error};
use super::traffic::{self, SeenRequest};
use super::{RequestSchedule, RequestSpace};
use crate::wire::WireProtocol;
use crate::wire::shape::DataAccess;
use seedfast_campaign::user_error::UserError;
use seedfast_campaign::{Trial, execute};
use seedfast_sim::RequestFault::{self, CallerKilled, HeldReply, LostReply, LostRequest, ServerKilled};
use seedfast_sim::explanation::SourceFrame;
use seedfast_sim::{
    ErrorOrigin, Nanos, NoTrace, Outcome, PlanKey, RepeatMode, TestEnding, TestExecution, World,
};
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

/// The pauses after a reset that may be a backoff. After a longer one, the caller has more likely given up.
const BACKOFFS: Range<Nanos> = 5_000_000..30_000_000_000;
/// The longest pause that counts as a backoff if the test ends before the caller connects again.
const MAX_OPEN_BACKOFF: Nanos = 3_000_000_000;

/// What the repeats of a test do without a fault.
#[derive(Clone)]
pub(super) struct ControlRepeats {
    have_passed: bool,
    pub(super) background: BTreeSet<u32>,
}

/// Makes runs for one worker.
pub(super) struct ControlRunner<'a> {
    pub(super) space: &'a RequestSpace,
    pub(super) world: &'a mut World,
    pub(super) before_run: &'a dyn Fn(),
}

impl ControlRunner<'_> {
    pub(super) fn execute(&mut self, trial: &Trial) -> Result<Outcome, UserError> {
        (self.before_run)();
        execute(self.world, self.space.scenario, trial.seed, &trial.plan, &mut NoTrace)
    }

    /// Whether the test of a baseline passes all of its repeats without a fault.
    pub(super) fn is_repeatable(&mut self, baseline: usize) -> Result<bool, UserError> {
        Ok(self.repeats(baseline)?.have_passed)
    }

    pub(super) fn repeats(&mut self, baseline: usize) -> Result<ControlRepeats, UserError> {
        let space = self.space;
        space.repeatable.get(baseline, || {
            let mut plan = space.baselines[baseline].plan.clone();
            plan.set(PlanKey::TestRepeats, RepeatMode::Always as u64);
            let activity = self.execute(&Trial { seed: space.seed, plan })?.activity;
            Ok(ControlRepeats {
                have_passed: activity.has_passed_again(),
                background: background(
                    &space.baselines[baseline],
                    &activity,
                    &traffic::requests(&activity.conversations),
                ),
            })
        })
    }

    pub(super) fn symptoms(&mut self, schedule: RequestSchedule) -> Result<Arc<RunSymptoms>, UserError> {
        let space = self.space;
        space.runs.whole.get(schedule, || {
            let outcome = self.execute(&space.trial_of(schedule))?;
            Ok(Arc::new(RunSymptoms::of(&space.baselines[schedule.baseline], schedule, &outcome)))
        })
    }

    /// Returns the symptoms of a run of which only the test's first verdict matters.
    pub(super) fn unrepeated(&mut self, schedule: RequestSchedule) -> Result<Arc<RunSymptoms>, UserError> {
        let space = self.space;
        let baseline = &space.baselines[schedule.baseline];
        // A run with repeats has the same verdict, unless a judge ended it first. Its later traffic may hide its remains.
        let whole = space
            .runs
            .whole
            .known(&schedule)
            .filter(|run| !run.breaks_cluster && !space.defers_repeat(schedule));
        space.runs.unrepeated.get(schedule, || match whole {
            Some(run) => Ok(run),
            None => Ok(Arc::new(RunSymptoms::of(
                baseline,
                schedule,
                &self.execute(&space.unrepeated_trial(schedule))?,
            ))),
        })
    }
}

/// One run that is being judged.
pub(super) struct RunComparison<'a> {
    pub(super) runner: ControlRunner<'a>,
    pub(super) schedule: RequestSchedule,
    pub(super) run: Arc<RunSymptoms>,
}

impl<'a> RunComparison<'a> {
    pub(super) fn baseline(&self) -> &'a BaselineRun {
        &self.runner.space.baselines[self.schedule.baseline]
    }

    pub(super) fn request(&self) -> &'a SeenRequest {
        &self.baseline().requests[self.schedule.request]
    }

    /// Returns what the first run of the same test does after another fault, or one at another request.
    pub(super) fn control(
        &mut self,
        request: usize,
        fault: RequestFault,
    ) -> Result<Arc<RunSymptoms>, UserError> {
        self.runner.unrepeated(RequestSchedule { request, fault, ..self.schedule })
    }

    /// Whether the same test fails on what survives another fault.
    fn relapses_after(&mut self, request: usize, fault: RequestFault) -> Result<bool, UserError> {
        Ok(self.runner.symptoms(RequestSchedule { request, fault, ..self.schedule })?.relapse.is_some())
    }

    /// Returns the stack that writes at this offset of a request's connection. It is empty if it is unknown.
    fn stack_at(&self, request: usize, offset: u64) -> Vec<SourceFrame> {
        let space = self.runner.space;
        let schedule = RequestSchedule { request, fault: LostRequest, ..self.schedule };
        let mut deviation = space.deviation(schedule);
        deviation.place.request = offset;
        deviation.place.reply = 0;
        let found = space.stacks.get((schedule.baseline, deviation.place), || {
            (self.runner.before_run)();
            let Trial { seed, plan } = space.trial_with(schedule, deviation);
            let frames =
                space.scenario.executor().and_then(|executor| executor.locate_request(seed, &plan).ok());
            Ok(frames.unwrap_or_default())
        });
        found.unwrap_or_default()
    }

    fn stack(&self) -> Vec<SourceFrame> {
        self.stack_at(self.schedule.request, self.request().place.request)
    }

    pub(super) fn sender(&self, request: usize) -> RequestSender {
        RequestSender::of(&self.stack_at(request, self.baseline().requests[request].place.request))
    }

    /// Whether the test has called the driver of a database itself, so that no code of the project takes part.
    pub(super) fn is_sent_by_test(&self) -> bool {
        self.request().protocol == WireProtocol::Database && self.sender(self.schedule.request).is_direct
    }

    pub(super) fn is_client_of_test(&self) -> bool {
        let SeenRequest { place, protocol, .. } = self.request();
        let sender = self.sender(self.schedule.request);
        // A client such as supertest calls an app in the test's own node, and leaves no frame of the test.
        let calls_own_app =
            [place.caller, place.server] == [self.run.test.node; 2] && *protocol == WireProtocol::Http;
        sender.is_in_tests || (sender.line.is_empty() && calls_own_app)
    }

    /// Whether the test hangs at a request that it has sent itself, as it does if it has no handler for the error.
    pub(super) fn hangs_at_own_request(&self) -> bool {
        if self.run.test.ending != TestEnding::Hung {
            return false;
        }
        // A service is under test too, and may be what hangs in a later request.
        self.is_sent_by_test()
            || (self.request().protocol == WireProtocol::Http
                && self.is_client_of_test()
                && !self.run.has_later_request)
    }

    /// Whether the repeat hangs after the test has thrown an error in a callback, which cuts short the cleanup of its caller.
    pub(super) fn hangs_after_interruption(&self) -> bool {
        let test = &self.run.test;
        let Some((repeat, is_answered)) = &self.run.relapse else { return false };
        if repeat.last.ending != TestEnding::Hung {
            return false;
        }
        let frames = &test.exception.frames;
        let is_of_test = |frame: &&SourceFrame| frame.is_own && is_test_frame(frame);
        if test.origin == ErrorOrigin::Uncaught {
            return !is_answered && frames.iter().find(|frame| frame.is_own).is_none_or(is_test_frame);
        }
        let stack = self.stack();
        // The first frame may be the runtime's, which calls every test.
        let drivers: Vec<_> = stack.iter().skip(1).take_while(|frame| !frame.is_own).map(package).collect();
        let caller = frames.iter().skip_while(|frame| !is_of_test(frame)).find(|frame| !is_of_test(frame));
        test.ending == TestEnding::Failed
            && caller.is_some_and(|frame| frame.is_own || drivers.contains(&package(frame)))
    }

    /// Whether a library's error has come out of the very line that has sent the request. A driver in C has no frames.
    fn is_raised_by_call(&self) -> bool {
        let test = &self.run.test;
        test.ending == TestEnding::Raised
            && self.stack().first().is_some_and(|sent| {
                let mut chain = [&test.exception].into_iter().chain(&test.exception.causes);
                chain.any(|error| {
                    // A hook names the module of a class, unless that is the language's own.
                    (error.class.contains('.') || test.origin == ErrorOrigin::Unknown)
                        && error.own_frame().is_some_and(|frame| frame.place == sent.place)
                })
            })
    }

    /// Whether the test has failed in the statement that has sent the request. `None` if the stacks do not show that.
    fn fails_in_call(&self) -> Option<bool> {
        let failed = self.run.test.exception.frames.iter().rfind(|frame| frame.is_own)?;
        let stack = self.stack();
        let file = |frame: &SourceFrame| frame.place.split(':').next().map(str::to_owned);
        let sent =
            stack.iter().rfind(|frame| frame.function == failed.function && file(frame) == file(failed))?;
        // Leaving a block may raise the error again, or another that has it as its cause.
        let chain = [&self.run.test.exception].into_iter().chain(&self.run.test.exception.causes);
        Some(chain.flat_map(|error| &error.frames).any(|frame| frame.place == sent.place))
    }

    /// Whether the error has come out of the call that met the fault, or a service has answered with a server error.
    pub(super) fn is_reported(&self) -> bool {
        let test = &self.run.test;
        match (test.origin, self.run.answer) {
            _ if self.run.lacks_tests => return false,
            (ErrorOrigin::Uncaught, _) => return false,
            (ErrorOrigin::Network | ErrorOrigin::ServerError, _) => return true,
            (_, Some(answer)) if answer.is_error || answer.status.is_some() => return answer.is_error,
            _ if self.is_raised_by_call() => return true,
            _ => {}
        }
        let Some(frames) = library_error(test) else {
            // A project that reads the socket itself has to raise an error of its own at the end of the stream.
            return self.schedule.fault == ServerKilled
                && test.ending == TestEnding::Raised
                && test
                    .exception
                    .own_frame()
                    .zip(self.stack().first())
                    .is_some_and(|(raised, sent)| raised.function == sent.function);
        };
        if self.request().place.caller != test.node {
            // The only error that another program can pass on without a status is a dropped connection.
            return self.run.answer.is_some();
        }
        !frames.iter().any(|frame| frame.is_own)
            || (self.fails_in_call() != Some(false) && self.is_of_driver(frames))
    }

    /// Whether these frames of an error are in the library that has sent the request, as far as its stack shows.
    fn is_of_driver(&self, frames: &[SourceFrame]) -> bool {
        // An error of another library, such as a parser that was given `None`, follows the return of the call.
        let stack = self.stack();
        let drivers: Vec<_> = stack.iter().take_while(|frame| !frame.is_own).map(package).collect();
        !stack.iter().any(|frame| frame.is_own)
            || frames.iter().take_while(|frame| !frame.is_own).any(|frame| drivers.contains(&package(frame)))
            || frames.iter().find(|frame| frame.is_own).map(|frame| &frame.place)
                == stack.get(drivers.len()).map(|frame| &frame.place)
    }

    /// Whether the runner has exited without a report, at a request before the first whose loss a test reports.
    pub(super) fn exits_before_tests(&mut self) -> Result<bool, UserError> {
        // An exit that depends on the request having taken effect is a wrong result.
        if !self.run.test.runner.lacks_report
            || !self.control(self.schedule.request, LostRequest)?.test.runner.lacks_report
        {
            return Ok(false);
        }
        for request in 0..self.baseline().requests.len() {
            let ending = self.control(request, LostRequest)?.test.ending;
            if matches!(ending, TestEnding::Failed | TestEnding::Raised) {
                return Ok(self.schedule.request < request);
            }
        }
        Ok(false)
    }

    pub(super) fn ignores_status(&self) -> bool {
        match self.run.answer {
            Some(answer) => answer.is_error && !answer.is_last,
            None => {
                self.run.test.origin == ErrorOrigin::ServerError
                    && self.schedule.fault == LostRequest
                    && !self.run.is_retried
            }
        }
    }

    /// Whether the twin passes or fails elsewhere, although the caller has seen the same.
    pub(super) fn differs_from_twin(&mut self) -> Result<bool, UserError> {
        if !self.request().has_reply {
            return Ok(false);
        }
        let twin = self.control(self.schedule.request, self.schedule.fault.twin())?;
        // With several requests in flight, one twin may deliver replies that the other loses. A long transaction is
        // acknowledged in parts, but those say nothing about its effect.
        let shape = &self.request().shape;
        let is_atomic = shape.is_transaction() && shape.access >= DataAccess::Write;
        let is_distinct = matches!(self.schedule.fault, LostRequest | LostReply | ServerKilled)
            && !is_atomic
            && twin.seen != self.run.seen;
        Ok(match twin.test.ending {
            _ if twin.injected.is_none() || is_distinct => false,
            TestEnding::Passed => true,
            // An opaque runner may name a later failure, and a driver has several errors for one broken connection.
            TestEnding::Failed | TestEnding::Raised => {
                self.run.lacks_tests && !twin.lacks_tests
                    || !(are_alike(&self.run.test, &twin.test) || self.run.is_opaque() || self.is_reported())
            }
            _ => false,
        })
    }

    pub(super) fn has_wrong_result(&mut self) -> Result<bool, UserError> {
        let test = &self.run.test;
        if !matches!(test.ending, TestEnding::Failed | TestEnding::Raised) || self.run.has_waited {
            return Ok(false);
        }
        // A caller that gives up at once has seen nothing of the server's state. Its twin may still pass, because a
        // driver can retry a pipeline only until it has read a reply.
        let is_broken = !matches!(self.schedule.fault, HeldReply(_));
        let gives_up = is_broken && !self.run.has_later_reply && self.request().place.server != test.node;
        if gives_up && !self.run.lacks_tests && (self.run.is_opaque() || self.is_reported()) {
            return Ok(false);
        }
        let is_of_network = test.origin == ErrorOrigin::Network;
        let has_status = self.run.answer.is_some_and(|answer| answer.is_error);
        if !self.differs_from_twin()? {
            // Code that retries claims to have recovered. It may have repeated other requests too, in both twins.
            let is_retried = match self.schedule.fault {
                LostRequest | LostReply => self.run.is_retried,
                ServerKilled => self.fails_after_restart()?,
                _ => false,
            };
            // If nothing is written and each reply is right, the test can only have noticed the error itself.
            let is_harmless = self.baseline().requests.iter().all(|one| one.shape.access <= DataAccess::Read)
                && !self.run.has_new_reply
                && !self.run.repeats_others;
            return Ok(is_retried && !is_harmless && !self.is_reported());
        }
        // It is right to report a broken connection, and any error if the request has had no effect.
        let is_right = match self.fails_in_call() {
            Some(true) | None if is_of_network => true,
            Some(true) => self.schedule.fault == LostRequest && self.is_reported(),
            _ => self.ignores_status() || (has_status && self.schedule.fault == LostRequest),
        };
        Ok(!is_right)
    }

    /// Whether the test fails after a retry at the restarted server, and no loss of data explains that.
    fn fails_after_restart(&mut self) -> Result<bool, UserError> {
        let run = self.run.clone();
        let own = self.request();
        // An error may be how the code reports that its session has ended, unless a write was repeated.
        if !run.has_false_assertion() {
            return Ok(run.has_reloaded && run.is_retried && own.shape.access >= DataAccess::Write);
        }
        let mut to_server =
            self.baseline().requests.iter().filter(|one| one.place.server == own.place.server);
        // The loss of data explains a failure only if a reply has shown it.
        if !run.has_reloaded && run.has_other_data && to_server.any(|one| one.shape.uses_stored_data()) {
            return Ok(false);
        }
        // A wrong reply can end a poll early, so counting its requests shows no retry. Surviving a reset does.
        Ok(run.is_retried
            || (run.has_answered_copy
                && self.control(self.schedule.request, LostReply)?.test.ending == TestEnding::Passed))
    }

    /// Whether the caller has closed its connection without reading the reply, so that there was none to lose.
    pub(super) fn ignores_reply(&self) -> bool {
        let is_unread = self.run.seen.is_some_and(|(read, _)| read <= self.request().place.reply);
        matches!(self.schedule.fault, LostReply | CallerKilled) && is_unread && self.run.closed.is_some()
    }

    pub(super) fn repeats_own_write(&self) -> bool {
        self.schedule.fault == LostReply
            && self.run.is_retried
            && self.request().shape.access == DataAccess::Cumulative
            && !self.request().traits.is_in_transaction
            && !self.is_sent_by_test()
    }

    /// Whether the test fails alike without a reset, if the reply is only as late as the caller's backoff.
    pub(super) fn fails_when_slow(&mut self) -> Result<bool, UserError> {
        let pause = self.run.pause;
        let is_open = self.run.injected.is_some_and(|at| at + pause >= self.run.test.time.end);
        if matches!(self.schedule.fault, HeldReply(_))
            || !self.request().has_reply
            || !BACKOFFS.contains(&pause)
            || (is_open && pause >= MAX_OPEN_BACKOFF)
        {
            return Ok(false);
        }
        let slow = self.control(self.schedule.request, HeldReply(pause))?;
        // A caller that times out has lost the reply in the control too.
        let arrival = slow.injected.unwrap_or_default() + pause;
        let has_given_up = slow.closed.is_some_and(|closed| closed < arrival.min(slow.test.time.end));
        Ok(are_alike(&self.run.test, &slow.test) && !has_given_up && !slow.is_retried)
    }

    /// Whether the test fails on what survived, although it passes as often and as late without the fault.
    pub(super) fn fails_again(&mut self) -> Result<bool, UserError> {
        Ok(self.run.relapse.is_some() && self.runner.is_repeatable(self.schedule.baseline)?)
    }

    /// Whether the repeat may fail for what the test, and not the project, has left behind.
    pub(super) fn may_be_leftover(&mut self) -> Result<bool, UserError> {
        let run = self.run.clone();
        let Some((repeat, is_answered)) = &run.relapse else { return Ok(false) };
        match self.schedule.fault {
            _ if repeat.has_failed_fixture
                || repeat.last.ending == TestEnding::Busy
                || self.is_sent_by_test() =>
            {
                Ok(true)
            }
            _ if !is_answered => self.may_hold_resource(&repeat.last),
            // A killed program may have had the data of the fixtures only in its memory.
            ServerKilled if !run.has_reloaded => Ok(true),
            CallerKilled if repeat.last.ending != TestEnding::Hung => Ok(true),
            // The test may not have checked the status of its cleanup.
            _ if run.test.ending == TestEnding::Passed => {
                Ok(run.answer.is_some_and(|answer| answer.is_error))
            }
            _ => self.may_skip_cleanup(),
        }
    }

    /// A test may keep a connection, a port or a mock. A library then refuses its repeat, wherever it was interrupted.
    fn may_hold_resource(&mut self, repeat: &TestExecution) -> Result<bool, UserError> {
        let own = self.request().place;
        let Some(frames) = library_error(repeat).filter(|_| own.caller == repeat.node) else {
            return Ok(false);
        };
        let is_of_project =
            |frames: &[SourceFrame]| frames.iter().any(|frame| frame.is_own && !is_test_frame(frame));
        if is_of_project(frames) && is_of_project(&self.stack_at(self.schedule.request, 0)) {
            return Ok(false);
        }
        let mut places = self.baseline().requests.iter().map(|other| other.place);
        let last = places.rposition(|other| (other.caller, other.stream) == (own.caller, own.stream));
        self.relapses_after(last.unwrap_or_default(), LostRequest)
    }

    /// A failure skips the rest of a test, which may be its cleanup. It then also fails again if the call that met the
    /// fault has none of its effects, or all of them.
    fn may_skip_cleanup(&mut self) -> Result<bool, UserError> {
        let requests = &self.baseline().requests;
        let writes = |some: &[SeenRequest]| some.iter().any(|one| one.shape.access >= DataAccess::Write);
        let first = self.end_of_call((0..self.schedule.request).rev())?;
        if writes(&requests[..first]) && self.relapses_after(first, LostRequest)? {
            return Ok(true);
        }
        let last = self.end_of_call(self.schedule.request + 1..requests.len())?;
        Ok(writes(&requests[last + 1..]) && self.relapses_after(last, LostReply)?)
    }

    /// Returns the farthest of these neighbours whose loss ends the test in the same statement.
    fn end_of_call(&mut self, neighbours: impl Iterator<Item = usize>) -> Result<usize, UserError> {
        let statement = |run: &RunSymptoms| {
            let outermost = run.test.exception.frames.iter().rfind(|frame| frame.is_own);
            outermost.map_or(&run.test.line, |frame| &frame.place).clone()
        };
        let own = statement(&self.run);
        let mut end = self.schedule.request;
        for request in neighbours {
            let other = self.control(request, LostRequest)?;
            if other.test.ending.is_failure() {
                if statement(&other) != own {
                    break;
                }
                end = request;
            }
        }
        Ok(end)
    }
}
