//! Keeps the preludes frozen. Programs import them with a glob, so a further name can make one of theirs ambiguous.

use super::listing::ItemListing;

/// Returns the paths that a released module `prelude` has gained.
pub(super) fn additions(released: &ItemListing, today: &ItemListing) -> Vec<String> {
    let is_in_prelude = |path: &str| {
        path.rsplit_once("::")
            .is_some_and(|(module, _)| module.ends_with("::prelude") && released.0.contains_key(module))
    };
    today.0.keys().filter(|path| is_in_prelude(path) && !released.0.contains_key(*path)).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::{ItemListing, additions};

    fn listing(paths: &[&str]) -> ItemListing {
        ItemListing(paths.iter().map(|path| ((*path).to_owned(), Default::default())).collect())
    }

    #[test]
    fn only_a_name_that_a_glob_imports_is_an_addition() {
        let released = ["a::prelude", "a::prelude::Old"];
        let added =
            ["a::prelude::New", "a::New", "a::prelude::Old::Variant", "b::prelude", "b::prelude::First"];
        assert_eq!(
            additions(&listing(&released), &listing(&[&released[..], &added].concat())),
            ["a::prelude::New"]
        );
    }
}
