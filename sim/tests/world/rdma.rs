//! One-sided RDMA: node 0 grants its memory to node 1, which writes one block of its number after the other.

use crate::common::*;
use seedfast_boundary::{
    Buffer, Completion, DeviceId, Durability, Geometry, Input, Instant, Media, NodeId, Now, Outbox, Output,
    Range, TimerId,
};
use seedfast_sim::*;
use std::collections::BTreeSet;

const BLOCK: u64 = 256;
const WRITES: u8 = 20;
const REGION: Range = Range { at: 0, length: BLOCK * (WRITES as u64 + 1) };
/// When node 0 revokes its grant, if it does.
const REVOKES: u64 = 25 * MS;

/// Node 1 reports the result of each write. Node 0 reports its memory after a restart, a revocation, and at the end.
fn behave(toy: &mut Toy, now: Now, input: Input, out: &mut Outbox, revokes: bool) {
    let (device, region, at) = (DeviceId(0), 7, |time| Some(Instant::from_nanos(time)));
    match (toy.node.0, input) {
        (0, Input::Start(_)) if toy.incarnation.0 == 1 => {
            out.push(Output::Grant { op: toy.op(1), to: NodeId(1), region, device, range: REGION });
            out.timer(TimerId(1), at(REVOKES).filter(|_| revokes));
            out.timer(TimerId(2), at(900 * MS));
        }
        (0, Input::Timer { id: TimerId(1) }) => out.push(Output::Revoke { op: toy.op(2), region }),
        (0, Input::Start(_) | Input::Timer { .. }) => out.read(toy.op(3), device, REGION),
        (0, Input::Completed { result: Completion::Data(bytes), .. }) => toy.report(out, &bytes),
        (0, Input::Completed { op, .. }) if op.number == 2 => out.read(toy.op(3), device, REGION),
        (1 | 2, Input::Start(_)) => toy.wake(out, now, 5 * MS),
        (1 | 2, Input::Timer { .. }) if toy.count < WRITES.into() => {
            toy.count += 1;
            // The node without a grant aims at the first block.
            let at = if toy.node.0 == 1 { toy.count * BLOCK } else { 0 };
            let (op, buffer) =
                (toy.op(toy.count as u32), Buffer::from(vec![toy.count as u8; BLOCK as usize]));
            out.push(Output::RemoteWrite {
                op,
                to: NodeId(0),
                region,
                at,
                buffer,
                durability: Durability::Durable,
            });
            toy.wake(out, now, 2 * MS);
        }
        (1, Input::Completed { op, result }) => {
            let result = match result {
                Completion::Done => b'D',
                Completion::Volatile => b'V',
                _ => b'F',
            };
            toy.report(out, &[op.number as u8, result]);
        }
        _ => {}
    }
}

