//! What explanations call an object.

/// The name of a kind of object. The kinds whose violations are explained differently have a variant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
#[display("{}", self.word())]
pub(crate) enum Noun {
    Register,
    Set,
    List,
    Other(&'static str),
}

impl Noun {
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Register => "register",
            Self::Set => "set",
            Self::List => "list",
            Self::Other(word) => word,
        }
    }

    /// A user's model that has the name of a built-in one is explained like it.
    pub(crate) fn of_custom_model(name: &'static str) -> Self {
        match name {
            "register" => Self::Register,
            "set" => Self::Set,
            "list" => Self::List,
            _ => Self::Other(name),
        }
    }
}
