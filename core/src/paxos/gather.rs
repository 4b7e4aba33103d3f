//! Decides whether a partially filled batch waits for clients that have just received responses.
//!
//! Clients that send their next command as soon as they receive a response are otherwise split into two groups: while
//! the batch of one group is in flight, the commands of the other group collect for the next slot. Each group sends
//! again after its own batch, so there are twice as many slots as necessary. A partially filled batch therefore waits
//! for as many further commands as responses were sent. It waits no longer than the time since the last proposal, which
//! is what a command loses if it misses the batch, and no longer than [`Config::gather`](super::Config::gather). If not
//! even half of these commands arrive, the wait was useless: the next batch does not wait, after another useless wait
//! the next two do not, and so on.

use crate::ensures;
use crate::time::{Duration, Instant};

/// Maximum number of consecutive batches that do not wait.
const MAX_SKIPS: u32 = 64;

pub(crate) struct Gather {
    /// Number of commands that received responses since the last call of `wait_until`.
    answered: u32,
    /// Number of commands in the open batch at which it stops waiting.
    wanted: u32,
    /// Time at which the open batch stops waiting.
    until: Instant,
    /// Number of commands in the open batch from which on the wait was useful.
    useful_size: u32,
    /// Whether the open batch is waiting.
    waiting: bool,
    /// Number of the next batches that do not wait.
    skips_left: u32,
    /// Number of batches that are skipped after a useless wait. It doubles with each useless wait and halves with each
    /// useful one.
    backoff: u32,
    /// When a batch was last proposed.
    proposed: Instant,
}

impl Gather {
    pub(crate) fn new(now: Instant) -> Self {
        Gather {
            answered: 0,
            wanted: 0,
            until: now,
            useful_size: 0,
            waiting: false,
            skips_left: 0,
            backoff: 0,
            proposed: now,
        }
    }

    /// Records that a batch was proposed. If it was still waiting, it became full, so the wait was useful.
    pub(crate) fn proposed(&mut self, now: Instant) {
        self.proposed = now;
        self.end(true);
    }

    /// Records that `commands` commands were decided and receive their responses.
    pub(crate) fn answered(&mut self, commands: usize) {
        self.answered = self.answered.saturating_add(commands as u32);
    }

    /// Whether commands were answered since the last call of [`wait_until`](Self::wait_until).
    pub(crate) fn has_answered(&self) -> bool {
        self.answered > 0
    }

    /// Decides whether the open batch, which has `held` commands, may be proposed now. If not, returns the time until
    /// which it waits, but at most `most` from now on.
    pub(crate) fn wait_until(&mut self, now: Instant, held: u32, most: Duration) -> Option<Instant> {
        let answered = core::mem::take(&mut self.answered);
        if self.waiting {
            // Another slot was decided meanwhile. The batch now waits for the commands of its clients too, but not
            // longer than before.
            self.wanted = self.wanted.saturating_add(answered);
        } else if answered > 0 && self.skips_left > 0 {
            (self.skips_left, self.wanted) = (self.skips_left - 1, 0);
        } else if answered > 0 {
            self.wanted = held.saturating_add(answered);
            self.useful_size = held.saturating_add(answered.div_ceil(2));
            self.until = now + now.since(self.proposed).min(most);
            ensures!(
                "I19",
                self.until <= now + most,
                "a batch is to wait until {:?} from {now:?} on",
                self.until
            );
        }
        if held == 0 {
            return None;
        }
        if held < self.wanted && now < self.until {
            self.waiting = true;
            return Some(self.until);
        }
        self.end(held >= self.useful_size);
        None
    }

