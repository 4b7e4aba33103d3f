//! The names of the keys. `keys.txt` defines them, also for the manual and the schema.

/// Returns the keys of a table, in the order in which they apply.
pub(super) fn keys_of(table: &str) -> Vec<&'static str> {
    let mut keys = Vec::new();
    let mut is_in_table = false;
    for line in include_str!("keys.txt").lines() {
        if let Some(tables) = line.strip_prefix('[').and_then(|line| line.strip_suffix(']')) {
            is_in_table = tables.split(' ').any(|name| name == table);
        } else if is_in_table {
            keys.extend(line.split_once(" | ").map(|(key, _)| key));
        }
    }
    assert!(!keys.is_empty(), "keys.txt lacks the table {table}");
    keys
}
