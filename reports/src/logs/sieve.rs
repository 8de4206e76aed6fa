//! Passes over the lines of a long log that no excerpt would show, without parsing them.
//!
//! An excerpt has the lines nearest to some moments, and lines with certain words. Words are searched in whole blocks. The place of a moment
//! is found from a sample: the lines that cross the border of a block, which are never passed over.

use std::io::{self, BufRead};
use std::ops::RangeInclusive;

use aho_corasick::{AhoCorasick, MatchKind};
use history::Nanos;
use memchr::{memchr_iter, memrchr};

/// The size of a block.
pub(super) const BLOCK_BYTES: usize = 64 << 10;
/// A shorter log is read whole.
pub(super) const MANY_LINES: usize = 20_000;
/// How many lines are kept on each side of a moment. No excerpt has more.
const NEAR_LINES: usize = 1000;

/// What an excerpt looks for.
#[derive(Default)]
pub(crate) struct Sought {
    pub(crate) moments: Vec<Nanos>,
    /// These count unless a letter or a digit follows.
    pub(crate) words: Vec<String>,
    /// These also count within words, capitalized, and in capitals.
    pub(crate) stems: &'static [&'static str],
}

#[derive(Default)]
pub(super) struct Sieve {
    /// The numbers of lines that are kept in any case.
    kept: Vec<RangeInclusive<usize>>,
    /// The words come first among its patterns.
    searcher: Option<AhoCorasick>,
    words: usize,
}

impl Sieve {
    /// `sample` has the numbers and the times of some lines, in their order. `None` if the words cannot be searched.
    pub(super) fn new(sought: &Sought, sample: &[(usize, Nanos)]) -> Option<Self> {
        let around = |moment: &Nanos| {
            let before = sample[..sample.partition_point(|(_, time)| time < moment)].last();
            let after = sample.get(sample.partition_point(|(_, time)| time <= moment));
            before.map_or(0, |(number, _)| number.saturating_sub(NEAR_LINES))
                ..=after.map_or(usize::MAX, |(number, _)| number + NEAR_LINES)
        };

        let forms =
            |stem: &&str| [(*stem).to_owned(), stem[..1].to_uppercase() + &stem[1..], stem.to_uppercase()];
        let patterns = sought.words.iter().cloned().chain(sought.stems.iter().flat_map(forms));
        let searcher = AhoCorasick::builder().match_kind(MatchKind::LeftmostLongest).build(patterns).ok()?;

        let kept = sought.moments.iter().map(around).collect();
        Some(Self { kept, searcher: Some(searcher), words: sought.words.len() })
    }

    pub(super) fn keep(&mut self, lines: RangeInclusive<usize>) {
        self.kept.push(lines);
    }

    /// Consumes lines up to the next one that is needed, and returns how many. `next` is the number of the first.
    pub(super) fn skip(&self, input: &mut dyn BufRead, next: usize) -> io::Result<usize> {
        let ahead = self.kept.iter().filter(|lines| *lines.end() >= next);
        let most = ahead.map(|lines| lines.start().saturating_sub(next)).min().unwrap_or(usize::MAX);
        if most == 0 {
            return Ok(0);
        }

        let block = input.fill_buf()?;
        let before = &block[..self.first_hit(block).unwrap_or(block.len())];
        let lines = memchr_iter(b'\n', before).count();
        let last =
            if lines <= most { memrchr(b'\n', before) } else { memchr_iter(b'\n', before).nth(most - 1) };

        input.consume(last.map_or(0, |last| last + 1));
        Ok(lines.min(most))
    }

    fn first_hit(&self, block: &[u8]) -> Option<usize> {
        let mut hits = self.searcher.as_ref()?.find_iter(block);
        let is_continued = |end: usize| block.get(end).is_some_and(u8::is_ascii_alphanumeric);
        Some(hits.find(|hit| hit.pattern().as_usize() >= self.words || !is_continued(hit.end()))?.start())
    }
}

#[cfg(test)]
mod tests {
    use std::io::BufReader;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn no_needed_line_is_passed_over_and_each_keeps_its_number(
            lines in prop::collection::vec("(k1|k12|k2|Err|x| ){0,4}", 0..60),
            block in 1..80_usize,
            first in 0..60_usize,
        ) {
            let sought = Sought { words: vec!["k1".into()], stems: &["err"], ..Sought::default() };
            let mut sieve = Sieve::new(&sought, &[]).unwrap();
            sieve.keep(first..=first + 2);

            let text = lines.join("\n") + "\n";
            let mut input = BufReader::with_capacity(block, text.as_bytes());
            let mut read = Vec::new();
            let mut next = 0;
            loop {
                next += sieve.skip(&mut input, next).unwrap();
                let Some(line) = (&mut input).lines().next() else { break };
                prop_assert_eq!(line.unwrap(), lines.get(next).cloned().unwrap_or_default());
                read.push(next);
                next += 1;
            }

            for (number, line) in lines.iter().enumerate() {
                let has_word = line.ends_with("k1") || line.contains("k1 ") || line.contains("Err");
                prop_assert!(read.contains(&number) || !has_word && !(first..=first + 2).contains(&number));
            }
        }
    }

    #[test]
    fn block_without_anything_is_passed_over_at_once_up_to_the_lines_near_a_moment() {
        let sample = [(1500, Nanos(1)), (2000, Nanos(3))];
        let sieve = Sieve::new(&Sought { moments: vec![Nanos(2)], ..Sought::default() }, &sample).unwrap();
        let text = "x\n".repeat(5000);

        let skipped = [1, 500, 3000, 3001].map(|next| sieve.skip(&mut text.as_bytes(), next).unwrap());
        assert_eq!(skipped, [499, 0, 0, 5000]);
    }
}
