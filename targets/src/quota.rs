//! How systems say that they have used up the space that they were given. They then refuse writes by design.

/// The database is larger than `--quota-backend-bytes`, which raises the alarm `NOSPACE`.
pub(crate) const ETCD: &str = "database space exceeded";
/// Redis has reached `maxmemory`.
const REDIS: &str = "OOM command not allowed";
/// The status "Insufficient Storage" (RFC 4918), as the reason of an exchange has it.
const HTTP: &str = ": 507: ";

/// Whether a list of errors, each after the name of its node and a colon, has such a refusal.
pub fn is_exhausted(errors: &str) -> bool {
    [ETCD, REDIS, HTTP].iter().any(|refusal| errors.contains(refusal))
}
