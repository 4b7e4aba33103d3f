//! Conformance of devices: completed writes are read back, durable writes survive a restart, and each name stands for
//! one device with one user at a time.

use super::host::LEAST_CAPACITY;
use super::kit::{in_use, pattern};
use super::{Case, CaseResult, Site, case, claim, machine};
use seedfast_core::buffer::Buffer;
use seedfast_core::id::{Incarnation, OperationId};
use seedfast_core::input::Input;
use seedfast_core::runtime::{Device, Error, Runtime};
use seedfast_core::storage::{Chain, Completion, Durability, Range, Step};
use std::future::poll_fn;

pub(super) fn cases<R: Runtime>() -> Vec<Case<R>> {
    vec![
        case!(a_new_device_reads_as_zeros),
        case!(completed_writes_are_read_back),
        case!(a_later_write_overwrites_an_earlier_one),
        case!(a_chain_executes_all_its_steps_and_completes_once),
        case!(a_write_after_a_barrier_may_overlap_one_before_it),
        case!(a_full_queue_completes_each_operation_once_with_its_id),
        case!(a_batch_of_completions_is_no_larger_than_requested),
        case!(
            completed_writes_survive_a_process_crash,
            [machine!(complete_writes, completed_writes_survive_a_process_crash)]
        ),
        case!(
            reads_after_a_drain_are_repeatable,
            [machine!(leave_writes_in_flight, drain_and_read, reads_after_a_drain_are_repeatable)]
        ),
        case!(devices_with_different_names_are_independent),
        case!(a_device_has_one_user),
        case!(a_device_that_does_not_exist_is_not_found),
        case!(a_device_dropped_with_operations_in_flight_can_be_reopened),
    ]
}

/// Opens a device of the site, and returns it with the length of its [`block`].
async fn open<R: Runtime>(runtime: &R, site: &Site, number: usize) -> Result<(R::Device, u64), String> {
    let name = &site.devices[number];
    let device = runtime.device(name).await.map_err(|error| format!("opening {name}: {error}"))?;
    let block = block(&device);
    Ok((device, block))
}

fn op(number: u32) -> OperationId {
    OperationId { incarnation: Incarnation(1), number }
}

/// Waits for the next completion.
async fn completed(device: &mut impl Device) -> (OperationId, Completion) {
    let mut inputs = Vec::new();
    loop {
        poll_fn(|cx| device.poll_completed(cx, &mut inputs, 1)).await;
        if let Some(Input::Completed { op, result }) = inputs.pop() {
            return (op, result);
        }
    }
}

/// Submits one chain and waits for its completion.
async fn submit(device: &mut impl Device, chain: Chain, durability: Durability) -> CaseResult {
    device.submit(op(7), chain, durability);
    match completed(device).await {
        (name, Completion::Done) if name == op(7) => Ok(()),
        other => Err(format!("a submission ended with {other:?}")),
    }
}

async fn write(device: &mut impl Device, at: u64, bytes: Vec<u8>, durability: Durability) -> CaseResult {
    submit(device, vec![Step::Write { at, buffer: Buffer::from(bytes) }], durability).await
}

async fn read(device: &mut impl Device, at: u64, length: u64) -> Result<Buffer, String> {
    device.read(op(8), Range { at, length });
    match completed(device).await {
        (name, Completion::Data(bytes)) if name == op(8) && bytes.len() as u64 == length => Ok(bytes),
        other => Err(format!("a read of {length} bytes at {at} ended with {other:?}")),
    }
}

/// Length in bytes of the ranges that the cases read and write: the device's alignment, but at least a sector of a
/// disk.
fn block(device: &impl Device) -> u64 {
    u64::from(device.geometry().alignment).max(512)
}

/// Blocks that were never written read as zeros, including the last one.
async fn a_new_device_reads_as_zeros<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    let (mut device, block) = open(&runtime, &site, 0).await?;
    let geometry = device.geometry();
    claim!(geometry.capacity >= LEAST_CAPACITY, "the capacity is {} bytes", geometry.capacity);
    claim!(geometry.alignment.is_power_of_two(), "the alignment is {}", geometry.alignment);
    claim!(geometry.atomic.is_power_of_two(), "the atomic unit is {}", geometry.atomic);
    claim!(device.queue_depth() > 0, "the queue depth is zero");
    let last = (geometry.capacity / block - 1) * block;
    for at in [0, block, last] {
        let bytes = read(&mut device, at, block).await?;
        claim!(bytes.iter().all(|byte| *byte == 0), "a new device is not zero at {at}");
    }
    let bytes = pattern(1, block as usize);
    write(&mut device, last, bytes.clone(), Durability::Durable).await?;
    claim!(
        *read(&mut device, last, block).await? == bytes[..],
        "the last block differs from what was written"
    );
    Ok(())
}

