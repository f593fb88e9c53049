//! Replaces `schemars` in builds without tests.
//!
//! Only tests use schemas: they write the OpenAPI document and the CRDs, which the binary embeds.
//! The derived code would be a third of the machine code of `rialto-types`.

use proc_macro::TokenStream;

/// Accepts `#[schemars(...)]` attributes, and generates nothing.
#[proc_macro_derive(JsonSchema, attributes(schemars))]
pub fn derive_nothing(_: TokenStream) -> TokenStream {
    TokenStream::new()
}
