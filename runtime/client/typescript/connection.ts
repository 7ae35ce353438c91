/** An exact number, such as "19.90". */
export type Decimal = string;
/** A day, such as "2030-01-31". */
export type IsoDate = string;
/** A moment with its microseconds, such as "2030-01-31T09:00:00.000001+00:00". */
export type IsoDateTime = string;
/** A length of time, such as "P3DT4H". */
export type IsoDuration = string;
/** A value of a column of the type Any. An int is a bigint only if no number could hold it. */
export type AnyValue =
  | null | boolean | number | bigint | string | Uint8Array
  | readonly AnyValue[] | { readonly [name: string]: AnyValue };
/** A value of a column of the type Json. An integer is a bigint only if no number could hold it. */
export type JsonValue =
  | null | boolean | number | bigint | string
  | readonly JsonValue[] | { readonly [name: string]: JsonValue };

export interface ClientOptions {
  /** Where the API is, such as "https://shop.example/api". */
  url: string;
  /** Headers for each request. A function is asked before each attempt, so it can renew a token. */
  headers?: HeaderTexts | (() => HeaderTexts | Promise<HeaderTexts>);
  /** The `session` of an earlier client. This one then sees all that the other one has seen. */
  session?: string;
  /** For how many seconds a call is repeated; by default 30. */
  timeout?: number;
  /** Called with false when the watches lose their connection, and with true when all are back. */
  onConnection?: (isUp: boolean) => void;
  /** With "include", a page sends its cookies to an API of another origin. */
  credentials?: "include" | "omit" | "same-origin";
  fetch?: typeof fetch;
}
type HeaderTexts = Record<string, string>;

interface CallOptions {
  timeout?: number;
  /** Stops waiting for the answer. An operation that may still take effect throws Aborted. */
  signal?: AbortSignal;
}
export interface OperationOptions extends CallOptions {
  /** By default, each call gets a random one. */
  idempotencyKey?: string;
}
export interface QueryOptions extends CallOptions {
  /** See all calls that were answered before this one began. */
  latest?: boolean;
}
export interface PageOptions extends QueryOptions {
  cursor?: string | null;
  /** Ask for a page of at most this many rows. It is never larger than the query allows. */
  limit?: number;
}

export interface Answer<Row> {
  rows: Row[];
}
export interface OperationAnswer<Row> extends Answer<Row> {
  id: string;
}
export interface PageAnswer<Row> extends Answer<Row> {
  /** Asks for the next page; null if this one is not full. */
  cursor: string | null;
}

export interface WatchOptions<Result> {
  /** Called with the whole answer at first, and again after each change. */
  onAnswer: (answer: Result) => void;
  /** Gets the error that has ended the watch. An outage does not end it. */
  onError?: (error: ServiceError) => void;
  latest?: boolean;
}
export interface PageWatchOptions<Result> extends WatchOptions<Result> {
  /** Watch only so many of the first rows. */
  limit?: number;
}
export interface OpenWatch {
  close(): void;
}

// --- errors

/** The body of an error, with the status of its response. */
interface ProblemBody {
  error: string;
  reason: string;
  status: number;
  help?: string;
  rows?: unknown;
}

/** A call has no answer. It has no effect, unless the error is an OutcomeUnknown. */
export class ServiceError extends Error {
  /** The kind of the error, as the HTTP API names it. */
  readonly error: string;
  /** The HTTP status; 0 if no response has come. */
  readonly status: number;
  readonly help: string | undefined;

  constructor(problem: ProblemBody) {
    super(problem.reason);
    Object.setPrototypeOf(this, new.target.prototype); // for compilers that target ES5
    this.name = new.target.name;
    this.error = problem.error;
    this.status = problem.status;
    this.help = problem.help;
  }
}

/** A rule, an invariant or a key has refused the call. Its `status` is 409, unless the rule names another. */
export class Refused extends ServiceError {
  readonly reason: RefusalReason;
  /** The rows of the invariant, if the caller may see them. */
  readonly rows: AnyValue[][];

  constructor(problem: ProblemBody) {
    super(problem);
    this.reason = problem.reason as RefusalReason;
    this.rows = decoded(problem.rows ?? [], "any") as AnyValue[][];
  }
}

/** The API has not admitted the request, for example because its token has expired. */
export class Forbidden extends ServiceError {}
/** A function or some arithmetic has failed in the call. */
export class Failed extends ServiceError {}
/** The service has not answered in time. */
export class Unavailable extends ServiceError {}
/** No replica has all that this session has seen. The client goes on without the missing calls. */
export class SessionLost extends ServiceError {}

