//! Enums whose variants have names on the command line or in texts. For the crates of shakedown; not part of the public API.

/// Defines an enum by lines `Variant = "name",`, with `ALL`, `name` and `Display`, none of which can miss a variant.
#[doc(hidden)]
#[macro_export]
macro_rules! named_enum {
    ($(#[$meta:meta])* $vis:vis enum $name:ident { $($(#[$own:meta])* $variant:ident = $text:literal,)* }) => {
        $(#[$meta])*
        $vis enum $name { $($(#[$own])* $variant,)* }

        impl $name {
            /// All of them, in the order of their definition.
            $vis const ALL: [Self; [$($text),*].len()] = [$(Self::$variant),*];

            /// The name on the command line, in files and in messages.
            $vis const fn name(self) -> &'static str {
                match self { $(Self::$variant => $text,)* }
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.pad(self.name())
            }
        }
    };
}

/// Implements `FromStr` for such an enum. The error lists the names.
#[doc(hidden)]
#[macro_export]
macro_rules! parsed_by_name {
    ($name:ident) => {
        impl std::str::FromStr for $name {
            type Err = String;

            fn from_str(text: &str) -> Result<Self, String> {
                let [others @ .., last] = Self::ALL.map(|known| format!("`{known}`"));
                let known = Self::ALL.into_iter().find(|known| known.name() == text);
                known.ok_or_else(|| format!("`{text}` is not {} or {last}", others.join(", ")))
            }
        }
    };
}
