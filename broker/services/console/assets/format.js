// Formats numbers and times. Integers go through BigInt, so all 64 bits stay exact.

export const UNKNOWN = "–";

const INTEGER = new Intl.NumberFormat("en");
const SHORT = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });

/** @param {Int | bigint | null | undefined} value */
export const count = (value) => (value == null ? UNKNOWN : INTEGER.format(BigInt(value)));

/** @type {(value: Int | bigint, noun: string) => string} */
export const plural = (value, noun) => `${count(value)} ${noun}${Number(value) === 1 ? "" : "s"}`;

/** @type {(text: string, isLowerBound?: boolean) => string} */
export const atLeast = (text, isLowerBound) =>
  isLowerBound && text !== UNKNOWN ? `≥ ${text}` : text;

/** @param {number[]} values */
export const sum = (values) => values.reduce((total, value) => total + value, 0);

/** @param {number} fraction */
export const percent = (fraction) => `${Math.round(fraction * 100)}%`;

/** @type {(value: number, units: [string, number][]) => string} */
function scaled(value, units) {
  const [name, size] = units.findLast(([, size]) => value >= size) ?? units[0];
  return `${SHORT.format(value / size)} ${name}`;
}

/** @type {[string, number][]} */
const BYTES = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"].map((name, power) => [name, 1024 ** power]);
const TIMES = Object.entries({ µs: 0.001, ms: 1, s: 1000, min: 60e3, h: 3600e3, d: 86400e3 });

/** @param {Int | null | undefined} value */
export const bytes = (value) =>
  value == null ? UNKNOWN : scaled(Math.round(Number(value)), BYTES);

/** @param {Int | null | undefined} value */
export const byteRate = (value) => (value == null ? UNKNOWN : `${bytes(value)}/s`);

/** @param {number | undefined} value */
export const rate = (value) => (value == null ? UNKNOWN : `${count(Math.round(value))}/s`);

/** @param {number | null | undefined} ms */
export const duration = (ms) => (ms == null ? UNKNOWN : ms === 0 ? "0 s" : scaled(ms, TIMES));

/**
 * The local time, as `2026-01-31 12:00:00.000`.
 * @param {Int | null} ms
 */
export function time(ms) {
  if (ms === null || ms === -1) return UNKNOWN;
  const local = new Date(Number(ms) - new Date(Number(ms)).getTimezoneOffset() * 60e3);
  if (Number.isNaN(local.getTime())) return String(ms);
  return local.toISOString().replace("T", " ").replace("Z", "");
}

/**
 * Turns `PreparingRebalance` or `dead_broker` into words.
 * @param {string} name
 */
export function words(name) {
  const text = name.replace(/(?<=[a-z])(?=[A-Z])|[_-]/g, " ").toLowerCase();
  return text.charAt(0).toUpperCase() + text.slice(1);
}
