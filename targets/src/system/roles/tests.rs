//! What roles mean, and what is said about mistakes in them.
