//! Derives other runs from a failing one.
//!
//! Among these runs the settings, the heal and the end stay, because scenes derive their clients' pace and
//! their deadlines from them.

use crate::run::execute;
use crate::run::pool::PooledRun;
use crate::run::trial::Trial;
use crate::run::triggers::extend_deadlines;
use seedfast_sim::draw::{Branch, KeyedDraws};
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::strike::{PlannedStrike, StrikeEffect};
use seedfast_sim::{Fault, Nanos, Plan, PlanKey, ProgramFault, Scenario, Schedule, SuiteTest, Timed};

/// The purposes of the draws.
const BRANCHES: u64 = 0;
const SHIFTS: u64 = 1;
const OFFSETS: u64 = 2;
const REDRAWS: u64 = 3;
/// A fault moves by up to a half, a quarter, and so on, of its time: this is the number of those scales.
const SCALES: u64 = 10;
/// The factors by which a shifted variation lengthens outages. Those of a shrunk failure are barely long enough.
const STRETCHES: [u64; 4] = [2, 1, 4, 2];
/// Number of seeds whose plans show how long an outage, and how large a number, may be.
const SAMPLED_PLANS: u64 = 64;

/// Returns a case with the heal and the time after it that shrinking has cut off, if it has. Without them, a run that is
/// delayed a little would end before its judge has seen anything, and count as held.
pub(crate) fn uncut(scenario: &dyn Scenario, case: &Trial) -> Option<Trial> {
    let drawn = execute::plan(scenario, case.seed).ok()?;
    let mut longer = case.clone();
    // The end of such a plan leaves the time for its judges to the run.
    if drawn.has(&PlanKey::EndsEarly) {
        longer.plan.set(PlanKey::EndsEarly, 0);
    }
    let drawn = drawn.schedule;
    let drawn_heal = drawn.heal_time()?;
    let schedule = &mut longer.plan.schedule;
    let heal = schedule.heal_time().unwrap_or_else(|| {
        // The seed of a stored plan may draw another time today.
        let own = case.plan.get(&PlanKey::WorkloadMillis).and_then(|millis| millis.checked_mul(1_000_000));
        let at = own.unwrap_or(drawn_heal).max(schedule.end);
        schedule.faults.push(Timed::new(at, Fault::Heal));
        at
    });
    schedule.end = schedule.end.max(heal.checked_add(drawn.end.checked_sub(drawn_heal)?)?);
    (schedule.check().is_ok() && longer.plan != case.plan).then_some(longer)
}

/// Returns the strike, without its durations, if a fault is a step of an operator. Judges and programs may rely on those.
fn operator_step(timed: &Timed) -> Option<PlannedStrike> {
    let mut strike = timed.fault.strike()?.clone();
    strike.effect.durations_mut().into_iter().for_each(|lasts| *lasts = 0);
    strike.moment = None;
    (strike.is_last || matches!(strike.effect, StrikeEffect::Action { .. })).then_some(strike)
}

/// Copies the numbers for which the operator's steps of a plan were drawn.
fn adopt_operator_numbers(scenario: &dyn Scenario, plan: &mut Plan, drawn: &Plan) {
    let pinned = scenario.pinned().into_iter().map(PlanKey::named).collect::<Vec<_>>();
    let is_needed = |key: &PlanKey| matches!(key, PlanKey::Instances(_)) || pinned.contains(key);
    plan.workload.extend(drawn.workload.clone().into_iter().filter(|(name, _)| is_needed(name)));
}

