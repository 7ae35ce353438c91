//! The views of `benchmarks/views.py`, on the crate `differential-dataflow` with one worker.
//!
//! `differential-views VIEW FOLDER BATCH CHANGES LEVELS` fills the view from the folder's files.
//! Then it applies so many changes in batches, and waits for the result of each batch. It prints
//! one line of JSON. `LEVELS` is the height of the tree that finds the top three.

use std::cell::Cell;
use std::path::Path;
use std::rc::Rc;

use cpu_time::ProcessTime;
use differential_dataflow::VecCollection;
use differential_dataflow::input::{Input, InputSession};
use differential_dataflow::operators::{CountTotal, Iterate};
use timely::dataflow::operators::probe::Handle;
use timely::worker::Worker;

type Pair = (i64, i64);
type Rows<'scope, Row> = VecCollection<'scope, u64, Row, isize>;

/// So many rows go in at once while a view is filled.
const FILLING: usize = 10_000;
/// A node of the tree for the top three has so many children.
const FAN_OUT: i64 = 16;

struct Job<'a> {
    folder: &'a Path,
    batch: usize,
    changes: usize,
    probe: Handle<u64>,
    /// The sum over all changes of the view. Each is weighted with the number of its batch.
    checksum: Rc<Cell<i128>>,
}

impl Job<'_> {
    fn read<Row>(&self, name: &str, row: impl Fn(&[i64]) -> Row) -> Vec<Row> {
        let path = self.folder.join(name).with_extension("tsv");
        let text = std::fs::read_to_string(path).expect("an input file");
        let cells = |line: &str| line.split('\t').map(|n| n.parse().expect("a number")).collect();
        text.lines().map(cells).map(|cells: Vec<i64>| row(&cells)).collect()
    }

    fn pairs(&self, name: &str) -> Vec<Pair> {
        self.read(name, |cells| (cells[0], cells[1]))
    }

    fn watch(&self, view: Rows<'_, Pair>) {
        let checksum = self.checksum.clone();
        let add = move |&((a, b), batch, sign): &(Pair, u64, isize)| {
            let (a, b) = (i128::from(a), i128::from(b));
            let weight = (i128::from(batch) + 1) * sign as i128;
            checksum.set(checksum.get() + weight * (a * 31 + b * 17 + a * b % 1009));
        };
        view.inspect(add).probe_with(&self.probe);
    }

    /// Fill the view, change it, and print the figures. The `others` stay open, as tables do.
    fn measure<Row: differential_dataflow::Data + Copy>(
        &self,
        worker: &mut Worker,
        mut table: InputSession<u64, Row, isize>,
        mut others: Vec<(InputSession<u64, Pair, isize>, Vec<Pair>)>,
        row: impl Fn(&[i64]) -> Row,
    ) {
        let first = self.read("first", |cells| (row(cells), 1));
        let changes = self.read("changes", |cells| (row(&cells[1..]), cells[0] as isize));
        let changes = &changes[..self.changes];
        let empty = resident_bytes();
        for (input, rows) in &mut others {
            rows.iter().for_each(|&pair| input.insert(pair));
        }
        let mut apply = |batch: &[(Row, isize)]| {
            let next = table.time() + 1;
            batch.iter().for_each(|&(row, sign)| table.update(row, sign));
            table.advance_to(next);
            table.flush();
            for (input, _) in &mut others {
                input.advance_to(next);
                input.flush();
            }
            worker.step_while(|| self.probe.less_than(&next));
        };
        first.chunks(FILLING).for_each(&mut apply);
        let begun = ProcessTime::now();
        changes.chunks(self.batch).for_each(&mut apply);
        let cpu = begun.elapsed().as_secs_f64();
        let (bytes, checksum) = (resident_bytes() - empty, self.checksum.get());
        println!(r#"{{"checksum": {checksum}, "cpu": {cpu}, "bytes": {bytes}}}"#);
    }
}

/// Return the memory of the process, without what the allocator can give back.
fn resident_bytes() -> i64 {
    // SAFETY: both functions take a number, and have no precondition.
    let page = unsafe {
        libc::malloc_trim(0);
        libc::sysconf(libc::_SC_PAGESIZE)
    };
    let sizes = std::fs::read_to_string("/proc/self/statm").expect("Linux");
    let pages = sizes.split_whitespace().nth(1).and_then(|pages| pages.parse::<i64>().ok());
    pages.expect("the resident pages") * page
}

