//! Tracks the newest format that the control plane may store.

use rialto_types::format::Format;

use super::{Effect, State, Success};

impl State {
    /// The format below which a downgrade is impossible, whether or not anything uses it.
    pub fn agreed_format(&self) -> Format {
        self.agreed
    }

    /// Whether policies and Guardrails apply in full to edges and their `Service` backends. That
    /// refuses calls which earlier releases serve, so it waits for the end of the upgrade.
    pub fn covers_edges(&self) -> bool {
        self.agreed >= Format::NINTH
    }

    /// The state as `rialto upgrade finish` would leave it.
    #[must_use]
    pub fn upgraded(&self) -> Self {
        Self { agreed: Format::CURRENT, ..self.clone() }
    }

    /// The format of the encoded state. For releases that recorded none, it follows from the
    /// features in use.
    pub fn stored_format(&self) -> Format {
        if self.agreed == Format::CURRENT { self.agreed } else { self.agreed.max(self.format()) }
    }

    pub(super) fn finish_upgrade(&mut self, format: Format) -> Effect {
        if format <= self.agreed {
            return Effect::new(Success::Accepted, String::new());
        }
        self.agreed = format;
        let summary = format!("finished the upgrade to format {}", format.number());
        Effect::new(Success::Accepted, summary).audited()
    }
}
