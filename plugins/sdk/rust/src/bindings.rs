//! Generated WIT bindings, for plugins that need more than this crate's traits.

wit_bindgen::generate!({
    path: "../../../wit",
    world: "host",
    generate_all,
    pub_export_macro: true,
    default_bindings_module: "millstream_sdk::bindings",
});
