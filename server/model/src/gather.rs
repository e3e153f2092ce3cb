//! Collects into a `BTreeMap` or a `BTreeSet` with less generated code.
//!
//! `collect` sorts the items first, and the compiler generates that sort again for each call, at about 7 kB each.

pub trait Gather: Iterator + Sized {
    /// Like [`Iterator::collect`], but inserts the items one by one.
    fn gather<C: Default + Extend<Self::Item>>(self) -> C {
        let mut collection = C::default();
        collection.extend(self);
        collection
    }
}

impl<I: Iterator> Gather for I {}
