// Drives the generated client in Node. test_typescript.py passes the address of the API.
import {
  Failed, Forbidden, OutcomeUnknown, Refused, ServiceError, SessionLost, Unavailable, Vault,
  type ClientOptions, type EchoRow,
} from "./vault.js";

declare const process: { argv: string[] };
const url = process.argv[2] ?? "";

function text(value: unknown): string {
  return JSON.stringify(value, (_, one) => (typeof one === "bigint" ? `${one}n` : one === Infinity ? "inf" : one));
}

function same(found: unknown, wanted: unknown): void {
  if (text(found) !== text(wanted)) throw new Error(`${text(found)} is not ${text(wanted)}`);
}

async function thrown<Kind>(kind: new (...given: never[]) => Kind, work: Promise<unknown>): Promise<Kind> {
  const error: unknown = await work.then(() => "nothing", (one) => one);
  if (error instanceof kind) return error;
  throw new Error(`the call has thrown ${error}, and no ${kind.name}`);
}

async function until(holds: () => boolean): Promise<void> {
  for (let looks = 0; !holds(); looks++) {
    if (looks > 3000) throw new Error(`in vain: ${holds}`);
    await new Promise((resolve) => setTimeout(resolve, 10));
  }
}

function client(more: Partial<ClientOptions> = {}): Vault {
  return new Vault({ url, headers: { Authorization: "ada" }, ...more });
}

const scenes: Record<string, () => Promise<void>> = {
  async values() {
    const row: EchoRow = {
      n: 9223372036854775807n, price: "12345678901234567890.123456789", day: "0001-01-31",
      at: "2030-01-31T09:00:00.000001+00:00", span: "P3DT4H", raw: Uint8Array.of(0, 255), weight: Infinity,
      size: "large", level: 2, note: null, place: { street: '" 12345678901234567890\u2028\n', floor: -9007199254740993n },
      lines: JSON.parse('{"$int": "1", "__proto__": "2", "bytes": "00"}'), pair: [1n, 1e20],
      anything: [1, 2.5, 9007199254740993n, "3", Uint8Array.of(7)],
    };
    same((await client().echo(row)).rows, [row]);
    const { note: _note, ...others } = row;
    const given = { ...others, n: 3, at: new Date(1500) };
    same((await client().echo(given)).rows, [{ ...row, n: 3n, at: "1970-01-01T00:00:01.500000+00:00" }]);
    await thrown(RangeError, client().echo({ ...row, n: 2 ** 53 }));
  },

  async errors() {
    const refusal = await thrown(Refused, client().put({ box: "errors", n: -1 }));
    same([refusal.reason, refusal.status, refusal.name], ["negative", 409, "Refused"]);
    const named = await thrown(Refused, client().put({ box: "errors", n: -1001 }));
    same([named.reason, named.status, named.rows], ["negative", 403, []]);
    // @ts-expect-error: no rule has this reason
    refusal.reason === "positive";
    same((await thrown(Refused, client().put({ box: "errors", n: 1001 }))).rows, [[1001]]);
    await thrown(Failed, client().share({ n: 0 }));
    await thrown(Forbidden, client({ headers: {} }).share({ n: 1 }));
    // @ts-expect-error: an argument is missing
    same((await thrown(ServiceError, client().put({ box: "errors" }))).error, "bad_argument");
    const lost = client({ session: "damaged" });
    await thrown(SessionLost, lost.share({ n: 1 }));
    same((await lost.share({ n: 4 })).rows, [{ part: 3n }]);
    await thrown(DOMException, client().share({ n: 1 }, { signal: AbortSignal.abort() }));
  },

  async retries() {
    const sessions: (string | null)[] = [];
    let faults: (() => Response)[] = [];
    const flaky = client({
      fetch: async (address, options) => {
        sessions.push(new Headers(options?.headers).get("Bloomish-Session"));
        const response = await fetch(address, options);
        return faults.shift()?.() ?? response;
      },
    });
    const lost = () => { throw new TypeError("the response is lost"); };
    faults = [lost, () => new Response("<h1>Bad Gateway</h1>", { status: 502 })];
    await flaky.put({ box: "retries", n: 1 });
    faults = Array(99).fill(lost);
    const { idempotencyKey } = await thrown(OutcomeUnknown, flaky.put({ box: "retries", n: 2 }, { timeout: 1 }));
    await thrown(Unavailable, flaky.share({ n: 1 }, { timeout: 0.3 }));
    faults = [lost, () => new Response("", { status: 401 })];
    await thrown(OutcomeUnknown, flaky.put({ box: "retries", n: 2 }, { idempotencyKey }));
    await flaky.put({ box: "retries", n: 2 }, { idempotencyKey });
    same((await flaky.inside({ box: "retries" }, { latest: true })).rows.map((row) => row.n), [1n, 2n]);
    same([sessions[0], sessions.pop()?.includes("!")], [null, true]);
  },

  async sessions() {
    const { connection } = client({ session: "c!7!a!3!b!1" });
    connection.note("c!9!a!2!d!5", "");
    same(connection.session, "c!9!a!3!d!5!b!1");
  },

  async pages() {
    const [vault, pages] = [client(), [] as bigint[][]];
    await Promise.all([1, 2, 3, 4, 5, 6].map((n) => vault.put({ box: "pages", n })));
    for await (const rows of vault.pages_inside({ box: "pages" })) pages.push(rows.map((row) => row.n));
    same(pages, [[1n, 2n, 3n], [4n, 5n, 6n]]);
  },

  async watches() {
    const [streams, states] = [[] as AbortController[], [] as boolean[]];
    let [isDown, user] = [false, "ada until soon"];
    const vault = client({
      headers: async () => ({ Authorization: user }),
      onConnection: (isUp) => states.push(isUp),
      fetch: (address, options) => {
        if (isDown) return Promise.reject(new TypeError("down"));
        const cut = new AbortController();
        options?.signal?.addEventListener("abort", () => cut.abort());
        streams.push(cut);
        return fetch(address, { ...options, signal: cut.signal });
      },
    });
    const seen = Array.from({ length: 20 }, () => [] as string[]);
    const watches = seen.map((answers, box) => vault.watch_inside({ box: `w${box}` }, {
      onAnswer: ({ rows }) => answers.push(rows.map((row) => row.n).join()),
      onError: (error) => answers.push(error.name),
    }));
    await until(() => seen.every((answers) => answers.length === 1));
    same(streams.length, 1);

    user = "ada"; // the first token expires, and the watches go on with this one
    await until(() => states.length === 2);
    isDown = true;
    streams.forEach((one) => one.abort());
    await client().put({ box: "w0", n: 5 });
    await until(() => states.length === 3);
    isDown = false;
    await until(() => states.length === 4);
    watches[2]?.close();
    await client().put({ box: "w2", n: 5 });
    await client().put({ box: "w1", n: 13 });
    await until(() => seen[1]?.length === 2);
    same(seen.slice(0, 4), [["", "5"], ["", "Refused"], [""], [""]]);
    same([states, streams.filter((one) => !one.signal.aborted).length], [[false, true, false, true], 1]);

    user = "";
    streams.forEach((one) => one.abort());
    await until(() => seen[19]?.[1] === "Forbidden"); // no stream is left, so Node can end
  },
};

void scenes[process.argv[3] ?? ""]?.().then(() => console.log("passed"));
