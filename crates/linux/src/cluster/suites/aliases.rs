//! The names under which plans select tests whose parameters contain a secret. Plans are stored in bundles.
//!
//! An alias is the masked name, and the test's position among those that fit it. So a run resolves it without having to
//! mask the same values. A runner that only writes JUnit XML lists no tests, so its aliases are resolved before the run.

use crate::cluster::Cluster;
use seedfast_campaign::mask;
use seedfast_sim::{Plan, PlanKey, SuiteTest, TestExecution};
use std::collections::{BTreeMap, BTreeSet};

const MASK: &str = "***";
const POSITION: &str = " #";

fn fits(masked: &str, name: &str) -> bool {
    let Some((start, rest)) = masked.split_once(MASK) else { return false };
    let (middle, end) = rest.rsplit_once(MASK).unwrap_or(("", rest));
    let inner = name.strip_prefix(start).and_then(|name| name.strip_suffix(end));
    inner.is_some_and(|inner| middle.split(MASK).all(|part| inner.contains(part)))
}

/// Returns the name of one of the `listed` tests, or its alias.
pub(super) fn public_name(name: &str, listed: &[&str]) -> String {
    // A path or a function may contain a password such as `test` by chance.
    let (path, parameters) = name.split_at(name.find(['[', '>']).unwrap_or(0));
    let masked = path.to_owned() + &mask(parameters);
    if masked == name {
        return masked;
    }
    let earlier = listed.iter().take_while(|other| **other != name).filter(|other| fits(&masked, other));
    format!("{masked}{POSITION}{}", earlier.count() + 1)
}

/// Returns the index of the test for which an alias stands.
pub(super) fn resolve<'a>(alias: &str, listed: impl Iterator<Item = &'a str>) -> Option<usize> {
    let (masked, position) = alias.rsplit_once(POSITION)?;
    let mut fitting = listed.enumerate().filter(|(_, name)| fits(masked, name));
    fitting.nth(position.parse::<usize>().ok()?.checked_sub(1)?).map(|(index, _)| index)
}

/// Returns the names in the reports of a whole suite, in the order by which aliases count them.
fn reported_names(executions: &[TestExecution]) -> Vec<&str> {
    let names: BTreeSet<_> = executions.iter().map(|execution| execution.test.name.as_str()).collect();
    names.into_iter().collect()
}

/// Returns a test as a plan may name it, given the `executions` of its run.
pub(super) fn public_test(test: &SuiteTest, executions: &[TestExecution]) -> SuiteTest {
    if mask(&test.name) == test.name {
        return test.clone();
    }
    SuiteTest { name: public_name(&test.name, &reported_names(executions)), ..test.clone() }
}

/// The aliases that a plan has for tests of JUnit reports, by the tests for which they stand.
pub(crate) struct ResolvedAliases(BTreeMap<SuiteTest, String>);

impl ResolvedAliases {
    /// Gives a test in the result of a run the name that it has in the plan.
    pub(crate) fn restore(&self, suite: &str, name: &mut String) {
        if let Some(alias) = self.0.get(&SuiteTest { suite: suite.to_owned(), name: name.clone() }) {
            name.clone_from(alias);
        }
    }
}

impl Cluster {
    /// Returns a plan with the names that JUnit runners know, unless it has no alias for those.
    pub(crate) fn resolve_aliases(&self, plan: &Plan) -> Result<Option<(Plan, ResolvedAliases)>, String> {
        let is_alias = |test: &SuiteTest| {
            test.name.contains(MASK) && self.suites.get(&*test.suite).is_some_and(|spec| spec.junit.is_some())
        };
        let mut resolved = None;
        for (key, number) in &plan.workload {
            let (PlanKey::Test(alias) | PlanKey::LeftOut(alias)) = key else { continue };
            if !is_alias(alias) {
                continue;
            }
            let executions = self.baseline(&SuiteTest { name: String::new(), ..alias.clone() })?;
            let names = reported_names(&executions);
            let Some(index) = resolve(&alias.name, names.iter().copied()) else { continue };
            let test = SuiteTest { name: names[index].to_owned(), ..alias.clone() };
            let (plan, aliases) =
                resolved.get_or_insert_with(|| (plan.clone(), ResolvedAliases(BTreeMap::new())));
            let key_of = if matches!(key, PlanKey::Test(_)) { PlanKey::Test } else { PlanKey::LeftOut };
            plan.workload.remove(key);
            plan.workload.insert(key_of(test.clone()), *number);
            aliases.0.insert(test, alias.name.clone());
        }
        Ok(resolved)
    }
}
