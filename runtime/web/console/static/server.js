// Asks the console's server: see routes.py.

/** Return whether a node has given no status. One that is "unknown" may only be slow. */
export const isSilent = (node) => ["down", "unknown", "loading"].includes(node.state);

const FAILED = 422; // the status of work that would fail again

export const root = document.body.dataset.root;

// A relative URL would inherit a password from the page's address, and fetch refuses such URLs.
export const url = (path) => location.origin + path;

/** Return the JSON of a route, or throw an Error. An answer of the server gives it `help` and `status`. */
export async function get(route, parameters = {}, seconds = 15) {
  const signal = seconds ? AbortSignal.timeout(seconds * 1000) : undefined;
  let response, data;
  try {
    response = await fetch(url(`${root}/-/${route}?${new URLSearchParams(parameters)}`), { signal });
    data = await response.json();
  } catch {
    throw new Error(`the console's server ${response ? "has failed" : "does not answer"}`);
  }
  if (!response.ok) throw Object.assign(new Error(data.reason), { help: data.help, status: response.status });
  return data;
}

/** Ask for a slow route, and give `take` its JSON or an Error. Return what asks again after an outage. */
export function getOnce(route, parameters, take) {
  let isDue = true;
  const ask = async () => {
    if (!isDue) return;
    isDue = false;
    const found = await get(route, parameters, 0).catch((error) => error);
    isDue = found instanceof Error && found.status !== FAILED;
    take(found);
  };
  return ask;
}
