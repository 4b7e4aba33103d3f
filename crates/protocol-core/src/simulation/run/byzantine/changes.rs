//! Changes one field in the encoding of a value. Only the type knows which values are valid, so a change is drawn
//! again until the result decodes.

use super::fields::{EncodedField, FieldLabel, FieldShape, FieldTable};
use seedfast_boundary::random::Random;
use seedfast_typed::append_encoded;

const ATTEMPTS: usize = 64;
/// Number of earlier messages in which one attempt looks for a value.
const SEARCHED_MESSAGES: usize = 6;
/// Number of the latest changes that a rule repeats, and the probability that it repeats one which fits.
const KEPT_CHANGES: usize = 4;
const REPEAT_PERCENT: u64 = 85;
/// Maximum number of bytes of a value that is made up.
const FILLER_BYTES: usize = 4096;

#[derive(Debug)]
pub(super) struct RepeatedChange {
    label: FieldLabel,
    old: Vec<u8>,
    new: Vec<u8>,
}

/// Decodes the start of some bytes as the type of the value. Returns its fields, and the number of bytes that remain.
type FieldParser<'a> = &'a dyn Fn(&[u8]) -> Option<(FieldTable, usize)>;

pub(super) struct FieldChanger<'a> {
    pub(super) table: &'a FieldTable,
    pub(super) random: &'a mut Random,
    pub(super) parse: FieldParser<'a>,
    /// Draws an earlier message.
    pub(super) earlier: &'a dyn Fn(&mut Random) -> Option<FieldTable>,
}

fn encoded(header: impl serde::Serialize, parts: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    append_encoded(&header, &mut bytes);
    bytes.extend_from_slice(parts);
    bytes
}

