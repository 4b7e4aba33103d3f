//! The table `[script]`, whose steps replace all drawn faults, and how a plan is printed as one.
//!
//! A step is a rule with a time, or an entry of a schedule. The latter has the fields that it has in a bundle, with
//! names for nodes and durations for nanoseconds, so that every plan can be printed and read back exactly.

use super::keys::keys_of;
use super::values::{ParseResult, TomlEntry, suggestion};
use crate::Cluster;
use crate::cluster::plan::nanos;
use seedfast_campaign::duration::parse_duration;
use seedfast_campaign::{FaultWording, TimeUnit, exact_down_to, is_switch, remove_switches, without_units};
use seedfast_harness::sampler::environment::calm_disk;
use seedfast_sim::sorting::{CollectTree, SharedSort};
use seedfast_sim::strike::{OperatorAction, PlannedStrike, StrikeEffect};
use seedfast_sim::{
    CommandReceiver, Fault, Nanos, Network, Plan, PlanKey, PlanNumbers, Scenario, Schedule, Timed,
    is_effect_name, upgrade_faults,
};
use serde_json::{Map, Value, json};
use toml::de::DeValue;

/// The beginning of the names of the rules that are steps.
const STEP: &str = "step ";
/// The beginning of a time that counts from the start of the run, and not from that of the faults.
const BOOT: &str = "boot+";
const HOST_FIELDS: [&str; 6] = ["node", "from", "to", "groups", "sides", "order"];
/// The fields that scripts were released with, which need a unit. Any other time may have one, or be nanoseconds.
const FIELDS_WITH_UNIT: [&str; 6] = ["lasts", "restart_after", "turn", "period", "delay", "by"];

fn needs_unit(field: &str) -> bool {
    FIELDS_WITH_UNIT.contains(&field) || ["_min", "_max", "_offset"].iter().any(|end| field.ends_with(end))
}

fn parse_time(text: &str) -> Option<serde_json::Number> {
    let time = nanos(parse_duration(text.trim_start_matches('-'))?) as i64;
    Some(if text.starts_with('-') { -time } else { time }.into())
}

#[derive(Clone, Copy)]
enum StepTime {
    InBoot(Nanos),
    InFaults(Nanos),
}

impl StepTime {
    fn read(entry: TomlEntry<'_>) -> ParseResult<Self> {
        match entry.value.as_str().and_then(|text| parse_duration(text.strip_prefix(BOOT)?)) {
            Some(time) => Ok(StepTime::InBoot(nanos(time))),
            None => Ok(StepTime::InFaults(nanos(entry.duration()?))),
        }
    }

    fn in_run(self, cluster: &Cluster) -> Nanos {
        match self {
            StepTime::InBoot(time) => time,
            StepTime::InFaults(time) => nanos(cluster.times.warm_up) + time,
        }
    }
}

pub(crate) struct FixedScript {
    pub(crate) seed: Option<u64>,
    /// The end of the run. A script that has one is complete, so the heal and test commands are among its steps.
    end: Option<StepTime>,
    /// The numbers that differ from the usual ones, if it fixes them.
    numbers: Option<PlanNumbers>,
    surroundings: Schedule,
    entries: Vec<(StepTime, Fault)>,
}

fn calm_schedule(nodes: usize) -> Schedule {
    Schedule { nodes: nodes as u8, end: 1, network: Network::lan(), disk: calm_disk(), ..Schedule::default() }
}

/// Returns the simplest numbers, with all instances.
fn usual_numbers(cluster: &Cluster) -> PlanNumbers {
    let mut numbers = cluster.calm_numbers();
    // Scripts that 0.1.3 printed do not name it.
    numbers.insert(PlanKey::UnsyncedBoot, 1);
    let programs = cluster.programs.iter();
    numbers.extend(
        programs.map(|program| (crate::cluster::plan::instances_key(program), program.instances.into())),
    );
    numbers
}

impl FixedScript {
    /// Returns the schedule of the steps that are entries, as they were written.
    fn schedule(&self, cluster: &Cluster) -> Schedule {
        let faults =
            self.entries.iter().map(|(at, fault)| Timed::new(at.in_run(cluster), fault.clone())).collect();
        Schedule { faults, ..self.surroundings.clone() }
    }

    /// Returns that schedule with its commands parsed, and with the limits that are steps of their own in their rules.
    fn typed_schedule(&self, cluster: &Cluster) -> Schedule {
        let mut schedule = self.schedule(cluster);
        upgrade_faults(&mut schedule, CommandReceiver::Kernel);
        schedule
    }

    fn check_triggers(&self, cluster: &Cluster) -> Result<(), String> {
        let mut schedule = self.schedule(cluster);
        self.typed_schedule(cluster).check_detached_limits()?;
        // Rules whose limits are further steps were released without the other checks.
        schedule.faults.retain(|timed| timed.fault.triggers().is_none_or(|rule| rule.removed_limits == 0));
        schedule.end = self.end.unwrap_or(StepTime::InFaults(nanos(cluster.faults.duration))).in_run(cluster);
        schedule.check_triggers()
    }

