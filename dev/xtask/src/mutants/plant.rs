//! Plants many mutants in one source file, so that one build serves them all.
//!
//! A function with mutants gets one body for each of them besides the original one; each call runs the body of the
//! enabled mutant. So a mutant may change anything inside a function, and two mutants may change the same line. A
//! mutant of a constant becomes a constant of the same name inside each function of the file that uses it.

use super::list::SourceEdit;
use std::collections::BTreeMap;
use std::ops::Range;
use syn::spanned::Spanned;
use syn::visit::{self, Visit};

/// What one mutant changes in a source file.
pub(super) struct Change<'a> {
    /// The number that enables it, from 1.
    pub(super) number: usize,
    /// Its mutant's name.
    pub(super) id: &'a str,
    pub(super) edits: Vec<SourceEdit>,
}

/// A range of a file, and the text that replaces it.
type TextReplacement = (Range<usize>, String);

/// A source file with its function bodies and constants, which mutants can change.
pub(super) struct SourceFile<'t> {
    text: &'t str,
    bodies: Vec<MutableBody>,
    constants: Vec<Constant>,
}

/// Code that can have several versions: the body of a function or, if the function returns `impl Trait`, a closure or
/// an `async` block in it, because all versions of the whole body would need the same concrete type.
struct MutableBody {
    function: String,
    range: Range<usize>,
    /// The keyword `const` of the function. It is removed, because a `const fn` cannot read which mutant is enabled.
    constness: Option<Range<usize>>,
}

/// An item `const NAME: Type = value;` outside of functions and implementations. The range excludes attributes and
/// visibility.
struct Constant {
    name: String,
    range: Range<usize>,
}

impl<'t> SourceFile<'t> {
    /// Parses `text` and finds the code that can be changed.
    pub(super) fn parse(text: &'t str) -> Result<Self, String> {
        let file = syn::parse_file(text).map_err(|error| format!("it is not valid Rust: {error}"))?;
        let mut places = Places::default();
        places.visit_file(&file);
        Ok(SourceFile { text, bodies: places.bodies, constants: places.constants })
    }

    /// Returns the file with all `changes` planted; the expression `selector` evaluates to the number of the enabled
    /// one. Fails with the id of every change that cannot be planted, and the reason.
    pub(super) fn plant<'c>(
        &self,
        changes: &[Change<'c>],
        selector: &str,
    ) -> Result<String, Vec<(&'c str, String)>> {
        let (mut arms, mut errors) = (BTreeMap::<usize, String>::new(), Vec::new());
        for change in changes {
            match self.versions(&change.edits) {
                Ok(versions) => {
                    versions
                        .iter()
                        .for_each(|(body, text)| *arms.entry(*body).or_default() += &arm(change, text));
                }
                Err(why) => errors.push((change.id, why)),
            }
        }
        if !errors.is_empty() {
            return Err(errors);
        }
        let mut replacements = Vec::new();
        for (body, arms) in arms {
            let MutableBody { range, constness, .. } = &self.bodies[body];
            replacements.extend(constness.iter().map(|range| (range.clone(), String::new())));
            let original = &self.text[range.clone()];
            replacements
                .push((range.clone(), format!("{{ match {selector} {{\n{arms}_ => {{ {original} }}\n}} }}")));
        }
        Ok(self.replaced(&(0..self.text.len()), replacements).expect("bodies do not overlap"))
    }

    /// Returns the file with the edits made in place. With `anywhere`, they may lie outside of bodies and constants.
    pub(super) fn apply(&self, edits: &[SourceEdit], anywhere: bool) -> Result<String, String> {
        let whole = 0..self.text.len();
        let replacement = |edit: &SourceEdit| {
            let range = match anywhere && edit.function.is_none() {
                true => only(self.find(&whole, &edit.old), "nowhere in the file")?,
                false => self.locate(edit)?.1,
            };
            Ok((range, edit.new.clone()))
        };
        self.replaced(&whole, edits.iter().map(replacement).collect::<Result<_, String>>()?)
    }

