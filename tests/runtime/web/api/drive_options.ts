// Drives what the client of release 0.7.0 lacks. test_typescript.py passes the address of the API.
import { Aborted, Refused, Vault } from "./vault.js";

declare const process: { argv: string[] };
const options = { url: process.argv[2] ?? "", headers: { Authorization: "ada" } };

function require(holds: boolean, what: string): void {
  if (!holds) throw new Error(what);
}

/** Return a client whose first response is lost. `meanwhile` runs before the client notices that. */
function losing(meanwhile: () => void): Vault {
  let isFirst = true;
  return new Vault({
    ...options,
    fetch: async (address, request) => {
      const response = await fetch(address, request);
      if (!isFirst) return response;
      isFirst = false;
      meanwhile();
      throw new TypeError("the response is lost");
    },
  });
}

/** Return a stream of events that has the same answer twice, with its members in other orders. */
async function reordered(): Promise<Response> {
  const events = ['{"rows":[{"part":1}],"watch":0}', '{"watch":0,"rows":[{"part":1}]}', '{"rows":[{"part":2}],"watch":0}'];
  return new Response(events.map((one) => `data: ${one}\n\n`).join(""));
}

async function main(): Promise<void> {
  const [vault, ending] = [new Vault(options), new AbortController()];
  const aborted: unknown = await losing(() => ending.abort())
    .put({ box: "options", n: 1 }, { signal: ending.signal }).catch((error) => error);
  if (!(aborted instanceof Aborted)) throw new Error(`the call has thrown ${aborted}`);
  require(aborted instanceof DOMException && aborted.name === "AbortError", "it is no AbortError");
  await vault.put({ box: "options", n: 1 }, { idempotencyKey: aborted.idempotencyKey });

  const refused: unknown = await losing(() => {}).put({ box: "options", n: -1 }).catch((error) => error);
  require(refused instanceof Refused && refused.reason === "negative", `a repeated call has got ${refused}`);

  for (const n of [2, 3]) await vault.put({ box: "options", n });
  const pages = [];
  for await (const rows of vault.pages_inside({ box: "options" }, { limit: 2 })) pages.push(rows.map((row) => row.n));
  require(pages.join("|") === "1,2|3", `the pages are ${pages.join("|")}`);
  const first = await new Promise<number>((resolve) => {
    vault.watch_inside({ box: "options" }, { limit: 1, onAnswer: ({ rows }) => resolve(rows.length) });
  });
  vault.connection.close();
  require(first === 1, "a watch has ignored its limit");

  const [parts, replaying] = [[] as bigint[], new Vault({ ...options, fetch: reordered })];
  await new Promise<void>((resolve) => {
    replaying.watch_share({ n: 1 }, { onAnswer: ({ rows }) => parts.push(rows[0]?.part ?? 0n) > 1 && resolve() });
  });
  replaying.connection.close();
  require(parts.join() === "1,2", `the watch has got ${parts}`);
}

void main().then(() => console.log("passed"));
