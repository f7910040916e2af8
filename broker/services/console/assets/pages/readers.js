// The groups that read a topic. Kafka has no such query, so this looks at every group.

import { get, read } from "../api.js";
import { count, duration, plural, words } from "../format.js";
import { h, update } from "../ui/dom.js";
import { Table, bounded, numeric } from "../ui/table.js";
import { card, href, notice, stateBadge } from "../ui/widgets.js";

/** @typedef {GroupListing & GroupSummary} Reader */

/** The most that the API summarizes at once. */
export const GROUPS_AT_ONCE = 50;

/** A group that does not read the topic is checked again after this, and later among many. */
const RECHECK_MS = 20_000;

/** @type {Column<Reader>[]} */
const COLUMNS = [
  {
    title: "Group",
    style: "wrap",
    sort: ({ id }) => id,
    cell: ({ id }) => h("a", { href: href("group", { id }) }, id || "(no name)"),
  },
  { title: "Type", cell: ({ type }) => words(type), sort: ({ type }) => type },
  { title: "State", cell: ({ state }) => stateBadge(state), sort: ({ state }) => state },
  numeric("Members on this topic", (it) => it.members),
  bounded(
    numeric("Lag on this topic", (it) => it.lag),
    (it) => it.is_lower_bound,
  ),
  numeric("Behind", (it) => it.behind_ms, duration),
];

/** @type {(view: View, topic: string) => Child} */
export function readersPanel(view, topic) {
  /** @type {Map<string, {time: number, summary: GroupSummary | null}>} */
  let checked = new Map();
  const [progress, note] = [h("div.stack"), h("div.stack")];
  const table = new Table("groups", COLUMNS, {
    view,
    search: (it) => it.id,
    empty: "No group has offsets or members on this topic.",
  });
  /** @param {GroupListing[]} groups */
  const show = (groups) => {
    const readers = groups.flatMap((group) => {
      const summary = checked.get(group.id)?.summary;
      return summary?.topics.length ? [{ ...group, ...summary }] : [];
    });
    const failed = groups.filter(({ id }) => checked.get(id)?.summary === null).length;
    update(note, failed > 0 && notice("warn", `Left out: ${plural(failed, "unreadable group")}.`));
    table.show(readers);
  };
  /** @param {() => void} onProgress */
  const load = async (onProgress) => {
    const groups = await get("groups");
    const ids = new Set(groups.map(({ id }) => id));
    checked = new Map([...checked].filter(([id]) => ids.has(id)));
    const oldest = Date.now() - RECHECK_MS - 100 * ids.size;
    const due = [...ids].filter((id) => {
      const last = checked.get(id);
      return !last || last.time < oldest || last.summary?.topics.length;
    });
    for (let at = 0; at < due.length && !view.isClosed; at += GROUPS_AT_ONCE) {
      const some = due.slice(at, at + GROUPS_AT_ONCE);
      const summaries = await read("groups/summaries", { topic }, some);
      onProgress();
      some.forEach((id, index) => checked.set(id, { time: Date.now(), summary: summaries[index] }));
      const text = `Checked ${count(checked.size)} of ${plural(ids.size, "group")}…`;
      update(progress, checked.size < ids.size && h("p.muted", text));
    }
    show(groups);
  };
  const pauseMs = () => 4000 + checked.size;
  return [progress, view.poll(pauseMs, load, note, card("", table.element))];
}
