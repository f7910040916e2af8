// The list of groups. Members and lag are loaded only for the rows in view, unless the list is
// sorted by them.

import { get, read } from "../api.js";
import { count, duration, plural, words } from "../format.js";
import { h, update } from "../ui/dom.js";
import { Table, bounded, numeric } from "../ui/table.js";
import { card, heading, href, stateBadge, topicLinks } from "../ui/widgets.js";
import { GROUPS_AT_ONCE } from "./readers.js";

/** @param {View} view */
export function groupsPage(view) {
  /** @type {Map<string, GroupSummary | null>} */
  let summaries = new Map();
  let [pauseMs, browseTimer] = [4000, 0];
  /** @type {Column<GroupListing>[]} */
  const figures = [
    numeric("Members", ({ id }) => summaries.get(id)?.members),
    bounded(
      numeric("Lag", ({ id }) => summaries.get(id)?.lag),
      ({ id }) => summaries.get(id)?.is_lower_bound,
    ),
    numeric("Behind", ({ id }) => summaries.get(id)?.behind_ms, duration),
  ];
  const progress = h("span.muted");
  /** @type {Column<GroupListing>[]} */
  const columns = [
    {
      title: "Group",
      style: "wrap",
      sort: ({ id }) => id,
      cell: ({ id }) => h("a", { href: href("group", { id }) }, id || "(no name)"),
    },
    { title: "Type", cell: ({ type }) => words(type), sort: ({ type }) => type },
    { title: "State", cell: ({ state }) => stateBadge(state), sort: ({ state }) => state },
    {
      title: "Topics",
      style: "wrap",
      cell: ({ id }) => topicLinks(summaries.get(id)?.topics ?? []),
    },
    ...figures,
  ];
  const table = new Table("groups", columns, {
    view,
    pageSize: 25,
    tools: progress,
    search: (group) => `${group.id} ${group.type} ${words(group.state)}`,
    empty: "No groups to show. A group appears when its first consumer joins.",
    onBrowse() {
      clearTimeout(browseTimer);
      browseTimer = setTimeout(() => view.refresh(), 300);
    },
  });
  /** @param {() => void} onProgress */
  const load = async (onProgress) => {
    const groups = await get("groups");
    table.show(groups);
    const needsAll = figures.some((column) => column === table.sortedBy);
    const ids = (needsAll ? table.selected() : table.shown).map((group) => group.id);
    const loaded = new Map();
    for (let at = 0; at < ids.length && !view.isClosed; at += GROUPS_AT_ONCE) {
      update(progress, at > 0 && `Checked ${count(at)} of ${plural(ids.length, "group")}…`);
      const some = ids.slice(at, at + GROUPS_AT_ONCE);
      const found = await read("groups/summaries", {}, some);
      onProgress();
      some.forEach((id, index) => loaded.set(id, found[index]));
    }
    update(progress);
    summaries = loaded;
    // Each summary costs the brokers several requests.
    pauseMs = 4000 + groups.length + (needsAll ? 20 * ids.length : 0);
    table.render();
  };
  return [heading("Groups"), view.poll(() => pauseMs, load, card("", table.element))];
}
