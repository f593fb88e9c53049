//! The web UI embedded in this binary. It is empty if `ui/` was not built first.

use anyhow::Context as _;
use rialto_rest::server::WebUi;

static PACK: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/page.pack"));

pub(crate) fn assets() -> anyhow::Result<WebUi> {
    WebUi::unpack(PACK.into()).context("the web UI in this binary cannot be read; rebuild it")
}

/// Whether `ui/` was built before this binary.
pub fn has_web_ui() -> bool {
    assets().is_ok_and(|page| page.files().next().is_some())
}

#[cfg(test)]
mod tests;
