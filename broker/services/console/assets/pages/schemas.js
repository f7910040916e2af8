// The subjects of the schema registry.

import { get } from "../api.js";
import { count, time } from "../format.js";
import { changeButton } from "../ui/change.js";
import { h, update } from "../ui/dom.js";
import { Table, numeric } from "../ui/table.js";
import { badge, card, heading, notice, subjectLink } from "../ui/widgets.js";
import { registration } from "./registration.js";

/** @type {Column<Subject>[]} */
const COLUMNS = [
  {
    title: "Subject",
    style: "wrap",
    cell: (it) => subjectLink(it.subject),
    sort: (it) => it.subject,
  },
  {
    title: "Type",
    cell: (it) => badge(it.latest.schema_type),
    sort: (it) => it.latest.schema_type,
  },
  numeric("Latest version", (it) => it.latest.version),
  numeric("Schema id", (it) => it.latest.id, String),
  numeric(
    "Registered",
    (it) => it.latest.timestamp_ms,
    (ms) => time(ms).slice(0, 19),
  ),
];

/** @param {View} view */
export function schemasPage(view) {
  // Only a list that is too long for one response is filtered by the broker.
  let [isLong, browseTimer] = [false, 0];
  const table = new Table("subjects", COLUMNS, {
    view,
    search: (it) => it.subject,
    empty: ["No subjects to show. Add one with ", h("code", "ringlane schema register"), "."],
    onBrowse() {
      clearTimeout(browseTimer);
      if (isLong) browseTimer = setTimeout(() => view.refresh(), 300);
    },
  });
  const [note, list] = [h("div.stack"), card("", table.element)];
  const actions = h("div.row", changeButton(view, "Register schema", registration, "primary"));
  const load = async () => {
    const contains = isLong ? table.filter.value.trim() : "";
    const listing = await get("subjects", { contains });
    list.hidden = actions.hidden = !listing;
    if (!listing) {
      const setting = h("code", "ringlane.registry.listener");
      return update(
        note,
        notice("info", "This broker runs no schema registry. Set ", setting, "."),
      );
    }
    if (listing.is_truncated && !isLong && table.filter.value) view.refresh();
    isLong ||= listing.is_truncated;
    const text = `These are the first ${count(listing.subjects.length)}. The filter finds others.`;
    update(note, listing.is_truncated && notice("info", text));
    table.show(listing.subjects);
  };
  return [heading("Schemas", null, actions), view.poll(15_000, load, note, list)];
}
