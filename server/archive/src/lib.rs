//! The archive.

mod store;

pub use store::{Condition, Object, Store, StoreError, Version};
