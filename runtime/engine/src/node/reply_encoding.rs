//! Writes and reads the messages that answer the requests of a client.

use crate::node::frames::USUAL;
use crate::store::net_changes::next_value;
use crate::values::wire::{Reader, Undecodable, put_array, put_int, put_str, require};

/// How these messages begin: `[8, number, nil, [output, row]]` and `[12, output, numbers, rows]`.
const REPLY: &[u8] = b"\x94\x08";
const NO_ERROR: &[u8] = b"\xc0\x92";
const ANSWERS: &[u8] = b"\x94\x0c";

/// The result of an insert without rejected rows, `[0, []]`, and that of a confirmation.
pub const INSERTED: &[u8] = b"\x92\x00\x90";
pub const CONFIRMED: &[u8] = b"\xc0";

/// Return `[8, number, nil, result]`.
pub fn reply(number: i64, result: &[u8]) -> Vec<u8> {
    let mut body = REPLY.to_vec();
    put_int(&mut body, number);
    [&body[..], &[0xC0], result].concat()
}

/// Return the messages that carry some answers to one client. If `in_one` is set and the answers
/// are short, they share one message.
pub fn messages(output: &str, answers: &[(i64, &[u8])], in_one: bool) -> Vec<Vec<u8>> {
    if in_one && answers.len() > 1 {
        let body = answers_message(output, answers);
        if body.len() <= USUAL {
            return vec![body];
        }
    }
    let reply = |(number, row): &(i64, &[u8])| {
        let mut body = REPLY.to_vec();
        put_int(&mut body, *number);
        body.extend(NO_ERROR);
        put_str(&mut body, output.as_bytes());
        body.extend_from_slice(row);
        body
    };
    answers.iter().map(reply).collect()
}

pub fn answers_message(output: &str, answers: &[(i64, &[u8])]) -> Vec<u8> {
    let mut body = ANSWERS.to_vec();
    put_str(&mut body, output.as_bytes());
    put_array(&mut body, answers.len());
    answers.iter().for_each(|(number, _)| put_int(&mut body, *number));
    put_array(&mut body, answers.len());
    answers.iter().for_each(|(_, row)| body.extend_from_slice(row));
    body
}

/// The name of the output, and for each answer the number of its request and its packed row.
type Replies<'b> = (&'b str, Vec<(i64, &'b [u8])>);

pub fn replies(body: &[u8]) -> Result<Replies<'_>, Undecodable> {
    let mut reader = Reader::new(body);
    if reader.expect(REPLY).is_ok() {
        let number = reader.int()?;
        reader.expect(NO_ERROR)?;
        return Ok((reader.str()?, vec![(number, reader.rest())]));
    }
    reader.expect(ANSWERS)?;
    let output = reader.str()?;
    let numbers: Vec<i64> = (0..reader.array()?).map(|_| reader.int()).collect::<Result<_, _>>()?;
    require(reader.array()? == numbers.len())?;
    let mut rest = reader.rest();
    let rows = numbers.into_iter().map(|number| Ok((number, next_value(&mut rest)?)));
    Ok((output, rows.collect::<Result<_, Undecodable>>()?))
}