    /// Returns the bodies that the edits of one mutant affect, by index, each with its changed text.
    fn versions(&self, edits: &[SourceEdit]) -> Result<Vec<(usize, String)>, String> {
        let mut bodies = BTreeMap::<usize, Vec<TextReplacement>>::new();
        for edit in edits {
            match self.locate(edit)? {
                (MutationSite::Body(body), range) => {
                    bodies.entry(body).or_default().push((range, edit.new.clone()))
                }
                (MutationSite::Constant(index), range) => {
                    let constant = &self.constants[index];
                    let new = self.replaced(&constant.range, vec![(range, edit.new.clone())])?;
                    for body in self.users(constant)? {
                        let start = self.bodies[body].range.start;
                        bodies.entry(body).or_default().push((start..start, format!("{new} ")));
                    }
                }
            }
        }
        let version = |(body, new): (usize, _)| Ok((body, self.replaced(&self.bodies[body].range, new)?));
        bodies.into_iter().map(version).collect()
    }

    /// Returns the body or the constant that an edit changes, and the range of its old text.
    fn locate(&self, change: &SourceEdit) -> Result<(MutationSite, Range<usize>), String> {
        if squeeze(&change.old).0 == squeeze(&change.new).0 {
            return Err("its `new` text is its `old` one".to_owned());
        }
        let named = |body: &&MutableBody| change.function.as_ref().is_none_or(|name| *name == body.function);
        if !self.bodies.iter().any(|body| named(&body)) {
            return Err(format!(
                "the file has no function `{}`",
                change.function.as_deref().unwrap_or_default()
            ));
        }
        let in_bodies =
            self.bodies.iter().enumerate().filter(|(_, body)| named(body)).flat_map(|(index, body)| {
                self.find(&body.range, &change.old)
                    .into_iter()
                    .map(move |range| (MutationSite::Body(index), range))
            });
        let constants = self.constants.iter().enumerate().filter(|_| change.function.is_none());
        let in_constants = constants.flat_map(|(index, constant)| {
            self.find(&constant.range, &change.old)
                .into_iter()
                .map(move |range| (MutationSite::Constant(index), range))
        });
        only(in_bodies.chain(in_constants).collect(), "in no function of the file")
    }

    /// Returns the indices of the bodies that use a constant.
    fn users(&self, constant: &Constant) -> Result<Vec<usize>, String> {
        let is_word = |c: char| c.is_alphanumeric() || c == '_';
        let uses = |text: &str| text.split(|c| !is_word(c)).any(|word| word == constant.name);
        let users: Vec<usize> = (0..self.bodies.len())
            .filter(|body| uses(&self.text[self.bodies[*body].range.clone()]))
            .collect();
        if users.is_empty() {
            return Err(format!(
                "no function of the file uses `{}`; change the text that uses it",
                constant.name
            ));
        }
        Ok(users)
    }

    /// Returns a part of the file with replacements inside it.
    fn replaced(
        &self,
        whole: &Range<usize>,
        mut replacements: Vec<TextReplacement>,
    ) -> Result<String, String> {
        replacements.sort_by_key(|(range, _)| (range.start, range.end));
        let (mut text, mut copied) = (String::new(), whole.start);
        for (range, new) in replacements {
            text.extend([self.text.get(copied..range.start).ok_or("two of its edits overlap")?, &new]);
            copied = range.end;
        }
        Ok(text + &self.text[copied..whole.end])
    }

    /// Returns the ranges of a part of the file that match `wanted`, as whole words.
    fn find(&self, within: &Range<usize>, wanted: &str) -> Vec<Range<usize>> {
        let (wanted, _) = squeeze(wanted);
        let (text, offsets) = squeeze(&self.text[within.clone()]);
        let is_word = |c: Option<char>| c.is_some_and(|c| c.is_alphanumeric() || c == '_');
        let places = text.match_indices(&wanted).filter(|_| !wanted.is_empty());
        let places = places
            .map(|(at, _)| within.start + offsets[at]..within.start + offsets[at + wanted.len() - 1] + 1);
        let is_whole = |range: &Range<usize>| {
            let (before, behind) =
                (self.text[..range.start].chars().next_back(), self.text[range.end..].chars().next());
            !(is_word(before) && is_word(wanted.chars().next())
                || is_word(behind) && is_word(wanted.chars().next_back()))
        };
        places.filter(is_whole).collect()
    }
}

