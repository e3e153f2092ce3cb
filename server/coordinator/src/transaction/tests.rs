//! Scripts of requests, commits and markers for one shard.
