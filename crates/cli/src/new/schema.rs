//! The JSON Schemas by which editors complete and explain keys. `cargo xtask reference` generates them.

#[derive(Clone, Copy)]
pub(super) struct Schema {
    /// The name of its file.
    pub(super) name: &'static str,
    pub(super) text: &'static str,
}

impl Schema {
    pub(super) const DESCRIPTION: Self =
        Self { name: "description.schema.json", text: include_str!("description.schema.json") };
    pub(super) const CAMPAIGN: Self =
        Self { name: "campaign.schema.json", text: include_str!("campaign.schema.json") };

    /// A TOML text with the directive of Taplo and Tombi. Tombi needs the empty line after it.
    pub(super) fn referred_to_by(self, toml: &str) -> String {
        format!("#:schema ./{}\n\n{toml}", self.name)
    }
}