/** The operation may take effect. Repeat it with this key: it then takes effect at most once. */
export class OutcomeUnknown extends ServiceError {
  readonly idempotencyKey: string;

  constructor(last: ProblemBody, idempotencyKey: string) {
    super({ ...last, error: "outcome_unknown", reason: `the call may take effect: ${last.reason}` });
    this.idempotencyKey = idempotencyKey;
  }
}

/**
 * The signal has ended an operation that may take effect. Repeat it with this key: it then takes effect
 * at most once. The error has the name of the signal's reason, such as "AbortError".
 */
export class Aborted extends DOMException {
  readonly idempotencyKey: string;
  /** The reason of the signal. */
  readonly reason: unknown;

  constructor(reason: unknown, idempotencyKey: string) {
    super("the call is aborted, and may take effect", reason instanceof DOMException ? reason.name : "AbortError");
    Object.setPrototypeOf(this, new.target.prototype);
    this.idempotencyKey = idempotencyKey;
    this.reason = reason;
  }
}

function errorOf(problem: ProblemBody): ServiceError {
  if (problem.error === "refused") return new Refused(problem);
  if (problem.error === "forbidden") return new Forbidden(problem);
  if (problem.error === "failed") return new Failed(problem);
  if (problem.error === "session_lost") return new SessionLost(problem);
  return isPassing(problem) ? new Unavailable(problem) : new ServiceError(problem);
}

/** Return whether another attempt may succeed. */
function isPassing({ status }: ProblemBody): boolean {
  return status === 0 || status === 408 || status === 429 || status >= 500;
}

function noResponse(cause: unknown): ProblemBody {
  return { error: "unavailable", reason: `the API does not answer (${cause})`, status: 0 };
}

/** Return the problem in a response. A proxy may have written that response. */
function problemIn(status: number, text: string): ProblemBody {
  try {
    const body = parsed(text) as ProblemBody;
    if (typeof body.error === "string" && typeof body.reason === "string") return { ...body, status };
  } catch {}
  const error = status === 401 || status === 403 ? "forbidden" : "bad_gateway";
  return { error, reason: `the response has status ${status}, and is none of the API`, status };
}

// --- values as JSON

/** What the JSON of a type looks like. Any value may also be null. */
type ValueShape =
  | "plain" | "int" | "float" | "any" | "json"
  | { list: ValueShape } | { map: ValueShape } | { tuple: ValueShape[] }
  | { record: [string, ValueShape][] };

function shapeOfPart(shape: ValueShape, key: string | number): ValueShape {
  if (typeof shape === "string") return shape === "json" ? shape : "any";
  if ("list" in shape) return shape.list;
  if ("map" in shape) return shape.map;
  if ("tuple" in shape) return shape.tuple[Number(key)] ?? "any";
  return shape.record.find(([name]) => name === key)?.[1] ?? "any"; // an upgrade may add columns
}

const TEXT_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;

/** A key that no object of a user has. */
const LONG_INT = `$int${Math.random()}`;

/** Parse JSON. An int that JSON.parse would round becomes {[LONG_INT]: digits}. */
function parsed(text: string): unknown {
  if (!/\d{16}/.test(text)) return JSON.parse(text);
  const isLong = (token: string) => /^-?\d+$/.test(token) && !Number.isSafeInteger(Number(token));
  return JSON.parse(text.replace(TEXT_OR_NUMBER, (one) => (isLong(one) ? `{"${LONG_INT}":"${one}"}` : one)));
}

function decoded(json: unknown, shape: ValueShape): unknown {
  if (json === null) return null;
  if (typeof json !== "object") {
    return shape === "int" ? BigInt(json as number) : shape === "float" ? Number(json) : json;
  }
  if (Array.isArray(json)) return json.map((item, place) => decoded(item, shapeOfPart(shape, place)));
  const { [LONG_INT]: digits, bytes } = json as { [key: string]: unknown };
  if (typeof digits === "string") return BigInt(digits);
  if (typeof shape === "string" && shape !== "json" && typeof bytes === "string") {
    return Uint8Array.from(bytes.match(/../g) ?? [], (pair) => parseInt(pair, 16));
  }
  const pairs = Object.entries(json);
  return Object.fromEntries(pairs.map(([key, item]) => [key, decoded(item, shapeOfPart(shape, key))]));
}

