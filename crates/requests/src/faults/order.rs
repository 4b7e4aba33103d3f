//! Orders the schedules so that any beginning of them is a broad sample.
//!
//! Most requests of a suite repeat a few shapes. A request is the later, the more tests before it have its shape between
//! the same neighbours, which stand for its call site. Repetitions still pay, because each test asserts something else.

use super::RequestSchedule;
use super::survey::BaselineRun;
use super::traffic::SeenRequest;
use crate::wire::shape::DataAccess;
use seedfast_campaign::ExplorationBounds;
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::{BTreeMap, RequestFault};

/// The number of times that a read is tried in one test between the same neighbours. Further ones are polling.
const POLLS: u64 = 4;
/// A repetition within a test counts as this number of other tests.
const REPETITION: u64 = 3;
/// A test is postponed by a further factor for each multiple of this number of requests, because its runs cost more.
const LONG_TEST: u64 = 500;
/// The factors by which faults are postponed. A lost reply finds most, and the slow faults mostly find the same again.
const LOST_REQUEST_DELAY: u64 = 2;
const SLOW_FAULT_DELAY: u64 = 16;
/// The factors by which requests that change nothing are postponed.
const READ_DELAY: u64 = 6;
const ROUTINE_DELAY: u64 = 24;
/// A test with this number of system calls before its first request loads an application, or starts its runner.
const COSTLY_START: u64 = 1_500;
/// The number of schedules of such a test that follow each other at first. Each further batch doubles its total.
const FIRST_BATCH: usize = 16;

/// Moves the schedules of each test with a costly start together, because a job has checkpoints of only a few tests.
/// A batch takes the place of its first schedule.
fn in_batches(
    schedules: impl Iterator<Item = RequestSchedule>,
    baselines: &[BaselineRun],
) -> Vec<RequestSchedule> {
    let mut batches: Vec<Vec<RequestSchedule>> = Vec::new();
    // For each test, the number of its schedules so far and the index of its last batch.
    let mut tests = vec![(0_usize, 0); baselines.len()];
    for schedule in schedules {
        let (count, batch) = &mut tests[schedule.baseline];
        let is_full = *count >= FIRST_BATCH && count.is_power_of_two();
        if *count == 0 || is_full || baselines[schedule.baseline].start_cost < COSTLY_START {
            *batch = batches.len();
            batches.push(Vec::new());
        }
        *count += 1;
        batches[*batch].push(schedule);
    }
    batches.concat()
}

/// Returns the faults that a request can have, each with the factor by which it is postponed.
fn faults(request: &SeenRequest, bounds: &ExplorationBounds) -> Vec<(RequestFault, u64)> {
    let mut faults = vec![(RequestFault::LostRequest, LOST_REQUEST_DELAY)];
    if request.has_reply {
        let [caller_restarts, server_restarts] = request.restarts;
        let is_remote = request.place.caller != request.place.server;
        faults.extend([
            (RequestFault::LostReply, 1),
            (RequestFault::HeldReply(bounds.delay), SLOW_FAULT_DELAY),
        ]);
        faults.extend(server_restarts.then_some((RequestFault::ServerKilled, SLOW_FAULT_DELAY)));
        faults.extend(
            (caller_restarts && is_remote).then_some((RequestFault::CallerKilled, LOST_REQUEST_DELAY)),
        );
    }
    faults
}

/// Returns the schedules in their order, and the number of those that are skipped as polling.
pub(super) fn schedules(
    baselines: &[BaselineRun],
    bounds: &ExplorationBounds,
) -> (Vec<RequestSchedule>, u64) {
    let mut ranked = Vec::new();
    let mut skipped = 0;
    let mut earlier_tests = BTreeMap::<[u32; 3], u64>::new();
    for (baseline, BaselineRun { requests, .. }) in baselines.iter().enumerate() {
        let mut in_test = BTreeMap::<[u32; 3], u64>::new();
        for (index, request) in requests.iter().enumerate() {
            // The two ends of a test have different numbers than a neighbour that is ignored.
            let [before, own, after] = [index.wrapping_sub(1), index, index + 1]
                .map(|at| requests.get(at).map_or(1, |one| one.shape_id));
            let contexts = [[0, own, 0], [before, own, 0], [before, own, after]];
            let mut rank = u64::MAX;
            for (context, width) in contexts.into_iter().zip(1..) {
                let repeats = in_test.entry(context).or_default();
                let seen = earlier_tests.get(&context).unwrap_or(&0) + REPETITION * *repeats;
                rank = rank.min(width * (1 + seen));
                *repeats += 1;
            }
            rank *= match request.shape.access {
                DataAccess::Routine => ROUTINE_DELAY,
                DataAccess::Read => READ_DELAY,
                DataAccess::Write | DataAccess::Cumulative => 1,
            };
            rank *= 1 + requests.len() as u64 / LONG_TEST;
            let is_polling = request.shape.access <= DataAccess::Read && in_test[&contexts[2]] > POLLS;
            for (fault, delay) in faults(request, bounds) {
                if is_polling && bounds.skips_equivalent {
                    skipped += 1;
                } else {
                    ranked.push((rank * delay, RequestSchedule { baseline, request: index, fault }));
                }
            }
        }
        in_test.into_keys().for_each(|context| *earlier_tests.entry(context).or_default() += 1);
    }
    ranked.shared_sort();
    (in_batches(ranked.into_iter().map(|(_, schedule)| schedule), baselines), skipped)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_tests_with_a_costly_start_get_batches() {
        let lengths = |start_cost| {
            let mut baselines = [BaselineRun::default(), BaselineRun::default()];
            baselines.iter_mut().for_each(|baseline| baseline.start_cost = start_cost);
            let schedule = |index| RequestSchedule {
                baseline: index % 2,
                request: index,
                fault: RequestFault::LostReply,
            };
            let ordered = in_batches((0..140).map(schedule), &baselines);
            ordered.chunk_by(|one, next| one.baseline == next.baseline).map(<[_]>::len).collect::<Vec<_>>()
        };
        assert_eq!(lengths(COSTLY_START), [16, 16, 16, 16, 32, 32, 6, 6]);
        assert_eq!(lengths(0), [1; 140]);
    }
}
