//! Reads the words of a command in `SEEDFAST`.
//!
//! A test is built without clap, which would lengthen every user's first build. Nor can a feature add it on demand: that
//! makes another executable, in which a seed of programs may mean another run.

use crate::base::user_error::UserError;
pub(crate) use seedfast_macros::FromWords;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::str::FromStr;

/// Options whose flags can be read without clap. The derive follows the attributes that clap reads.
pub(crate) trait FromWords: Sized {
    /// Takes the flags from `words`, and leaves the operands empty.
    fn from_words(words: &mut CommandWords) -> Result<Self, UserError>;

    /// Returns its flags of one letter, with those of flattened options.
    fn short_flags() -> Vec<ShortFlag>;
}

/// A flag such as `-j`, which stands for `--jobs`.
pub(crate) struct ShortFlag {
    pub(crate) short: &'static str,
    pub(crate) long: &'static str,
    pub(crate) has_value: bool,
}

/// The words that have not been taken yet. Flags are taken first, and then the operands.
pub(crate) struct CommandWords {
    words: Vec<String>,
    /// The operands after `--`.
    escaped: Vec<String>,
    /// The flags that the command has asked for.
    known: Vec<&'static str>,
    /// The values of flags that are left out, in place of the usual defaults.
    pub(crate) defaults: Vec<(&'static str, String)>,
    /// Returns the file that a path means where it was typed.
    locate: fn(&Path) -> PathBuf,
}

impl CommandWords {
    /// Splits a line as a shell does.
    pub(crate) fn split(line: &str, locate: fn(&Path) -> PathBuf) -> Result<Self, UserError> {
        let unfinished = || UserError::new("a quote is not closed, or a backslash ends the line");
        let mut typed = shlex::split(line).ok_or_else(unfinished)?.into_iter();
        let words = typed.by_ref().take_while(|word| word != "--").collect();
        Ok(CommandWords { words, escaped: typed.collect(), known: Vec::new(), defaults: Vec::new(), locate })
    }

    /// Replaces short flags with long ones, also in `-j1`, `-j=1` and `-vj1`.
    pub(crate) fn expand(&mut self, shorts: &[ShortFlag]) {
        for mut word in std::mem::take(&mut self.words) {
            while let Some((flag, rest)) =
                shorts.iter().find_map(|flag| Some((flag, word.strip_prefix(flag.short)?)))
            {
                word = if rest.is_empty() || rest.starts_with('=') {
                    format!("{}{rest}", flag.long)
                } else if flag.has_value {
                    format!("{}={rest}", flag.long)
                } else {
                    self.words.push(flag.long.to_owned());
                    format!("-{rest}")
                };
            }
            self.words.push(word);
        }
    }

    fn position(&mut self, flag: &'static str) -> Option<usize> {
        if !self.known.contains(&flag) {
            self.known.push(flag);
        }
        self.words.iter().position(|word| word.split('=').next() == Some(flag))
    }

    pub(crate) fn flag(&mut self, flag: &'static str) -> bool {
        let index = self.position(flag).filter(|index| self.words[*index] == flag);
        index.map(|index| self.words.remove(index)).is_some()
    }

    fn value(&mut self, flag: &'static str) -> Result<Option<String>, UserError> {
        let Some(index) = self.position(flag) else {
            return Ok(self.defaults.iter().find(|(name, _)| *name == flag).map(|(_, text)| text.clone()));
        };
        if let Some((_, value)) = self.words.remove(index).split_once('=') {
            return Ok(Some(value.to_owned()));
        }
        self.operand_at(index).map(Some).ok_or_else(|| UserError::new(format!("{flag} needs a value")))
    }

    pub(crate) fn parsed<T, E: Display>(
        &mut self,
        flag: &'static str,
        parse: impl Fn(&str) -> Result<T, E>,
    ) -> Result<Option<T>, UserError> {
        let Some(text) = self.value(flag)? else { return Ok(None) };
        parse(&text).map(Some).map_err(|why| UserError::new(format!("{flag} {text}: {why}")))
    }

    pub(crate) fn list<T: FromStr<Err: Display>>(&mut self, flag: &'static str) -> Result<Vec<T>, UserError> {
        let mut all = Vec::new();
        while self.position(flag).is_some() {
            let values =
                self.parsed(flag, |text| text.split(',').map(str::parse).collect::<Result<Vec<T>, _>>())?;
            all.extend(values.unwrap_or_default());
        }
        Ok(all)
    }

    pub(crate) fn path(&mut self, flag: &'static str) -> Result<Option<PathBuf>, UserError> {
        Ok(self.parsed(flag, PathBuf::from_str)?.map(|path| (self.locate)(&path)))
    }

    fn operand_at(&mut self, index: usize) -> Option<String> {
        self.words.get(index).is_some_and(|word| !word.starts_with('-')).then(|| self.words.remove(index))
    }

    /// Takes the first word, unless it is a flag.
    pub(crate) fn operand(&mut self) -> Option<String> {
        self.operand_at(0)
    }

    /// Returns the remaining operands, after all flags of the command have been taken.
    pub(crate) fn finish(self) -> Result<Vec<String>, UserError> {
        match self.words.iter().find(|word| word.starts_with('-')) {
            Some(flag) => Err(UserError::new(format!(
                "{flag} is unknown or repeated; the flags are {}",
                self.known.join(", ")
            ))),
            None => Ok([self.words, self.escaped].concat()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::options::ReplayArgs;
    use crate::options::commands::RunArgs;

    fn parse<T: FromWords>(line: &str) -> Result<(T, Vec<String>), UserError> {
        let mut words = CommandWords::split(line, Path::to_path_buf)?;
        Ok((T::from_words(&mut words)?, words.finish()?))
    }

    #[test]
    fn flags_have_the_spellings_of_the_command_line() {
        for line in ["-j3", "-j 3", "-j=3", "--jobs=3", "--jobs 3", "-vj3", "-vj 3"] {
            let (options, operands) = parse::<RunArgs>(line).expect(line);
            assert_eq!((options.campaign.jobs, operands.len()), (Some(3), 0), "{line}");
        }
        for line in ["-j", "-jv", "-vx", "-v=1", "-j1 -j2"] {
            assert!(parse::<RunArgs>(line).is_err(), "{line}");
        }
        let (options, operands) =
            parse::<ReplayArgs>("-v --kind a,b --kind=-c -- -v.repro").expect("valid flags");
        assert!(options.verbose);
        assert_eq!(options.kind, ["a", "b", "-c"]);
        assert_eq!(operands, ["-v.repro"]);
    }
}