/// A completed write is read back, visible or durable, small or large.
async fn completed_writes_are_read_back<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    let (mut device, block) = open(&runtime, &site, 0).await?;
    for (round, durability) in [Durability::Visible, Durability::Durable].into_iter().enumerate() {
        for blocks in [1, 2, 7, 256, 1024] {
            let at = (round as u64 + 1) * block;
            let bytes = pattern(blocks + round as u64, (blocks * block) as usize);
            write(&mut device, at, bytes.clone(), durability).await?;
            claim!(
                *read(&mut device, at, blocks * block).await? == bytes[..],
                "{blocks} blocks at {at} differ from what was written ({durability:?})"
            );
            let middle = blocks / 2 * block;
            let part = read(&mut device, at + middle, block).await?;
            claim!(
                *part == bytes[middle as usize..][..block as usize],
                "a part of the range differs from what was written"
            );
        }
    }
    Ok(())
}

/// After two successive writes to the same range, the second is read.
async fn a_later_write_overwrites_an_earlier_one<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    let (mut device, block) = open(&runtime, &site, 0).await?;
    for round in 0..50 {
        let durability = if round % 3 == 0 { Durability::Durable } else { Durability::Visible };
        let bytes = pattern(round, block as usize);
        write(&mut device, 4 * block, bytes.clone(), durability).await?;
        claim!(
            *read(&mut device, 4 * block, block).await? == bytes[..],
            "the write of round {round} is not read back"
        );
    }
    Ok(())
}

/// Writes, barriers, `Persist` and `Drain` in one chain, and an empty one.
async fn a_chain_executes_all_its_steps_and_completes_once<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    let (mut device, block) = open(&runtime, &site, 0).await?;
    submit(&mut device, vec![], Durability::Durable).await?;
    submit(&mut device, vec![], Durability::Visible).await?;
    submit(&mut device, vec![Step::Drain, Step::Barrier], Durability::Visible).await?;
    let mut chain = vec![Step::Drain, Step::Persist(Range { at: 0, length: 16 * block })];
    for number in 0..8 {
        let buffer = Buffer::from(pattern(number, block as usize));
        chain.push(Step::Write { at: 2 * number * block, buffer });
        if number % 3 == 2 {
            chain.push(Step::Barrier);
        }
    }
    submit(&mut device, chain, Durability::Durable).await?;
    for number in 0..8 {
        let bytes = read(&mut device, 2 * number * block, block).await?;
        claim!(*bytes == pattern(number, block as usize)[..], "write {number} of the chain is missing");
        let between = read(&mut device, (2 * number + 1) * block, block).await?;
        claim!(between.iter().all(|byte| *byte == 0), "the chain wrote outside its ranges");
    }
    Ok(())
}

/// The steps after a barrier begin when those before it are complete.
async fn a_write_after_a_barrier_may_overlap_one_before_it<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    let (mut device, block) = open(&runtime, &site, 0).await?;
    for round in 0..20 {
        let (first, second) = (pattern(round, 4 * block as usize), pattern(!round, block as usize));
        let chain = vec![
            Step::Write { at: 0, buffer: Buffer::from(first.clone()) },
            Step::Barrier,
            Step::Write { at: block, buffer: Buffer::from(second.clone()) },
        ];
        submit(&mut device, chain, Durability::Visible).await?;
        let bytes = read(&mut device, 0, 3 * block).await?;
        let block = block as usize;
        let parts = (&bytes[..block], &bytes[block..2 * block], &bytes[2 * block..]);
        claim!(
            parts == (&first[..block], &second[..], &first[2 * block..3 * block]),
            "round {round}: the write after the barrier was not applied last"
        );
    }
    Ok(())
}

