//! The former names of renamed items. Each module here is re-exported by the module of the crate that had them.
//!
//! A struct with named fields gets a type alias, for which the compiler warns. Everything else is imported under its
//! former name, because an alias is no constructor and `use Alias::*` finds no variants.

pub(crate) mod history {
    #[doc(hidden)]
    #[deprecated = "renamed to `OperationEnd`"]
    pub use crate::history::OperationEnd as End;
    #[doc(hidden)]
    #[deprecated = "renamed to `HistoryEntry`"]
    pub type Entry = crate::history::HistoryEntry;
    #[doc(hidden)]
    #[deprecated = "renamed to `ReadValue`"]
    pub use crate::history::ReadValue as Value;
}

pub(crate) mod linearizable_appends {
    #[doc(hidden)]
    #[deprecated = "renamed to `NotLinearizable`"]
    pub type Refused = crate::linearizable::appends::NotLinearizable;
}

pub(crate) mod linearizable_general {
    #[doc(hidden)]
    #[deprecated = "renamed to `SequentialModel`"]
    pub use crate::linearizable::general::SequentialModel as Model;
    #[doc(hidden)]
    #[deprecated = "renamed to `TimedCall`"]
    pub type Timed<C> = crate::linearizable::general::TimedCall<C>;
}

pub(crate) mod linearizable_models {
    #[doc(hidden)]
    #[deprecated = "renamed to `ListModel`"]
    pub type List = crate::linearizable::models::ListModel;
    #[doc(hidden)]
    #[deprecated = "renamed to `RegisterModel`"]
    pub use crate::linearizable::models::RegisterModel as Register;
}
