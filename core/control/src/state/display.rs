//! Formats command results as text, for debugging and for test transcripts.

use std::fmt;

use rialto_types::error::Problem;

use super::{ApplyResult, Success};

impl fmt::Display for ApplyResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.outcome {
            Err(refused) => {
                return write!(f, "refused {}", DisplayProblem(&Problem::from(refused)));
            }
            Ok(Success::Written(write)) => {
                f.write_str(&format!("{:?}", write.outcome).to_lowercase())?;
            }
            Ok(Success::Redeemed(spec)) => {
                write!(f, "redeemed for {}", spec.role)?;
                if let Some(cluster) = &spec.cluster {
                    write!(f, " of {cluster}")?;
                }
            }
            Ok(Success::Reverted(changes)) => write!(f, "reverted {} objects", changes.len())?,
            Ok(Success::Accepted) => f.write_str("accepted")?,
        }
        writeln!(f, " at {}", self.revision)?;
        self.changed.iter().try_for_each(|key| writeln!(f, "  changes {key}"))?;
        self.warnings.iter().try_for_each(|warning| writeln!(f, "  warning: {warning}"))
    }
}

/// Displays a problem with its code, field and hint.
pub(crate) struct DisplayProblem<'a>(pub(crate) &'a Problem);

impl fmt::Display for DisplayProblem<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Problem { code, detail, subject, field, hint, .. } = self.0;
        write!(f, "{code}")?;
        if let Some(subject) = subject {
            write!(f, " [{subject}]")?;
        }
        writeln!(f, " {detail}")?;
        for (name, value) in [("field", field), ("hint", hint)] {
            if let Some(value) = value {
                writeln!(f, "  {name}: {value}")?;
            }
        }
        Ok(())
    }
}
