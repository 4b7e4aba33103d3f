//! Decides whether the bytes of one shape could be misread as another.
//!
//! Two shapes are compatible if every value of one has the same meaning in the other, or fails to decode. So a variant
//! may be appended, and an integer widened. In the sentences, "here" is this program and "there" the other side.

use super::{ShapeKind, ShapePart, TypeShapes};

/// What the comparison of compatible shapes has found.
#[derive(Default)]
struct ShapeComparison {
    /// The first place at which a value from there may fail to decode here.
    narrowed: Option<String>,
    /// Whether a part is known there, and untraceable here.
    has_lost_detail: bool,
}

impl TypeShapes {
    /// Compares the roles that both have. Returns the first place at which these shapes have fewer values than `theirs`.
    ///
    /// # Errors
    /// The first difference through which a value could be misread.
    pub fn compare(&self, theirs: &TypeShapes) -> Result<Option<String>, String> {
        let mut narrowed = None;
        for there in &theirs.0 {
            narrowed = narrowed.or(self.compare_role(there)?.narrowed);
        }
        Ok(narrowed)
    }

    /// Returns what to store in place of `stored`: these shapes, and those of `stored` that they do not include. After a
    /// rollback, the data may still have values of the newer build.
    #[must_use]
    pub fn succeeding(&self, stored: &TypeShapes) -> TypeShapes {
        let is_included = |there: &ShapePart| {
            self.compare_role(there).is_ok_and(|found| found.narrowed.is_none() && !found.has_lost_detail)
        };
        TypeShapes(
            self.0.iter().chain(stored.0.iter().filter(|there| !is_included(there))).cloned().collect(),
        )
    }

    fn compare_role(&self, there: &ShapePart) -> Result<ShapeComparison, String> {
        let mut found = ShapeComparison::default();
        let is_unit = |root: &ShapePart| root.kind == ShapeKind::Struct && root.parts.is_empty();
        match self.0.iter().find(|here| here.name == there.name) {
            None => found.has_lost_detail = true,
            // A unit stands for a role that is not used yet. It has no bytes, so no other type decodes from it.
            Some(_) if is_unit(there) => {}
            Some(here) if is_unit(here) => found.narrowed = Some(format!("`{}` is () here", here.name)),
            Some(here) => found.compare(here, there, &here.name)?,
        }
        Ok(found)
    }
}

impl ShapeComparison {
    fn compare(&mut self, here: &ShapePart, there: &ShapePart, place: &str) -> Result<(), String> {
        use ShapeKind::{Signed, Unsigned, Untraceable};
        // A struct of one field is encoded as that field.
        let wraps = |part: &ShapePart| part.kind == ShapeKind::Struct && part.parts.len() == 1;
        let unwrapped = match (wraps(here), wraps(there)) {
            (true, false) => Some((&here.parts[0], there)),
            (false, true) => Some((here, &there.parts[0])),
            _ => None,
        };
        if unwrapped.is_some_and(|(here, there)| self.compare(here, there, place).is_ok()) {
            return Ok(());
        }
        let kinds = || format!("`{place}` is {} here and {} there", here.kind, there.kind);
        match (here.kind, there.kind) {
            (_, Untraceable) => {}
            (Untraceable, _) => self.has_lost_detail = true,
            // From 16 bits on, integers of one sign are the same varint.
            (Unsigned(ours @ 16..), Unsigned(theirs @ 16..))
            | (Signed(ours @ 16..), Signed(theirs @ 16..)) => {
                if ours < theirs {
                    self.narrowed.get_or_insert_with(kinds);
                }
            }
            (ours, theirs) if ours == theirs => return self.compare_parts(here, there, place),
            _ => return Err(kinds()),
        }
        Ok(())
    }

    fn compare_parts(&mut self, here: &ShapePart, there: &ShapePart, place: &str) -> Result<(), String> {
        let is_enum = here.kind == ShapeKind::Enum;
        let noun = if is_enum { "variant" } else { "field" };
        for (index, (ours, theirs)) in here.parts.iter().zip(&there.parts).enumerate() {
            let differs = if ours.is_named() && theirs.is_named() {
                !ours
                    .own_name()
                    .split('|')
                    .any(|name| theirs.own_name().split('|').any(|other| other == name))
            } else {
                // Types may be renamed freely, but two newtypes of a tuple must not change places.
                let has = |whole: &ShapePart, part: &ShapePart| {
                    whole.parts.iter().any(|other| other.type_name() == part.type_name())
                };
                ours.type_name() != theirs.type_name() && has(there, ours) && has(here, theirs)
            };
            if differs {
                return Err(format!(
                    "{noun} {index} of `{place}` is `{}` here and `{}` there",
                    ours.label(),
                    theirs.label()
                ));
            }
            self.compare(ours, theirs, &ours.place_in(place))?;
        }
        let (ours, theirs) = (here.parts.len(), there.parts.len());
        let (surplus, side) = match ours > theirs {
            true => (here.parts.get(theirs), "here"),
            false => (there.parts.get(ours), "there"),
        };
        let Some(surplus) = surplus else { return Ok(()) };
        let name = if surplus.is_named() {
            format!("`{}`", surplus.own_name())
        } else {
            ours.min(theirs).to_string()
        };
        let difference = format!("`{place}` has the {noun} {name} only {side}");
        if !is_enum {
            return Err(difference);
        }
        if ours < theirs {
            self.narrowed.get_or_insert(difference);
        }
        Ok(())
    }
}
