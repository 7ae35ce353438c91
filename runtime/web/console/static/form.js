// A form that calls an operation or a query, through the API of its service.
import { card, el, prose } from "./dom.js";
import { url } from "./server.js";

export const sessions = new Map(); // the token for each API, so that a query sees the earlier calls
let lastCaller = ""; // the next form begins with this name

// JSON is sent exactly as it was typed, because JavaScript would round long numbers.
function jsonOf(text, parameter) {
  if (parameter.is_text) return JSON.stringify(text);
  try {
    JSON.parse(text);
    return text;
  } catch {
    return JSON.stringify(text); // the service says what it expects
  }
}

function field({ name, choices, required, hint }) {
  if (!choices.length) return el("input", { "data-argument": name, placeholder: hint });
  const options = [...(required ? [] : [""]), ...choices].map((one) => el("option", { value: one }, one));
  return el("select", { "data-argument": name }, options);
}

async function call({ role, name, parameters }, fields, key, caller) {
  const pairs = parameters.flatMap((one, place) => {
    const text = fields[place].value;
    return text || one.required ? [`${JSON.stringify(one.name)}: ${jsonOf(text, one)}`] : [];
  });
  const headers = { "Content-Type": "application/json" };
  if (key) headers["Idempotency-Key"] = key;
  if (caller) headers["Bloomish-Call-As"] = encodeURIComponent(caller);
  if (sessions.has(role.api)) headers["Bloomish-Session"] = sessions.get(role.api);
  const began = performance.now();
  const response = await fetch(url(`${role.api}/${name}`), { method: "POST", headers, body: `{${pairs.join(", ")}}` });
  const text = await response.text();
  const token = response.headers.get("Bloomish-Session");
  if (token) sessions.set(role.api, token);
  const took = Math.round(performance.now() - began);
  return [response.ok, `${response.status} ${response.statusText}, ${took} ms\n${text}`];
}

export function callForm(operation, writes) {
  const isQuery = operation.kind === "query";
  const refusal = (text) => card("Call it", null, el("p.dim.pad", prose(text)));
  if (!operation.parameters) return refusal(`The service calls this ${operation.kind} itself.`);
  if (!isQuery && !writes) return refusal("This console only reads. To call operations, start it with `--web-writes`.");
  const fields = operation.parameters.map(field);
  const labels = operation.parameters.map((one, place) => el("label", el("span", one.name, el("span.dim", one.type)), fields[place]));
  const [key, button, output] = [el("input", { placeholder: "optional" }), el("button", `Call ${operation.name}`), el("output")];
  const keyLabel = !isQuery && el("label", el("span.dim", "Idempotency-Key"), key);
  const { has_callers: hasCallers } = operation.role;
  const caller = el("input", { "data-caller": "", placeholder: "a user's name", value: hasCallers ? lastCaller : "" });
  caller.oninput = () => (lastCaller = caller.value);
  const callerLabel = hasCallers && el("label", el("span.dim", "Call as"), caller);
  const form = el("form.call.pad", { autocomplete: "off" }, labels, callerLabel, keyLabel, button, output);
  button.onclick = (event) => event.detail < 2; // the first call may end before the second click
  form.onsubmit = async (event) => {
    event.preventDefault();
    [button.disabled, output.className, output.textContent] = [true, "", "waiting"];
    const lost = (error) => [false, `no response, so the outcome is unknown: ${error.message}`];
    const [ok, text] = await call(operation, fields, key.value, caller.value).catch(lost);
    [button.disabled, output.className, output.textContent] = [false, ok ? "" : "failure", text];
  };
  return card("Call it", `POST ${operation.role.api}/${operation.name}`, form);
}
