//! The programs of `benchmarks/batches.py`, compiled by the crate `ascent`.
//!
//! `ascent-batches WORKLOAD FOLDER` reads the workload's files, and prints one line of JSON. The
//! processor time in it ends when the result is known, before the checksum is computed.

use std::path::{Path, PathBuf};

use ascent::{Dual, ascent_run};
use cpu_time::ProcessTime;

type Pair = (u32, u32);
type Triple = (u32, u32, u32);

/// A running workload: where its files are, and when it began.
struct Run {
    folder: PathBuf,
    begun: ProcessTime,
}

impl Run {
    fn read<Row>(&self, name: &str, width: usize, row: impl Fn(&[u32]) -> Row) -> Vec<Row> {
        let path = self.folder.join(name).with_extension("tsv");
        let text = std::fs::read_to_string(path).expect("an input file");
        let cells = text.split_ascii_whitespace().map(|cell| cell.parse().expect("a number"));
        cells.collect::<Vec<u32>>().chunks_exact(width).map(row).collect()
    }

    fn pairs(&self, name: &str) -> Vec<Pair> {
        self.read(name, 2, |cells| (cells[0], cells[1]))
    }

    fn triples(&self, name: &str) -> Vec<Triple> {
        self.read(name, 3, |cells| (cells[0], cells[1], cells[2]))
    }

    /// Print the figures of a result. `checksum` in `datalog_programs.py` is the same sum.
    fn finish(&self, pairs: &[&[Pair]], triples: &[&[Triple]]) {
        let cpu = self.begun.elapsed().as_secs_f64();
        let pairs = pairs.iter().copied().flatten().map(|&(a, b)| (u128::from(a), u128::from(b)));
        let triples = triples.iter().copied().flatten();
        let triples =
            triples.map(|&(a, b, c)| (u128::from(a), u128::from(b) * 100_003 + u128::from(c)));
        let (rows, checksum) = pairs
            .chain(triples)
            .fold((0, 0), |(rows, sum), (a, b)| (rows + 1, sum + a * 31 + b * 17 + a * b % 1009));
        println!(r#"{{"rows": {rows}, "checksum": {checksum}, "cpu": {cpu}}}"#);
    }
}

fn closure(run: &Run, file: &str) {
    let result = ascent_run! {
        relation edge(u32, u32) = run.pairs(file);
        relation path(u32, u32);

        path(x, y) <-- edge(x, y);
        path(x, z) <-- path(x, y), edge(y, z);
    };
    run.finish(&[&result.path], &[]);
}

fn same_generation(run: &Run) {
    let result = ascent_run! {
        relation parent(u32, u32) = run.pairs("w3");
        relation same(u32, u32);

        same(x, y) <-- parent(x, z), parent(y, z);
        same(x, y) <-- parent(x, z), same(z, w), parent(y, w);
    };
    run.finish(&[&result.same], &[]);
}

fn distances(run: &Run) {
    let result = ascent_run! {
        relation edge(u32, u32, u32) = run.triples("w4");
        lattice distance(u32, Dual<u32>) = vec![(0, Dual(0))];

        distance(y, Dual(d.0 + c)) <-- distance(x, d), edge(x, y, c);
    };
    let plain: Vec<Pair> = result.distance.iter().map(|&(node, Dual(d))| (node, d)).collect();
    run.finish(&[&plain], &[]);
}

fn aliases(run: &Run) {
    let result = ascent_run! {
        relation assign(u32, u32) = run.pairs("w5_assign");
        relation dereference(u32, u32) = run.pairs("w5_dereference");
        relation value_flow(u32, u32);
        relation memory_alias(u32, u32);
        relation value_alias(u32, u32);
        // Ascent joins in the written order, and is faster with the last rule in two halves.
        relation half(u32, u32);

        value_flow(x, y) <-- assign(x, y);
        value_flow(x, x), memory_alias(x, x) <-- assign(x, _);
        value_flow(x, x), memory_alias(x, x) <-- assign(_, x);
        value_flow(x, y) <-- assign(x, z), memory_alias(z, y);
        value_flow(x, y) <-- value_flow(x, z), value_flow(z, y);
        memory_alias(x, w) <-- dereference(y, x), value_alias(y, z), dereference(z, w);
        value_alias(x, y) <-- value_flow(z, x), value_flow(z, y);
        half(x, w) <-- value_flow(z, x), memory_alias(z, w);
        value_alias(x, y) <-- half(x, w), value_flow(w, y);
    };
    run.finish(&[&result.value_flow, &result.memory_alias, &result.value_alias], &[]);
}

fn andersen(run: &Run) {
    let result = ascent_run! {
        relation address(u32, u32) = run.pairs("address");
        relation copy(u32, u32) = run.pairs("copy");
        relation load(u32, u32) = run.pairs("load");
        relation store(u32, u32) = run.pairs("store");
        relation points_to(u32, u32);

        points_to(x, y) <-- address(x, y);
        points_to(x, z) <-- copy(x, y), points_to(y, z);
        points_to(x, w) <-- load(x, y), points_to(y, z), points_to(z, w);
        points_to(z, w) <-- store(x, y), points_to(x, z), points_to(y, w);
    };
    run.finish(&[&result.points_to], &[]);
}

fn borrows(run: &Run) {
    let result = ascent_run! {
        relation step(u32, u32) = run.pairs("step");
        relation live(u32, u32) = run.pairs("live");
        relation outlives(u32, u32, u32) = run.triples("outlives");
        relation borrow(u32, u32, u32) = run.triples("borrow");
        relation kill(u32, u32) = run.pairs("kill");
        relation invalidate(u32, u32) = run.pairs("invalidate");
        relation subset(u32, u32, u32);
        relation contains(u32, u32, u32);
        relation error(u32, u32);

        subset(x, y, p) <-- outlives(x, y, p);
        subset(x, z, p) <-- subset(x, y, p), subset(y, z, p);
        subset(x, y, q) <-- subset(x, y, p), step(p, q), live(x, q), live(y, q);
        contains(x, loan, p) <-- borrow(x, loan, p);
        contains(y, loan, p) <-- contains(x, loan, p), subset(x, y, p);
        contains(x, loan, q) <-- contains(x, loan, p), step(p, q), !kill(loan, p), live(x, q);
        error(loan, p) <-- invalidate(loan, p), contains(x, loan, p), live(x, p);
    };
    run.finish(&[&result.error], &[&result.subset, &result.contains]);
}

fn triangles(run: &Run) {
    let result = ascent_run! {
        relation link(u32, u32) = run.pairs("link");
        relation triangle(u32, u32, u32);

        triangle(x, y, z) <-- link(x, y), link(y, z), link(x, z);
    };
    run.finish(&[], &[&result.triangle]);
}

fn main() {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let [workload, folder] = &words[..] else { panic!("usage: ascent-batches WORKLOAD FOLDER") };
    let run = Run { folder: Path::new(folder).to_owned(), begun: ProcessTime::now() };
    match workload.as_str() {
        "w1" | "w2" => closure(&run, workload),
        "w3" => same_generation(&run),
        "w4" => distances(&run),
        "w5" => aliases(&run),
        "andersen" => andersen(&run),
        "borrows" => borrows(&run),
        "triangles" => triangles(&run),
        other => panic!("there is no workload {other}"),
    }
}
