// Partition moves in progress, and how replicas are spread over the brokers.

import { get, post, read } from "../api.js";
import { UNKNOWN, byteRate, bytes, count, duration, plural, sum, words } from "../format.js";
import { changeButton } from "../ui/change.js";
import { h, update } from "../ui/dom.js";
import { Table, numeric } from "../ui/table.js";
import {
  badge,
  brokerLink,
  brokerState,
  card,
  failure,
  figures,
  heading,
  meter,
  notice,
  partitionLink,
} from "../ui/widgets.js";

/** @typedef {import("../ui/change.js").Change} Change */

/** @type {Column<Move>[]} */
const MOVES = [
  { title: "Partition", style: "wrap", cell: (it) => partitionLink(it.topic, it.partition) },
  { title: "Brokers", cell: (it) => `${it.from.join(", ")} → ${it.to.join(", ")}` },
  { title: "Reason", cell: (it) => words(it.reason) },
  {
    title: "Copied",
    cell: ({ copied_bytes: done, size_bytes: size }) =>
      meter(size && done / size, `${bytes(done)} of ${bytes(size)}`),
  },
  {
    title: "State",
    style: "wrap",
    cell: (it) =>
      it.stuck ? [badge("Stuck", "warn"), h("small", it.stuck)] : badge("Copying", "info"),
  },
];

/** @type {Column<CatchUp>[]} */
const CATCHING_UP = [
  { title: "Partition", style: "wrap", cell: (it) => partitionLink(it.topic, it.partition) },
  { title: "Broker", cell: (it) => brokerLink(it.broker) },
  numeric("Left", (it) => it.left_bytes, bytes),
  numeric("Rate", (it) => it.bytes_per_second, byteRate),
  {
    title: "Time left",
    cell: (it) => (it.seconds_left === null ? UNKNOWN : duration(it.seconds_left * 1000)),
  },
];

/** @type {Column<Balance["blocked"][number]>[]} */
const BLOCKED = [
  { title: "Partition", style: "wrap", cell: (it) => partitionLink(it.topic, it.partition) },
  { title: "Needs", cell: (it) => brokerLink(it.broker) },
  { title: "Reason", style: "wrap", cell: (it) => it.reason },
];

/** @type {Column<BrokerShare>[]} */
const BROKERS = [
  { title: "Broker", cell: (it) => brokerLink(it.id) },
  {
    title: "State",
    cell: brokerState,
  },
  { title: "Replicas on each core", style: "wrap", cell: (it) => it.core_replicas.join(" · ") },
  numeric("Replicas", (it) => it.replicas),
  numeric("Leaders", (it) => it.leaders),
  numeric("Size", (it) => it.size_bytes, bytes),
];

/**
 * @param {string} title
 * @param {(load: PlannedLoad) => string} show
 * @returns {Column<Plan["brokers"][number]>}
 */
const planned = (title, show) => ({
  title,
  style: "number",
  cell: ({ before, after }) => [...new Set([show(before), show(after)])].join(" → "),
});

/** @type {Column<Plan["brokers"][number]>[]} */
const PLANNED = [
  { title: "Broker", cell: (it) => it.id },
  planned("Replicas", (it) => count(it.replicas)),
  planned("Leaders", (it) => count(it.leaders)),
  planned("Size", (it) => bytes(it.size_bytes)),
];

/** @param {Plan} plan */
function planSummary({ brokers, moves, core_moves, blocked, notes }) {
  const size = numeric("Size", (/** @type {Move} */ it) => it.size_bytes, bytes);
  const loads = new Table("planned brokers", PLANNED);
  const steps = new Table("planned moves", [...MOVES.slice(0, 3), size], { pageSize: 10 });
  const obstacles = new Table("partitions that cannot move", BLOCKED, { pageSize: 10 });
  loads.show(brokers);
  steps.show(moves);
  obstacles.show(blocked);
  return [
    h(
      "p",
      `The plan has ${plural(moves.length, "move")} between brokers, `,
      `copying ${bytes(sum(moves.map((move) => move.size_bytes)))}, `,
      `and ${plural(core_moves.length, "move")} between cores.`,
    ),
    [loads, steps, obstacles].map((table) => table.element),
    notes.map((note) => notice("info", note)),
  ];
}

/** @returns {Change} */
function rebalance() {
  const plan = h("div.stack", { role: "status" }, h("p.muted", "Measuring the load for a plan…"));
  const ready = read("moves/plan", {}, "rebalance");
  ready.then(planSummary, failure).then((it) => plan.replaceChildren(h("div.stack", it)));
  const submit = () => post("moves", {}, "rebalance").then(() => "The rebalance has started.");
  return {
    title: "Rebalance the cluster",
    verb: "Start",
    style: "wide",
    ready,
    fields: plan,
    submit,
  };
}

/** @returns {Change} */
const cancellation = () => ({
  title: "Stop the rebalance",
  verb: "Stop",
  fields: h("p", "Unfinished moves are reverted. Finished ones stay."),
  submit: () => post("moves", {}, "cancel_rebalance").then(() => "The rebalance is cancelled."),
});

/** @param {Int | null} rate */
function throttle(rate) {
  if (rate === null) return "None";
  return rate === 0 ? "Paused" : byteRate(rate);
}

/** @param {Balance} status */
const totals = (status) => [
  status.paused && notice("warn", status.paused),
  status.notes.map((note) => notice("info", note)),
  figures({
    Balancing: status.continuous ? "Continuous" : "On request",
    Moving: count(status.moves.length),
    Queued: [
      count(status.queued_moves),
      status.queued_moves > 0 && h("small", ` ${bytes(status.queued_bytes)}`),
    ],
    Completed: count(status.completed_moves),
    Throttle: throttle(status.throttle_bytes_per_second),
  }),
];

/** @param {View} view */
export function movesPage(view) {
  const [state, action, summary] = [h("span"), h("span"), h("div.stack")];
  const moves = new Table("moves", MOVES, { empty: "No partition is moving." });
  const [blocked, brokers] = [
    new Table("blocked partitions", BLOCKED),
    new Table("brokers", BROKERS),
  ];
  const blockedCard = card("Blocked", blocked.element);
  const catchingUp = new Table("replicas that catch up", CATCHING_UP);
  const catchingUpCard = card("Catching up", catchingUp.element);
  let pauseMs = 2000;
  const load = async () => {
    const status = await get("moves");
    pauseMs = 2000 + sum(status.brokers.map((broker) => broker.leaders));
    update(state, status.rebalancing && badge("Rebalancing", "info"));
    update(
      action,
      status.rebalancing
        ? changeButton(view, "Stop rebalance", cancellation)
        : changeButton(view, "Rebalance", rebalance, "primary"),
    );
    update(summary, totals(status));
    moves.show(status.moves);
    catchingUp.show(status.catching_up);
    catchingUpCard.hidden = status.catching_up.length === 0;
    blocked.show(status.blocked);
    brokers.show(status.brokers);
    blockedCard.hidden = status.blocked.length === 0;
  };
  return [
    heading("Moves", state, action),
    view.poll(
      () => pauseMs,
      load,
      summary,
      card("In progress", moves.element),
      catchingUpCard,
      blockedCard,
      card("Brokers", brokers.element),
    ),
  ];
}
