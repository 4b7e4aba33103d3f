//! Finds what is unusual in a run: failures, repetitions of what occurs once otherwise, and rare courses of a request.

use super::steps::StoryStep;
use seedfast_sim::BTreeMap;
use seedfast_sim::explanation::ActionKind;

/// The number of failures of one kind from which none of them stands out.
const MANY: usize = 30;

/// Returns for each episode how unusual it is, from 0 to about 1.
pub(super) fn oddities(steps: &[StoryStep<'_>], episodes: &[Vec<usize>]) -> Vec<f64> {
    let mut texts = BTreeMap::<usize, BTreeMap<&str, usize>>::new();
    let mut counts = BTreeMap::<usize, [usize; 2]>::new();
    for step in steps {
        *texts.entry(step.shape).or_default().entry(&step.text).or_default() += 1;
        counts.entry(step.shape).or_default()[usize::from(step.is_troubled)] += 1;
    }
    let course = |episode: &[usize]| {
        Vec::from_iter(episode.iter().filter(|step| !steps[**step].is_minor).map(|step| steps[*step].shape))
    };
    let mut courses = BTreeMap::<_, usize>::new();
    episodes.iter().for_each(|episode| *courses.entry(course(episode)).or_default() += 1);
    let of_step = |step: &StoryStep<'_>| {
        let [healthy, troubled] = counts[&step.shape];
        let alike = &texts[&step.shape];
        let has_effect = step.exchange.as_ref().is_none_or(|exchange| exchange.request.read.is_some());
        let is_repeated =
            has_effect && alike[&*step.text] > 1 && alike.len() > 2 && 2 * alike.len() > healthy;
        let trouble = match &step.exchange {
            _ if step.is_minor || step.kind == ActionKind::Fault => return 0.0,
            None if step.is_crash() => 1.0,
            _ if (step.kind == ActionKind::Log || step.exchange.is_some())
                && healthy <= 2
                && !step.is_troubled =>
            {
                0.7
            }
            None if step.is_error() => 0.7,
            _ if !step.is_troubled => 0.0,
            _ if !has_effect => 0.6,
            Some(exchange) if exchange.traits.is_routine || troubled > MANY => 0.6,
            // A long poll is always slow.
            Some(exchange) if exchange.completed().is_some() && !exchange.traits.is_error => {
                if troubled > healthy { 0.0 } else { 0.9 }
            }
            _ => 1.1,
        };
        if is_repeated { 1.1 + 0.1 * trouble } else { trouble }
    };
    let of_episode = |episode: &Vec<usize>| {
        let course = course(episode);
        let is_rare = course.len() > 1 && 5 * courses[&course] <= counts[&steps[episode[0]].shape][0];
        episode.iter().map(|step| of_step(&steps[*step])).fold(if is_rare { 0.6 } else { 0.0 }, f64::max)
            + if is_rare { 0.15 } else { 0.0 }
    };
    episodes.iter().map(of_episode).collect()
}
