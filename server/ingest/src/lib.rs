//! Turns files and request bodies into records.