/// Returns a case that a correct program has to pass: [`uncut`], and with the operator's steps that it lacks.
pub(crate) fn completed(scenario: &dyn Scenario, case: &Trial) -> Trial {
    let mut case = uncut(scenario, case).unwrap_or_else(|| case.clone());
    let drawn = execute::plan(scenario, case.seed).unwrap_or_default();
    let mut present = Vec::from_iter(case.plan.schedule.faults.iter().filter_map(operator_step));
    let latest =
        case.plan.schedule.heal_time().unwrap_or(case.plan.schedule.end).max(warm_up(scenario).unwrap_or(0));
    for timed in drawn.schedule.faults.iter().filter(|_| scenario.executor().is_some()) {
        let Some(step) = operator_step(timed) else { continue };
        if let Some(index) = present.iter().position(|own| *own == step) {
            present.swap_remove(index);
            continue;
        }
        let faults = &mut case.plan.schedule.faults;
        let place = faults.iter().position(|own| own.fault == Fault::Heal).unwrap_or(faults.len());
        faults.insert(place, Timed { at: timed.at.min(latest), fault: timed.fault.clone() });
        adopt_operator_numbers(scenario, &mut case.plan, &drawn);
    }
    case
}

fn sampled_plans(scenario: &dyn Scenario) -> impl Iterator<Item = Plan> {
    (0..SAMPLED_PLANS).filter_map(move |seed| execute::plan(scenario, seed).ok())
}

/// Returns a case whose numbers lie between those that the scenario uses now, and that has its new parameters.
pub(crate) fn clamped(scenario: &dyn Scenario, mut case: Trial) -> Trial {
    let usual =
        Vec::from_iter(sampled_plans(scenario).map(|plan| plan.workload.clone()).chain([scenario.calm()]));
    let drawn = execute::plan(scenario, case.seed).unwrap_or_default();
    for (name, value) in drawn.workload.iter().filter(|(name, _)| matches!(name, PlanKey::Parameter(_))) {
        case.plan.workload.entry(name.clone()).or_insert(*value);
    }
    for (name, value) in &mut case.plan.workload {
        let values = usual.iter().filter_map(|workload| workload.get(name).copied());
        *value = (*value).clamp(values.clone().min().unwrap_or(0), values.max().unwrap_or(u64::MAX));
    }
    case
}

/// Returns run `number` of those that equal `case` up to and including the time `after`, and have the faults and the
/// draws of another seed from there. Without a time, they share only its settings.
pub(crate) fn branch(scenario: &dyn Scenario, case: &Trial, after: Option<Nanos>, number: u64) -> PooledRun {
    let seed = KeyedDraws::of(case.seed, BRANCHES).bits(number);
    let (mut plan, heal) = (case.plan.clone(), case.plan.schedule.heal_time());
    let is_redrawn = |timed: &Timed| Some(timed.at) > after && heal.is_none_or(|heal| timed.at < heal);
    let run_of = |plan| match after {
        Some(after) => (Trial { seed: case.seed, plan }, Some(Branch::new(after, seed))),
        None => (Trial { seed, plan }, None),
    };
    // Triggers draw their faults during the run. Their plan counts as a setting, or their start would seem to be the cause.
    if plan.schedule.has_triggers() {
        return run_of(plan);
    }
    plan.schedule.faults.retain(|timed| !is_redrawn(timed));

    let mut donor = execute::plan(scenario, seed).unwrap_or_default().schedule;
    let (donor_heal, mut alone) = (donor.heal_time(), plan.schedule.clone());
    alone.faults = triggers_after(&donor, after);
    if alone.check().is_ok() {
        plan.schedule.faults.append(&mut alone.faults);
    }
    donor.remove_triggers();
    for mut timed in donor.faults.into_iter().filter(|timed| timed.fault != Fault::Heal) {
        if let (Some(heal), Some(donor_heal @ 1..)) = (heal, donor_heal) {
            let scaled = u128::from(timed.at) * u128::from(heal) / u128::from(donor_heal);
            timed.at = scaled.try_into().unwrap_or(Nanos::MAX);
        }
        // The other seed may have drawn more nodes.
        alone.faults = vec![timed.clone()];
        if is_redrawn(&timed) && alone.check().is_ok() {
            // It is appended, so that the faults which have struck keep their numbers. The world orders them by time.
            plan.schedule.faults.push(timed);
        }
    }
    run_of(plan)
}

