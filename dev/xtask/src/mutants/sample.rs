//! Draws a random sample of all small changes of the protocol and of the store.
//!
//! All mutants share one build, so every change has to compile. Code is therefore disabled by a constant condition
//! instead of being deleted, which could leave a type undetermined.

use super::list::Mutant;
use super::plant::SourceFile;
use crate::{TaskError, TaskResult, cannot, shell};
use std::collections::BTreeMap;
use syn::spanned::Spanned;
use syn::visit::{self, Visit};
use syn::{BinOp, Expr, Stmt};
use twox_hash::XxHash3_64;

/// The name of the list that drawn mutants belong to.
pub(super) const LIST: &str = "sample";
/// The file that says which of them are equivalent, and why.
pub(super) const LABELS: &str = "dev/xtask/equivalent.toml";
/// The sources of the protocol and of the store, as patterns of git.
const SOURCES: [&str; 8] = [
    "core/src/paxos",
    "core/src/groups",
    "crates/kv/src/store*",
    "crates/kv/src/table*",
    "crates/kv/src/expiry.rs",
    "crates/kv/src/snapshot.rs",
    "crates/kv/src/restore.rs",
    "crates/kv/src/value.rs",
];
/// Beginnings of the names of files and functions that only test or describe the code.
const NOT_MUTATED: [&str; 6] = ["tests", "properties", "observe", "describe", "sometimes", "fmt"];

fn is_mutated(name: &str) -> bool {
    !NOT_MUTATED.iter().any(|prefix| name.starts_with(prefix))
}

/// Returns `count` mutants. The samples of one `draw` are prefixes of each other.
pub(super) fn draw(count: u64, draw: u64) -> TaskResult<Vec<Mutant>> {
    let files = shell::text(shell::command("git").arg("ls-files").args(SOURCES))?;
    let mut all = Vec::new();
    for file in files.lines().filter(|file| file.split('/').all(is_mutated)) {
        let text = shell::read(&shell::root().join(file))?;
        all.extend(of_file(file, &text).map_err(|why| TaskError::Cannot(format!("{file}: {why}")))?);
    }
    if count > all.len() as u64 {
        return cannot(format!("the sources have only {} mutants: lower --sample", all.len()));
    }
    eprintln!("{count} of {} mutants; --draw {draw} selects the same ones again", all.len());
    all.sort_by_cached_key(|mutant| XxHash3_64::oneshot_with_seed(draw, mutant.id.as_bytes()));
    all.truncate(count as usize);
    let mut labels = labels(&shell::read(&shell::root().join(LABELS))?)?;
    all.iter_mut().for_each(|mutant| mutant.equivalent = labels.remove(&mutant.id));
    Ok(all)
}

/// Parses the reasons why mutants are equivalent, by id.
fn labels(text: &str) -> TaskResult<BTreeMap<String, String>> {
    let labels: BTreeMap<String, String> = toml::from_str(text).map_err(|error| {
        TaskError::Cannot(format!("{LABELS} must have lines like `id = \"reason\"`: {error}"))
    })?;
    match labels.iter().find(|(_, reason)| reason.trim().is_empty()) {
        Some((id, _)) => cannot(format!("{LABELS} gives no reason for {id}: add one, or remove the line")),
        None => Ok(labels),
    }
}

/// Returns the mutants of a file, except for those whose text occurs several times in its function.
fn of_file(file: &str, text: &str) -> Result<Vec<Mutant>, String> {
    let source = SourceFile::parse(text)?;
    let mut finder = MutantFinder { file, text, function: None, found: Vec::new() };
    finder.visit_file(&syn::parse_file(text).map_err(|error| error.to_string())?);
    finder.found.retain(|mutant| source.apply(&mutant.edits()[file], false).is_ok());
    Ok(finder.found)
}

struct MutantFinder<'a> {
    file: &'a str,
    text: &'a str,
    /// The function that is being visited.
    function: Option<String>,
    found: Vec<Mutant>,
}

/// Whether a condition binds names, so that it cannot be put into parentheses.
fn binds(condition: &Expr) -> bool {
    match condition {
        Expr::Binary(binary) => binds(&binary.left) || binds(&binary.right),
        other => matches!(other, Expr::Let(_)),
    }
}

