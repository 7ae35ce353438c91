//! Reads the plan that `bloomish.runtime.evaluate.plan.planner` makes: dataclasses and nested tuples.

use crate::plan::expr::{Expr, Field, Packing};
use crate::plan::program::{
    AggregateColumn, AggregateName, AggregatePlan, BoundPlan, ComputedColumn, DeltaPlan, FactsPlan,
    Kind, Plan, RelationPlan, RulePlan, TwinPlan,
};
use crate::plan::steps::{
    self, Access, Atom, Branch, Each, Head, HeadArg, Hint, Operand, Order, Step, Steps,
};
use crate::values::interner::Interner;
use crate::values::operators::{Arith, Compare};
use crate::values::or_set::OrSetMethod;
use crate::values::python_conversion::from_python;
use crate::values::types::{Lattice, Type};
use crate::values::word::{NONE, Word};
use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use pyo3::types::PyTuple;

type Any<'a, 'py> = &'a Bound<'py, PyAny>;

/// Read an attribute. The name is interned, which makes Python's lookup much faster.
macro_rules! field {
    ($value:expr, $name:literal) => {
        $value.getattr(pyo3::intern!($value.py(), $name))
    };
}

fn bad(what: &str) -> PyErr {
    PyValueError::new_err(format!("plan: {what}"))
}

fn parts<'py>(value: Any<'_, 'py>) -> PyResult<(String, Vec<Bound<'py, PyAny>>)> {
    let tuple = value.cast::<PyTuple>().map_err(|_| bad("a tuple was expected"))?;
    let mut items: Vec<Bound<'py, PyAny>> = tuple.iter().collect();
    let tag = items.remove(0).extract()?;
    Ok((tag, items))
}

fn list<'py>(value: Any<'_, 'py>) -> PyResult<Vec<Bound<'py, PyAny>>> {
    value.try_iter()?.collect()
}

pub fn read_type(value: Any<'_, '_>, interner: &mut Interner) -> PyResult<Type> {
    let (tag, items) = parts(value)?;
    Ok(match tag.as_str() {
        "int" => Type::Int,
        "float" => Type::Float,
        "str" => Type::Str,
        "bytes" => Type::Bytes,
        "bool" => Type::Bool,
        "any" => Type::Any,
        "scalar" => Type::Scalar(items[0].extract()?),
        "choices" => Type::Choices(
            items.iter().map(|item| constant(item, interner)).collect::<PyResult<_>>()?,
        ),
        "Optional" => Type::Optional(Box::new(read_type(&items[0], interner)?)),
        "List" => Type::List(Box::new(read_type(&items[0], interner)?)),
        "tuple" => Type::Tuple(
            items.iter().map(|item| read_type(item, interner)).collect::<PyResult<_>>()?,
        ),
        _ => Type::Lattice(Box::new(read_lattice(value, interner)?)),
    })
}

pub fn read_lattice(value: Any<'_, '_>, interner: &mut Interner) -> PyResult<Lattice> {
    let (tag, items) = parts(value)?;
    let lattice =
        |place: usize, interner: &mut Interner| read_lattice(&items[place], interner).map(Box::new);
    Ok(match tag.as_str() {
        "Max" => Lattice::Max(read_type(&items[0], interner)?),
        "Min" => Lattice::Min(read_type(&items[0], interner)?),
        "Bool" => Lattice::Bool,
        "SetUnion" => Lattice::Set(read_type(&items[0], interner)?),
        "MapUnion" => Lattice::Map(read_type(&items[0], interner)?, lattice(1, interner)?),
        "Pair" => Lattice::Pair(lattice(0, interner)?, lattice(1, interner)?),
        "Lex" => Lattice::Lex(lattice(0, interner)?, lattice(1, interner)?),
        "Antichain" => Lattice::Antichain(lattice(0, interner)?, read_type(&items[1], interner)?),
        "user" => {
            let bottom = constant(&items[1], interner)?;
            Lattice::User(items[0].extract()?, bottom, read_type(&items[2], interner)?)
        }
        _ => return Err(bad(&tag)),
    })
}