/// Returns the rules of triggers of a schedule, cut so that they begin after a time.
fn triggers_after(schedule: &Schedule, after: Option<Nanos>) -> Vec<Timed> {
    let cut = |Timed { at: former, mut fault }| {
        let at = after.map_or(0, |after| after + 1).max(former);
        let rule = fault.triggers_mut()?;
        rule.lasts = rule.lasts.checked_sub(at - former)?;
        // The earlier faults of the branch have to keep their numbers.
        rule.limit_numbers.clear();
        Some(Timed { at, fault })
    };
    schedule.faults.iter().cloned().filter_map(cut).collect()
}

/// Returns variation `number` of a case: the same faults in the same order, with other draws, at other times, or both.
pub(crate) fn nearby(scenario: &dyn Scenario, case: &Trial, number: u64) -> Trial {
    let draws = KeyedDraws::of(case.seed, SHIFTS).part(number);
    // Other draws already move the faults of triggers.
    let has_triggers = case.plan.schedule.has_triggers();
    let is_prescribed = has_triggers || (scenario.executor().is_some() && warm_up(scenario).is_none());
    let (keeps_times, keeps_draws) = (is_prescribed || number % 4 == 1, number % 4 == 2);
    let mut plan = case.plan.clone();
    let end = plan.schedule.heal_time().unwrap_or(plan.schedule.end);
    let halvings = draws.between(0, 1, SCALES);
    // No seed has a fault during the warm-up, so a correct program need not survive one.
    let start = warm_up(scenario).unwrap_or(0).max(1);
    let mut earliest = start;
    for timed in
        plan.schedule.faults.iter_mut().filter(|timed| !keeps_times && (start..end).contains(&timed.at))
    {
        // Keyed by the time, so that simultaneous faults stay simultaneous.
        let reach = timed.at >> halvings;
        timed.at =
            draws.part(timed.at).between(0, timed.at - reach, timed.at + reach).clamp(earliest, end - 1);
        earliest = timed.at;
    }
    let seed = if keeps_draws && plan != case.plan { case.seed } else { draws.bits(1) };
    extend_deadlines(&mut plan.schedule);
    Trial { seed, plan }
}

/// Returns the time at which the faults of a cluster of programs begin, unless a rule or a script prescribes times.
pub(crate) fn warm_up(scenario: &dyn Scenario) -> Option<Nanos> {
    scenario.executor()?.faults_begin()
}

/// Returns the same plan with other draws.
pub(crate) fn redrawn(case: &Trial, number: u64) -> Trial {
    let mut plan = case.plan.clone();
    extend_deadlines(&mut plan.schedule);
    Trial { seed: KeyedDraws::of(case.seed, REDRAWS).bits(number) >> 32, plan }
}

