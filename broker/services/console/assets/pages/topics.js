// The list of topics.

import { get, post } from "../api.js";
import { byteRate, bytes, count } from "../format.js";
import { changeButton } from "../ui/change.js";
import { h, update } from "../ui/dom.js";
import { field, input, integer, optionalNumber, pairs } from "../ui/forms.js";
import { missingBrokers, ratesByTopic } from "../ui/rates.js";
import { Table, bounded, numeric } from "../ui/table.js";
import { badge, card, heading, topicLink } from "../ui/widgets.js";
import { rulesCard } from "./rules.js";

/** @param {Topic} topic */
const isLowerBound = (topic) => topic.is_lower_bound;

/** @type {Column<Topic & {rates?: Rates}>[]} */
const COLUMNS = [
  {
    title: "Topic",
    style: "wrap",
    cell: (topic) => topicLink(topic.name),
    sort: (topic) => topic.name,
  },
  {
    title: "State",
    cell: state,
    sort: (topic) =>
      -topic.offline * 1e12 - (topic.is_below_minimum ? 1e6 : 0) - topic.under_replicated,
  },
  numeric("Partitions", (topic) => topic.partitions),
  numeric("Replication", (topic) => topic.replication),
  bounded(
    numeric("Records", (topic) => topic.records),
    isLowerBound,
  ),
  bounded(
    numeric("Size", (topic) => topic.bytes, bytes),
    isLowerBound,
  ),
  numeric("In", (topic) => topic.rates?.produced_bytes, byteRate),
  numeric("Out", (topic) => topic.rates?.fetched_bytes, byteRate),
];

/** @param {Topic} topic */
function state({ offline, is_below_minimum, under_replicated }) {
  if (offline) return badge(`${offline} offline`, "bad");
  if (is_below_minimum) return badge("Rejects acks=all", "bad");
  return under_replicated
    ? badge(`${under_replicated} under-replicated`, "warn")
    : badge("In sync", "good");
}

/** @returns {import("../ui/change.js").Change} */
function creation() {
  const number = { min: 1, placeholder: "The broker's default" };
  return {
    title: "Create a topic",
    verb: "Create",
    fields: [
      field("Name", input("topic", { required: true })),
      field("Partitions", integer("partitions", number)),
      field("Replication factor", integer("replication", { ...number, max: 2 ** 15 - 1 })),
      field(
        "Settings, one on each line",
        h("textarea", { name: "settings", placeholder: "cleanup.policy=compact" }),
      ),
    ],
    async submit({ topic, partitions, replication, settings }, job) {
      const body = {
        partitions: optionalNumber(partitions),
        replication: optionalNumber(replication),
        settings: pairs(settings),
      };
      const meanings = await job.confirmed((consent) => post("topic", { topic, ...consent }, body));
      return [`Created ${topic}`, ...meanings].join("; ") + ".";
    },
  };
}

/** @param {View} view */
export function topicsPage(view) {
  /** @type {Topic[]} */
  let topics = [];
  /** @type {LoadReport | undefined} */
  let report;
  const show = () => {
    const ratesOf = report && ratesByTopic(report);
    const shown = topics.filter((topic) => internal.checked || !topic.name.startsWith("__"));
    update(total, badge(count(shown.length)));
    update(notes, report && missingBrokers(report));
    table.show(shown.map((topic) => ({ ...topic, rates: ratesOf?.(topic.name) })));
  };
  const [total, notes] = [h("span"), h("div.stack")];
  const internal = h("input", { type: "checkbox", onchange: show });
  const table = new Table("topics", COLUMNS, {
    view,
    search: (topic) => topic.name,
    tools: h("label.check", internal, "Show internal topics"),
    empty: ["No topics to show. Create one with ", h("code", "ringlane topic create NAME"), "."],
  });
  const load = async () => {
    topics = await get("topics");
    show();
  };
  // Without the permission for rates, or after a failure, their columns stay empty.
  view.poll(4000, async () => {
    try {
      report = await get("rates");
    } catch (error) {
      report = undefined;
      throw error;
    } finally {
      show();
    }
  });
  // The brokers' work grows with the partitions, so the pause does too.
  const pauseMs = () => topics.reduce((ms, topic) => ms + 2 * topic.partitions, 4000);
  return [
    heading("Topics", total, changeButton(view, "Create topic", creation, "primary")),
    view.poll(pauseMs, load, notes, card("", table.element)),
    rulesCard(view),
  ];
}