/// Returns the only place of an `old` text. `absent` says where it occurs if there is none.
fn only<T>(mut places: Vec<T>, absent: &str) -> Result<T, String> {
    match places.len() {
        0 | 1 => places.pop().ok_or_else(|| format!("its `old` text occurs {absent}")),
        several => Err(format!(
            "its `old` text occurs in {several} places of the file; add the lines around it, or name the `function`"
        )),
    }
}

#[derive(Clone, Copy)]
enum MutationSite {
    Body(usize),
    Constant(usize),
}

/// Prefix of the comment before each version of a body, from which [`planted_at`] reads the mutant's id.
const MARK: &str = "// mutant: ";

fn arm(change: &Change<'_>, text: &str) -> String {
    format!("{MARK}{}\n{} => {{ {text} }}\n", change.id, change.number)
}

/// Returns the id of the mutant to which a line of a planted file belongs.
pub(super) fn planted_at(text: &str, line: usize) -> Option<&str> {
    text.lines().take(line).filter_map(|line| line.strip_prefix(MARK)).last()
}

/// Removes white space and comment lines from a text. Returns the rest and the original offset of each of its bytes.
fn squeeze(text: &str) -> (String, Vec<usize>) {
    let (mut squeezed, mut offsets, mut start) = (String::new(), Vec::new(), 0);
    for line in text.split_inclusive('\n') {
        let is_comment = line.trim_start().starts_with("//");
        for (at, c) in line.char_indices().filter(|(_, c)| !is_comment && !c.is_whitespace()) {
            squeezed.push(c);
            offsets.extend((0..c.len_utf8()).map(|byte| start + at + byte));
        }
        start += line.len();
    }
    (squeezed, offsets)
}

#[derive(Default)]
struct Places {
    bodies: Vec<MutableBody>,
    constants: Vec<Constant>,
    /// The function that returns `impl Trait` and is being visited.
    function: Option<String>,
}

impl Places {
    fn function(&mut self, signature: &syn::Signature, block: &syn::Block) {
        let function = signature.ident.to_string();
        if let syn::ReturnType::Type(_, kind) = &signature.output
            && matches!(kind.as_ref(), syn::Type::ImplTrait(_))
        {
            self.function = Some(function);
            self.visit_block(block);
            self.function = None;
            return;
        }
        let constness = signature.constness.as_ref().map(|word| word.span().byte_range());
        self.bodies.push(MutableBody { function, range: block.span().byte_range(), constness });
    }

    /// Adds a closure or an `async` block of the function that is being visited.
    fn part(&mut self, range: Range<usize>) {
        let function = self.function.clone().unwrap_or_default();
        self.bodies.push(MutableBody { function, range, constness: None });
    }
}

