//! The former names of renamed items. Each module here is re-exported by the module of the crate that had them.
//!
//! A struct with named fields gets a type alias, for which the compiler warns. Everything else is imported under its
//! former name, because an alias is no constructor and `use Alias::*` finds no variants.

pub(crate) mod input {
    #[doc(hidden)]
    #[deprecated = "renamed to `ControlCommand`"]
    pub type Command = crate::ControlCommand;
}

pub(crate) mod nvm {
    #[doc(hidden)]
    #[deprecated = "renamed to `DirtyLines`"]
    pub type Lines = crate::nvm::DirtyLines;
}