/// As many operations in flight as the queue holds, with any ids.
async fn a_full_queue_completes_each_operation_once_with_its_id<R: Runtime>(
    runtime: R,
    site: Site,
) -> CaseResult {
    let (mut device, block) = open(&runtime, &site, 0).await?;
    let depth = device.queue_depth().min(256);
    // Ids that a process may choose: large numbers, of several incarnations.
    let name = |number: u32| OperationId {
        incarnation: Incarnation(number % 3 * 1000),
        number: number.wrapping_mul(0x9e37_79b9),
    };
    for round in 0..4u64 {
        for number in 0..depth {
            let at = u64::from(number) * block;
            if round % 2 == 0 {
                let buffer = Buffer::from(pattern(u64::from(number) + round, block as usize));
                let durability = if number % 5 == 0 { Durability::Durable } else { Durability::Visible };
                device.submit(name(number), vec![Step::Write { at, buffer }], durability);
            } else {
                device.read(name(number), Range { at, length: block });
            }
        }
        let mut seen = vec![false; depth as usize];
        for _ in 0..depth {
            let (op, result) = completed(&mut device).await;
            let Some(number) = (0..depth).find(|number| name(*number) == op) else {
                return Err(format!("{op:?} completed, which was never submitted"));
            };
            claim!(!std::mem::replace(&mut seen[number as usize], true), "{op:?} completed twice");
            let expected = pattern(u64::from(number) + round - round % 2, block as usize);
            let right = match &result {
                Completion::Done => round % 2 == 0,
                Completion::Data(bytes) => round % 2 == 1 && **bytes == expected[..],
                _ => false,
            };
            claim!(right, "operation {number} of round {round} ended with {result:?}");
        }
    }
    Ok(())
}

/// `poll_completed` appends at most the requested number of completions and keeps the rest.
async fn a_batch_of_completions_is_no_larger_than_requested<R: Runtime>(
    runtime: R,
    site: Site,
) -> CaseResult {
    let (mut device, block) = open(&runtime, &site, 0).await?;
    let count = device.queue_depth().min(20);
    (0..count).for_each(|number| device.read(op(number), Range { at: 0, length: block }));
    let mut inputs = Vec::new();
    while inputs.len() < count as usize {
        let before = inputs.len();
        poll_fn(|cx| device.poll_completed(cx, &mut inputs, 3)).await;
        claim!(
            (1..=3).contains(&(inputs.len() - before)),
            "{} completions were returned at once",
            inputs.len() - before
        );
    }
    let mut names: Vec<u32> = inputs
        .iter()
        .filter_map(|input| match input {
            Input::Completed { op, .. } => Some(op.number),
            _ => None,
        })
        .collect();
    names.sort_unstable();
    claim!(names.iter().copied().eq(0..count), "{names:?} completed");
    Ok(())
}

async fn complete_writes<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    let (mut device, block) = open(&runtime, &site, 1).await?;
    for number in 0..16 {
        let durability = if number % 2 == 0 { Durability::Durable } else { Durability::Visible };
        write(&mut device, number * block, pattern(number, block as usize), durability).await?;
    }
    Ok(())
}

/// After a process crash, completed writes are read back, durable or visible.
async fn completed_writes_survive_a_process_crash<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    let (mut device, block) = open(&runtime, &site, 1).await?;
    for number in 0..16 {
        let bytes = read(&mut device, number * block, block).await?;
        claim!(
            *bytes == pattern(number, block as usize)[..],
            "write {number} of the previous incarnation was lost"
        );
    }
    let bytes = read(&mut device, 16 * block, block).await?;
    claim!(bytes.iter().all(|byte| *byte == 0), "a block that was never written is not zero");
    Ok(())
}

/// Number of blocks whose writes are in flight when the first run ends.
const LEFT_BEHIND: u64 = 16;

async fn leave_writes_in_flight<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    let (mut device, block) = open(&runtime, &site, 0).await?;
    for number in 0..LEFT_BEHIND.min(device.queue_depth().into()) {
        let buffer = Buffer::from(pattern(number, block as usize));
        device.submit(
            op(number as u32),
            vec![Step::Write { at: number * block, buffer }],
            Durability::Visible,
        );
    }
    // This run ends while all of these writes are in flight.
    Ok(())
}

/// Returns for each block that was in flight whether it was written. A 512-byte block must be written completely or not
/// at all.
async fn left_behind(device: &mut impl Device) -> Result<Vec<bool>, String> {
    let block = block(device);
    let mut there = Vec::new();
    // All blocks are read at once, so that a write that is still in flight has little time to land before.
    let all = read(device, 0, LEFT_BEHIND * block).await?;
    for (number, bytes) in (0..).zip(all.chunks_exact(block as usize)) {
        let whole = *bytes == pattern(number, block as usize)[..];
        let nothing = bytes.iter().all(|byte| *byte == 0);
        if !whole && !nothing && block == 512 {
            return Err(format!("block {number} is neither blank nor what was written"));
        }
        there.push(whole);
    }
    Ok(there)
}

