// The clients' open connections: all of them, a user's, or those that use a topic.

import { get, remove } from "../api.js";
import { UNKNOWN, count, duration, plural } from "../format.js";
import { changeButton } from "../ui/change.js";
import { h, update } from "../ui/dom.js";
import { field, input, valuesOf } from "../ui/forms.js";
import { Table, numeric } from "../ui/table.js";
import { brokerLink, card, heading, notice, topicLinks } from "../ui/widgets.js";

/** @type {Column<Connection>[]} */
const COLUMNS = [
  {
    title: "Client",
    style: "wrap",
    sort: (it) => it.client_id,
    cell: (it) => [it.client_id || UNKNOWN, h("small", `${it.software} ${it.version}`.trim())],
  },
  { title: "User", sort: (it) => it.user, cell: (it) => [it.user, h("small", it.address)] },
  { title: "Broker", sort: (it) => it.broker, cell: (it) => brokerLink(it.broker) },
  numeric("Age", (it) => it.age_ms, duration),
  numeric("CPU time", (it) => it.cpu_us / 1000, duration),
  { title: "Writes", style: "wrap", cell: (it) => topicLinks(it.writes) },
  { title: "Reads", style: "wrap", cell: (it) => topicLinks(it.reads) },
];

/** @type {(connection: Connection) => import("../ui/change.js").Change} */
const closing = ({ broker, address, user }) => ({
  title: `Close the connection from ${address}`,
  verb: "Close",
  isDestructive: true,
  fields: h("p", `The client of ${user} will connect again, unless an ACL or a quota stops it.`),
  async submit() {
    await remove("connection", { broker: `${broker}`, address, user });
    return `Closed the connection from ${address}.`;
  },
});

/** @type {(view: View, filter: () => Record<string, string>) => Child} */
export function connectionsPanel(view, filter) {
  /** @type {Column<Connection>} */
  const action = {
    title: "Action",
    cell: (it) => changeButton(view, "Close", () => closing(it), "quiet bad"),
  };
  const table = new Table("connections", view.isWritable ? [...COLUMNS, action] : COLUMNS, {
    view,
    search: (it) => `${it.client_id} ${it.user} ${it.address} ${it.software} ${it.version}`,
    empty: "No such connection is open.",
  });
  const notes = h("div.stack");
  let pauseMs = 5000;
  const load = async () => {
    const { rows, total, missing } = await get("connections", filter());
    pauseMs = 5000 + 2 * total;
    update(
      notes,
      missing.map(([id, why]) => notice("warn", `The list lacks broker ${id}: ${why}.`)),
      total > rows.length &&
        notice(
          "info",
          `These are the ${count(rows.length)} busiest of ${plural(total, "connection")}.`,
        ),
    );
    table.show(rows);
  };
  return view.poll(() => pauseMs, load, notes, card("", table.element));
}

/** @param {View} view */
export function connectionsPage(view) {
  const form = h(
    "form.row.search",
    field("User", input("user", { value: view.param("user"), placeholder: "All" })),
    h("button", "Show"),
  );
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    view.remember({ user: valuesOf(form).user.trim() });
    view.refresh();
  });
  return [
    heading("Connections", null, form),
    connectionsPanel(view, () => ({ user: view.param("user") })),
  ];
}
