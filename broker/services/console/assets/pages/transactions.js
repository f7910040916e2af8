// Transactional ids. Open transactions come first, the oldest at the top.

import { get } from "../api.js";
import { duration, time } from "../format.js";
import { h, update } from "../ui/dom.js";
import { showDetails } from "../ui/forms.js";
import { Table, numeric } from "../ui/table.js";
import {
  brokerLink,
  button,
  card,
  empty,
  failure,
  figures,
  heading,
  partitionLink,
  someOf,
  stateBadge,
} from "../ui/widgets.js";

/** @type {Column<TransactionListing>[]} */
const COLUMNS = [
  {
    title: "Transactional id",
    sort: (it) => it.transactional_id,
    cell: ({ transactional_id: id }) => button(id, () => showTransaction(id), "quiet"),
  },
  { title: "State", cell: (it) => stateBadge(it.state), sort: (it) => it.state },
  numeric("Open for", (it) => it.open_ms, duration),
  {
    title: "Partitions",
    style: "wrap",
    cell: (it) => someOf(it.partitions.map(([topic, index]) => partitionLink(topic, index))),
  },
  { title: "Coordinator", cell: (it) => brokerLink(it.coordinator) },
  numeric("Producer id", (it) => it.producer_id, String),
];

/** @param {Transaction} it */
const details = (it) => [
  figures({
    State: stateBadge(it.state),
    Producer: `${it.producer_id}, epoch ${it.producer_epoch}`,
    Started: time(it.start_time_ms),
    Timeout: duration(it.timeout_ms),
  }),
  it.partitions.length > 0 && h("h3", "Partitions"),
  h(
    "div.row",
    it.partitions.map(([topic, index]) => partitionLink(topic, index)),
  ),
];

/** @param {string} id */
async function showTransaction(id) {
  const content = h("div.stack", empty("Loading…"));
  showDetails(id, content);
  update(content, await get("transaction", { id }).then(details, failure));
}

/** @param {TransactionListing} transaction */
const rank = ({ state }) => (/^(Ongoing|Prepare)/.test(state) ? 0 : 1);

/** @param {View} view */
export function transactionsPage(view) {
  const table = new Table("transactions", COLUMNS, {
    view,
    search: (it) => `${it.transactional_id} ${it.state} ${it.producer_id}`,
    empty: "No transactions to show. They appear when a producer sets transactional.id.",
  });
  let pauseMs = 4000;
  const load = async () => {
    const transactions = await get("transactions");
    pauseMs = 4000 + transactions.length;
    table.show(
      transactions.sort((a, b) => rank(a) - rank(b) || (b.open_ms ?? 0) - (a.open_ms ?? 0)),
    );
  };
  return [heading("Transactions"), view.poll(() => pauseMs, load, card("", table.element))];
}
