//! Accepts utoipa's attributes and generates no code for them.
//!
//! The binary serves the committed OpenAPI document, so only the gateway's tests need the code that builds it. That code would
//! be nearly a fifth of the gateway.

use proc_macro::TokenStream;

#[proc_macro_derive(ToSchema, attributes(schema))]
pub fn to_schema(_item: TokenStream) -> TokenStream {
    TokenStream::new()
}

#[proc_macro_derive(IntoParams, attributes(param, into_params))]
pub fn into_params(_item: TokenStream) -> TokenStream {
    TokenStream::new()
}

/// Takes the arguments of `utoipa::path`. The route table supplies the method, the path and the common path parameters.
///
/// # Panics
/// Never, because the arguments were tokens before.
#[proc_macro_attribute]
pub fn operation(arguments: TokenStream, handler: TokenStream) -> TokenStream {
    let attribute = format!(r#"#[cfg_attr(test, utoipa::path(get, path = "/", {arguments}))]"#);
    TokenStream::from_iter([attribute.parse().expect("these are tokens"), handler])
}
