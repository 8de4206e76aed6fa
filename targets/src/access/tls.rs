//! The TLS settings of clients. The chain, the dates and the name of a server's certificate are verified
//! unless the user switches that off.

use std::path::Path;
use std::sync::{Arc, LazyLock};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{CryptoProvider, aws_lc_rs, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, InconsistentKeys, RootCertStore,
    SignatureScheme,
};
use serde::Deserialize;

use super::address::with_variables;
use super::anchored;

static PROVIDER: LazyLock<Arc<CryptoProvider>> = LazyLock::new(|| Arc::new(aws_lc_rs::default_provider()));

/// Loaded by the first handshake that needs them: a machine may have none.
static SYSTEM_ROOTS: LazyLock<RootCertStore> = LazyLock::new(|| {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    roots
});

/// The table `[tls]`, or the options `--tls-…`. Strings can contain `{env.NAME}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct TlsOptions {
    /// A PEM file with the authorities to trust in place of those of the machine.
    pub ca: Option<String>,
    pub cert: Option<String>,
    /// By default the key is in the file of `cert`.
    pub key: Option<String>,
    /// The name for SNI and verification, in place of each node's host.
    pub server_name: Option<String>,
    pub insecure: bool,
    /// `false` if the settings are only for `https://` URLs in the description.
    pub clients: Option<bool>,
}

impl TlsOptions {
    pub(crate) fn or(self, defaults: Self) -> Self {
        Self {
            // To name an authority is to ask for verification.
            insecure: self.insecure || defaults.insecure && self.ca.is_none(),
            ca: self.ca.or(defaults.ca),
            cert: self.cert.or(defaults.cert),
            key: self.key.or(defaults.key),
            server_name: self.server_name.or(defaults.server_name),
            clients: self.clients.or(defaults.clients),
        }
    }

    pub(crate) fn relative_to(mut self, folder: &Path) -> Self {
        for path in [&mut self.ca, &mut self.cert, &mut self.key].into_iter().flatten() {
            *path = anchored(folder, path);
        }
        self
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Tls {
    /// With the values of variables, and absolute paths.
    pub(crate) options: TlsOptions,
    authorities: Option<Arc<Authorities>>,
    identity: Option<Arc<SingleCertAndKey>>,
}

#[derive(Debug)]
struct Authorities {
    roots: RootCertStore,
    certificates: Vec<CertificateDer<'static>>,
}

impl Tls {
    pub(super) fn load(written: &TlsOptions) -> Result<Self, String> {
        let mut options = written.clone();
        let TlsOptions { ca, cert, key, server_name, .. } = &mut options;
        for text in [ca, cert, key, server_name].into_iter().flatten() {
            *text = with_variables(text, str::to_owned)?;
            if text.contains("-----BEGIN") {
                return Err("a TLS setting has the content of a PEM file; give the path instead".to_owned());
            }
        }
        let options = options.relative_to(&std::env::current_dir().unwrap_or_default());

        if let Some(name) = &options.server_name {
            ServerName::try_from(name.as_str()).map_err(|_| format!("`{name}` is not a server name"))?;
        }
        let identity = match (&options.cert, &options.key) {
            (Some(cert), key) => Some(Arc::new(identity(cert, key.as_ref().unwrap_or(cert))?)),
            (None, Some(_)) => return Err("a private key needs its certificate (--tls-cert)".to_owned()),
            (None, None) => None,
        };
        let authorities = options.ca.as_deref().map(authorities).transpose()?.map(Arc::new);
        Ok(Self { options, authorities, identity })
    }

    /// For connections to the server of this name, at whatever address it is reached.
    pub(crate) fn config(&self, name: &str) -> ClientConfig {
        let verifier = Verifier {
            name: name.to_owned(),
            authorities: self.authorities.clone(),
            accepts_all: self.options.insecure,
        };
        let builder = ClientConfig::builder_with_provider(PROVIDER.clone())
            .with_safe_default_protocol_versions()
            .expect("invariant: the default provider supports the default versions")
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));

        match &self.identity {
            Some(identity) => builder.with_client_cert_resolver(identity.clone()),
            None => builder.with_no_client_auth(),
        }
    }
}

fn read(path: &str) -> Result<Vec<u8>, String> {
    /// Ten times the certificates of all public authorities.
    const LIMIT_MIB: u64 = 4;

    internal::files::read(path.as_ref(), LIMIT_MIB).map_err(|error| format!("cannot read {path}: {error}"))
}

fn certificates(path: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&read(path)?).collect();
    let found = found.ok().filter(|found| !found.is_empty());
    found.ok_or_else(|| format!("{path} has no certificate in PEM format"))
}

fn authorities(path: &str) -> Result<Authorities, String> {
    let certificates = certificates(path)?;
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(certificates.clone());

    if roots.is_empty() {
        return Err(format!("{path} has no valid certificate"));
    }
    Ok(Authorities { roots, certificates })
}

fn identity(cert: &str, key: &str) -> Result<SingleCertAndKey, String> {
    let private = PrivateKeyDer::from_pem_slice(&read(key)?)
        .map_err(|_| format!("{key} has no unencrypted private key in PEM format (--tls-key)"))?;
    let private =
        PROVIDER.key_provider.load_private_key(private).map_err(|error| format!("{key}: {error}"))?;
    let certified = CertifiedKey::new(certificates(cert)?, private);

    // Other errors are for the server to judge: many accept X.509 version 1, which rustls cannot read.
    if certified.keys_match() == Err(InconsistentKeys::KeyMismatch.into()) {
        return Err(format!("{key} is not the key of the certificate {cert}"));
    }
    Ok(certified.into())
}

/// Unlike the verifier of rustls it has its own name, because the URL of a request may name a proxy.
#[derive(Debug)]
struct Verifier {
    name: String,
    authorities: Option<Arc<Authorities>>,
    accepts_all: bool,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _requested: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.accepts_all {
            return Ok(ServerCertVerified::assertion());
        }
        let parsed = ParsedCertificate::try_from(end_entity)?;
        let own = self.authorities.as_deref();
        let roots = own.map_or_else(|| &*SYSTEM_ROOTS, |own| &own.roots);
        let algorithms = PROVIDER.signature_verification_algorithms.all;

        // `openssl req -x509` marks a self-signed certificate as an authority. webpki refuses that for a
        // server, after it has checked the dates. It is accepted if the user trusts exactly this one.
        let is_pinned = own.is_some_and(|own| own.certificates.iter().any(|known| known == end_entity));
        match verify_server_cert_signed_by_trust_anchor(&parsed, roots, intermediates, now, algorithms) {
            Err(Error::InvalidCertificate(CertificateError::Other(_))) if is_pinned => {}
            verified => verified?,
        }

        let name = ServerName::try_from(self.name.as_str()).map_err(|_| Error::UnsupportedNameType)?;
        verify_server_name(&parsed, &name)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if self.accepts_all {
            return Ok(HandshakeSignatureValid::assertion());
        }
        verify_tls12_signature(message, certificate, signature, &PROVIDER.signature_verification_algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if self.accepts_all {
            return Ok(HandshakeSignatureValid::assertion());
        }
        verify_tls13_signature(message, certificate, signature, &PROVIDER.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        PROVIDER.signature_verification_algorithms.supported_schemes()
    }
}
