//! The former names of renamed items. Each module here is re-exported by the module of the crate that had them.
//!
//! A struct with named fields gets a type alias, for which the compiler warns. Everything else is imported under its
//! former name, because an alias is no constructor and `use Alias::*` finds no variants.

pub(crate) mod native {
    pub use crate::compat::way;
    #[doc(hidden)]
    #[deprecated = "renamed to `Connections`"]
    pub type Guests = crate::native::Connections;
}

pub(crate) mod native_frame {
    #[doc(hidden)]
    #[deprecated = "renamed to `LONGEST_ANSWER`"]
    pub const LONGEST: usize = crate::native::frame::LONGEST_ANSWER;
    #[doc(hidden)]
    #[deprecated = "renamed to `FramedRequest`"]
    pub type Request = crate::native::frame::FramedRequest;
    #[doc(hidden)]
    #[deprecated = "renamed to `InvalidFrame`"]
    pub use crate::native::frame::InvalidFrame as Senseless;
}

pub(crate) mod resp {
    #[doc(hidden)]
    #[deprecated = "renamed to `RespVersion`"]
    pub use crate::resp::RespVersion as Version;
    #[doc(hidden)]
    #[deprecated = "renamed to `ReplyWriter`"]
    pub type Writer<'a> = crate::resp::ReplyWriter<'a>;
}

pub(crate) mod resp_answer {
    #[doc(hidden)]
    #[deprecated = "renamed to `InvalidReply`"]
    pub use crate::resp::answer::InvalidReply as Senseless;
    #[doc(hidden)]
    #[deprecated = "renamed to `RespValue`"]
    pub use crate::resp::answer::RespValue as Answer;
}

pub(crate) mod resp_table {
    #[doc(hidden)]
    #[deprecated = "renamed to `CommandName`"]
    pub use crate::resp::table::CommandName as Verb;
}

pub(crate) mod resp_translate {
    #[doc(hidden)]
    #[deprecated = "renamed to `Translation`"]
    pub type Asked = crate::resp::translate::Translation;
}

pub(crate) mod resp_write {
    #[doc(hidden)]
    #[deprecated = "renamed to `RespVersion`"]
    pub use crate::resp::RespVersion as Version;
    #[doc(hidden)]
    #[deprecated = "renamed to `ReplyWriter`"]
    pub type Writer<'a> = crate::resp::ReplyWriter<'a>;
}

pub(crate) mod server {
    #[doc(hidden)]
    #[deprecated = "renamed to `RespService`"]
    pub type Service = crate::server::RespService;
}

pub(crate) mod server_service {
    #[doc(hidden)]
    #[deprecated = "renamed to `RespService`"]
    pub type Service = crate::server::RespService;
}

pub(crate) mod value {
    #[doc(hidden)]
    #[deprecated = "renamed to `StoredValue`"]
    pub use crate::value::StoredValue as Value;
}