function encoded(value: unknown, shape: ValueShape): string {
  if (typeof value === "bigint") return value.toString();
  if (typeof value === "number") return encodedNumber(value, shape);
  if (value instanceof Uint8Array) return `{"bytes":"${hexOf(value)}"}`;
  if (value instanceof Date) return `"${value.toISOString()}"`;
  if (value === null || typeof value !== "object") return JSON.stringify(value ?? null);
  if (Array.isArray(value)) {
    return `[${value.map((item, place) => encoded(item, shapeOfPart(shape, place))).join(",")}]`;
  }
  const given = Object.entries(value).filter(([, item]) => item !== undefined);
  const pairs = given.map(([key, item]) => `${JSON.stringify(key)}:${encoded(item, shapeOfPart(shape, key))}`);
  return `{${pairs.join(",")}}`;
}

function encodedNumber(value: number, shape: ValueShape): string {
  if (Number.isNaN(value)) throw new RangeError("a service has no NaN");
  if (Number.isSafeInteger(value) && shape !== "float") return String(value);
  if (shape === "int") throw new RangeError(`${value} is no exact int; pass a bigint for a large one`);
  if (Number.isFinite(value)) return value.toExponential();
  if (shape === "json") throw new RangeError(`JSON has no ${value}`);
  return shape === "float" ? `"${value}"` : `{"$float":"${value}"}`;
}

function hexOf(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}

// --- sessions

/** Return the token of a session that has seen both. A token is cluster!position!replica!number!... */
function mergedTokens(first: string, second: string): string {
  if (!first || !second || first === second) return first || second;
  const [one, other] = [first.split("!"), second.split("!")];
  const [later, earlier] = Number(one[1]) >= Number(other[1]) ? [one, other] : [other, one];
  if (later[0] && earlier[0] && later[0] !== earlier[0]) return later.join("!");
  const needs = new Map<string, number>();
  for (const words of [later, earlier]) {
    for (let place = 2; place < words.length; place += 2) {
      const replica = words[place] ?? "";
      needs.set(replica, Math.max(needs.get(replica) ?? 0, Number(words[place + 1])));
    }
  }
  return [...later.slice(0, 2), ...Array.from(needs).flat()].join("!");
}

// --- calls

/** An operation or a query. `cursor` and `limit` are the names of the options of its pages. */
interface CallShape {
  name: string;
  takes: ValueShape;
  row: ValueShape;
  cursor?: string;
  limit?: string;
}

/** Return the arguments of a query together with the options of its page. */
function withPage(call: CallShape, args: object, { cursor, limit }: PageOptions): object {
  if (!call.cursor || !call.limit) return args;
  return { ...args, [call.cursor]: cursor || undefined, [call.limit]: limit };
}

const SESSION_HEADER = "Bloomish-Session";
/** Seconds: the longest attempt, the longest pause, and the longest silence of a stream. */
const [LONGEST_ATTEMPT, LONGEST_PAUSE, LONGEST_SILENCE] = [20, 3, 45];

function answerOf(call: CallShape, json: unknown): unknown {
  return decoded(json, { record: [["rows", { list: call.row }]] });
}

/** Return the seconds to wait after some failures. They are random, so that clients spread out. */
function pauseAfter(failures: number): number {
  return Math.min(0.1 * 2 ** failures, LONGEST_PAUSE) * (0.5 + Math.random() / 2);
}

function pause(seconds: number, signal: AbortSignal | undefined): Promise<void> {
  return new Promise((resolve) => {
    const end = () => {
      clearTimeout(timer);
      signal?.removeEventListener("abort", end);
      resolve();
    };
    const timer = setTimeout(end, signal?.aborted ? 0 : seconds * 1000);
    signal?.addEventListener("abort", end);
  });
}

/** The session of a client, and the one stream of all its watches. */
export class ServiceConnection {
  /** What this client has done and seen. Store it to go on after a reload of the page. */
  session: string;
  readonly options: ClientOptions;
  private readonly stream: SharedStream;

  constructor(options: ClientOptions) {
    this.options = options;
    this.session = options.session ?? "";
    this.stream = new SharedStream(this);
  }

  /** End all watches. */
  close(): void {
    this.stream.closeAll();
  }

  operation<Result>(call: CallShape, args: object, options: OperationOptions): Promise<Result> {
    const key = options.idempotencyKey ?? hexOf(crypto.getRandomValues(new Uint8Array(16)));
    return this.repeated(call, "", args, options, key);
  }

  query<Result>(call: CallShape, args: object, options: PageOptions): Promise<Result> {
    const given = withPage(call, args, options);
    return this.repeated(call, options.latest ? "?latest=true" : "", given, options, undefined);
  }

