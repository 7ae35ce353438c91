// Asks the console's server: see app.py.

/** Return whether a node has given no status. One that is "unknown" may only be slow. */
export const isSilent = (node) => ["down", "unknown", "loading"].includes(node.state);

export const root = document.body.dataset.root;

// A relative URL would inherit a password from the page's address, and fetch refuses such URLs.
export const url = (path) => location.origin + path;

/** Return the JSON of a route, or throw an Error that may have `help`. */
export async function get(route, parameters = {}, seconds = 15) {
  const signal = seconds ? AbortSignal.timeout(seconds * 1000) : undefined;
  let response, data;
  try {
    response = await fetch(url(`${root}/-/${route}?${new URLSearchParams(parameters)}`), { signal });
    data = await response.json();
  } catch {
    throw new Error(`the console's server ${response ? "has failed" : "does not answer"}`);
  }
  if (!response.ok) throw Object.assign(new Error(data.reason), { help: data.help });
  return data;
}
