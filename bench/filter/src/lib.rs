//! Copies a request's `X-Tenant` to `X-Filtered`, in the request and in its response.

use proxy_wasm::traits::{Context, HttpContext};
use proxy_wasm::types::Action;

proxy_wasm::main! {{
    proxy_wasm::set_http_context(|_, _| Box::new(CopyTenant::default()));
}}

#[derive(Default)]
struct CopyTenant {
    tenant: Option<String>,
}

impl Context for CopyTenant {}

impl HttpContext for CopyTenant {
    fn on_http_request_headers(&mut self, _: usize, _: bool) -> Action {
        self.tenant = self.get_http_request_header("x-tenant");
        self.set_http_request_header("x-filtered", self.tenant.as_deref());
        Action::Continue
    }

    fn on_http_response_headers(&mut self, _: usize, _: bool) -> Action {
        self.set_http_response_header("x-filtered", self.tenant.as_deref());
        Action::Continue
    }
}