impl FieldChanger<'_> {
    /// Returns the encoding of another value. It prefers one of the `repeated` changes, and adds a new one to them.
    pub(super) fn change(&mut self, repeated: Option<&mut Vec<RepeatedChange>>) -> Option<Vec<u8>> {
        let table = self.table;
        let is_repeat = self.random.below(100) < REPEAT_PERCENT;
        for change in repeated.iter().flat_map(|changes| changes.iter()).filter(|_| is_repeat) {
            let fits =
                |field: &&EncodedField| field.label == change.label && table.bytes_of(field) == change.old;
            if let Some(bytes) =
                table.fields.iter().find(fits).and_then(|field| self.replace(field, &change.new))
            {
                return Some(bytes);
            }
        }

        // Each label is equally likely, so that the elements of a long list do not outweigh a round number.
        let mut labels = Vec::new();
        for field in &table.fields {
            if !labels.contains(&field.label) {
                labels.push(field.label);
            }
        }
        let (field, new, bytes) = (0..ATTEMPTS).find_map(|_| {
            let label = self.one_of(&labels)?;
            let indices: Vec<usize> =
                (0..table.fields.len()).filter(|index| table.fields[*index].label == label).collect();
            let index = self.one_of(&indices)?;
            let new = self.draw_value(index)?;
            let bytes = self.replace(&table.fields[index], &new)?;
            Some((&table.fields[index], new, bytes))
        })?;
        if let Some(changes) = repeated {
            changes
                .insert(0, RepeatedChange { label: field.label, old: table.bytes_of(field).to_vec(), new });
            changes.truncate(KEPT_CHANGES);
        }
        Some(bytes)
    }

    /// Returns the whole encoding with other bytes for a field, if that is another valid value.
    fn replace(&self, field: &EncodedField, new: &[u8]) -> Option<Vec<u8>> {
        let old = &self.table.bytes;
        let (changed, rest) =
            (self.parse)(&[&old[..field.span.start], new, &old[field.span.end..]].concat())?;
        (rest == 0 && changed.bytes != *old).then_some(changed.bytes)
    }

    fn below(&mut self, bound: usize) -> usize {
        self.random.below(bound as u64) as usize
    }

    fn one_of<T: Copy>(&mut self, choices: &[T]) -> Option<T> {
        choices.get(self.below(choices.len())).copied()
    }

    fn draw_value(&mut self, index: usize) -> Option<Vec<u8>> {
        let field = &self.table.fields[index];
        match (self.below(16), field.shape) {
            (0, _) => self.made_up(index, &[]),
            (1..=4, _) | (_, FieldShape::Fixed) => self.earlier_value(field),
            (_, FieldShape::Number { value, bits, append }) => {
                let mut bytes = Vec::new();
                append(self.other_number(value, bits)?, &mut bytes);
                Some(bytes)
            }
            (_, FieldShape::Optional) if self.table.bytes_of(field) != [0] => Some(vec![0]),
            (5..=10, FieldShape::Optional) => self.earlier_value(field),
            (_, FieldShape::Optional) => self.made_up(index, &[1]),
            (_, FieldShape::Variant) => self.other_variant(index),
            (_, FieldShape::List { entry_fields }) => self.other_list(index, entry_fields),
        }
    }

    /// Returns another value of the field's type from an earlier message, or else from this one.
    fn earlier_value(&mut self, field: &EncodedField) -> Option<Vec<u8>> {
        let table = self.table;
        // A field of another name has another meaning, and is sometimes just the value that a check confuses.
        let needs_name = self.below(4) > 0;
        (0..SEARCHED_MESSAGES).find_map(|_| {
            let earlier = (self.earlier)(self.random);
            let source = earlier.as_ref().unwrap_or(table);
            let fits = |other: &&EncodedField| {
                other.label == field.label || (!needs_name && other.label.0 == field.label.0)
            };
            let values = source.fields.iter().filter(fits).map(|other| source.bytes_of(other));
            let others: Vec<&[u8]> = values.filter(|value| *value != table.bytes_of(field)).collect();
            self.one_of(&others).map(<[u8]>::to_vec)
        })
    }

    /// Returns a value that begins with `header`, and continues with as many zeros or ones as its type takes.
    fn made_up(&mut self, index: usize, header: &[u8]) -> Option<Vec<u8>> {
        let FieldTable { bytes, fields, .. } = self.table;
        let filler = vec![self.one_of(&[0, 0, 1])?; bytes.len() + FILLER_BYTES];
        let (filled, _) = (self.parse)(&[&bytes[..fields[index].span.start], header, &filler].concat())?;
        // A set may have moved the changed element.
        let field = filled.fields.get(index).filter(|field| field.label == fields[index].label)?;
        Some(filled.bytes_of(field).to_vec())
    }

    fn other_number(&mut self, value: u128, bits: u32) -> Option<u128> {
        let step = 2 + self.random.below(8) as u128;
        let sign = 1 << (bits - 1);
        let flipped = value ^ (1 << self.below(bits as usize));
        match self.below(8) {
            0..=3 => self.one_of(&[value.wrapping_add(1), value.wrapping_sub(1)]),
            4..=5 => self.one_of(&[value.wrapping_add(step), value.wrapping_sub(step), value << 1, flipped]),
            // The bounds of unsigned and of signed numbers.
            _ => self.one_of(&[0, 0, u128::MAX, u128::MAX, u128::MAX - 1, sign, sign - 1]),
        }
    }

    /// Serde does not state the number of variants to an encoder, so this guesses an index.
    fn other_variant(&mut self, index: usize) -> Option<Vec<u8>> {
        let bound = self.one_of(&[2, 4, 8, 8, 32, 256])?;
        let variant = self.below(bound) as u32;
        match self.below(2) {
            0 => Some(encoded(variant, &self.table.parts(index).concat())),
            _ => self.made_up(index, &encoded(variant, &[])),
        }
    }

    fn other_list(&mut self, index: usize, entry_fields: usize) -> Option<Vec<u8>> {
        let mut entries: Vec<Vec<u8>> =
            self.table.parts(index).chunks(entry_fields).map(<[_]>::concat).collect();
        let one = self.below(entries.len());
        let other = self.below(entries.len());
        match self.below(8) {
            _ if entries.is_empty() => return self.made_up(index, &[1]),
            0 => entries.clear(),
            1 => entries.truncate(one),
            2 => _ = entries.remove(one),
            3 => entries.insert(other, entries[one].clone()),
            4 => entries[other] = entries[one].clone(),
            5 => entries = vec![entries[one].clone(); entries.len()],
            6 => entries.swap(one, other),
            _ => return self.made_up(index, &encoded(entries.len() + 1, &entries.concat())),
        }
        Some(encoded(entries.len(), &entries.concat()))
    }
}
