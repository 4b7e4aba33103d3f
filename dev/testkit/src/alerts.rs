//! Compares the alerts in `deploy/prometheus/` with the metrics of a running server.

const RULES: &str = include_str!("../../../deploy/prometheus/alerts.yml");

/// Returns the metrics that the rules of `group` use and that the text of `/metrics` lacks.
///
/// # Panics
/// If there is no such group.
pub fn missing_metrics(group: &str, metrics: &str) -> Vec<&'static str> {
    let rules =
        RULES.split("  - name: ").find_map(|rules| rules.strip_prefix(group)).expect("the group exists");
    let words = rules.split(|c: char| !c.is_ascii_lowercase() && c != '_');
    let used = words.filter(|word| word.starts_with("seedfast_"));
    used.filter(|name| !metrics.contains(&format!("# TYPE {name} "))).collect()
}
