//! Rates what met the leading episodes: faults, concurrent requests, and losses of data.

use super::precedents::has_succeeded;
use super::{ANCHORS, CARRIER, CLOSE, LEAST, NAMED, STRUCK, StepRating, UNUSUAL};
use crate::explain::story::steps::StoryStep;
use crate::explain::story::words::words;
use crate::wire::timeline::StoryMoment;
use seedfast_sim::BTreeSet;
use seedfast_sim::explanation::{ActionKind, ActionVerb};
use seedfast_sim::sorting::SharedSort;
use std::ops::RangeInclusive;

impl StepRating<'_> {
    /// Rates the faults that met an episode. Without the crash that explains it, a failed request would mislead.
    fn rate_faults(&mut self, episode: &[usize], faults: &[usize], score: f64) {
        let steps = self.steps;
        let end = *self.span(episode).end();
        let involves =
            |node: Option<u8>| node.is_none() || episode.iter().any(|step| steps[*step].involves(node));
        let met = faults.iter().copied().filter(|fault| involves(steps[*fault].action.node));
        let mut crashed = BTreeSet::new();
        for crash in met.clone().filter(|fault| *fault > episode[0] && steps[*fault].is_crash()) {
            if crashed.insert((steps[crash].action.node, steps[crash].action.verb == ActionVerb::LosePower)) {
                self.raise(crash, score);
            }
        }
        if let Some(troubled) = episode.iter().find(|step| steps[**step].is_troubled) {
            met.clone()
                .rev()
                .filter(|fault| steps[*fault].moment < end)
                .take(2)
                .for_each(|fault| self.raise(fault, 0.9 * CLOSE));
            met.rev()
                .find(|fault| fault < troubled && steps[*fault].is_crash())
                .into_iter()
                .for_each(|crash| self.raise(crash, score));
        }
    }

    /// Rates the requests that overlapped or retried an episode, those next to it on its connection, and a usual one.
    fn rate_neighbours(&mut self, episode: &[usize], spans: &[RangeInclusive<StoryMoment>]) {
        let steps = self.steps;
        let span = self.span(episode);
        let first = &steps[episode[0]];
        let shares_server = |step: &usize| {
            steps[*step]
                .exchange
                .as_ref()
                .is_some_and(|one| episode.iter().any(|own| steps[*own].involves(Some(one.nodes[1]))))
        };
        let others = self.episodes.iter().zip(spans).filter(|(other, _)| other[0] != episode[0]);
        let rivals = others.clone().filter(|(other, its)| {
            its.start() < span.end() && span.start() < its.end() && other.iter().any(shares_server)
        });
        for (rival, _) in rivals.take(ANCHORS) {
            let switches = episode.iter().filter(|step| steps[**step].kind == ActionKind::Switch);
            if let Some(switch) =
                switches.min_by_key(|step| steps[**step].action.places.is_empty()).filter(|_| {
                    self.score_of(rival) >= CLOSE
                        && episode[1..].iter().all(|step| steps[*step].exchange.is_none())
                })
            {
                self.raise(*switch, CLOSE);
            }
            self.raise(rival[0], 0.9 * UNUSUAL);
        }
        let Some(exchange) = &first.exchange else { return };
        let is_retry =
            |step: &usize| steps[*step].action.node == first.action.node && steps[*step].text == first.text;
        let retries =
            (episode[0] + 1..steps.len()).filter(is_retry).take(if first.is_troubled { ANCHORS } else { 0 });
        for retry in retries {
            self.raise(retry, CLOSE);
            if !steps[retry].is_troubled {
                break;
            }
        }
        let shares_connection = |step: &usize| {
            exchange.connection.is_some()
                && steps[*step].exchange.as_ref().is_some_and(|one| one.connection == exchange.connection)
        };
        let adjacent = [
            (0..episode[0]).rfind(shares_connection),
            (episode[episode.len() - 1] + 1..steps.len()).find(shares_connection),
        ];
        adjacent
            .into_iter()
            .zip([1.2, 0.7])
            .for_each(|(step, share)| step.into_iter().for_each(|step| self.raise(step, share * UNUSUAL)));
        let is_troubled = |episode: &[usize]| episode.iter().any(|step| steps[*step].is_troubled);
        let usual = others
            .map(|(other, _)| other)
            .filter(|other| steps[other[0]].shape == first.shape && !is_troubled(other));
        if let Some(usual) = usual.min_by_key(|other| (other[0] > episode[0], other[0].abs_diff(episode[0])))
        {
            self.raise(usual[0], if is_troubled(episode) { 1.3 * UNUSUAL } else { 1.1 * LEAST });
        }
    }

    /// Rates the last failed attempt that reached the server before a request succeeded. The server may still be working
    /// for that one, and without it all the work would seem to be for the retry.
    fn rate_failed_attempt(&mut self, episode: &[usize]) {
        let steps = self.steps;
        let retry = &steps[episode[0]];
        if !has_succeeded(retry) || self.score_of(episode) < CARRIER {
            return;
        }
        let attempt = (0..episode[0])
            .rev()
            .filter(|step| steps[*step].action.node == retry.action.node && steps[*step].text == retry.text)
            .take_while(|step| !has_succeeded(&steps[*step]))
            .find(|step| steps[*step].exchange.as_ref().is_some_and(|one| one.request.read.is_some()));
        if let Some(attempt) = attempt {
            self.raise(attempt, NAMED);
        }
    }

    /// Rates the last changes of a file that a step reads, and the crash after them.
    fn rate_sources(&mut self, read: usize) {
        let steps = self.steps;
        if steps[read].kind != ActionKind::FileRead || steps[read].is_minor {
            return;
        }
        let sources =
            Vec::from_iter((0..read).rev().filter(|step| steps[*step].is_source_of(&steps[read])).take(3));
        let is_crash =
            |step: &usize| steps[*step].is_crash() && steps[*step].action.node == steps[read].action.node;
        sources
            .first()
            .and_then(|last| (*last..read).find(is_crash))
            .into_iter()
            .for_each(|crash| self.raise(crash, STRUCK));
        self.spread(&mut sources.into_iter(), 0.95 * CLOSE, &|_| true);
    }

    /// Rates the requests that were abandoned on the connections that matter most, and the request after each. From there
    /// on, a client may take each reply for that of the next request.
    fn rate_abandoned(&mut self) {
        let steps = self.steps;
        let connection = |step: usize| steps[step].exchange.as_ref().and_then(|one| one.connection);
        let mut found = Vec::new();
        for request in self.find(&|step| step.exchange.as_ref().is_some_and(|one| one.abandoned.is_some())) {
            let later = Vec::from_iter(
                (request + 1..steps.len()).filter(|step| connection(*step) == connection(request)),
            );
            let score: f64 =
                later.iter().map(|step| self.scores[*step]).filter(|score| *score >= UNUSUAL).sum();
            found.extend(later.first().filter(|_| score >= UNUSUAL).map(|next| (score, request, *next)));
        }
        found.shared_sort_by(|one, other| other.0.total_cmp(&one.0));
        for (_, request, next) in found.into_iter().take(2) {
            self.raise(request, STRUCK);
            self.raise(next, CLOSE);
        }
    }

    pub(super) fn rate_circumstances(&mut self) {
        self.rate_abandoned();
        let faults = self.find(&|step| step.is_fault());
        let spans = Vec::from_iter(self.episodes.iter().map(|episode| self.span(episode)));
        for (rank, episode) in self.leading().into_iter().enumerate() {
            self.rate_faults(episode, &faults, if rank < 2 * ANCHORS { STRUCK } else { UNUSUAL });
            self.rate_failed_attempt(episode);
            self.rate_neighbours(episode, &spans);
            episode.iter().for_each(|step| self.rate_sources(*step));
        }
        // A shrunk run has only the faults and the switches that the failure needs.
        for few in
            [faults, self.find(&|step| step.kind == ActionKind::Switch)].iter().filter(|all| all.len() <= 4)
        {
            few.iter().for_each(|step| self.raise(*step, STRUCK));
        }
    }

    /// Rates what the power losses took, the changes that they undid, and what programs read in their place.
    pub(super) fn rate_losses(&mut self) {
        let steps = self.steps;
        let leading = self.leading().concat();
        let (met, others): (Vec<_>, Vec<_>) = self
            .find(&|step| step.is_file_loss())
            .into_iter()
            .rev()
            .partition(|loss| leading.iter().any(|step| steps[*step].concerns(&steps[*loss])));
        // One power loss may damage thousands of files.
        let mut kinds = BTreeSet::new();
        let others =
            others.into_iter().filter(|loss| kinds.insert((steps[*loss].moment, steps[*loss].shape)));
        for loss in met.into_iter().chain(others).take(10 * ANCHORS) {
            let concerns = |step: &StoryStep<'_>| step.concerns(&steps[loss]);
            let crash = (0..loss).rfind(|step| steps[*step].is_crash()).unwrap_or(loss);
            let is_struck = |step: &&usize| match steps[**step].is_minor {
                // A database that replaces a whole file may have the value in any encoding.
                true if steps[loss].action.verb == ActionVerb::LoseName
                    && steps[**step].calls.iter().any(|call| call.verb == ActionVerb::Rename) =>
                {
                    **step < loss && self.scores[crash] >= CLOSE
                }
                true => {
                    !steps[**step].remark.is_empty()
                        && **step < loss
                        && self.scores[crash] >= CLOSE
                        && words(&steps[**step].text)
                            .iter()
                            .any(|word| self.values.iter().any(|value| value == word))
                }
                false => self.scores[crash] >= CLOSE || **step > loss,
            };
            let struck =
                Vec::from_iter(leading.iter().filter(|step| concerns(&steps[**step])).filter(is_struck));
            let score = match struck.first() {
                Some(_) => CARRIER,
                None if steps[loss].is_minor => continue,
                None => 0.5 * self.scores[crash],
            };
            struck.into_iter().for_each(|step| self.raise(*step, CLOSE));
            self.raise(crash, 1.01 * score);
            self.raise(loss, score);
            self.spread(&mut (0..loss).rev(), 0.7 * score, &concerns);
            self.spread(
                &mut (loss..steps.len()).filter(|step| concerns(&steps[*step])).take(2),
                0.7 * score,
                &|_| true,
            );
        }
    }
}
