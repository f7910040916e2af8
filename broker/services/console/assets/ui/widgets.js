// The small parts that pages are made of.

import { ApiError } from "../api.js";
import { percent, words } from "../format.js";
import { h, update } from "./dom.js";

/** @type {(page: string, params?: Record<string, string>) => string} */
export const href = (page, params) => `#${page}?${new URLSearchParams(params)}`.replace(/\?$/, "");

/** @type {(name: string, text?: string) => HTMLElement} */
export const topicLink = (name, text = name) => h("a", { href: href("topic", { name }) }, text);

const LINKS_MAX = 3;

/** @type {(links: HTMLElement[]) => HTMLElement} */
export const someOf = (links) =>
  h(
    "div.row",
    links.slice(0, LINKS_MAX),
    links.length > LINKS_MAX && `and ${links.length - LINKS_MAX} more`,
  );

/** @param {string[]} topics */
export const topicLinks = (topics) => someOf(topics.map((name) => topicLink(name)));

/** @type {(name: string, partition: number) => HTMLElement} */
export const partitionLink = (name, partition) =>
  h("a", { href: href("topic", { name, tab: "partitions" }) }, `${name}-${partition}`);

/** @type {(name: string, version?: number) => HTMLElement} */
export const subjectLink = (name, version) =>
  h("a", { href: href("subject", version ? { name, version: `${version}` } : { name }) }, name);

/** @param {number} id */
export const brokerLink = (id) => h("a", { href: href("broker", { id: `${id}` }) }, `Broker ${id}`);

/** @type {(title: string, detail?: Child, actions?: Child) => HTMLElement} */
export const heading = (title, detail, actions) =>
  h("header.row.spread", h("div.row", h("h1", title), detail), h("div.row", actions));

/** @type {(title: string, content: Child, actions?: Child) => HTMLElement} */
export const card = (title, content, actions) =>
  h("section.card", title && h("header.row.spread", h("h2", title), actions), content);

/** @type {(text: string, onclick: () => unknown, style?: string) => HTMLButtonElement} */
export const button = (text, onclick, style) =>
  h("button", { type: "button", class: style, onclick }, text);

/** @type {(text: string, tone?: Tone) => HTMLElement} */
export const badge = (text, tone = "") => h(`span.badge.${tone}`, text);

/** @type {[RegExp, Tone][]} */
const STATE_TONES = [
  [/^(stable|active|mirroring|CompleteCommit)$/i, "good"],
  [/^(dead|stopped|fenced|failing)$/i, "bad"],
  [/^(empty|promoted|decommissioned|CompleteAbort)$/i, ""],
  [/^ongoing$/i, "info"],
];

/** @param {string} state of a group, a transaction, a broker or a mirror */
export const stateBadge = (state) =>
  badge(words(state), STATE_TONES.find(([pattern]) => pattern.test(state))?.[1] ?? "warn");

/** @param {BrokerShare} broker */
export const brokerState = ({ state, live }) => [
  (live || state !== "active") && stateBadge(state),
  " ",
  !live && stateBadge("fenced"),
];

/** @type {(tone: Tone, ...content: Child[]) => HTMLElement} */
export const notice = (tone, ...content) => h(`div.notice.${tone}`, content);

/** @param {Child[]} content */
export const empty = (...content) => h("p.empty", content);

/** @type {(error: unknown, consequence?: string) => HTMLElement} */
export function failure(error, consequence = "") {
  const isDenied = error instanceof ApiError && error.status === 403;
  const message = error instanceof Error ? error.message : String(error);
  const lead = isDenied && h("strong", "You lack the permission for this. ");
  return h(
    `div.notice.${isDenied ? "warn" : "bad"}`,
    { role: "alert" },
    lead,
    `${message} ${consequence}`,
  );
}

/** @param {Record<string, Child>} values by their labels */
export function figures(values) {
  const entries = Object.entries(values);
  return h(
    "dl.figures.card",
    entries.map(([label, value]) => h("div", h("dt", label), h("dd", value))),
  );
}

/** @type {(fraction: number, text?: string, tone?: Tone) => HTMLElement} */
export const meter = (fraction, text = percent(fraction), tone = "") =>
  h(
    `span.meter.${tone}`,
    h("span.track", h("span", { style: `width: ${percent(fraction)}` })),
    text,
  );

/**
 * Shows the panel that the parameter `tab` names, or the first.
 * @param {View} view
 * @param {Record<string, string>} params
 * @param {Record<string, () => Child>} panels
 */
export function tabs(view, params, panels) {
  const titles = Object.keys(panels);
  const current = titles.find((title) => title.toLowerCase() === view.param("tab")) ?? titles[0];
  const links = titles.map((title) => {
    const target = href(view.page, { ...params, tab: title.toLowerCase() });
    return h("a", { href: target, "aria-current": title === current && "page" }, title);
  });
  return [h("nav.tabs", { "aria-label": "Tabs" }, links), panels[current]()];
}

export const toasts = h("div.toast", { role: "status" });
let toastTimer = 0;

/** @type {(text: string, tone?: Tone) => void} */
export function toast(text, tone = "good") {
  update(toasts, notice(tone, text));
  clearTimeout(toastTimer);
  toastTimer = setTimeout(() => update(toasts), tone === "good" ? 5000 : 60_000);
}