  async *pages<Row>(call: CallShape, args: object, options: PageOptions): AsyncGenerator<Row[], void> {
    let cursor = options.cursor ?? null;
    do {
      const page: PageAnswer<Row> = await this.query(call, args, { ...options, cursor });
      if (page.rows.length) yield page.rows;
      cursor = page.cursor;
    } while (cursor);
  }

  watch<Result>(call: CallShape, args: object, options: PageWatchOptions<Result>): OpenWatch {
    const given = encoded(withPage(call, args, options), call.takes);
    const request = `"query":${JSON.stringify(call.name)},"arguments":${given}`;
    return this.stream.add({
      request: `{${request},"latest":${options.latest === true}}`,
      answer: (json) => options.onAnswer(answerOf(call, json) as Result),
      fail: options.onError ?? ((error) => console.error(`the watch of ${call.name} has ended:`, error)),
      last: "",
    });
  }

  /** Make attempts until one has an answer, or the time is over. Only an operation has a key. */
  private async repeated<Result>(
    call: CallShape, search: string, args: object, options: CallOptions, key: string | undefined,
  ): Promise<Result> {
    const [path, body] = [encodeURIComponent(call.name) + search, encoded(args, call.takes)];
    const end = performance.now() + 1000 * (options.timeout ?? this.options.timeout ?? 30);
    const secondsLeft = () => (end - performance.now()) / 1000;
    let mayTakeEffect = false;
    const throwIfAborted = () => {
      if (options.signal?.aborted && mayTakeEffect && key !== undefined) throw new Aborted(options.signal.reason, key);
      options.signal?.throwIfAborted();
    };
    for (let failures = 0; ; failures++) {
      throwIfAborted();
      let headers: Headers;
      try {
        headers = await this.headers();
        if (key !== undefined) headers.set("Idempotency-Key", key);
        if (mayTakeEffect) headers.set("Bloomish-Repeated", "true");
      } catch (cause) {
        throw mayTakeEffect && key !== undefined ? new OutcomeUnknown(noResponse(cause), key) : cause;
      }
      const seconds = Math.min(secondsLeft(), LONGEST_ATTEMPT);
      const outcome = await this.attempt(path, body, headers, seconds, options.signal);
      if ("json" in outcome) return answerOf(call, outcome.json) as Result;
      const hadNoEffect = outcome.error === "unavailable" && outcome.status === 503;
      if (key !== undefined && isPassing(outcome) && !hadNoEffect) mayTakeEffect = true;
      throwIfAborted();
      const wait = pauseAfter(failures);
      if (!isPassing(outcome) || 2 * wait >= secondsLeft()) {
        const isOpen = mayTakeEffect && outcome.error !== "refused";
        throw isOpen && key !== undefined ? new OutcomeUnknown(outcome, key) : errorOf(outcome);
      }
      await pause(wait, options.signal);
    }
  }

  private async attempt(
    path: string, body: string, headers: Headers, seconds: number, signal: AbortSignal | undefined,
  ): Promise<{ json: unknown } | ProblemBody> {
    const ending = new AbortController();
    const abort = () => ending.abort();
    const timer = setTimeout(abort, signal?.aborted ? 0 : seconds * 1000);
    signal?.addEventListener("abort", abort);
    try {
      const response = await this.post(path, body, headers, ending.signal);
      const text = await response.text();
      const outcome = response.ok ? { json: parsed(text) } : problemIn(response.status, text);
      this.note(response.headers.get(SESSION_HEADER), "json" in outcome ? "" : outcome.error);
      return outcome;
    } catch (cause) {
      return noResponse(cause);
    } finally {
      clearTimeout(timer);
      signal?.removeEventListener("abort", abort);
    }
  }

  async headers(): Promise<Headers> {
    const given = this.options.headers;
    const headers = new Headers(typeof given === "function" ? await given() : given);
    headers.set("Content-Type", "application/json");
    if (this.session) headers.set(SESSION_HEADER, this.session);
    return headers;
  }

  post(path: string, body: string, headers: Headers, signal: AbortSignal): Promise<Response> {
    const { url, credentials = "same-origin", fetch: send = fetch } = this.options;
    return send(`${url.replace(/\/$/, "")}/${path}`, { method: "POST", body, headers, signal, credentials });
  }

  /** Merge a response's token into the session. After `session_lost`, replace the session. */
  note(token: string | null, error: string): void {
    if (token) this.session = error === "session_lost" ? token : mergedTokens(this.session, token);
  }
}

// --- watches

interface Subscription {
  request: string;
  answer: (json: unknown) => void;
  fail: (error: ServiceError) => void;
  /** The text of the last answer, so that a new stream does not repeat it. */
  last: string;
}

