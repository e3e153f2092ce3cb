//! Generated bindings for `wit/`. One world contains all imports and exports, and each plugin kind uses a subset.

#![allow(
    dead_code,
    elided_lifetimes_in_paths,
    non_camel_case_types,
    unreachable_pub,
    unused_lifetimes,
    reason = "generated code covers the whole interface"
)]

wasmtime::component::bindgen!({
    path: "../../wit",
    world: "host",
    ownership: Borrowing { duplicate_if_necessary: true },
    imports: { default: trappable },
});