/// The revenue of each region. A sale is (id, customer, product, amount).
fn revenue(job: &Job, worker: &mut Worker) {
    let (sales, customers, products) = worker.dataflow(|scope| {
        let (sale_input, sales) = scope.new_collection::<[i64; 4], isize>();
        let (customer_input, regions) = scope.new_collection::<Pair, isize>();
        let (product_input, prices) = scope.new_collection::<Pair, isize>();
        let by_customer = sales.map(|[_, customer, product, amount]| (customer, (product, amount)));
        let by_product = by_customer
            .join_map(regions, |_, &(product, amount), &region| (product, (region, amount)));
        let paid =
            by_product.join_map(prices, |_, &(region, amount), price| (region, amount * price));
        let totals = paid.explode(|(region, money)| [(region, money as isize)]).count_total();
        job.watch(totals.map(|(region, money)| (region, money as i64)));
        (sale_input, customer_input, product_input)
    });
    let others = vec![(customers, job.pairs("customers")), (products, job.pairs("products"))];
    job.measure(worker, sales, others, |cells| [cells[0], cells[1], cells[2], cells[3]]);
}

/// The three highest scores of each group. A score is (id, group, points).
///
/// `reduce` reads a whole group at each change. So a large group is faster as a tree: each level
/// finds the top three of its buckets, and passes only those on.
fn top_three(job: &Job, worker: &mut Worker, levels: u32) {
    fn least<Key>(_: &Key, sorted: &[(&i64, isize)], kept: &mut Vec<(i64, isize)>) {
        kept.extend(sorted.iter().take(3).map(|&(&negated, _)| (negated, 1)));
    }
    let scores = worker.dataflow(|scope| {
        let (input, scores) = scope.new_collection::<[i64; 3], isize>();
        let mut left = scores.map(|[id, group, points]| ((group, id), -points));
        for buckets in (1..levels).rev().map(|level| FAN_OUT.pow(level)) {
            let bucketed = left.map(move |((group, id), negated)| ((group, id % buckets), negated));
            left = bucketed.reduce(least);
        }
        let best = left.map(|((group, _), negated)| (group, negated)).reduce(least);
        job.watch(best.map(|(group, negated)| (group, -negated)));
        input
    });
    job.measure(worker, scores, Vec::new(), |cells| [cells[0], cells[1], cells[2]]);
}

/// The nodes that can be reached from the roots. A root is (node, 0).
fn reachable(job: &Job, worker: &mut Worker) {
    let (edges, roots) = worker.dataflow(|scope| {
        let (edge_input, edges) = scope.new_collection::<Pair, isize>();
        let (root_input, roots) = scope.new_collection::<Pair, isize>();
        let roots = roots.map(|(node, _)| node);
        let reached = roots.clone().iterate(|inner, reached| {
            let next = edges.enter(inner).semijoin(reached).map(|(_, target)| target);
            next.concat(roots.enter(inner)).distinct()
        });
        job.watch(reached.map(|node| (node, 0)));
        (edge_input, root_input)
    });
    job.measure(worker, edges, vec![(roots, job.pairs("roots"))], |cells| (cells[0], cells[1]));
}

fn main() {
    let words: Vec<String> = std::env::args().skip(1).collect();
    timely::execute_directly(move |worker| {
        let [view, folder, batch, changes, levels] = &words[..] else {
            panic!("usage: differential-views VIEW FOLDER BATCH CHANGES LEVELS")
        };
        let job = Job {
            folder: Path::new(folder),
            batch: batch.parse().expect("the size of a batch"),
            changes: changes.parse().expect("the number of changes"),
            probe: Handle::new(),
            checksum: Rc::default(),
        };
        match view.as_str() {
            "revenue" => revenue(&job, worker),
            "top" => top_three(&job, worker, levels.parse().expect("the number of levels")),
            "reachable" => reachable(&job, worker),
            other => panic!("there is no view {other}"),
        }
    });
}