async fn drain_and_read<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    let (mut device, block) = open(&runtime, &site, 0).await?;
    let all = Range { at: 0, length: LEFT_BEHIND * block };
    submit(&mut device, vec![Step::Drain, Step::Persist(all)], Durability::Durable).await?;
    let first = left_behind(&mut device).await?;
    super::kit::pause(&runtime, 20).await;
    let second = left_behind(&mut device).await?;
    claim!(first == second, "a write of the previous incarnation took effect after the drain");
    // The result is passed to the next run through the device.
    let found: Vec<u8> =
        (0..block).map(|byte| first.get(byte as usize).map_or(0, |b| 1 + u8::from(*b))).collect();
    write(&mut device, LEFT_BEHIND * block, found, Durability::Durable).await
}

/// After `Drain` and `Persist`, every read of a range returns the same bytes, even after a restart.
async fn reads_after_a_drain_are_repeatable<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    let (mut device, block) = open(&runtime, &site, 0).await?;
    let found = read(&mut device, LEFT_BEHIND * block, block).await?;
    let there = left_behind(&mut device).await?;
    let same = there.iter().zip(found.iter()).all(|(there, found)| 1 + u8::from(*there) == *found);
    claim!(same, "the bytes that were read and persisted after the drain changed over a restart");
    Ok(())
}

/// A write to one device does not change the other.
async fn devices_with_different_names_are_independent<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    let (mut first, first_block) = open(&runtime, &site, 0).await?;
    let (mut second, second_block) = open(&runtime, &site, 1).await?;
    let block = first_block.max(second_block);
    let (one, two) = (pattern(1, block as usize), pattern(2, block as usize));
    // Both writes are in flight at the same time, with the same operation id.
    for (device, bytes) in [(&mut first, &one), (&mut second, &two)] {
        let chain = vec![Step::Write { at: 0, buffer: Buffer::from(bytes.clone()) }];
        device.submit(op(7), chain, Durability::Durable);
    }
    for device in [&mut first, &mut second] {
        claim!(completed(device).await == (op(7), Completion::Done), "a write to one of two devices failed");
    }
    claim!(
        *read(&mut first, 0, block).await? == one[..],
        "the first device differs from what was written to it"
    );
    claim!(
        *read(&mut second, 0, block).await? == two[..],
        "the second device differs from what was written to it"
    );
    Ok(())
}

/// Opening a device again is refused until it is dropped.
async fn a_device_has_one_user<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    for _ in 0..3 {
        let (mut first, block) = open(&runtime, &site, 0).await?;
        in_use(runtime.device(&site.devices[0]).await, "one device has two users")?;
        // The refused attempt must not affect the first user.
        read(&mut first, 0, block).await?;
    }
    Ok(())
}

/// Opening an unknown name fails and creates nothing.
async fn a_device_that_does_not_exist_is_not_found<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    let name = format!("{}-no-such-device", site.devices[0]);
    for _ in 0..2 {
        match runtime.device(&name).await {
            Err(Error::NotFound(_)) => {}
            Err(error) => return Err(format!("expected `NotFound`, not: {error}")),
            Ok(_) => return Err("a device was opened that does not exist".into()),
        }
    }
    Ok(())
}

/// The next user receives none of their completions and reads complete blocks, old or new.
async fn a_device_dropped_with_operations_in_flight_can_be_reopened<R: Runtime>(
    runtime: R,
    site: Site,
) -> CaseResult {
    for round in 0..10u64 {
        let (mut device, block) = open(&runtime, &site, 0).await?;
        for number in 0..4 {
            let buffer = Buffer::from(pattern(round, block as usize));
            let at = (round * 4 + number) * block;
            device.submit(op(number as u32), vec![Step::Write { at, buffer }], Durability::Visible);
        }
        drop(device);
        let (mut device, _) = open(&runtime, &site, 0).await?;
        for number in 0..4 {
            // The read has the id of an operation that was in flight when the device was dropped.
            let range = Range { at: (round * 4 + number) * block, length: block };
            device.read(op(number as u32), range);
            let (name, result) = completed(&mut device).await;
            let Completion::Data(bytes) = result else {
                return Err(format!("a read ended with {result:?}, the completion of another operation"));
            };
            claim!(name == op(number as u32), "{name:?} completed");
            let whole = *bytes == pattern(round, block as usize)[..];
            claim!(whole || bytes.iter().all(|byte| *byte == 0), "a block is neither old nor new");
        }
    }
    Ok(())
}