impl Visit<'_> for Places {
    fn visit_item_mod(&mut self, module: &syn::ItemMod) {
        let is_test = |attribute: &syn::Attribute| {
            attribute.path().is_ident("cfg")
                && attribute.parse_args::<syn::Path>().is_ok_and(|path| path.is_ident("test"))
        };
        if !module.attrs.iter().any(is_test) {
            visit::visit_item_mod(self, module);
        }
    }

    fn visit_item_const(&mut self, constant: &syn::ItemConst) {
        let range =
            constant.const_token.span().byte_range().start..constant.semi_token.span().byte_range().end;
        self.constants.push(Constant { name: constant.ident.to_string(), range });
    }

    fn visit_item_fn(&mut self, function: &syn::ItemFn) {
        self.function(&function.sig, &function.block);
    }

    fn visit_impl_item_fn(&mut self, function: &syn::ImplItemFn) {
        self.function(&function.sig, &function.block);
    }

    fn visit_trait_item_fn(&mut self, function: &syn::TraitItemFn) {
        if let Some(block) = &function.default {
            self.function(&function.sig, block);
        }
    }

    fn visit_expr_closure(&mut self, closure: &syn::ExprClosure) {
        self.part(closure.body.span().byte_range());
    }

    fn visit_expr_async(&mut self, code: &syn::ExprAsync) {
        self.part(code.block.span().byte_range());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "
const LIMIT: usize = 8;
impl A {
    pub const fn half(&self) -> usize {
        // Half of them.
        self.len()
            / 2
    }
    fn all(&self) -> impl Iterator<Item = u8> { (0..9).map(|x| x + 1) }
}
fn is_full(len: usize) -> bool { len >= LIMIT }
#[cfg(test)]
mod tests { fn half() { self.len() / 2 } }
";

    fn edit(function: Option<&str>, old: &str, new: &str) -> SourceEdit {
        SourceEdit {
            file: None,
            function: function.map(str::to_owned),
            old: old.to_owned(),
            new: new.to_owned(),
        }
    }

    fn plant_all(edits: Vec<SourceEdit>) -> Result<String, String> {
        let planted = SourceFile::parse(TEXT)
            .expect("it is Rust")
            .plant(&[Change { number: 3, id: "x", edits }], "on()");
        planted.map_err(|mut errors| errors.remove(0).1)
    }

    fn plant(function: Option<&str>, old: &str, new: &str) -> Result<String, String> {
        plant_all(vec![edit(function, old, new)])
    }

    #[test]
    fn the_edits_of_one_mutant_are_enabled_together() {
        let planted = plant_all(vec![edit(None, ">=", ">"), edit(None, "8", "9"), edit(None, "/ 2", "/ 3")]);
        let planted = planted.expect("each occurs once");
        assert!(planted.contains("3 => { const LIMIT: usize = 9; { len > LIMIT } }"), "{planted}");
        assert_eq!(planted.matches("3 => {").count(), 2, "{planted}");
        let overlapping = plant_all(vec![edit(None, "len >=", "len >"), edit(None, ">= LIMIT", "> 1")]);
        assert_eq!(overlapping.expect_err("both replace `>=`"), "two of its edits overlap");
    }

    #[test]
    fn only_a_standalone_mutant_edits_a_signature() {
        let (source, edits) = (SourceFile::parse(TEXT).expect("it is Rust"), [edit(None, "is_full", "full")]);
        assert_eq!(source.apply(&edits, true), Ok(TEXT.replace("is_full", "full")));
        assert!(source.apply(&edits, false).is_err());
    }

    #[test]
    fn a_function_has_a_body_for_each_mutant() {
        let planted = plant(None, "self.len() / 2", "self.len()").expect("it occurs once");
        assert!(
            planted.contains("pub  fn half(&self) -> usize { match on() {\n// mutant: x\n3 => { {"),
            "{planted}"
        );
        assert!(planted.contains("self.len()\n    } }\n_ => { {"), "{planted}");
        let changes =
            ["self", "2"].map(|old| Change { number: 1, id: old, edits: vec![edit(Some("half"), old, "a")] });
        let planted =
            SourceFile::parse(TEXT).expect("it is Rust").plant(&changes, "on()").expect("they occur once");
        let line = 1 + planted.lines().position(|line| line.contains("/ a")).expect("one of the versions");
        assert_eq!(planted_at(&planted, line), Some("2"));
    }

    #[test]
    fn a_constant_is_changed_where_it_is_used() {
        let planted = plant(None, "8", "9").expect("it occurs once");
        assert!(planted.contains("3 => { const LIMIT: usize = 9; { len >= LIMIT } }"), "{planted}");
        assert!(planted.contains("\nconst LIMIT: usize = 8;\n"), "{planted}");
    }

    #[test]
    fn a_function_that_returns_impl_trait_is_changed_in_its_closure() {
        let planted = plant(Some("all"), "x + 1", "x").expect("it occurs once");
        assert!(
            planted.contains("(0..9).map(|x| { match on() {\n// mutant: x\n3 => { x }\n_ => { x + 1 }\n} })"),
            "{planted}"
        );
    }

    #[test]
    fn a_text_that_does_not_occur_exactly_once_is_rejected() {
        let refused = |old, new| plant(None, old, new).expect_err("it cannot be planted");
        assert_eq!(refused("sel", ""), "its `old` text occurs in no function of the file");
        assert!(refused("len", "").starts_with("its `old` text occurs in 2 places"));
        assert_eq!(refused("self .len()", "self.len ()"), "its `new` text is its `old` one");
        assert_eq!(plant(Some("none"), "x", "").expect_err("none"), "the file has no function `none`");
    }
}
