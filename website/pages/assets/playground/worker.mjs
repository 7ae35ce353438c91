// Runs bloomish in the browser, beside the page, so that the page never waits for it.

import { load } from "./load.mjs";
import { loadPyodide } from "./pyodide.mjs";

async function install(python, archive) {
  const folder = python.runPython("import site; site.getsitepackages()[0]");
  python.unpackArchive(await (await archive).arrayBuffer(), "zip", { extractDir: folder });
}

async function start() {
  const [archive, player] = [load("bloomish.zip"), load("player.py")];
  const python = await loadPyodide({ indexURL: new URL(".", import.meta.url).href });
  await install(python, archive);
  python.runPython(await (await player).text());
  postMessage({ kind: "ready" });
  return python;
}

const started = start().catch(start); // once more, as in load.mjs
const judging = started.then(async (python) => {
  const answers = load("answers.txt"); // what the solver has said about the book, as its cache
  await install(python, load("networkx.zip"));
  const folder = python.runPython("import os; os.environ['XDG_CACHE_HOME'] = '/tmp'; '/tmp/bloomish'");
  python.FS.mkdirTree(folder);
  python.FS.writeFile(`${folder}/answers-.txt`, await (await answers).text());
});
const newest = {}; // the number of the newest question of each kind

onmessage = async ({ data }) => {
  const { number, kind } = data;
  newest[kind] = number;
  try {
    const python = await started;
    if (kind === "judge" || kind === "serve") await judging;
    await new Promise((resolve) => setTimeout(resolve)); // until newer questions have arrived
    if (newest[kind] !== number) return;
    const answer = python.globals.get("answer");
    postMessage({ number, kind, ...JSON.parse(answer(JSON.stringify(data))) });
  } catch (error) {
    postMessage({ number, kind, error: String(error) });
  }
};