fn constant(value: Any<'_, '_>, interner: &mut Interner) -> PyResult<Word> {
    let word = from_python(interner, value).map_err(PyValueError::new_err)?;
    interner.pin(word);
    Ok(word)
}

fn optional_type(value: Any<'_, '_>, interner: &mut Interner) -> PyResult<Option<Type>> {
    if value.is_none() {
        return Ok(None);
    }
    read_type(value, interner).map(Some)
}

fn read_expr(value: Any<'_, '_>, interner: &mut Interner) -> PyResult<Expr> {
    let (tag, items) = parts(value)?;
    let sub =
        |place: usize, interner: &mut Interner| read_expr(&items[place], interner).map(Box::new);
    let exprs = |place: usize, interner: &mut Interner| -> PyResult<Vec<Expr>> {
        list(&items[place])?.iter().map(|item| read_expr(item, interner)).collect()
    };
    let none = || Box::new(Expr::Const(NONE));
    Ok(match tag.as_str() {
        "reg" => Expr::Reg(items[0].extract()?),
        "const" => Expr::Const(constant(&items[0], interner)?),
        "neg" => Expr::Neg(sub(0, interner)?),
        "not" => Expr::Not(sub(0, interner)?),
        "tried" => Expr::Tried(sub(0, interner)?),
        "binary" => read_binary(&items, interner)?,
        "merge" => {
            let lattice = match items[0].is_none() {
                true => None,
                false => Some(read_lattice(&items[0], interner)?),
            };
            Expr::Merge(lattice, sub(1, interner)?, sub(2, interner)?)
        }
        "call" => Expr::Call(items[0].extract()?, exprs(1, interner)?),
        "unpacked" => Expr::Unpacked(items[0].extract()?, sub(1, interner)?),
        "batched" => Expr::Batched(sub(0, interner)?, sub(1, interner)?, false),
        "batched_by_sender" => Expr::Batched(sub(0, interner)?, sub(1, interner)?, true),
        "as_log_receives" => Expr::Packed(Packing::AsReceived, sub(0, interner)?),
        "with_set_marks" => Expr::Packed(Packing::Marked, sub(0, interner)?),
        "without_set_marks" => Expr::Packed(Packing::Unmarked, sub(0, interner)?),
        "end_of_vote_page" => Expr::Packed(Packing::NextPage, sub(0, interner)?),
        "size" => Expr::Size(sub(0, interner)?),
        "contains" => Expr::Contains(sub(0, interner)?, sub(1, interner)?),
        "or_contains" => Expr::OrSet(OrSetMethod::Contains, sub(0, interner)?, sub(1, interner)?),
        "or_tags" => Expr::OrSet(OrSetMethod::Tags, sub(0, interner)?, sub(1, interner)?),
        "or_elements" => Expr::OrSet(OrSetMethod::Elements, sub(0, interner)?, none()),
        "or_size" => Expr::OrSet(OrSetMethod::Size, sub(0, interner)?, none()),
        "at" => Expr::At(sub(0, interner)?, sub(1, interner)?, sub(2, interner)?),
        "when" => Expr::When(sub(0, interner)?, sub(1, interner)?, sub(2, interner)?),
        "here" => Expr::Here,
        "now" => Expr::Now,
        "tick" => Expr::TickNumber,
        "tuple" => Expr::Tuple(exprs(0, interner)?),
        "set" => Expr::Set(exprs(0, interner)?),
        "map" => {
            let mut pairs = Vec::new();
            for pair in list(&items[0])? {
                let (key, value): (Bound<'_, PyAny>, Bound<'_, PyAny>) = pair.extract()?;
                pairs.push((read_expr(&key, interner)?, read_expr(&value, interner)?));
            }
            Expr::Map(pairs)
        }
        "field" => Expr::Field(Box::new(Field {
            place: items[0].extract()?,
            type_: read_type(&items[1], interner)?,
            misfit: items[2].extract()?,
            lattice: items[3].extract()?,
            of: read_expr(&items[4], interner)?,
        })),
        "conform" => {
            Expr::Conform(read_type(&items[0], interner)?, items[1].extract()?, sub(2, interner)?)
        }
        _ => return Err(bad(&tag)),
    })
}

