// Numbers for people. A missing one is a dash.

const NONE = "–";
const rounded = (n) => n.toLocaleString("en", { maximumFractionDigits: n < 1 ? 2 : n < 10 ? 1 : 0 });

export const number = (n) => n?.toLocaleString("en") ?? NONE;

export const counted = (n, noun) => `${number(n)} ${noun}${n === 1 ? "" : "s"}`;

export const rate = (count, seconds) => (seconds ? rounded((count ?? 0) / seconds) : NONE);

export const clock = (time) => new Date(time * 1000).toLocaleTimeString("en-GB");

export function duration(seconds) {
  if (seconds === null || seconds === undefined) return NONE;
  const units = [[86400, "d"], [3600, "h"], [60, "min"], [1, "s"]];
  const [size, unit] = units.find(([least]) => seconds >= least) ?? [0.001, "ms"];
  return `${rounded(seconds / size)} ${unit}`;
}

export function bytes(size) {
  if (size === null || size === undefined) return NONE;
  const power = Math.min(4, Math.floor(Math.log10(Math.max(size, 1)) / 3));
  return `${rounded(size / 1000 ** power)} ${["B", "kB", "MB", "GB", "TB"][power]}`;
}
