// Charts of the last minutes, by plotly. It reads markup in names, so no name comes from a user.
import { card, el, nothing } from "./dom.js";
import { root } from "./server.js";

const GAP = 1; // a line is broken if more than this many seconds have no data
const LEAST = 60; // seconds that a chart shows at least
let loading;

// The library is large. So it loads after the findings are shown.
function plotly() {
  loading ??= new Promise((resolve, reject) => {
    const script = el("script", { src: `${root}/-/plotly.js` });
    script.onload = () => resolve(window.Plotly);
    script.onerror = () => {
      loading = undefined; // the server may be down, so the next update tries again
      script.remove();
      reject(new Error("plotly has not loaded"));
    };
    document.head.append(script);
  });
  return loading;
}

const colour = (name) => getComputedStyle(document.body).getPropertyValue(`--${name}`).trim();

function trace(intervals, [name, tone, valueOf]) {
  const [x, y] = [[], []];
  intervals.forEach((one, place) => {
    if (place && one.end - one.seconds - intervals[place - 1].end > GAP) {
      x.push(new Date((one.end - one.seconds) * 1000));
      y.push(null);
    }
    x.push(new Date(one.end * 1000));
    y.push(valueOf(one));
  });
  // A value without neighbours has no line, so it gets a dot.
  const size = y.map((_, at) => ((y[at - 1] ?? y[at + 1] ?? null) === null ? 5 : 0));
  const [line, marker] = [{ color: colour(tone), width: 2 }, { size, opacity: 1, line: { width: 0 } }];
  return { name, x, y, line, marker, mode: "lines+markers", hovertemplate: "%{y:,.3~r}" };
}

function layout({ intervals, time }) {
  const axis = { gridcolor: colour("rule"), zeroline: false, fixedrange: true, automargin: true };
  const range = [Math.min(intervals[0]?.end ?? time, time - LEAST), time].map((t) => new Date(t * 1000));
  return {
    margin: { pad: 4, l: 44, r: 16, t: 4, b: 28 },
    paper_bgcolor: colour("card"),
    plot_bgcolor: colour("card"),
    font: { color: colour("dim"), family: getComputedStyle(document.body).fontFamily, size: 11 },
    legend: { orientation: "h", x: 1, xanchor: "right", y: 1, yanchor: "bottom" },
    hovermode: "x unified",
    uirevision: true,
    xaxis: { ...axis, type: "date", range, tickformat: "%H:%M:%S", nticks: 5, showgrid: false },
    yaxis: { ...axis, rangemode: "nonnegative", nticks: 5, autorangeoptions: { include: [0, 1] } },
  };
}

/** Return a chart. A line is [name, colour, function from an interval to a value]. */
export function chart(title, unit, lines) {
  const plot = el("div.plot");
  return {
    element: card(title, unit, plot),
    async update(state) {
      const library = await plotly().catch(() => null);
      plot.querySelector(":scope > p")?.remove();
      if (!library) return plot.append(nothing("The charts need the server, and plotly on it: pip install plotly"));
      if (!plot.isConnected) return;
      const traces = lines.map((one) => trace(state.intervals, one));
      await library.react(plot, traces, layout(state), { displayModeBar: false, responsive: true });
    },
  };
}

/** Return the charts of an operation, or of all calls: see ALL in history.py. */
export function chartsOfCalls(key) {
  const rate = (outcome) => (one) => (one.calls[key]?.[outcome] ?? 0) / one.seconds;
  const took = (part) => (one) => (one.calls[key] ? 1000 * one.calls[key][part] : null);
  return [
    chart("Calls", "per second", [
      ["succeeded", "accent", rate("ok")],
      ["refused", "warn-line", rate("refused")],
      ["failed", "bad", rate("failed")],
    ]),
    chart("Latency", "ms, at the replica", [
      ["median", "accent", took("median")],
      ["99th percentile", "violet", took("p99")],
    ]),
  ];
}

/** Let go of the charts inside an element. */
export function discardCharts(element) {
  for (const plot of element.querySelectorAll(".plot")) window.Plotly?.purge(plot);
}