fn read_binary(items: &[Bound<'_, PyAny>], interner: &mut Interner) -> PyResult<Expr> {
    let op: String = items[0].extract()?;
    let left = Box::new(read_expr(&items[1], interner)?);
    let right = Box::new(read_expr(&items[2], interner)?);
    let arith = match op.as_str() {
        "and" => return Ok(Expr::And(left, right)),
        "or" => return Ok(Expr::Or(left, right)),
        "==" => return Ok(Expr::Compare(Compare::Eq, left, right)),
        "!=" => return Ok(Expr::Compare(Compare::Ne, left, right)),
        "<" => return Ok(Expr::Compare(Compare::Lt, left, right)),
        "<=" => return Ok(Expr::Compare(Compare::Le, left, right)),
        ">" => return Ok(Expr::Compare(Compare::Gt, left, right)),
        ">=" => return Ok(Expr::Compare(Compare::Ge, left, right)),
        "+" => Arith::Add,
        "-" => Arith::Sub,
        "*" => Arith::Mul,
        "/" => Arith::Div,
        "//" => Arith::Floor,
        "%" => Arith::Mod,
        "div" => Arith::Truncate,
        _ => return Err(bad(&op)),
    };
    Ok(Expr::Arith(arith, left, right))
}

fn read_operand(value: Any<'_, '_>, interner: &mut Interner) -> PyResult<Operand> {
    match read_expr(value, interner)? {
        Expr::Reg(reg) => Ok(Operand::Reg(reg)),
        Expr::Const(word) => Ok(Operand::Const(word)),
        _ => Err(bad("an operand is a register or a constant")),
    }
}

/// Read pairs of a place and an operand.
fn read_operands(value: Any<'_, '_>, interner: &mut Interner) -> PyResult<Box<[(u16, Operand)]>> {
    let pairs: Vec<(u16, Bound<'_, PyAny>)> = value.extract()?;
    pairs.iter().map(|(place, operand)| Ok((*place, read_operand(operand, interner)?))).collect()
}

/// Read a list of numbers, or of pairs of them.
fn numbers<'py, T: FromPyObjectOwned<'py>>(value: Any<'_, 'py>) -> PyResult<Box<[T]>> {
    value.extract::<Vec<T>>().map(Into::into)
}

fn read_atom(value: Any<'_, '_>, interner: &mut Interner) -> PyResult<Atom> {
    let key = list(&field!(value, "key")?)?;
    Ok(Atom {
        literal: field!(value, "literal")?.extract()?,
        relation: field!(value, "relation")?.extract()?,
        same: field!(value, "same")?.extract()?,
        ordered: field!(value, "ordered")?.extract()?,
        access: match field!(value, "access")?.extract::<i64>()? {
            -1 => Access::Scan,
            -2 => Access::Primary,
            -3 => Access::Delta,
            slot => Access::Index(slot as usize),
        },
        columns: numbers(&field!(value, "columns")?)?,
        key: key.iter().map(|operand| read_operand(operand, interner)).collect::<PyResult<_>>()?,
        binds: numbers(&field!(value, "binds")?)?,
        checks: read_operands(&field!(value, "checks")?, interner)?,
        equal: numbers(&field!(value, "equal")?)?,
        carried: Box::default(),
        order: read_order(&field!(value, "order")?, interner)?.map(Box::new),
    })
}

fn read_order(value: Any<'_, '_>, interner: &mut Interner) -> PyResult<Option<Order>> {
    if value.is_none() {
        return Ok(None);
    }
    let mut bounds = |name: &str| -> PyResult<Box<[steps::Bound]>> {
        let given: Vec<(Bound<'_, PyAny>, bool, f64, bool)> = value.getattr(name)?.extract()?;
        let read = |(value, is_strict, shift, is_prefix)| {
            Ok(steps::Bound { value: read_operand(&value, interner)?, is_strict, shift, is_prefix })
        };
        given.into_iter().map(read).collect()
    };
    let (least, most) = (bounds("least")?, bounds("most")?);
    let (equal, start) = (list(&field!(value, "equal")?)?, field!(value, "start")?);
    let tests = list(&field!(value, "witness_tests")?)?;
    Ok(Some(Order {
        column: field!(value, "column")?.extract()?,
        descending: field!(value, "descending")?.extract()?,
        first: field!(value, "first")?.extract()?,
        least,
        most,
        equal: equal.iter().map(|one| read_operand(one, interner)).collect::<PyResult<_>>()?,
        start: (!start.is_none()).then(|| read_operand(&start, interner)).transpose()?,
        skips_none: field!(value, "skips_none")?.extract()?,
        witness_tests: tests
            .iter()
            .map(|test| read_expr(test, interner))
            .collect::<PyResult<_>>()?,
        safe: field!(value, "safe")?.extract()?,
        is_lazy: field!(value, "is_lazy")?.extract()?,
    }))
}

fn read_computed(value: Any<'_, '_>, interner: &mut Interner) -> PyResult<ComputedColumn> {
    let mut values = Vec::new();
    for pair in list(&field!(value, "values")?)? {
        let (expr, type_): (Bound<'_, PyAny>, Bound<'_, PyAny>) = pair.extract()?;
        values.push((read_expr(&expr, interner)?, read_type(&type_, interner)?));
    }
    let tests = list(&field!(value, "tests")?)?;
    Ok(ComputedColumn {
        tests: tests.iter().map(|test| read_expr(test, interner)).collect::<PyResult<_>>()?,
        values,
        is_hashed: field!(value, "is_hashed")?.extract()?,
        is_timed: field!(value, "is_timed")?.extract()?,
        calls_user_function: field!(value, "calls_user_function")?.extract()?,
    })
}

fn read_each(value: Any<'_, '_>, interner: &mut Interner) -> PyResult<Each> {
    let constant = |&(place, operand): &(u16, Operand)| match operand {
        Operand::Const(word) => Ok((place, word)),
        Operand::Reg(_) => Err(bad("each: a constant was expected")),
    };
    let equal = read_operands(&field!(value, "equal")?, interner)?;
    Ok(Each {
        source: read_expr(&field!(value, "source")?, interner)?,
        count: field!(value, "width")?.extract()?,
        binds: numbers(&field!(value, "binds")?)?,
        same: read_operands(&field!(value, "same")?, interner)?,
        equal: equal.iter().map(constant).collect::<PyResult<_>>()?,
        uses: numbers(&field!(value, "uses")?)?,
        carried: Box::default(),
    })
}

fn read_step(step: Any<'_, '_>, interner: &mut Interner) -> PyResult<Step> {
    let kind: String = field!(step, "kind")?.extract()?;
    Ok(match kind.as_str() {
        "rows" => Step::Rows(read_atom(step, interner)?),
        "absent" => Step::Absent(read_atom(step, interner)?),
        "each" => Step::Each(read_each(step, interner)?),
        "test" => Step::Test {
            test: read_expr(&field!(step, "test")?, interner)?,
            uses: numbers(&field!(step, "uses")?)?,
        },
        "fork" => Step::Fork(Vec::new()),
        "hint" => {
            let amount = field!(step, "amount")?;
            Step::Hint(Hint {
                reg: field!(step, "register")?.extract()?,
                value: read_expr(&field!(step, "value")?, interner)?,
                relation: field!(step, "relation")?.extract()?,
                amount: (!amount.is_none()).then(|| read_expr(&amount, interner)).transpose()?,
                uses: numbers(&field!(step, "uses")?)?,
            })
        }
        "same" | "let" => {
            let reg = field!(step, "register")?.extract()?;
            let value = read_expr(&field!(step, "value")?, interner)?;
            let type_ = optional_type(&field!(step, "type")?, interner)?;
            let uses = numbers(&field!(step, "uses")?)?;
            match kind == "let" {
                true => Step::Let { reg, value, type_, uses },
                false => Step::Same { reg, value, type_, uses },
            }
        }
        _ => return Err(bad(&kind)),
    })
}

fn read_steps(value: Any<'_, '_>, head: &[HeadArg], interner: &mut Interner) -> PyResult<Steps> {
    let mut steps = Vec::new();
    read_path(value, &mut steps, interner)?;
    Ok(Steps::new(steps, head))
}

/// Append a list of steps to `steps`, and after it the branches of its forks.
fn read_path(value: Any<'_, '_>, steps: &mut Vec<Step>, interner: &mut Interner) -> PyResult<()> {
    let (first, path) = (steps.len(), list(value)?);
    for step in &path {
        steps.push(read_step(step, interner)?);
    }
    for (step, at) in path.iter().zip(first..) {
        if matches!(steps[at], Step::Fork(_)) {
            let mut branches = Vec::new();
            for branch in list(&field!(step, "branches")?)? {
                steps.push(Step::End);
                let start = steps.len();
                read_path(&branch, steps, interner)?;
                branches.push(Branch::new(steps, start));
            }
            steps[at] = Step::Fork(branches);
        }
    }
    Ok(())
}

fn read_relation(value: Any<'_, '_>, interner: &mut Interner) -> PyResult<RelationPlan> {
    let kind: String = field!(value, "kind")?.extract()?;
    let mut merges = Vec::new();
    for merge in list(&field!(value, "merges")?)? {
        let (column, lattice): (usize, Bound<'_, PyAny>) = merge.extract()?;
        merges.push((column, read_lattice(&lattice, interner)?));
    }
    let mut types = Vec::new();
    for type_ in list(&field!(value, "types")?)? {
        types.push(read_type(&type_, interner)?);
    }
    let mut computed = Vec::new();
    for column in list(&field!(value, "computed")?)? {
        computed.push(read_computed(&column, interner)?);
    }
    Ok(RelationPlan {
        name: field!(value, "name")?.extract()?,
        arity: field!(value, "arity")?.extract()?,
        key: field!(value, "key")?.extract()?,
        kind: match kind.as_str() {
            "base" => Kind::Base,
            "table" => Kind::Table,
            "view" => Kind::View,
            "event" => Kind::Event,
            _ => return Err(bad(&kind)),
        },
        ephemeral: field!(value, "ephemeral")?.extract()?,
        tracked: field!(value, "tracked")?.extract()?,
        ranked: field!(value, "ranked")?.extract()?,
        sourced: field!(value, "sourced")?.extract()?,
        metered: field!(value, "metered")?.extract()?,
        plain: field!(value, "plain")?.extract()?,
        merges,
        indexes: field!(value, "indexes")?.extract()?,
        computed,
        types,
    })
}

fn read_aggregate(value: Any<'_, '_>) -> PyResult<AggregatePlan> {
    let mut columns = Vec::new();
    for column in list(&field!(value, "columns")?)? {
        let (text, at, by, others): (String, usize, usize, Vec<usize>) = column.extract()?;
        let name = match text.as_str() {
            "count" => AggregateName::Count,
            "count distinct" => AggregateName::CountDistinct,
            "sum" => AggregateName::Sum,
            "min" => AggregateName::Min,
            "max" => AggregateName::Max,
            "avg" => AggregateName::Avg,
            "argmax" => AggregateName::ArgMax,
            "argmin" => AggregateName::ArgMin,
            "collect" => AggregateName::Collect,
            "choose" => AggregateName::Choose,
            "index" => AggregateName::Index,
            _ => AggregateName::InPython,
        };
        columns.push(AggregateColumn { name, text, value: at, by, others });
    }
    Ok(AggregatePlan {
        group: field!(value, "group")?.extract()?,
        plain: field!(value, "plain")?.extract()?,
        ranks: columns.iter().any(|c| c.name == AggregateName::Index),
        columns,
        cut: field!(value, "cut")?.extract::<Option<u32>>()?.unwrap_or(u32::MAX),
        rule: field!(value, "rule")?.extract()?,
        never_fails: field!(value, "never_fails")?.extract()?,
        running: field!(value, "running")?.extract()?,
    })
}

fn read_twins(value: Any<'_, '_>, interner: &mut Interner) -> PyResult<Option<TwinPlan>> {
    if value.is_none() {
        return Ok(None);
    }
    let tests = read_steps(&field!(value, "tests")?, &[], interner)?;
    Ok(Some(TwinPlan { columns: field!(value, "columns")?.extract()?, tests }))
}

fn read_rule(value: Any<'_, '_>, interner: &mut Interner) -> PyResult<RulePlan> {
    let mut args = Vec::new();
    for arg in list(&field!(value, "args")?)? {
        let (expr, known): (Bound<'_, PyAny>, bool) = arg.extract()?;
        args.push(HeadArg { value: read_expr(&expr, interner)?, known });
    }
    let mut deltas = Vec::new();
    for delta in list(&field!(value, "deltas")?)? {
        deltas.push(DeltaPlan {
            literal: field!(delta, "literal")?.extract()?,
            relation: field!(delta, "relation")?.extract()?,
            negated: field!(delta, "negated")?.extract()?,
            same: field!(delta, "same")?.extract()?,
            steps: read_steps(&field!(delta, "steps")?, &args, interner)?,
            shown: field!(delta, "shown")?.extract()?,
            twins: read_twins(&field!(delta, "twins")?, interner)?.map(Box::new),
        });
    }
    let bound = field!(value, "bound")?;
    let aggregate = field!(value, "aggregate")?;
    let registers: u16 = field!(value, "registers")?.extract()?;
    let head = Head::new(&args, registers);
    Ok(RulePlan {
        name: field!(value, "name")?.extract()?,
        head: field!(value, "head")?.extract()?,
        registers: usize::from(registers) + head.computed.len(),
        each_tick: field!(value, "each_tick")?.extract()?,
        full: read_steps(&field!(value, "full")?, &args, interner)?,
        deltas: deltas.into(),
        bound: match bound.is_none() {
            true => None,
            false => Some(BoundPlan {
                width: field!(bound, "width")?.extract()?,
                register: field!(bound, "register")?.extract()?,
                steps: read_steps(&field!(bound, "steps")?, &args, interner)?,
            }),
        },
        aggregate: match aggregate.is_none() {
            true => None,
            false => Some(Box::new(read_aggregate(&aggregate)?)),
        },
        reads: numbers(&field!(value, "reads")?)?,
        copies: field!(value, "copies")?.extract()?,
        calls: numbers(&field!(value, "calls")?)?,
        lenient: field!(value, "lenient")?.extract()?,
        is_optional: field!(value, "is_optional")?.extract()?,
        totals: field!(value, "totals")?.extract::<Option<_>>()?.map(Box::new),
        more: numbers(&field!(value, "more")?)?,
        counts_changes: field!(value, "counts_changes")?.extract()?,
        args: head,
    })
}

fn read_facts(value: Any<'_, '_>, interner: &mut Interner) -> PyResult<FactsPlan> {
    let mut rows = Vec::new();
    for row in list(&field!(value, "rows")?)? {
        for item in list(&row)? {
            rows.push(constant(&item, interner)?);
        }
    }
    Ok(FactsPlan {
        relation: field!(value, "relation")?.extract()?,
        rows,
        at: field!(value, "at")?.extract()?,
        table: field!(value, "table")?.extract()?,
        durable: field!(value, "durable")?.extract()?,
        roster: field!(value, "roster")?.extract()?,
    })
}

/// Read a `bloomish.runtime.evaluate.plan.planner.Plan`.
pub fn read_plan(value: Any<'_, '_>, interner: &mut Interner) -> PyResult<Plan> {
    let each = |name: &str| list(&value.getattr(name)?);
    let mut relations = Vec::new();
    for relation in each("relations")? {
        relations.push(read_relation(&relation, interner)?);
    }
    let mut rules = Vec::new();
    for rule in each("rules")? {
        rules.push(read_rule(&rule, interner)?);
    }
    let mut facts = Vec::new();
    for fact in each("facts")? {
        facts.push(read_facts(&fact, interner)?);
    }
    Ok(Plan {
        relations,
        rules,
        facts,
        strata: field!(value, "strata")?.extract()?,
        tables: field!(value, "tables")?.extract()?,
        staged: field!(value, "staged")?.extract()?,
        sends: field!(value, "sends")?.extract()?,
        outputs: field!(value, "outputs")?.extract()?,
        arrivals: field!(value, "arrivals")?.extract()?,
        contents: field!(value, "contents")?.extract()?,
        cuts: field!(value, "cuts")?.extract()?,
        budget: field!(value, "budget")?.extract()?,
        last_time: field!(value, "last_time")?.extract()?,
        few: field!(value, "few")?.extract()?,
    })
}
