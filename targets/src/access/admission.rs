//! Why a node does not admit our clients, before a run. Waiting helps with a node that still starts, but not
//! with a wrong certificate or password.

use std::error::Error;
use std::io;
use std::time::Duration;

use rustls::{AlertDescription, CertificateError};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;
use workloads::outcome::Exchange;

use super::{Destination, Wire};

/// The time limit of a first login. Servers hash passwords slowly on purpose.
pub(crate) const ADMISSION_TIMEOUT: Duration = Duration::from_secs(10);
/// A server without TLS may wait for the rest of what it takes for a request.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);
/// With TLS 1.3 a server rejects a client certificate only after the client has ended the handshake.
const ALERT_TIMEOUT: Duration = Duration::from_millis(250);

const NO_TLS: &str = "the server does not use TLS on this port; check the port, or connect without TLS";
const ONLY_TLS: &str = "the server expects TLS on this port; use https:// or rediss://, --tls-ca, or [tls]";

#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
pub enum NotAdmitted {
    /// A later attempt may succeed.
    Unavailable(String),
    /// The user has to change something.
    Refused(String),
}

impl Destination {
    /// Makes a TLS handshake, if the destination has TLS.
    pub(crate) async fn check_tls(&self, wire: Wire) -> Result<(), NotAdmitted> {
        if !self.uses_tls {
            return Ok(());
        }
        let Err(error) = self.handshake().await else { return Ok(()) };

        match explained(&error) {
            Some(cause) => Err(NotAdmitted::Refused(cause)),
            None if self.serves_plain(wire).await => Err(NotAdmitted::Refused(NO_TLS.to_owned())),
            None => Err(NotAdmitted::Unavailable(format!("no TLS connection: {error}"))),
        }
    }

    /// What it means that a first request has ended so.
    pub(crate) async fn diagnose(&self, failed: &Exchange) -> NotAdmitted {
        match failed {
            Exchange::Rejected(401, _) => NotAdmitted::Refused(format!("the login was refused: {failed}")),
            // Go's servers and nginx respond with 400 to a request without TLS. Others close the connection.
            Exchange::Rejected(400, _) | Exchange::NoAnswer(_) | Exchange::NotConnected(_)
                if !self.uses_tls && self.serves_tls().await =>
            {
                NotAdmitted::Refused(ONLY_TLS.to_owned())
            }
            _ => NotAdmitted::Unavailable(failed.to_string()),
        }
    }

    async fn handshake(&self) -> io::Result<()> {
        let mut stream = timeout(HANDSHAKE_TIMEOUT, self.connect()).await??;
        match timeout(ALERT_TIMEOUT, stream.read_u8()).await {
            Ok(Err(error)) => Err(error),
            _ => Ok(()),
        }
    }

    async fn serves_tls(&self) -> bool {
        let mut secured = self.clone();
        secured.uses_tls = true;

        let Err(error) = secured.handshake().await else { return true };
        tls_error(&error).is_some_and(|error| !matches!(error, rustls::Error::InvalidMessage(_)))
    }

    /// Sends a request without a login and without an effect.
    async fn serves_plain(&self, wire: Wire) -> bool {
        let host = self.authority().unwrap_or_else(|| self.address.to_string());
        let request = match wire {
            Wire::Http => format!("OPTIONS / HTTP/1.1\r\nHost: {host}\r\n\r\n"),
            Wire::Redis => "*1\r\n$4\r\nPING\r\n".to_owned(),
            Wire::Postgres | Wire::Unknown => return false,
        };

        let mut response = Vec::new();
        let exchange = async {
            let mut stream = self.connect_without_tls().await?;
            stream.write_all(request.as_bytes()).await?;
            stream.read_buf(&mut response).await
        };
        let has_responded = matches!(timeout(HANDSHAKE_TIMEOUT, exchange).await, Ok(Ok(_)));

        let response = String::from_utf8_lossy(&response);
        let is_http = response.starts_with("HTTP/") && response.split(' ').nth(1) != Some("400");
        has_responded && (is_http || response.starts_with(['+', '-']))
    }
}

fn tls_error<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a rustls::Error> {
    // The source of an I/O error is not the error that it wraps, but the source of that.
    match error.downcast_ref::<io::Error>() {
        Some(error) => tls_error(error.get_ref()?),
        None => error.downcast_ref().or_else(|| tls_error(error.source()?)),
    }
}

/// The cause of a TLS error, and what to do; `None` for other errors.
pub(crate) fn explained(error: &(dyn Error + 'static)) -> Option<String> {
    use AlertDescription as Alert;

    let error = tls_error(error)?;
    let advice = match error {
        rustls::Error::InvalidMessage(_) => return Some(NO_TLS.to_owned()),
        // A server that still loads its certificate sends this.
        rustls::Error::AlertReceived(Alert::InternalError) => return None,
        rustls::Error::InvalidCertificate(problem) => certificate_advice(problem),
        rustls::Error::AlertReceived(
            Alert::CertificateRequired
            | Alert::BadCertificate
            | Alert::UnknownCA
            | Alert::CertificateExpired
            | Alert::CertificateUnknown
            | Alert::UnsupportedCertificate
            | Alert::DecryptError,
        ) => {
            "the server requires a client certificate that it trusts; give one with --tls-cert and --tls-key"
        }
        _ => "the server may require a client certificate, or lack the usual ciphers of TLS 1.2 and 1.3",
    };
    Some(format!("TLS failed: {advice} ({error})"))
}

fn certificate_advice(problem: &CertificateError) -> &'static str {
    match problem {
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            "the server's certificate is not signed by a trusted CA; name its CA with --tls-ca"
        }
        CertificateError::NotValidForNameContext { presented, .. } if presented.is_empty() => {
            "the server's certificate has no subjectAltName, and its common name does not count; make it with \
             `-addext subjectAltName=DNS:NAME`, or skip the verification with --tls-insecure"
        }
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
            "the server's certificate is for another name; give one of its names with --tls-server-name"
        }
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
            "the server's certificate has expired; renew it"
        }
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
            "the server's certificate is not valid yet; check the clocks"
        }
        _ => {
            "the server's certificate is not trusted; it needs X.509 version 3 and a subjectAltName, and a \
             self-signed one has to be given with --tls-ca"
        }
    }
}
