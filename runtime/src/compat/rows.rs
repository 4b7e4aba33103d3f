//! The numbers by which the cases of recovery were called.

use crate::journal::Row;

impl Row {
    #[doc(hidden)]
    #[deprecated = "renamed to `Unformatted`"]
    pub const D1: Row = Row::Unformatted;
    #[doc(hidden)]
    #[deprecated = "renamed to `UnfitDevice`"]
    pub const D2: Row = Row::UnfitDevice;
    #[doc(hidden)]
    #[deprecated = "renamed to `NotAJournal`"]
    pub const D3: Row = Row::NotAJournal;
    #[doc(hidden)]
    #[deprecated = "renamed to `NewerFormat`"]
    pub const D4: Row = Row::NewerFormat;
    #[doc(hidden)]
    #[deprecated = "renamed to `ForeignDevice`"]
    pub const D5: Row = Row::ForeignDevice;
    #[doc(hidden)]
    #[deprecated = "renamed to `OneMetadataCopy`"]
    pub const D6: Row = Row::OneMetadataCopy;
    #[doc(hidden)]
    #[deprecated = "renamed to `Contradiction`"]
    pub const D7: Row = Row::Contradiction;
    #[doc(hidden)]
    #[deprecated = "renamed to `MetadataLost`"]
    pub const D8: Row = Row::MetadataLost;
    #[doc(hidden)]
    #[deprecated = "renamed to `Replacement`"]
    pub const D9: Row = Row::Replacement;
    #[doc(hidden)]
    #[deprecated = "renamed to `Unreadable`"]
    pub const D10: Row = Row::Unreadable;
    #[doc(hidden)]
    #[deprecated = "renamed to `NextRecord`"]
    pub const L1: Row = Row::NextRecord;
    #[doc(hidden)]
    #[deprecated = "renamed to `CleanEnd`"]
    pub const L2: Row = Row::CleanEnd;
    #[doc(hidden)]
    #[deprecated = "renamed to `TornTail`"]
    pub const L3: Row = Row::TornTail;
    #[doc(hidden)]
    #[deprecated = "renamed to `HoleInTail`"]
    pub const L4: Row = Row::HoleInTail;
    #[doc(hidden)]
    #[deprecated = "renamed to `Damage`"]
    pub const L5: Row = Row::Damage;
    #[doc(hidden)]
    #[deprecated = "renamed to `EarlierLap`"]
    pub const L6: Row = Row::EarlierLap;
    #[doc(hidden)]
    #[deprecated = "renamed to `ForeignRecord`"]
    pub const L7: Row = Row::ForeignRecord;
    #[doc(hidden)]
    #[deprecated = "renamed to `MisplacedRecord`"]
    pub const L8: Row = Row::MisplacedRecord;
    #[doc(hidden)]
    #[deprecated = "renamed to `UsedNumber`"]
    pub const L9: Row = Row::UsedNumber;
    #[doc(hidden)]
    #[deprecated = "renamed to `NewerRecord`"]
    pub const L10: Row = Row::NewerRecord;
    #[doc(hidden)]
    #[deprecated = "renamed to `OtherPredecessor`"]
    pub const L11: Row = Row::OtherPredecessor;
    #[doc(hidden)]
    #[deprecated = "renamed to `LowerIncarnation`"]
    pub const L12: Row = Row::LowerIncarnation;
    #[doc(hidden)]
    #[deprecated = "renamed to `Malformed`"]
    pub const L13: Row = Row::Malformed;
    #[doc(hidden)]
    #[deprecated = "renamed to `OneMark`"]
    pub const L14: Row = Row::OneMark;
    #[doc(hidden)]
    #[deprecated = "renamed to `NoSnapshot`"]
    pub const S1: Row = Row::NoSnapshot;
    #[doc(hidden)]
    #[deprecated = "renamed to `WholeSnapshot`"]
    pub const S2: Row = Row::WholeSnapshot;
    #[doc(hidden)]
    #[deprecated = "renamed to `DamagedSnapshot`"]
    pub const S3: Row = Row::DamagedSnapshot;
    #[doc(hidden)]
    #[deprecated = "renamed to `PartialSnapshot`"]
    pub const S4: Row = Row::PartialSnapshot;
}