    pub(crate) fn apply(&self, cluster: &Cluster, plan: &mut Plan) {
        let mut faults = std::mem::take(&mut plan.schedule.faults);
        faults.retain(|timed| match timed.fault.strike() {
            Some(PlannedStrike {
                effect: StrikeEffect::Action { action: OperatorAction::Test(_), .. },
                ..
            }) => self.end.is_none(),
            Some(strike) => strike.rule.starts_with(STEP),
            None => timed.fault == Fault::Heal && self.end.is_none(),
        });
        // Draws are keyed by the numbers of faults, so these keep their places.
        faults.splice(0..0, self.typed_schedule(cluster).faults);
        let end = self.end.map_or(plan.schedule.end, |end| end.in_run(cluster));
        plan.schedule = Schedule { end, faults, ..self.surroundings.clone() };
        // An epilogue would drop the later steps.
        plan.remove(&PlanKey::OutlastClients);
        if let Some(numbers) = &self.numbers {
            plan.workload = usual_numbers(cluster).into_iter().chain(numbers.clone()).collect_map();
        }
    }
}

pub(super) fn add(mut cluster: Cluster, table: TomlEntry<'_>) -> ParseResult<Cluster> {
    let hosts = cluster.node_names();
    let surroundings = calm_schedule(hosts.len());
    let mut script = FixedScript { seed: None, end: None, numbers: None, surroundings, entries: Vec::new() };
    for entry in
        table.fields("[script] with steps = [{ at = \"1s\", fault = \"kill\" }]", &keys_of("script"))?
    {
        match entry.key {
            "seed" => script.seed = Some(entry.number(0..=u64::MAX)?),
            "end" => script.end = Some(StepTime::read(entry)?),
            "numbers" => {
                let numbers = entry.entries("{ ORDERS = 2 }")?.into_iter().filter(|one| !is_switch(one.key));
                let numbers = numbers.map(|one| Ok((PlanKey::named(one.key), one.number(0..=u64::MAX)?)));
                script.numbers = Some(numbers.collect::<ParseResult<_>>()?);
            }
            "steps" => {
                let mut rules = Vec::new();
                for (step, number) in entry.elements().into_iter().zip(1..) {
                    let at = step
                        .get("at")
                        .ok_or_else(|| step.mistake("a step needs its time, such as at = \"1s\""))?;
                    if step.get("kind").is_some() {
                        script.entries.push((StepTime::read(at)?, read_fault(step, &hosts)?));
                    } else {
                        rules.push((format!("{STEP}{number}"), step));
                    }
                }
                let rules = Vec::from_iter(rules.iter().map(|(name, step)| TomlEntry { key: name, ..*step }));
                cluster = super::rules::add_rules(cluster, &rules)?;
            }
            key => {
                let mut all = json!(script.surroundings);
                all[key] = stored(entry, &hosts)?;
                remove_switches(&mut all);
                let all =
                    without_units(&all, Schedule::each_time, parse_time).map_err(|why| entry.mistake(why))?;
                script.surroundings =
                    serde_json::from_value(all).map_err(|why| entry.mistake(format!("`{key}`: {why}")))?;
            }
        }
    }
    script.check_triggers(&cluster).map_err(|why| table.mistake(why))?;
    cluster.operators.script = Some(script);
    Ok(cluster.changed())
}

/// Converts a value to the form that it has in a bundle.
fn stored(entry: TomlEntry<'_>, hosts: &[String]) -> ParseResult<Value> {
    Ok(match entry.value {
        DeValue::Array(_) => {
            entry.elements().into_iter().map(|one| stored(one, hosts)).collect::<ParseResult<_>>()?
        }
        DeValue::Table(_) => {
            let fields = entry.entries("")?.into_iter().map(|field| match field.key {
                "on" => Ok(("target", json!({ "node": stored(TomlEntry { key: "node", ..field }, hosts)? }))),
                key => Ok((key, stored(field, hosts)?)),
            });
            fields.collect::<ParseResult<_>>()?
        }
        _ if HOST_FIELDS.contains(&entry.key) => {
            let name = entry.word()?;
            let advice = || suggestion(&name, &Vec::from_iter(hosts.iter().map(String::as_str)));
            let node = hosts.iter().position(|host| *host == name);
            node.ok_or_else(|| entry.mistake(format!("there is no host `{name}`; {}", advice())))?.into()
        }
        _ if needs_unit(entry.key) => parse_time(&entry.word()?)
            .ok_or_else(|| entry.needs("a time with its unit, such as \"1.5s\""))?
            .into(),
        DeValue::Integer(number) => {
            let number = i128::from_str_radix(number.as_str(), number.radix()).ok();
            number
                .and_then(serde_json::Number::from_i128)
                .ok_or_else(|| entry.needs("a smaller number"))?
                .into()
        }
        DeValue::Boolean(truth) => (*truth).into(),
        _ => entry.word()?.into(),
    })
}

