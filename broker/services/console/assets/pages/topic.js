// One topic: its records, partitions, groups, load and settings, and the changes to it.

import { ApiError, get, post, remove } from "../api.js";
import { plural } from "../format.js";
import { changeButton } from "../ui/change.js";
import { h, update } from "../ui/dom.js";
import { field, input, integer } from "../ui/forms.js";
import { badge, failure, heading, notice, tabs } from "../ui/widgets.js";
import { connectionsPanel } from "./connections.js";
import { topicLoad } from "./load.js";
import { partitionsPanel } from "./partitions.js";
import { production } from "./produce.js";
import { readersPanel } from "./readers.js";
import { RecordBrowser } from "./records.js";
import { settingsPanel } from "./settings.js";

/** @typedef {(topic: string) => import("../ui/change.js").Change} TopicChange */

/** The coordinators' topics, which only the brokers may change. */
const INTERNAL = ["__consumer_offsets", "__transaction_state", "__share_group_state"];

/** @type {TopicChange} */
function growth(topic) {
  const present = h("div.stack");
  const total = integer("count", { min: 2, required: true });
  const ready = get("topic", { topic }).then(({ length }) => {
    update(present, h("p", `It has ${plural(length, "partition")}.`));
    total.min = `${length + 1}`;
  });
  ready.catch((error) => update(present, failure(error)));
  return {
    title: `Add partitions to ${topic}`,
    verb: "Add",
    ready,
    fields: [
      present,
      h("p", "Keys will map to other partitions. Partitions cannot be removed again."),
      field("New total", total),
    ],
    async submit({ count }) {
      await post("partitions", { topic, count }, {});
      return `${topic} has ${count} partitions.`;
    },
  };
}

/** Shows what the deletion of a topic's records would lose. */
class Loss {
  element = h("div.stack", { role: "status" });
  #partition = "";

  /** @param {string} topic */
  constructor(topic) {
    this.topic = topic;
    this.ready = this.show("");
  }

  /** @param {string} partition empty for all */
  async show(partition) {
    this.#partition = partition;
    update(this.element, h("p.muted", "Counting…"));
    const query = { topic: this.topic, ...(partition && { partition }) };
    const content = await get("records/loss", query).then(
      ([loss]) => (loss ? notice("warn", `At present, ${loss}.`) : h("p", "It has no records.")),
      failure,
    );
    if (partition === this.#partition) update(this.element, content);
  }
}

/** @type {TopicChange} */
function deletion(topic) {
  const loss = new Loss(topic);
  return {
    title: `Delete ${topic}`,
    verb: "Delete",
    nextPage: "topics",
    isDestructive: true,
    ready: loss.ready,
    fields: [
      h("p", "This deletes its records, its settings and the groups' offsets in it for good."),
      loss.element,
      field("Type the topic's name to confirm", input("name", { required: true })),
    ],
    async submit({ name }) {
      if (name !== topic) throw new Error("That is not the topic's name.");
      await remove("topic", { topic });
      return `Deleted ${topic}.`;
    },
  };
}

/** @type {TopicChange} */
function emptying(topic) {
  const [loss, chosen] = [new Loss(topic), integer("partition", { placeholder: "All" })];
  chosen.addEventListener("input", () => loss.show(chosen.value));
  return {
    title: `Empty ${topic}`,
    verb: "Empty",
    isDestructive: true,
    ready: loss.ready,
    fields: [
      h("p", "This deletes its records for good. The topic and its settings stay."),
      field("Partition", chosen),
      loss.element,
      field("Type the topic's name to confirm", input("name", { required: true })),
    ],
    async submit({ partition, name }) {
      if (name !== topic) throw new Error("That is not the topic's name.");
      await remove("records", partition ? { topic, partition } : { topic });
      return `Emptied ${topic}${partition && `-${partition}`}.`;
    },
  };
}

/** @param {View} view */
export function topicPage(view) {
  const name = view.param("name");
  const actions = h(
    "div.row",
    !INTERNAL.includes(name) && [
      changeButton(view, "Delete topic", () => deletion(name)),
      changeButton(view, "Empty topic", () => emptying(name)),
      changeButton(view, "Add partitions", () => growth(name)),
      changeButton(view, "Produce record", () => production(name), "primary"),
    ],
  );
  // A topic that is gone has no actions.
  const watch = async () => {
    const error = await get("topic", { topic: name }).then(
      () => null,
      (error) => error,
    );
    actions.hidden = error instanceof ApiError && error.status === 404;
    if (error?.status === 403) throw error;
  };
  if (view.isWritable) view.poll(10_000, watch);
  const load = topicLoad(view, name);
  return [
    heading(name, [badge("Topic"), load.line], actions),
    tabs(
      view,
      { name },
      {
        Records: () => new RecordBrowser(view, name).element,
        Partitions: () => partitionsPanel(view, name),
        Groups: () => readersPanel(view, name),
        Connections: () => connectionsPanel(view, () => ({ topic: name })),
        Load: () => load.panel,
        Settings: () => settingsPanel(view, "topic", name),
      },
    ),
  ];
}
