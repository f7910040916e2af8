// The settings of a topic or a broker. Those that differ from their default come first.

import { get, post } from "../api.js";
import { bytes, duration, words } from "../format.js";
import { changeButton } from "../ui/change.js";
import { h } from "../ui/dom.js";
import { checkbox, field, input } from "../ui/forms.js";
import { Table } from "../ui/table.js";
import { badge, card } from "../ui/widgets.js";

/** @param {Setting} setting */
function valueCell({ name, value, is_sensitive }) {
  if (is_sensitive) return badge("hidden");
  const number = Number(value);
  const format = (name.endsWith(".ms") && duration) || (name.endsWith(".bytes") && bytes);
  const isAmount = number > 0 && Number.isSafeInteger(number);
  return [h("code", value), format && isAmount && h("small", format(number))];
}

/** @type {(setting: Setting, kind: string, owner: string) => import("../ui/change.js").Change} */
const edit = ({ name, value, source, documentation }, kind, owner) => ({
  title: name,
  verb: "Save",
  fields: [
    h("p.muted", documentation),
    field(`Value for ${kind} ${owner}`, input("value", { value: value ?? "" })),
    source === kind && checkbox("Use the default again", "reset"),
  ],
  async submit({ value, reset }, job) {
    const change = { name, value: reset ? null : value };
    const [meaning] = await job.confirmed((consent) =>
      post("settings", { [kind]: owner, ...consent }, change),
    );
    return meaning ? `Changed: ${meaning}.` : `Changed ${name}.`;
  },
});

/** @type {(view: View, kind: "topic" | "broker", owner: string) => Child} */
export function settingsPanel(view, kind, owner) {
  /** @type {Column<Setting>[]} */
  const columns = [
    {
      title: "Setting",
      style: "wrap",
      sort: (it) => it.name,
      cell: (it) => [h("code", it.name), h("small", it.documentation)],
    },
    { title: "Value", style: "wrap", cell: valueCell },
    {
      title: "Source",
      cell: (it) => badge(words(it.source), it.source === "default" ? "" : "info"),
    },
  ];
  if (view.isWritable) {
    columns.push({
      title: "Action",
      cell: (it) =>
        !it.is_read_only && changeButton(view, "Edit", () => edit(it, kind, owner), "quiet"),
    });
  }
  const table = new Table("settings", columns, { view, search: (it) => it.name });
  const load = async () => table.show(await get("settings", { [kind]: owner }));
  return view.poll(10_000, load, card("", table.element));
}
