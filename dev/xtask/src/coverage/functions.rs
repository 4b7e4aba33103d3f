//! Assigns the regions of a source file to its functions.

use crate::{TaskResult, cannot};
use proc_macro2::Span;
use std::collections::BTreeMap;
use std::ops::Range;
use syn::spanned::Spanned;
use syn::visit::{self, Visit};

/// The macros whose arguments are evaluated only if the code has a bug, or not in this profile.
const ASSERTIONS: [&str; 9] = [
    "requires",
    "ensures",
    "invariant",
    "assert",
    "assert_eq",
    "debug_assert",
    "debug_assert_eq",
    "panic",
    "unreachable",
];

/// A line from 1, and a column from 0.
type SourcePoint = (usize, usize);

/// A piece of code without a branch.
pub(super) struct SourceRegion {
    pub(super) start: SourcePoint,
    pub(super) is_taken: bool,
}

#[derive(Default)]
struct FunctionFinder {
    functions: Vec<(String, Range<SourcePoint>)>,
    assertions: Vec<Range<SourcePoint>>,
}

fn points(span: Span) -> Range<SourcePoint> {
    (span.start().line, span.start().column)..(span.end().line, span.end().column)
}

impl FunctionFinder {
    fn add(&mut self, signature: &syn::Signature, body: &syn::Block) {
        let start = (signature.span().start().line, 0);
        self.functions.push((signature.ident.to_string(), start..points(body.span()).end));
        self.visit_block(body);
    }
}

impl Visit<'_> for FunctionFinder {
    fn visit_item_mod(&mut self, module: &syn::ItemMod) {
        if module.ident != "tests" {
            visit::visit_item_mod(self, module);
        }
    }

    fn visit_item_fn(&mut self, function: &syn::ItemFn) {
        self.add(&function.sig, &function.block);
    }

    fn visit_impl_item_fn(&mut self, function: &syn::ImplItemFn) {
        self.add(&function.sig, &function.block);
    }

    fn visit_trait_item_fn(&mut self, function: &syn::TraitItemFn) {
        function.default.iter().for_each(|body| self.add(&function.sig, body));
    }

    fn visit_macro(&mut self, call: &syn::Macro) {
        if ASSERTIONS.iter().any(|name| call.path.is_ident(name)) {
            self.assertions.push(points(call.span()));
        }
    }
}

/// Returns where each untaken stretch of each function begins. Functions of one name count as one. A function without
/// regions was not linked, and is untaken too.
pub(super) fn untaken_by_function(
    file: &str,
    text: &str,
    regions: &[SourceRegion],
) -> TaskResult<BTreeMap<String, Vec<SourcePoint>>> {
    let mut finder = FunctionFinder::default();
    finder.visit_file(&syn::parse_file(text).or_else(|error| cannot(format!("{file}: {error}")))?);
    let is_asserted =
        |region: &SourceRegion| finder.assertions.iter().any(|call| call.contains(&region.start));
    let mut untaken = BTreeMap::<_, Vec<_>>::new();
    for (name, span) in finder.functions {
        let own: Vec<_> =
            regions.iter().filter(|region| span.contains(&region.start) && !is_asserted(region)).collect();
        let stretches =
            own.chunk_by(|one, next| one.is_taken == next.is_taken).filter(|stretch| !stretch[0].is_taken);
        let starts = stretches.map(|stretch| stretch[0].start).chain(own.is_empty().then_some(span.start));
        untaken.entry(name).or_default().extend(starts);
    }
    Ok(untaken)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn branches_and_unlinked_functions_are_untaken_but_assertions_and_tests_are_not() {
        let text = "fn part() {\nif a {\nb();\nc() } }\nfn whole() {\nassert!(a, b) }\nfn unlinked() {}\nmod tests { fn t() {} }";
        let regions = [true, true, false, false, true, false].into_iter().zip(1..);
        let regions =
            Vec::from_iter(regions.map(|(is_taken, line)| SourceRegion { start: (line, 0), is_taken }));
        let expected = [("part", vec![(3, 0)]), ("whole", vec![]), ("unlinked", vec![(7, 0)])];
        assert_eq!(
            untaken_by_function("a.rs", text, &regions).ok(),
            Some(expected.map(|(name, at)| (name.to_owned(), at)).into())
        );
    }
}
