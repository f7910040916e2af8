// The mirrors that copy topics from other clusters.

import { get } from "../api.js";
import { time } from "../format.js";
import { h, update } from "../ui/dom.js";
import { Table, numeric } from "../ui/table.js";
import { card, heading, notice, stateBadge, topicLink } from "../ui/widgets.js";

/**
 * A mirror's state is what it should do. Its errors say whether it does.
 * @type {(state: string, hasError: boolean) => Child}
 */
const actualState = (state, hasError) =>
  stateBadge(hasError && ["active", "mirroring"].includes(state) ? "failing" : state);

/** @type {Column<Mirror>[]} */
const MIRRORS = [
  { title: "Mirror", cell: (it) => h("strong", it.name) },
  {
    title: "State",
    cell: (it) =>
      actualState(it.state, it.errors.length > 0 || it.topics.some((topic) => topic.error)),
  },
  { title: "Source", style: "wrap", cell: (it) => it.source.join(", ") },
  { title: "Last contact", cell: (it) => time(it.last_contact_ms) },
  numeric("Topics", (it) => it.topics.length),
  numeric("Lag", (it) => it.lag),
];

/** @type {Column<Mirror["topics"][number] & {mirror: string, isCutOff: boolean}>[]} */
const TOPICS = [
  { title: "Topic", style: "wrap", cell: (it) => topicLink(it.name), sort: (it) => it.name },
  { title: "Mirror", cell: (it) => it.mirror, sort: (it) => it.mirror },
  {
    title: "State",
    style: "wrap",
    sort: (it) => it.state,
    cell: (it) => [actualState(it.state, Boolean(it.error) || it.isCutOff), h("small", it.error)],
  },
  numeric("Lag", (it) => it.lag),
];

/** @param {View} view */
export function mirrorsPage(view) {
  const empty = [
    "No mirrors. ",
    h("code", "ringlane mirror"),
    " copies topics from another cluster.",
  ];
  const mirrors = new Table("mirrors", MIRRORS, { empty });
  const topics = new Table("topics", TOPICS, { view, search: (it) => `${it.name} ${it.mirror}` });
  const [errors, topicsCard] = [h("div.stack"), card("Topics", topics.element)];
  let pauseMs = 4000;
  const load = async () => {
    const all = await get("mirrors");
    const rows = all.flatMap(({ name, errors, topics }) =>
      topics.map((it) => ({ ...it, mirror: name, isCutOff: errors.length > 0 && it.lag === null })),
    );
    update(
      errors,
      all.map((it) => it.errors.map((error) => notice("warn", `${it.name}: ${error}`))),
    );
    mirrors.show(all);
    topics.show(rows);
    topicsCard.hidden = rows.length === 0;
    pauseMs = 4000 + 4 * rows.length;
  };
  return [
    heading("Mirrors"),
    view.poll(() => pauseMs, load, errors, card("", mirrors.element), topicsCard),
  ];
}