fn read_fault(step: TomlEntry<'_>, hosts: &[String]) -> ParseResult<Fault> {
    let mut table = stored(step, hosts)?;
    remove_switches(&mut table);
    let mut fields = fields_of(table);
    fields.remove("at");
    if ["operator", "upgrade", "byzantine", "lie"].iter().any(|kind| fields["kind"] == *kind) {
        return Err(step.mistake("only a protocol has this kind of step: for a program, use an action"));
    }
    if fields["kind"].as_str().is_some_and(is_effect_name) {
        let target =
            fields.remove("target").ok_or_else(|| step.mistake("this step needs its host in `on`"))?;
        fields.insert("node".to_owned(), target["node"].clone());
    }
    let fields =
        without_units(&fields.into(), Fault::each_time, parse_time).map_err(|why| step.mistake(why))?;
    serde_json::from_value(fields).map_err(|why| step.mistake(format!("this step is not valid: {why}")))
}

fn fields_of(table: Value) -> Map<String, Value> {
    if let Value::Object(fields) = table { fields } else { Map::new() }
}

/// Returns the fields of the step that [`read_fault`] turns into this fault, or into one that does the same.
fn step_of(fault: &Fault) -> Value {
    let Some(mut strike) = fault.strike().cloned() else { return json!(fault) };
    // Only a role and a moment need their rule.
    if strike.role.is_none() && strike.moment.is_none() {
        strike.rule.clear();
        if let ([only], false) = (&strike.effect.parts()[..], strike.is_last || strike.delays_heal) {
            return json!(only);
        }
    }
    let target = json!(fault.target());
    let mut fields = fields_of(json!(Fault::Strike(strike)));
    fields.remove("node");
    fields.insert("target".to_owned(), target);
    fields.into()
}

/// Formats nanoseconds without a loss.
fn exact_time(time: i64) -> String {
    exact_down_to(TimeUnit::Millis, time.into())
}

/// Formats the value of a field as TOML, as [`stored`] reads it.
fn written(field: &str, value: &Value, hosts: &[String]) -> String {
    match (value, value.as_i64()) {
        (Value::Array(all), _) => {
            format!("[{}]", Vec::from_iter(all.iter().map(|one| written(field, one, hosts))).join(", "))
        }
        (Value::Object(fields), _) => {
            let mut fields = Vec::from_iter(fields.iter().filter(|(_, value)| !value.is_null()));
            fields.shared_sort_by_key(|(name, _)| {
                ["at", "kind", "action", "target"]
                    .iter()
                    .position(|first| first == name)
                    .unwrap_or(usize::MAX)
            });
            let fields = fields.into_iter().map(|(name, value)| match value.get("node") {
                Some(node) => format!("on = {}", written("node", node, hosts)),
                None => format!("{name} = {}", written(name, value, hosts)),
            });
            format!("{{ {} }}", Vec::from_iter(fields).join(", "))
        }
        (_, Some(node)) if HOST_FIELDS.contains(&field) => json!(hosts.get(node as usize)).to_string(),
        (_, Some(time)) if needs_unit(field) => json!(exact_time(time)).to_string(),
        _ => value.to_string(),
    }
}

/// Returns the table with which a cluster runs exactly this seed and plan.
pub(crate) fn print(cluster: &Cluster, seed: u64, plan: &Plan) -> String {
    let hosts = cluster.node_names();
    let time = |at: Nanos| match at.checked_sub(nanos(cluster.times.warm_up)) {
        Some(since) => json!(exact_time(since as i64)),
        None => json!(format!("{BOOT}{}", exact_time(at as i64))),
    };
    // The integers of TOML are signed.
    let number =
        |number: u64| if i64::try_from(number).is_ok() { json!(number) } else { json!(number.to_string()) };
    let mut lines = vec!["[script]".to_owned(), "steps = [".to_owned()];
    let wording = FaultWording::new(cluster, &plan.schedule);
    for timed in &plan.schedule.faults {
        let mut step = step_of(&timed.fault);
        step["at"] = time(timed.at);
        lines.push(format!("    {},  # {}", written("", &step, &hosts), wording.of_planned(&timed.fault)));
    }
    lines.push(format!("]\nend = {}", time(plan.schedule.end)));
    let [own, calm] = [&plan.schedule, &calm_schedule(hosts.len())].map(|schedule| json!(schedule));
    for key in keys_of("script").into_iter().filter(|key| *key != "end" && own[key] != calm[key]) {
        lines.push(format!("{key} = {}", written(key, &own[key], &hosts)));
    }
    let usual = usual_numbers(cluster);
    let numbers = plan.numbers_by_name().into_iter().filter(|(name, value)| usual.get(*name) != Some(value));
    let numbers =
        Vec::from_iter(numbers.map(|(name, value)| format!(" {} = {}", json!(name), number(*value))));
    lines.push(format!("numbers = {{{} }}", numbers.join(",")));
    let seed = number(cluster.seed_of_draws(seed));
    lines.push(format!(
        "seed = {seed}  # without this line, each seed draws its own latencies and order of threads\n"
    ));
    lines.join("\n")
}
