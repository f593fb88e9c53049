//! X.509 parsing shared by leaf certificates and trust anchors.

use rialto_types::id::Timestamp;
use x509_parser::certificate::X509Certificate;
use x509_parser::error::X509Error;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::FromDer;

/// Decodes exactly one certificate and rejects trailing bytes.
pub(super) fn decode<E>(
    der: &[u8],
    malformed: impl Fn(&'static str) -> E,
) -> Result<X509Certificate<'_>, E> {
    match X509Certificate::from_der(der) {
        Ok(([], x509)) => Ok(x509),
        Ok(_) => Err(malformed("bytes follow it")),
        Err(_) => Err(malformed("it cannot be decoded")),
    }
}

pub(super) fn uri_names<'a>(x509: &'a X509Certificate<'_>) -> Result<Vec<&'a str>, X509Error> {
    let Some(names) = x509.subject_alternative_name()? else { return Ok(Vec::new()) };
    let names = &names.value.general_names;
    // Another parser might count an undecodable name as a URI.
    if names.iter().any(|name| matches!(name, GeneralName::Invalid(..))) {
        return Err(X509Error::InvalidExtensions);
    }
    let uri = |name: &'a GeneralName<'_>| {
        if let GeneralName::URI(uri) = name { Some(*uri) } else { None }
    };
    Ok(names.iter().filter_map(uri).collect())
}

pub(super) fn validity(x509: &X509Certificate<'_>) -> (Timestamp, Timestamp) {
    let time = |seconds: i64| Timestamp::from_unix_ms(seconds.max(0).unsigned_abs() * 1000);
    let validity = x509.validity();
    (time(validity.not_before.timestamp()), time(validity.not_after.timestamp()))
}