impl<'a> MutantFinder<'a> {
    fn text_of(&self, node: &impl Spanned) -> &'a str {
        &self.text[node.span().byte_range()]
    }

    fn add(&mut self, node: &impl Spanned, kind: &str, new: String) {
        let Some(function) = &self.function else { return };
        let old = self.text_of(node);
        // The id does not contain the line, so that an edit elsewhere in the file leaves a sample as it is.
        let hash = XxHash3_64::oneshot([self.file, function, old, &new].concat().as_bytes());
        let words: Vec<&str> = new.split_whitespace().collect();
        self.found.push(Mutant {
            id: format!("{kind}-{:010x}", hash >> 24),
            list: LIST.to_owned(),
            bug: format!("{}:{}: {}", self.file, node.span().start().line, words.join(" ")),
            file: self.file.to_owned(),
            function: Some(function.clone()),
            old: old.to_owned(),
            new,
            ..Mutant::default()
        });
    }

    /// Adds the mutant in which a condition always has `value`.
    fn force(&mut self, condition: &Expr, value: bool) {
        if !binds(condition) {
            let constant = if value { "true ||" } else { "false &&" };
            self.add(condition, "condition", format!("({constant} ({}))", self.text_of(condition)));
        }
    }

    fn binary(&mut self, binary: &syn::ExprBinary) {
        let (left, right) = (self.text_of(&binary.left), self.text_of(&binary.right));
        let (kind, operator) = match binary.op {
            BinOp::And(_) | BinOp::Or(_) => {
                let neutral = matches!(binary.op, BinOp::And(_));
                self.force(&binary.left, neutral);
                return self.force(&binary.right, neutral);
            }
            BinOp::Lt(_) => ("boundary", "<="),
            BinOp::Le(_) => ("boundary", "<"),
            BinOp::Gt(_) => ("boundary", ">="),
            BinOp::Ge(_) => ("boundary", ">"),
            BinOp::Eq(_) => ("negation", "!="),
            BinOp::Ne(_) => ("negation", "=="),
            BinOp::Add(_) | BinOp::Sub(_) if right == "1" => ("off-by-one", "*"),
            _ => return,
        };
        self.add(binary, kind, format!("({left}) {operator} {right}"));
    }

    fn function(&mut self, signature: &syn::Signature, body: &syn::Block) {
        // A function with mutants cannot stay `const`, and constants may call it.
        if signature.constness.is_none() && is_mutated(&signature.ident.to_string()) {
            let outer = self.function.replace(signature.ident.to_string());
            self.visit_block(body);
            self.function = outer;
        }
    }

    fn is_instrumentation(&self, expression: &Expr) -> bool {
        match expression {
            Expr::MethodCall(call) => !is_mutated(self.text_of(&call.method)),
            Expr::Call(call) => !is_mutated(self.text_of(&call.func)),
            _ => false,
        }
    }
}

impl Visit<'_> for MutantFinder<'_> {
    fn visit_item_fn(&mut self, function: &syn::ItemFn) {
        self.function(&function.sig, &function.block);
    }

    fn visit_impl_item_fn(&mut self, function: &syn::ImplItemFn) {
        self.function(&function.sig, &function.block);
    }

    fn visit_stmt(&mut self, statement: &Stmt) {
        if let Stmt::Expr(expression, Some(_)) = statement {
            let is_optional = match expression {
                // This may be the first value of a variable.
                Expr::Assign(assignment) => !matches!(*assignment.left, Expr::Path(_)),
                Expr::MethodCall(_) | Expr::Call(_) | Expr::Binary(_) | Expr::Try(_) => true,
                _ => false,
            };
            if is_optional && !self.is_instrumentation(expression) {
                self.add(statement, "statement", format!("if false {{ {} }};", self.text_of(statement)));
            }
        }
        visit::visit_stmt(self, statement);
    }

    fn visit_expr(&mut self, expression: &Expr) {
        match expression {
            _ if self.is_instrumentation(expression) => return,
            Expr::Binary(binary) => self.binary(binary),
            Expr::If(branch) => [true, false].into_iter().for_each(|value| self.force(&branch.cond, value)),
            Expr::MethodCall(call)
                if call.args.len() == 1 && (call.method == "min" || call.method == "max") =>
            {
                let other = if call.method == "min" { "max" } else { "min" };
                let (receiver, argument) = (self.text_of(&call.receiver), self.text_of(&call.args));
                self.add(call, "extreme", format!("{receiver}.{other}({argument})"));
            }
            _ => {}
        }
        visit::visit_expr(self, expression);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn changes(text: &str) -> Vec<String> {
        of_file("a.rs", text).expect("it is Rust").into_iter().map(|mutant| mutant.new).collect()
    }

    #[test]
    fn a_label_needs_a_reason() {
        assert!(labels(include_str!("../../equivalent.toml")).is_ok());
        for wrong in ["a = ' '", "a = true", "a", "a = 'x'\na = 'y'"] {
            assert!(labels(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn conditions_comparisons_and_statements_are_changed() {
        let expected = [
            "(true || (a < b))",
            "(false && (a < b))",
            "(a) <= b",
            "if false { s.x = c.min(d + 1); };",
            "c.max(d + 1)",
            "(d) * 1",
        ];
        assert_eq!(changes("fn f() { if a < b { s.x = c.min(d + 1); } }"), expected);
        assert_eq!(changes("fn f() { if let Some(a) = b && c {} }"), ["(true || (c))"]);
    }

    #[test]
    fn tests_probes_contracts_and_constant_functions_are_not_changed() {
        let text = "fn f() { out.sometimes(a < b); ensures!(c < d); } const fn g() { h(); }
            #[cfg(test)] mod tests { fn t() { u(); } }";
        assert_eq!(changes(text), [""; 0]);
    }
}
