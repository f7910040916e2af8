// Tiered storage: what each topic has in the object store, and whether the brokers reach it.

import { get } from "../api.js";
import { bytes } from "../format.js";
import { h, update } from "../ui/dom.js";
import { Table, numeric } from "../ui/table.js";
import { badge, card, heading, notice, topicLink } from "../ui/widgets.js";

/** @type {Column<TieredTopic & {name: string}>[]} */
const COLUMNS = [
  { title: "Topic", style: "wrap", cell: (it) => topicLink(it.name), sort: (it) => it.name },
  {
    title: "State",
    style: "wrap",
    cell: (it) =>
      it.error ? [badge("Failing", "bad"), h("small", it.error)] : badge("Tiered", "good"),
  },
  numeric("Local", (it) => it.local_bytes, bytes),
  numeric("To upload", (it) => it.pending_bytes, bytes),
  numeric("Remote", (it) => it.remote_bytes, bytes),
  numeric("Remote segments", (it) => it.remote_segments),
];

/** @param {Tiering} status */
const problems = ({ brokers, unreachable }) => [
  brokers.map(({ id, error }) => error && notice("bad", `Broker ${id}: ${error}`)),
  unreachable.map((id) => notice("warn", `Broker ${id} does not respond. Sizes are incomplete.`)),
];

/** @param {View} view */
export function tieringPage(view) {
  const empty = ["No topic has ", h("code", "remote.storage.enable=true"), "."];
  const table = new Table("topics", COLUMNS, { view, empty, search: (it) => it.name });
  const [store, notes, list] = [h("code.muted"), h("div.stack"), card("", table.element)];
  let pauseMs = 4000;
  const load = async () => {
    const status = await get("tiering");
    const url = status.brokers.find((broker) => broker.url)?.url;
    const storeError = status.brokers.find((broker) => broker.error)?.error ?? null;
    const rows = Object.entries(status.topics).map(([name, topic]) => ({
      ...topic,
      name,
      error: topic.unreadable ?? topic.error ?? storeError,
    }));
    update(store, url);
    update(
      notes,
      problems(status),
      !url && notice("info", "Tiered storage is off on all brokers."),
    );
    list.hidden = !url;
    table.show(rows);
    pauseMs = 4000 + 4 * rows.length;
  };
  return [heading("Tiering", null, store), view.poll(() => pauseMs, load, notes, list)];
}
