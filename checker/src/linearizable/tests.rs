//! Compares verdicts with independent oracles, and checks properties of histories of any size.

mod agreement;
mod borderline;
mod cores;
mod growth;
mod hints;
mod large;
mod locks;
mod metamorphic;
mod reference;
mod registers;
mod slices;
