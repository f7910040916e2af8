// The rules that topics must keep, beside the list of topics.

import { get } from "../api.js";
import { atLeast, bytes, count } from "../format.js";
import { h } from "../ui/dom.js";
import { Table, numeric } from "../ui/table.js";
import { card } from "../ui/widgets.js";

/** @type {(used: string, budget: string | false) => string} */
const share = (used, budget) => (budget ? `${used} of ${budget}` : used);

/** @type {Column<Rule>[]} */
const COLUMNS = [
  { title: "Prefix", cell: (it) => (it.prefix ? h("code", it.prefix) : "All topics") },
  { title: "Bounds", style: "wrap", cell: (it) => it.bounds },
  numeric("Topics", (it) => it.reserved.topics),
  {
    title: "Partitions",
    style: "number",
    cell: ({ reserved, partitions_max: max }) =>
      share(count(reserved.partitions), max !== null && count(max)),
  },
  {
    title: "Reserved by retention",
    style: "number",
    cell: ({ reserved, bytes_max: max }) =>
      share(
        atLeast(bytes(reserved.bytes), reserved.unlimited_topics > 0),
        max !== null && bytes(max),
      ),
  },
];

/**
 * It is hidden without rules, and from a user who may not see them.
 * @param {View} view
 */
export function rulesCard(view) {
  const table = new Table("rules", COLUMNS);
  const element = card("Rules for topics", table.element, h("code.muted", "ringlane rule"));
  view.poll(30_000, async () => {
    element.hidden = table.shown.length === 0;
    table.show(await get("rules"));
    element.hidden = table.shown.length === 0;
  });
  return element;
}