    /// Ends the wait, if there is one. `came` states whether it was useful.
    fn end(&mut self, came: bool) {
        if self.waiting {
            self.backoff = if came { self.backoff / 2 } else { (self.backoff * 2).clamp(1, MAX_SKIPS) };
            self.skips_left = if came { 0 } else { self.backoff };
        }
        (self.waiting, self.wanted) = (false, 0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;

    const MOST: Duration = Duration::from_micros(1000);

    fn at(micros: u64) -> Instant {
        Instant::from_nanos(micros * 1000)
    }

    /// A batch of `answered` commands is proposed at 0 and decided at 300, when the next batch has `held` commands.
    fn behind(answered: usize, held: u32) -> (Gather, Option<Instant>) {
        let mut gather = Gather::new(at(0));
        gather.answered(answered);
        let until = gather.wait_until(at(300), held, MOST);
        (gather, until)
    }

    #[test]
    fn a_batch_waits_for_clients_that_just_received_responses() {
        let (mut gather, until) = behind(3, 2);
        assert_eq!(until, Some(at(600)), "as long again as the proposal took");
        assert_eq!(gather.wait_until(at(350), 4, MOST), Some(at(600)));
        assert_eq!(gather.wait_until(at(360), 5, MOST), None);
    }

    #[test]
    fn a_single_client_never_waits() {
        let (mut gather, until) = behind(1, 0);
        assert_eq!(until, None);
        assert_eq!(gather.wait_until(at(330), 1, MOST), None);
    }

    #[test]
    fn no_batch_waits_longer_than_the_limit() {
        let (mut gather, until) = behind(3, 1);
        assert!(until.is_some());
        assert_eq!(gather.wait_until(at(599), 3, MOST), Some(at(600)));
        assert_eq!(gather.wait_until(at(600), 3, MOST), None);
        let mut slow = Gather::new(at(0));
        slow.answered(2);
        assert_eq!(slow.wait_until(at(5000), 1, MOST), Some(at(6000)));
        slow.answered(7);
        assert_eq!(slow.wait_until(at(5900), 3, MOST), Some(at(6000)), "nor for others who are answered");
        assert_eq!(slow.wait_until(at(6000), 3, MOST), None);
        let mut never = Gather::new(at(0));
        never.answered(2);
        assert_eq!(never.wait_until(at(5000), 1, Duration::ZERO), None);
    }

    #[test]
    fn a_full_batch_ends_the_wait() {
        let (mut gather, until) = behind(3, 1);
        assert!(until.is_some());
        gather.proposed(at(400));
        assert_eq!(gather.wait_until(at(400), 1, MOST), None, "what begins behind it does not wait");
        gather.answered(3);
        assert!(gather.wait_until(at(700), 1, MOST).is_some(), "the wait was useful");
    }

    /// Returns which of `rounds` batches waited. `back` states whether clients that receive responses send another
    /// command. `held` returns how many commands the open batch has when the previous one is decided.
    fn waited(gather: &mut Gather, rounds: u64, back: bool, held: impl Fn(u64) -> u32) -> Vec<u64> {
        let mut those = Vec::new();
        for round in 0..rounds {
            let start = 10_000 * round;
            gather.proposed(at(start));
            gather.answered(2);
            let mut until = gather.wait_until(at(start + 300), held(round), MOST);
            if until.is_some() {
                those.push(round);
                let (later, held) = if back { (350, 3) } else { (600, 1) };
                until = gather.wait_until(at(start + later), held, MOST);
            }
            assert_eq!(until, None);
            // A command arrives much later.
            assert_eq!(gather.wait_until(at(start + 5000), 1, MOST), None);
        }
        those
    }

    #[test]
    fn useless_waits_become_rare_and_useful_waits_resume() {
        let mut gather = Gather::new(at(0));
        assert_eq!(waited(&mut gather, 12, false, |_| 1), [0, 2, 5, 10], "behind one, two, four");
        waited(&mut gather, 200, false, |_| 1);
        assert_eq!(waited(&mut gather, 6500, false, |_| 1).len(), 100, "behind 64 at most");
        assert!(waited(&mut gather, 1000, true, |_| 1).len() > 900);
    }

    #[test]
    fn batches_that_did_not_wait_do_not_affect_the_estimate() {
        let mut gather = Gather::new(at(0));
        let those = waited(&mut gather, 400, false, |round| u32::from(round % 2 == 0));
        assert!(those.len() < 20, "{those:?}");
    }
}
