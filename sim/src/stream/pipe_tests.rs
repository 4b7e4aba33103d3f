//! Tests of two ends with a network between them that loses, duplicates and reorders chunks.

use super::chunk::{StreamChunk, flag};
use super::pipe::Pipe;
use seedfast_boundary::random::Random;
use seedfast_boundary::{Duration, Instant};

const WINDOW: u64 = 2000;

/// Both ends, the chunks in transit between them, and the time.
struct Pair {
    ends: [Option<Pipe>; 2],
    /// Arrival time and receiver of each chunk in transit.
    in_transit: Vec<(Instant, usize, Vec<u8>)>,
    now: Instant,
    random: Random,
    /// One chunk in this many is lost, and as many are duplicated; 0 for none.
    loss: u64,
}

impl Pair {
    fn new(seed: u64, loss: u64) -> Self {
        let ends = [Some(Pipe::open(1, 7, WINDOW)), None];
        Pair { ends, in_transit: Vec::new(), now: Instant::ZERO, random: Random::from_seed(seed), loss }
    }

    fn draws_loss(&mut self) -> bool {
        self.loss > 0 && self.random.below(self.loss) == 0
    }

    /// Sends all chunks that are due and handles the next event. Returns false if there is none.
    fn step(&mut self) -> bool {
        for from in 0..2 {
            loop {
                let (mut bytes, cut) = (Vec::new(), self.random.next());
                let Some(pipe) = &mut self.ends[from] else { break };
                if !pipe.emit(self.now, |most| 1 + (cut % most as u64) as usize, &mut bytes) {
                    break;
                }
                for _ in 0..1 + u32::from(self.draws_loss()) {
                    let at = self.now + Duration::from_micros(self.random.below(5_000));
                    if !self.draws_loss() {
                        self.in_transit.push((at, 1 - from, bytes.clone()));
                    }
                }
            }
        }
        let arrives = self.in_transit.iter().map(|(at, ..)| *at).min();
        let ticks = self.ends.iter().flatten().filter_map(Pipe::deadline).min();
        let Some(next) = [arrives, ticks].into_iter().flatten().min() else { return false };
        self.now = self.now.max(next);
        if let Some(place) = self.in_transit.iter().position(|(at, ..)| *at <= self.now) {
            let (_, to, bytes) = self.in_transit.swap_remove(place);
            let chunk = StreamChunk::decode(&bytes).expect("an undamaged chunk");
            match &mut self.ends[to] {
                Some(pipe) => {
                    pipe.arrive(&chunk, self.now);
                }
                None if chunk.has(flag::OPEN) => self.ends[to] = Some(Pipe::accept(&chunk, WINDOW, self.now)),
                None => {}
            }
        }
        for pipe in self.ends.iter_mut().flatten() {
            pipe.tick(self.now);
            assert!(pipe.unread.len() as u64 <= WINDOW, "{} bytes wait unread", pipe.unread.len());
        }
        true
    }
}

#[test]
fn every_byte_arrives_once_and_in_order_in_both_directions() {
    for seed in 0..200 {
        let mut pair = Pair::new(seed, [0, 20, 9][seed as usize % 3]);
        let sent: [Vec<u8>; 2] =
            [(0..20_000u32).map(|n| (n / 7) as u8).collect(), (0..9_000u32).map(|n| (n / 5) as u8).collect()];
        let (mut written, mut received) = ([0, 0], [Vec::new(), Vec::new()]);
        let is_over = |pipe: &Option<Pipe>| {
            pipe.as_ref().is_some_and(|pipe| pipe.ended && pipe.end_acknowledged && pipe.unread.is_empty())
        };
        let mut idle = 0;
        while !pair.ends.iter().all(is_over) {
            // There may still be unread or unwritten bytes, because readers and writers take their time.
            idle = if pair.step() { 0 } else { idle + 1 };
            assert!(idle < 100, "seed {seed}: no more progress");
            for end in 0..2 {
                let (now, most) = (pair.now, pair.random.below(900) as usize);
                let Some(pipe) = &mut pair.ends[end] else { continue };
                assert!(!pipe.broken, "seed {seed}: it broke");
                let upto = (written[end] + most).min(sent[end].len());
                pipe.write(&mut sent[end][written[end]..upto].to_vec());
                written[end] = upto;
                pipe.closed |= upto == sent[end].len();
                if most > 300 {
                    pipe.read(&mut received[end], most, now);
                }
            }
        }
        assert!(received[0] == sent[1] && received[1] == sent[0], "seed {seed}: wrong bytes");
    }
}

#[test]
fn an_end_that_receives_no_response_breaks_and_sends_no_more() {
    let mut pair = Pair::new(1, 1);
    while pair.step() {}
    let pipe = pair.ends[0].as_ref().expect("it was opened");
    assert!(pipe.broken && pipe.deadline().is_none());
}

#[test]
fn a_writer_without_credit_continues_although_a_credit_update_was_lost() {
    for seed in 0..50 {
        let mut pair = Pair::new(seed, 6);
        let mut received = Vec::new();
        pair.ends[0].as_mut().expect("it was opened").write(&mut vec![1; 10 * WINDOW as usize]);
        while received.len() < 10 * WINDOW as usize {
            assert!(pair.step(), "seed {seed}: no more progress");
            let now = pair.now;
            // Read only when the window is full, so that each update of the credit matters.
            if let Some(pipe) = pair.ends[1].as_mut().filter(|pipe| pipe.unread.len() as u64 == WINDOW) {
                pipe.read(&mut received, usize::MAX, now);
            }
        }
    }
}

#[test]
fn reordered_chunks_are_not_retransmitted() {
    for seed in 0..50 {
        let (mut pair, mut received) = (Pair::new(seed, 0), Vec::new());
        let sent: Vec<u8> = (0..20_000u32).map(|n| (n / 7) as u8).collect();
        pair.ends[0].as_mut().expect("it was opened").write(&mut sent.clone());
        while received.len() < sent.len() {
            assert!(pair.step(), "seed {seed}: no more progress");
            let now = pair.now;
            if let Some(pipe) = &mut pair.ends[1] {
                pipe.read(&mut received, usize::MAX, now);
            }
        }
        assert!(received == sent && pair.now < Instant::from_nanos(240_000_000), "seed {seed}: {}", pair.now);
    }
}
