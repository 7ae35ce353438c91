//! TLS that needs no interpreter. `runtime/network/native_tls.py` says when a connection uses it.

use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{Resumption, verify_server_cert_signed_by_trust_anchor};
use rustls::crypto::{WebPkiSupportedAlgorithms, aws_lc_rs, verify_tls13_signature};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{ClientConfig, ClientConnection, Connection, ServerConfig, ServerConnection};
use rustls::{DigitallySignedStruct, Error, PeerIncompatible, RootCertStore, SignatureScheme};
use std::io::{ErrorKind, Read, Write};
use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The most plaintext that one TLS record holds, and how many bytes the record adds to it.
const RECORD: usize = 1 << 14;
const OVERHEAD: usize = 22;

type Fallible<T> = Result<T, Box<dyn std::error::Error>>;

fn to_python(fault: impl ToString) -> PyErr {
    PyValueError::new_err(fault.to_string())
}

/// The certificate and the key of one node or client, and the roots that it trusts.
#[pyclass(frozen)]
pub struct TlsSettings {
    client: Arc<ClientConfig>,
    server: Arc<ServerConfig>,
    #[pyo3(get)]
    chain: Vec<Vec<u8>>,
}

#[pymethods]
impl TlsSettings {
    /// Raise ValueError unless rustls can use the key, and accepts the certificate itself.
    #[new]
    fn new(roots: Vec<Vec<u8>>, chain: &[u8], key: &[u8], offer: &str) -> PyResult<TlsSettings> {
        settings(roots, chain, key, offer).map_err(to_python)
    }

    fn session(&self, server_side: bool) -> PyResult<TlsSession> {
        let nameless = ServerName::from(Ipv4Addr::UNSPECIFIED);
        let connection = match server_side {
            true => ServerConnection::new(Arc::clone(&self.server)).map(Connection::from),
            false => {
                ClientConnection::new(Arc::clone(&self.client), nameless).map(Connection::from)
            }
        };
        let mut connection = connection.map_err(to_python)?;
        connection.set_buffer_limit(None);
        Ok(TlsSession(Arc::new(Mutex::new(connection))))
    }
}

fn settings(roots: Vec<Vec<u8>>, chain: &[u8], key: &[u8], offer: &str) -> Fallible<TlsSettings> {
    let mut store = RootCertStore::empty();
    store.add_parsable_certificates(roots.into_iter().map(CertificateDer::from));
    let (roots, provider) = (Arc::new(store), Arc::new(aws_lc_rs::default_provider()));
    let chain = CertificateDer::pem_slice_iter(chain).collect::<Result<Vec<_>, _>>()?;
    let key = PrivateKeyDer::from_pem_slice(key)?;
    let copy = chain.iter().map(|one| one.to_vec()).collect();

    let clients = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone());
    let clients = clients.build()?;
    let (own, intermediates) = chain.split_first().ok_or("no certificate")?;
    clients.verify_client_cert(own, intermediates, UnixTime::now())?;
    let mut server = ServerConfig::builder_with_provider(provider.clone())
        .with_safe_default_protocol_versions()?
        .with_client_cert_verifier(clients)
        .with_single_cert(chain.clone(), key.clone_key())?;
    // No resumption, so every connection must present its certificates.
    server.send_tls13_tickets = 0;

    let servers =
        NamelessVerifier { roots, algorithms: provider.signature_verification_algorithms };
    let mut client = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(servers))
        .with_client_auth_cert(chain, key)?;
    client.resumption = Resumption::disabled();
    client.alpn_protocols = vec![offer.into()];
    Ok(TlsSettings { client: Arc::new(client), server: Arc::new(server), chain: copy })
}

/// Verifies a server's certificate, except for its name. Python compares the name with the node's
/// address.
#[derive(Debug)]
struct NamelessVerifier {
    roots: Arc<RootCertStore>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for NamelessVerifier {
    fn verify_server_cert(
        &self,
        own: &CertificateDer,
        intermediates: &[CertificateDer],
        _name: &ServerName,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let (own, all) = (ParsedCertificate::try_from(own)?, self.algorithms.all);
        verify_server_cert_signed_by_trust_anchor(&own, &self.roots, intermediates, now, all)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _certificate: &CertificateDer,
        _signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(PeerIncompatible::Tls12NotOffered.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// One connection, without its socket. Python and the native loop take turns with it.
#[pyclass(frozen, from_py_object)]
#[derive(Clone)]
pub struct TlsSession(Arc<Mutex<Connection>>);

#[pymethods]
impl TlsSession {
    /// Return the content of all complete records, and whether the other side has closed.
    fn decrypt(&self, records: &[u8]) -> PyResult<(Vec<u8>, bool)> {
        let mut plain = Vec::new();
        let has_ended = self.decrypt_into(records, &mut plain).map_err(to_python)?;
        Ok((plain, has_ended))
    }

    /// Return the records that wait to be sent, followed by the records that encrypt `plain`.
    pub fn encrypt(&self, plain: &[u8]) -> Vec<u8> {
        let mut connection = self.lock();
        let mut records = Vec::with_capacity(plain.len() + (1 + plain.len() / RECORD) * OVERHEAD);
        take_records(&mut connection, &mut records);
        for part in plain.chunks(RECORD) {
            connection.writer().write_all(part).expect("the buffer has no limit");
            take_records(&mut connection, &mut records);
        }
        records
    }

    /// Queue the alert that closes this side. The next `encrypt` returns it.
    fn close(&self) {
        self.lock().send_close_notify();
    }

    /// Return the certificate chain of the other side, or `None` until the handshake is complete.
    fn chain(&self) -> Option<Vec<Vec<u8>>> {
        let connection = self.lock();
        let chain = connection.peer_certificates()?.iter().map(|one| one.to_vec());
        (!connection.is_handshaking()).then(|| chain.collect())
    }
}

fn take_records(connection: &mut Connection, records: &mut Vec<u8>) {
    while connection.wants_write() {
        connection.write_tls(records).expect("a vector takes all bytes");
    }
}

impl TlsSession {
    /// Append the content of all complete records. Return whether the other side has closed.
    pub fn decrypt_into(&self, mut records: &[u8], plain: &mut Vec<u8>) -> Fallible<bool> {
        let mut connection = self.lock();
        plain.reserve(records.len());
        while !records.is_empty() {
            connection.read_tls(&mut records)?;
            connection.process_new_packets()?;
            match connection.reader().read_to_end(plain) {
                Ok(_) => return Ok(true),
                Err(fault) if fault.kind() == ErrorKind::WouldBlock => {}
                Err(fault) => return Err(fault.into()),
            }
        }
        Ok(false)
    }

    fn lock(&self) -> MutexGuard<'_, Connection> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
