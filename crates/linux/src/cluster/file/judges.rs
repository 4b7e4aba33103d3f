//! The table `[judges]`: rules over lines, and models for the history.

use super::keys::keys_of;
use super::values::{ParseResult, TomlEntry};
use crate::Cluster;
use seedfast_campaign::names::kept;
use seedfast_harness::checkers::{CheckSettings, ConsistencyModel, Datum, HistoryKind};
use seedfast_harness::judges::{Judged, KeyScope, LineRule, LineSelector};
use seedfast_sim::sorting::SharedSort;

const EXAMPLE: &str = "{ never = \"ERROR\" }";
const SCOPES: [(&str, KeyScope); 3] =
    [("cluster", KeyScope::Cluster), ("node", KeyScope::Node), ("start", KeyScope::Start)];

pub(super) fn add(cluster: Cluster, judge: TomlEntry<'_>) -> ParseResult<Cluster> {
    if let Some(model) = judge.get("model") {
        return add_model(cluster, judge, model);
    }
    if let Some(command) = judge.get("command") {
        return Err(command.mistake("a judge with a `command` is a program; give it a table [judge.NAME]"));
    }
    if let Some(part) = ["pattern", "field", "value"].into_iter().find_map(|key| judge.get(key)) {
        let example =
            "unique = { pattern = 'order (\\d+)' } or unique = { text = \"charged\", field = \"order\" }";
        return Err(part.mistake(format!("`{}` belongs inside its rule, as in {example}", part.key)));
    }
    // Those that make up a rule come in the order in which it is matched below.
    let keys = keys_of("check");
    let mut fields = judge.fields(EXAMPLE, &keys)?;
    fields.retain(|field| !matches!(field.key, "in" | "per"));
    fields.shared_sort_by_key(|field| keys.iter().position(|key| *key == field.key));
    let malformed = || {
        judge.needs(
            "one rule: never, unique, agree, never_decreases, at_end, eventually with within, every with has or follows, or model",
        )
    };
    let mut first = selector(&cluster, *fields.first().ok_or_else(malformed)?)?;
    first = programs(&cluster, judge)?.into_iter().fold(first, LineSelector::in_program);
    if let Some(scope) = judge.get("per") {
        if matches!(fields[0].key, "never" | "at_end" | "eventually") {
            return Err(scope.mistake(format!("`{}` compares no keys; remove `per`", fields[0].key)));
        }
        first = first.per(scope.choice(&SCOPES)?);
    }
    let rule = match Vec::from_iter(fields.iter().map(|field| field.key))[..] {
        ["never"] => LineRule::Never(first),
        ["unique"] => LineRule::Unique(first),
        ["agree"] => LineRule::Agree(first),
        ["never_decreases"] => LineRule::NeverDecreases(first),
        ["at_end"] => LineRule::AtEnd(first),
        ["eventually", "within", "between_faults"] if fields[2].is_on()? => {
            LineRule::Recovers(first, fields[1].duration()?)
        }
        ["eventually", "within"] | ["eventually", "within", "between_faults"] => {
            LineRule::Eventually(first, fields[1].duration()?)
        }
        ["every", "has"] => LineRule::Has(first, selector(&cluster, fields[1])?),
        ["every", "follows"] => LineRule::Follows(first, selector(&cluster, fields[1])?),
        _ => return Err(malformed()),
    };
    Ok(cluster.line_rule(kept(judge.key), rule))
}

/// Returns the programs that the key `in` of a table names.
pub(super) fn programs(cluster: &Cluster, table: TomlEntry<'_>) -> ParseResult<Vec<&'static str>> {
    let names = Vec::from_iter(cluster.programs.iter().map(|program| (program.name, program.name)));
    table.get("in").into_iter().flat_map(TomlEntry::elements).map(|program| program.choice(&names)).collect()
}

pub(super) fn selector(cluster: &Cluster, entry: TomlEntry<'_>) -> ParseResult<LineSelector> {
    if !entry.value.is_table() {
        return entry.text().map(LineSelector::text);
    }
    entry.fields("", &keys_of("selector"))?;
    let fields = entry.get("field").map(TomlEntry::elements).unwrap_or_default();
    let mut selector = match (entry.get("text"), entry.get("pattern")) {
        (Some(text), None) => LineSelector::text(text.text()?),
        (None, Some(pattern)) if pattern.text()?.contains('\u{8}') => {
            return Err(pattern.needs("single quotes, because \\b in double quotes is a backspace"));
        }
        (None, Some(pattern)) => {
            LineSelector::pattern(pattern.text()?).map_err(|why| pattern.mistake(why))?
        }
        (None, None) if !fields.is_empty() || entry.get("value").is_some() => LineSelector::text(""),
        (None, None) => return Err(entry.needs("a `text`, a `pattern` or a `field`")),
        (Some(_), Some(_)) => return Err(entry.needs("either `text` or `pattern`")),
    };
    for field in fields {
        selector = selector.field(field.text()?);
    }
    if let Some(value) = entry.get("value") {
        // `{ field = "level", value = "error" }` reads like a comparison, and would silently select nothing.
        if !matches!(entry.key, "agree" | "never_decreases") {
            return Err(value.mistake("`value` names the field that `agree` or `never_decreases` compares; select lines with `text` or `pattern`"));
        }
        selector = selector.value(value.text()?);
    }
    Ok(programs(cluster, entry)?.into_iter().fold(selector, LineSelector::in_program))
}

fn datum(entry: TomlEntry<'_>) -> ParseResult<Datum> {
    let value = match entry.value.as_str() {
        Some(text) => Some(text.into()),
        None => entry.word().ok().and_then(|word| word.parse().ok()),
    };
    value.ok_or_else(|| entry.needs("a decimal number, true, false or a string in quotes"))
}

fn add_model(cluster: Cluster, judge: TomlEntry<'_>, model: TomlEntry<'_>) -> ParseResult<Cluster> {
    let models = Vec::from_iter(ConsistencyModel::ALL.iter().map(|model| (model.name(), *model)));
    let model: ConsistencyModel = model.text()?.parse().or_else(|_| model.choice(&models))?;
    let mut settings = CheckSettings::default();
    for field in judge.fields(EXAMPLE, &keys_of("history"))? {
        match field.key {
            "model" | "in" => {}
            "initial_value" if matches!(model.kind(), HistoryKind::Register | HistoryKind::Transactions) => {
                settings.initial_value = datum(field)?
            }
            "initial_value" => return Err(field.needs("the model \"linearizable\", or one of transactions")),
            _ if model != ConsistencyModel::Bank => return Err(field.needs("the model \"bank\"")),
            "total_amount" => settings.total_amount = Some(field.number(0..=i64::MAX as u64)? as i64),
            _ => settings.allow_negative_balances = field.is_on()?,
        }
    }
    let name = kept(judge.key);
    let cluster = match &programs(&cluster, judge)?[..] {
        [] => cluster.model(name, model),
        programs => programs.iter().fold(cluster, |cluster, program| cluster.model_in(name, model, program)),
    };
    Ok(cluster.model_settings(settings))
}
