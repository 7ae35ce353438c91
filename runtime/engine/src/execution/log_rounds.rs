//! Arranges the commands of a log in rounds, as `batched` and `batched_by_sender` of
//! `programs/log/rounds.py` do.
//!
//! Those functions define the result. This version is faster, because it makes no Python
//! objects.

use crate::values::interner::Interner;
use crate::values::scalar::DECIMAL;
use crate::values::word::{Mixer, TRUE, Value, Word};
use hashbrown::HashMap;
use std::ops::Range;

/// About how many bytes a batch may have, unless it is a single command.
pub const LARGEST: usize = 1 << 20;

struct Command {
    word: Word,
    /// The range of this command's keys in the list of the keys of all commands.
    keys: Range<usize>,
    size: usize,
    /// Whether this command may not get an earlier round than the one before it.
    follows: bool,
}

/// Return the number of rounds, the rounds, and what is left of the queue.
pub fn assign_rounds(
    interner: &mut Interner,
    queue: Word,
    slot: Word,
    by_sender: bool,
) -> Result<Word, String> {
    let (mut commands, given) = read(interner, queue)?;
    let keys: Vec<Word> = given.iter().map(|&key| canonical_word(interner, key)).collect();
    let Value::Int(slot) = interner.value(slot) else {
        return Err("batched: the slot is not an int".to_string());
    };
    if by_sender {
        let mut last = None;
        for command in &mut commands {
            let sender = sender_of(interner, command.word);
            command.follows = sender.is_some() && sender == last;
            last = sender;
        }
    }
    if commands.iter().map(|command| command.size).sum::<usize>() > LARGEST {
        let starts: Vec<usize> = (0..commands.len()).filter(|&at| !commands[at].follows).collect();
        let length = starts.len() as i64;
        let turn = if by_sender { slot } else { (slot * length).div_euclid(3) };
        commands.rotate_left(starts[turn.rem_euclid(length) as usize]);
    }
    let mut total = 0;
    let fits = |command: &&Command| {
        total += command.size;
        total <= LARGEST
    };
    let fitting = commands.iter().take_while(fits).count().max(1).min(commands.len());
    let mut rounds: Vec<Vec<Word>> = Vec::new();
    // For each key: the first round after the last command with this key.
    let mut free: HashMap<Word, usize, Mixer> =
        HashMap::with_capacity_and_hasher(keys.len(), Mixer);
    let (mut free_for_all, mut number) = (0, 0);
    for command in &commands[..fitting] {
        let keys = &keys[command.keys.clone()];
        let after = |key: &Word| free.get(key).copied().unwrap_or(0);
        let least = if command.follows { free_for_all.max(number) } else { free_for_all };
        number = match keys.is_empty() {
            true => rounds.len(),
            false => keys.iter().map(after).fold(least, usize::max),
        };
        if number == rounds.len() {
            rounds.push(Vec::new());
        }
        rounds[number].push(command.word);
        if keys.is_empty() {
            free_for_all = number + 1;
        }
        free.extend(keys.iter().map(|&key| (key, number + 1)));
    }
    let mut numbered = Vec::with_capacity(rounds.len());
    for (number, round) in rounds.iter().enumerate() {
        let pair = [interner.int(number as i64), interner.tuple(round)];
        numbered.push(interner.tuple(&pair));
    }
    let mut left = Vec::new();
    for command in &commands[fitting..] {
        let keys = interner.tuple(&given[command.keys.clone()]);
        left.push(interner.tuple(&[command.word, keys]));
    }
    let count = interner.int(rounds.len() as i64);
    let parts = [count, interner.tuple(&numbered), interner.tuple(&left)];
    Ok(interner.tuple(&parts))
}

/// Return the commands of a queue, and their keys.
fn read(interner: &Interner, queue: Word) -> Result<(Vec<Command>, Vec<Word>), String> {
    let Value::Tuple(pairs) = interner.value(queue) else {
        return Err("batched: the queue is not a tuple".to_string());
    };
    let mut commands: Vec<Command> = Vec::with_capacity(pairs.len());
    let mut all = Vec::with_capacity(2 * pairs.len());
    for &pair in pairs {
        let Value::Tuple(&[word, keys]) = interner.value(pair) else {
            return Err("batched: the queue has something else than pairs".to_string());
        };
        let Value::Tuple(keys) = interner.value(keys) else {
            return Err("batched: the keys are not a tuple".to_string());
        };
        let start = all.len();
        all.extend_from_slice(keys);
        match commands.last_mut() {
            Some(last) if last.word == word => last.keys.end = all.len(),
            _ => {
                let size = size_of(interner, word);
                commands.push(Command { word, keys: start..all.len(), size, follows: false });
            }
        }
    }
    Ok((commands, all))
}

/// Return the text with which a command begins.
fn sender_of(interner: &Interner, command: Word) -> Option<Word> {
    match interner.value(command) {
        Value::Tuple(&[first, ..]) if matches!(interner.value(first), Value::Str(_)) => Some(first),
        _ => None,
    }
}

/// Estimate how many bytes a value takes in a message. The estimate errs on the high side.
#[inline(always)]
pub fn size_of(interner: &Interner, word: Word) -> usize {
    match interner.value(word) {
        Value::Tuple(items) | Value::Set(items) => 5 + size_of_all(interner, items),
        Value::Str(text) => 5 + text.len(),
        Value::Bytes(bytes) => 5 + bytes.len(),
        Value::Scalar(_) => 20,
        _ => 9,
    }
}

/// The recursion is here, so that `size_of` can be inlined.
fn size_of_all(interner: &Interner, items: &[Word]) -> usize {
    items.iter().map(|&item| size_of(interner, item)).sum()
}

/// Return the same word for all values that are equal in Python, such as `1`, `1.0` and `True`.
fn canonical_word(interner: &mut Interner, word: Word) -> Word {
    match interner.value(word) {
        Value::Float(float) if float.fract() == 0.0 && float.abs() < 9e18 => {
            interner.int(float as i64)
        }
        Value::Bool(_) => interner.int(i64::from(word == TRUE)),
        Value::Scalar(_) if interner.scalar(word).code == DECIMAL => {
            interner.scalar(word).to_integer().map_or(word, |int| interner.int(int))
        }
        Value::Tuple(items) if !items.iter().all(|&item| is_canonical(interner, item)) => {
            let items: Vec<Word> =
                items.to_vec().iter().map(|&item| canonical_word(interner, item)).collect();
            interner.tuple(&items)
        }
        _ => word,
    }
}

/// Is it certain that `canonical_word` would return this word unchanged?
fn is_canonical(interner: &Interner, word: Word) -> bool {
    match interner.value(word) {
        Value::Float(_) | Value::Bool(_) | Value::Scalar(_) => false,
        Value::Tuple(items) => items.iter().all(|&item| is_canonical(interner, item)),
        _ => true,
    }
}
