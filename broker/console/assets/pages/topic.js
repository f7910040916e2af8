// One topic: its records, partitions and settings, and the changes to it.

import { get, post, remove } from "../api.js";
import { h } from "../ui/dom.js";
import { changeButton, checkbox, field, input, optionalNumber, pairs } from "../ui/forms.js";
import { Table, numeric } from "../ui/table.js";
import { badge, brokerLink, card, heading, href, tabs } from "../ui/widgets.js";
import { RecordBrowser } from "./records.js";
import { settingsPanel } from "./settings.js";

/** @typedef {(topic: string) => import("../ui/forms.js").Change} TopicChange */

/** @type {TopicChange} */
const production = (topic) => ({
  title: `Produce to ${topic}`,
  verb: "Produce",
  fields: [
    field("Key", input("key", { placeholder: "None" })),
    field("Value", h("textarea", { name: "value", rows: 6, spellcheck: "false" })),
    checkbox("Send a tombstone instead", "tombstone"),
    field(
      "Headers, one on each line",
      h("textarea", { name: "headers", placeholder: "name=value" }),
    ),
    field("Partition", input("partition", { type: "number", min: 0, placeholder: "By key" })),
  ],
  async submit({ key, value, tombstone, headers, partition }) {
    const record = {
      key: key || null,
      value: tombstone ? null : value,
      headers: pairs(headers),
      partition: optionalNumber(partition),
    };
    const written = await post("record", { topic }, record);
    return `Written to partition ${written.partition} at offset ${written.offset}.`;
  },
});

/** @type {TopicChange} */
const growth = (topic) => ({
  title: `Add partitions to ${topic}`,
  verb: "Add",
  fields: [
    h("p", "Keys will map to other partitions. Partitions cannot be removed again."),
    field("New total", input("count", { type: "number", min: 2, required: true })),
  ],
  async submit({ count }) {
    await post("partitions", { topic, count }, {});
    return `${topic} has ${count} partitions.`;
  },
});

/** @type {TopicChange} */
const deletion = (topic) => ({
  title: `Delete ${topic}`,
  verb: "Delete",
  nextPage: "topics",
  isDestructive: true,
  fields: [
    h("p", "This deletes all its records for good."),
    field("Type the topic's name to confirm", input("name", { required: true })),
  ],
  async submit({ name }) {
    if (name !== topic) throw new Error("That is not the topic's name.");
    await remove("topic", { topic });
    return `Deleted ${topic}.`;
  },
});

/** @param {Partition} partition */
const replicaBadges = ({ replicas, isr }) =>
  replicas.map((id) => [
    isr.includes(id) ? badge(`${id}`, "good") : badge(`${id} out of sync`, "warn"),
    " ",
  ]);

/** @type {(view: View, name: string) => Child} */
function partitionsPanel(view, name) {
  /** @type {Column<Partition>[]} */
  const columns = [
    {
      title: "Partition",
      sort: (it) => it.index,
      cell: (it) => h("a", { href: href("topic", { name, partition: `${it.index}` }) }, it.index),
    },
    {
      title: "Leader",
      sort: (it) => it.leader ?? -1,
      cell: (it) => (it.leader === null ? badge("None", "bad") : brokerLink(it.leader)),
    },
    { title: "Replicas", cell: replicaBadges, sort: (it) => it.isr.length - it.replicas.length },
    numeric("Leader epoch", (it) => it.leader_epoch),
    numeric("Log start", (it) => it.start),
    numeric("High watermark", (it) => it.end),
  ];
  const table = new Table("partitions", columns);
  return view.poll(
    4000,
    async () => table.show(await get("topic", { topic: name })),
    card("", table.element),
  );
}

/** @param {View} view */
export function topicPage(view) {
  const name = view.param("name");
  const actions = [
    changeButton(view, "Delete topic", () => deletion(name)),
    changeButton(view, "Add partitions", () => growth(name)),
    changeButton(view, "Produce record", () => production(name), "primary"),
  ];
  return [
    heading(name, badge("Topic"), actions),
    tabs(
      view,
      { name },
      {
        Records: () => new RecordBrowser(view, name).element,
        Partitions: () => partitionsPanel(view, name),
        Settings: () => settingsPanel(view, "topic", name),
      },
    ),
  ];
}
