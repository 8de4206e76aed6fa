//! Registers whose values are texts. Their column is `bytea`, because `text` cannot hold a zero byte.

use serde_json::Value;
use tokio_postgres::types::Type;
use tokio_postgres::{Client as Session, Error};
use workloads::TextAccess;

const READ: &str = "select content from objects where key = $1";
const WRITE: &str = "insert into objects (key, content) values ($1, $2) \
    on conflict (key) do update set content = excluded.content";
const COMPARE_AND_SET: &str = "update objects set content = $2 where key = $1 and content = $3 returning key";
const CREATE: &str =
    "insert into objects (key, content) values ($1, $2) on conflict (key) do nothing returning key";

pub(super) async fn observe(session: &Session, key: &str, access: &TextAccess) -> Result<Value, Error> {
    let (statement, texts) = match access {
        TextAccess::Read => (READ, vec![]),
        TextAccess::Write(text) => (WRITE, vec![text.as_bytes()]),
        TextAccess::Cas { expected: None, new } => (CREATE, vec![new.as_bytes()]),
        TextAccess::Cas { expected: Some(old), new } => {
            (COMPARE_AND_SET, vec![new.as_bytes(), old.as_bytes()])
        }
    };

    let mut parameters = vec![(&key as _, Type::TEXT)];
    parameters.extend(texts.iter().map(|text| (text as _, Type::BYTEA)));
    let rows = session.query_typed(statement, &parameters).await?;

    Ok(match (access, rows.first()) {
        (TextAccess::Read, Some(row)) => {
            row.try_get::<_, Option<&[u8]>>(0)?.map(String::from_utf8_lossy).into()
        }
        (TextAccess::Read | TextAccess::Write(_), _) => Value::Null,
        (TextAccess::Cas { .. }, changed) => changed.is_some().into(),
    })
}