/// What one run has shown.
struct Shown {
    /// For each write, its result and how much of it the last read found: `whole`, `part` or `none`.
    writes: Vec<(char, &'static str)>,
    reads: Vec<Vec<u8>>,
    outcome: Outcome,
}

fn shown(seed: u64, schedule: &Schedule, media: Media, revokes: bool) -> Shown {
    let memory = Geometry { media, ..Geometry::nvm(REGION.length) };
    let mut stage =
        Stage::with_device(memory, move |toy, now, input, out| behave(toy, now, input, out, revokes));
    let outcome = run(seed, schedule, &mut stage);
    assert_eq!(outcome.broken, None);
    let reads = stage.bytes_of(0);
    let blocks: Vec<&[u8]> = reads.last().expect("the memory was read").chunks(BLOCK as usize).collect();
    assert!(blocks[0].iter().all(|byte| *byte == 0), "a node wrote without a grant");
    let mut results = stage.bytes_of(1);
    results.sort();
    assert!(results.iter().map(|result| result[0]).eq(1..=WRITES), "each write completes once");
    let found = |number: u8| {
        let words = blocks[usize::from(number)].chunks(8);
        assert!(words.clone().all(|word| word == [0; 8] || word == [number; 8]), "a word is torn");
        match words.filter(|word| word[0] != 0).count() as u64 * 8 {
            0 => "none",
            BLOCK => "whole",
            _ => "part",
        }
    };
    Shown {
        writes: results.iter().map(|result| (result[1].into(), found(result[0]))).collect(),
        reads,
        outcome,
    }
}

/// The combinations of result and contents that 100 seeds show.
fn combinations(schedule: &Schedule, media: Media) -> BTreeSet<(char, &'static str)> {
    (0..100).flat_map(|seed| shown(seed, schedule, media, false).writes).collect()
}

fn crashed(at: u64, loss: Loss, schedule: Schedule) -> Schedule {
    with(schedule, at, crash(0, loss, Cut::Now, Some(200 * MS)))
}

#[test]
fn a_write_that_fails_is_applied_not_applied_or_partly_applied_and_ends_its_connection() {
    let schedule = Schedule { rdma: Rdma { failure: 100_000, ..Rdma::default() }, ..calm(3) };
    let expected = [('D', "whole"), ('F', "whole"), ('F', "part"), ('F', "none")];
    assert_eq!(combinations(&schedule, Media::Nvm), expected.into());
    for seed in 0..100 {
        let writes = shown(seed, &schedule, Media::Nvm, false).writes;
        assert!(writes.iter().skip_while(|write| write.0 == 'D').all(|write| write.0 == 'F'), "{writes:?}");
    }
}

#[test]
fn a_loss_of_power_keeps_what_was_done_and_may_take_what_was_volatile() {
    let flushed = combinations(&crashed(26 * MS, Loss::Power, calm(3)), Media::Nvm);
    assert!(flushed.iter().filter(|write| write.0 != 'F').eq(&[('D', "whole")]), "{flushed:?}");
    let unflushed = Schedule { rdma: Rdma { unflushed: 1_000_000, ..Rdma::default() }, ..calm(3) };
    let expected = [('V', "whole"), ('V', "part"), ('V', "none")];
    assert_eq!(combinations(&crashed(100 * MS, Loss::Power, unflushed.clone()), Media::Nvm), expected.into());
    assert_eq!(
        combinations(&crashed(100 * MS, Loss::Process, unflushed), Media::Nvm),
        [('V', "whole")].into()
    );
    assert_eq!(
        combinations(&crashed(100 * MS, Loss::Process, calm(3)), Media::Memory),
        [('V', "none")].into()
    );
}

#[test]
fn nothing_lands_after_a_revocation_has_completed_or_the_owner_has_crashed() {
    let schedule = Schedule { network: Network::between(MS, 4 * MS), ..calm(3) };
    let mut is_cut_short = false;
    for seed in 0..100 {
        let Shown { writes, reads, .. } = shown(seed, &schedule, Media::Nvm, true);
        assert_eq!((&reads[0], writes[0], writes[19]), (&reads[1], ('D', "whole"), ('F', "none")));
        is_cut_short |= writes.contains(&('F', "part"));
        assert_eq!(
            shown(seed, &crashed(REVOKES, Loss::Process, calm(3)), Media::Nvm, false).writes[19],
            ('F', "none")
        );
    }
    assert!(is_cut_short);
}

#[test]
fn a_paused_owner_receives_durable_writes_but_runs_out_of_receives_for_volatile_ones() {
    let pause = Fault::Pause { target: Target::Node(0), lasts: 100 * MS, sampled: false };
    let schedule = with(Schedule { rdma: Rdma { receives: 3, ..Rdma::default() }, ..calm(3) }, 2 * MS, pause);
    assert_eq!(combinations(&schedule, Media::Nvm), [('D', "whole")].into());
    let Shown { writes, outcome, .. } = shown(1, &schedule, Media::Memory, false);
    assert_eq!(writes[2..5], [('V', "whole"), ('F', "whole"), ('F', "none")]);
    assert_eq!(count(&outcome, Effect::ReceivesExhausted), 1);
}

#[test]
fn if_only_the_way_back_is_cut_a_write_is_applied_and_fails() {
    let schedule = with(calm(3), 0, Fault::Sever { from: 0, to: 1, lasts: 100 * MS });
    assert_eq!(shown(1, &schedule, Media::Nvm, false).writes[0], ('F', "whole"));
}
