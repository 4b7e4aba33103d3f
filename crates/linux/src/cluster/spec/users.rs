//! Resolves `USER[:GROUP]` by `/etc/passwd` and `/etc/group`, as Docker does.

use crate::kernel::settings::container::{FileOwner, NodeUser};
use seedfast_sim::sorting::SharedSort;

/// Returns the fields of each line that has a number in the third, with that number.
fn rows(file: &str) -> impl Iterator<Item = (u32, Vec<&str>)> {
    let rows = file.lines().map(|line| Vec::from_iter(line.trim().split(':')));
    rows.filter_map(|fields| Some((id(fields.get(2)?)?, fields)))
}

fn id(text: &str) -> Option<u32> {
    text.parse().ok().filter(|id| *id <= i32::MAX as u32)
}

pub(crate) fn resolve(
    text: &str,
    added_groups: &[String],
    users: &str,
    groups: &str,
) -> Result<NodeUser, String> {
    let unknown = |kind, name: &str, file| {
        format!("the {kind} `{name}` is not in its {file}: name one that is, or give a number")
    };
    let (name, group) = text.split_once(':').unwrap_or((text, ""));
    let number = if name.is_empty() { Some(0) } else { id(name) };
    let row = rows(users).find(|(own, fields)| number.map_or(fields[0] == name, |number| number == *own));
    let user =
        number.or(row.as_ref().map(|(own, _)| *own)).ok_or_else(|| unknown("user", name, "/etc/passwd"))?;
    let field = |index: usize| row.as_ref()?.1.get(index).copied().filter(|field| !field.is_empty());
    let group_id = |group: &str| {
        let named = || rows(groups).find(|(_, fields)| fields[0] == group).map(|(own, _)| own);
        id(group).or_else(named).ok_or_else(|| unknown("group", group, "/etc/group"))
    };
    let primary = match group {
        "" => field(3).and_then(id).unwrap_or(0),
        _ => group_id(group)?,
    };
    // A stated group replaces all memberships.
    let has_user =
        |members: &&str| group.is_empty() && members.split(',').any(|member| Some(member) == field(0));
    let memberships = rows(groups).filter(|(_, fields)| fields.get(3).is_some_and(has_user));
    let mut all = Vec::from_iter(memberships.map(|(own, _)| own).chain([primary]));
    for added in added_groups {
        all.push(group_id(added)?);
    }
    all.shared_sort();
    all.dedup();
    Ok(NodeUser {
        ids: FileOwner { user, group: primary },
        groups: all,
        home: field(5).unwrap_or("/").to_owned(),
    })
}