/// Returns variation `number` of a case of programs: it has other draws, and its faults keep their distances but begin
/// anywhere in the time of the faults, wrapping around at the heal. Most have longer outages. The operator's steps
/// depend on their order, so they are those of the new seed.
///
/// The offset is uniform, so an edit that only moves a program's events within that time does not change how many fail.
pub(crate) fn shifted(scenario: &dyn Scenario, case: &Trial, number: u64) -> Option<Trial> {
    let start = warm_up(scenario)?;
    let Trial { seed, mut plan } = redrawn(case, number);
    if plan.schedule.has_triggers() {
        // Other draws already move their faults.
        return Some(Trial { seed, plan });
    }
    let mut drawn = execute::plan(scenario, seed).ok()?;
    if !SuiteTest::selected_by(&plan).is_empty() {
        // The time of the faults is that of the test, and the new seed draws another.
        drawn.schedule.clone_from(&plan.schedule);
    }
    let heal = drawn.schedule.heal_time().unwrap_or(drawn.schedule.end);
    let length = heal.checked_sub(start).filter(|length| *length > 0)?;
    let offset = KeyedDraws::of(case.seed, OFFSETS).between(number, 0, length - 1);

    let own_heal = plan.schedule.heal_time().unwrap_or(Nanos::MAX);
    let mut faults = Vec::new();
    plan.schedule.faults.retain(|timed| operator_step(timed).is_none());
    for Timed { at, fault } in std::mem::take(&mut plan.schedule.faults) {
        // Faults that wrap around could strike within a quiet stretch. The heal demands the same recovery.
        let is_quiet =
            fault.strike().is_some_and(|strike| matches!(strike.effect, StrikeEffect::Quiet { .. }));
        let at = if fault == Fault::Heal || is_quiet {
            continue;
        } else if at == 0 && (fault.is_command() || !fault.is_plain()) {
            // A listed thread switch is counted from the start and fits only its own run, so switches are drawn again.
            let is_test = |key: &PlanKey| key.test().is_some();
            plan.workload.retain(|name, _| is_test(name));
            plan.workload.extend(drawn.workload.clone().into_iter().filter(|(name, _)| !is_test(name)));
            continue;
        } else if at >= own_heal {
            heal + (at - own_heal)
        } else if let Some(lasts) = fault.lasts().filter(|lasts| *lasts > length / 2) {
            // It is a condition of most of the run, and stays one.
            start + (at + offset) % length.saturating_sub(lasts).max(1)
        } else {
            start + (at + offset) % length
        };
        faults.push(Timed::new(at, fault));
    }
    stretch(scenario, &mut faults, STRETCHES[number as usize % STRETCHES.len()], heal);
    if drawn.schedule.faults.iter().any(|timed| operator_step(timed).is_some()) {
        adopt_operator_numbers(scenario, &mut plan, &drawn);
    }
    let is_kept = |timed: &&Timed| timed.fault == Fault::Heal || operator_step(timed).is_some();
    faults.extend(drawn.schedule.faults.iter().filter(is_kept).cloned());
    faults.shared_sort_by_key(|timed| timed.at);
    plan.schedule.faults = faults;
    plan.schedule.end = drawn.schedule.end;
    postpone_heal(&mut plan.schedule, heal, length / 2);
    // A gap among the numbers would end a measurement.
    Some(Trial { seed, plan: if plan.schedule.check().is_ok() { plan } else { drawn } })
}

/// Leaves this `margin` between the last shutdown and the heal, as seeds do. No heal ends a shutdown, so a late one would
/// use up the time for the recovery.
fn postpone_heal(schedule: &mut Schedule, heal: Nanos, margin: Nanos) {
    let is_shutdown = |timed: &&Timed| timed.fault.program() == Some(&ProgramFault::Terminate);
    let last = schedule.faults.iter().filter(is_shutdown).map(|timed| timed.at).max();
    let delay = last.map_or(0, |at| (at + margin).saturating_sub(heal));
    schedule.faults.iter_mut().filter(|timed| timed.at >= heal).for_each(|timed| timed.at += delay);
    schedule.end += delay;
}

/// Lengthens outages, but not beyond the heal, or beyond what the scenario draws: a correct program may rely on that.
fn stretch(scenario: &dyn Scenario, faults: &mut [Timed], factor: u64, heal: Nanos) {
    if factor == 1 || faults.iter_mut().all(|timed| outage(&mut timed.fault).is_none()) {
        return;
    }
    let plans = sampled_plans(scenario);
    let mut drawn = Vec::from_iter(plans.flat_map(|plan| plan.schedule.faults).map(|timed| timed.fault));
    let class = |fault: &Fault| (fault.is_plain().then(|| std::mem::discriminant(fault)), fault.target());
    for Timed { at, fault } in faults {
        let similar = drawn.iter_mut().filter(|other| class(other) == class(fault));
        let longest = similar.filter_map(|other| outage(other).copied()).max().unwrap_or(0);
        if let Some(lasts) = outage(fault) {
            *lasts = lasts.saturating_mul(factor).min(longest).min(heal.saturating_sub(*at)).max(*lasts);
        }
    }
}

/// Returns how long a fault makes a node or a link unavailable.
pub(super) fn outage(fault: &mut Fault) -> Option<&mut Nanos> {
    match fault {
        Fault::Pause { lasts, .. }
        | Fault::Isolate { lasts, .. }
        | Fault::Sever { lasts, .. }
        | Fault::Clog { lasts, .. } => Some(lasts),
        Fault::Partition { lasts, .. } | Fault::Crash { restart_after: lasts, .. } => lasts.as_mut(),
        _ => None,
    }
}
