//! The environment by which `psql`, libpq and most drivers find a server.

use std::net::SocketAddr;

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use crate::access::Access;

/// The variables for a server without TLS.
pub(crate) fn tool_variables(
    address: SocketAddr,
    user: &str,
    database: &str,
    password: Option<&str>,
) -> Vec<(String, String)> {
    let encoded = |text| utf8_percent_encode(text, NON_ALPHANUMERIC).to_string();
    let secret = password.map(|password| format!(":{}", encoded(password))).unwrap_or_default();
    let url = format!("postgresql://{}{secret}@{address}/{}", encoded(user), encoded(database));

    let variables = [
        ("PGHOST", &*address.ip().to_string()),
        ("PGPORT", &address.port().to_string()),
        ("PGUSER", user),
        ("PGDATABASE", database),
        ("PGPASSWORD", password.unwrap_or_default()),
        ("PGSSLMODE", "disable"),
        ("DATABASE_URL", &url),
        // Inherited values of these would lead to another server.
        ("PGHOSTADDR", ""),
        ("PGSERVICE", ""),
    ];
    variables.map(|(name, value)| (name.to_owned(), value.to_owned())).into()
}

/// The variables for an existing server behind a proxy at this address.
pub(super) fn of_existing(access: &Access, proxy: SocketAddr) -> Vec<(String, String)> {
    let login = &access.login;
    let user = login.user.as_deref().unwrap_or("postgres");
    let database = login.database.as_deref().unwrap_or(user);
    let mut variables = tool_variables(proxy, user, database, login.password.as_deref());
    if !access.clients_use_tls {
        return variables;
    }

    // libpq connects to `PGHOSTADDR`, and verifies the certificate for `PGHOST`.
    let tls = &access.tls.options;
    let host = tls.server_name.as_deref().unwrap_or(crate::access::host_of(&access.nodes[0]));
    let mode = if tls.insecure { "require" } else { "verify-full" };
    let authority = if tls.insecure { "" } else { "system" };
    let with_tls = [
        ("PGHOST", host),
        ("PGHOSTADDR", &proxy.ip().to_string()),
        ("PGSSLMODE", mode),
        ("PGSSLROOTCERT", tls.ca.as_deref().unwrap_or(authority)),
        ("PGSSLCERT", tls.cert.as_deref().unwrap_or_default()),
        ("PGSSLKEY", tls.key.as_deref().unwrap_or_default()),
        // It leaves everything to the other variables, so that no driver sends the password without TLS.
        ("DATABASE_URL", &format!("postgresql://?sslmode={mode}")),
    ];
    variables.extend(with_tls.map(|(name, value)| (name.to_owned(), value.to_owned())));
    variables
}