/** Return JSON that does not depend on the order of the members of objects. */
function sortedJson(json: unknown): string {
  return JSON.stringify(json, (_, one: unknown) => {
    if (one === null || typeof one !== "object" || Array.isArray(one)) return one;
    return Object.fromEntries(Object.entries(one).sort(([first], [second]) => (first < second ? -1 : 1)));
  });
}

/** Call the user's function. Its exception is reported as usual, but leaves the stream alone. */
function isolated(work: () => void): void {
  try {
    work();
  } catch (error) {
    setTimeout(() => {
      throw error;
    });
  }
}

/** One request that lists all watches. When the list changes, another request replaces it. */
class SharedStream {
  private readonly connection: ServiceConnection;
  private readonly watches = new Set<Subscription>();
  private current = new AbortController();
  private failures = 0;

  constructor(connection: ServiceConnection) {
    this.connection = connection;
  }

  add(watch: Subscription): OpenWatch {
    this.watches.add(watch);
    this.restart();
    return { close: () => void (this.watches.delete(watch) && this.restart()) };
  }

  closeAll(): void {
    this.watches.clear();
    this.restart();
  }

  private restart(): void {
    this.current.abort();
    this.current = new AbortController();
    void this.keepOpen(this.current.signal);
  }

  private async keepOpen(replaced: AbortSignal): Promise<void> {
    await pause(0, replaced); // the watches of one moment share a request
    while (this.watches.size && !replaced.aborted) {
      const ending = new AbortController();
      const abort = () => ending.abort();
      replaced.addEventListener("abort", abort);
      await this.read(ending).catch(() => {}); // the network has failed
      replaced.removeEventListener("abort", abort);
      abort();
      if (!this.watches.size || replaced.aborted) return;
      if (this.failures++ === 0) isolated(() => this.connection.options.onConnection?.(false));
      await pause(pauseAfter(this.failures - 1), replaced);
    }
  }

  /** Open a stream, and pass on its events until it is of no more use. */
  private async read(ending: AbortController): Promise<void> {
    const { signal } = ending;
    const headers = await this.connection.headers();
    const listed = Array.from(this.watches);
    const unanswered = new Set(listed);
    let silence = setTimeout(() => ending.abort(), LONGEST_SILENCE * 1000);
    try {
      const body = `{"watches":[${listed.map((one) => one.request).join(",")}]}`;
      const response = await this.connection.post("watch.events", body, headers, signal);
      if (!response.ok || !response.body) {
        const problem = problemIn(response.status, await response.text());
        if (!isPassing(problem) && !signal.aborted) listed.forEach((one) => this.fail(one, problem));
        return;
      }
      const [reader, decoder] = [response.body.getReader(), new TextDecoder()];
      for (let [rest, token] = ["", ""]; this.watches.size; ) {
        const { done, value } = await reader.read();
        if (done) return;
        clearTimeout(silence);
        silence = setTimeout(() => ending.abort(), LONGEST_SILENCE * 1000);
        const lines = decoder.decode(value, { stream: true }).split("\n");
        lines[0] = rest + lines[0];
        rest = lines.pop() ?? "";
        for (const line of lines) {
          if (signal.aborted) return;
          if (line.startsWith("id: ")) token = line.slice(4);
          else if (line === "") token = "";
          else if (line.startsWith("data: ") && !this.take(line.slice(6), token, listed, unanswered)) return;
        }
      }
    } finally {
      clearTimeout(silence);
    }
  }

  /** Handle one event. Return false if the watches need a new stream. */
  private take(data: string, token: string, listed: Subscription[], unanswered: Set<Subscription>): boolean {
    const { watch: place, ...event } = parsed(data) as { watch: number } & ProblemBody;
    const watch = listed[place];
    if (!watch) return false;
    this.connection.note(token, event.error);
    if (event.error) {
      const mayRenewToken = event.error === "forbidden" && !unanswered.has(watch);
      if (isPassing(event) || event.error === "session_lost" || mayRenewToken) return false;
      this.fail(watch, event);
    } else {
      const text = sortedJson(event);
      if (text !== watch.last) isolated(() => watch.answer(event));
      watch.last = text;
    }
    if (unanswered.delete(watch) && !unanswered.size && this.failures) {
      this.failures = 0;
      isolated(() => this.connection.options.onConnection?.(true));
    }
    return true;
  }

  private fail(watch: Subscription, problem: ProblemBody): void {
    if (this.watches.delete(watch)) isolated(() => watch.fail(errorOf(problem)));
  }
}
