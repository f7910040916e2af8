// One group of any type: its lag by partition, and its members.

import { get, post, remove } from "../api.js";
import { UNKNOWN, atLeast, count, words } from "../format.js";
import { h, update } from "../ui/dom.js";
import { changeButton, field, input, select } from "../ui/forms.js";
import { positionFields, positionOf } from "../ui/position.js";
import { Table, numeric } from "../ui/table.js";
import { card, figures, heading, href, stateBadge, topicLink } from "../ui/widgets.js";

/** @typedef {import("../ui/forms.js").Change} Change */

/** @type {Column<Progress>[]} */
const PROGRESS = [
  { title: "Topic", style: "wrap", cell: (it) => topicLink(it.topic), sort: (it) => it.topic },
  numeric("Partition", (it) => it.partition),
  { title: "Next offset", style: "number", cell: nextRecordLink },
  numeric("End", (it) => it.end),
  numeric("Lag", (it) => it.lag),
  { title: "Client", style: "clip", cell: (it) => it.members.join(", ") || UNKNOWN },
];

/** @type {Column<Member>[]} */
const MEMBERS = [
  {
    title: "Client",
    style: "wrap",
    sort: (it) => it.client_id,
    cell: (it) => [
      it.client_id,
      h("small", it.id),
      it.instance_id && h("small", `Instance ${it.instance_id}`),
    ],
  },
  { title: "Host", cell: (it) => it.host.replace(/^\//, ""), sort: (it) => it.host },
  { title: "Assignment", style: "wrap", cell: assignment },
];

/** @param {Progress} progress */
function nextRecordLink({ topic, partition, committed }) {
  if (committed === null) return UNKNOWN;
  const params = { name: topic, partition: `${partition}`, from: "offset", offset: `${committed}` };
  return h(
    "a",
    { href: href("topic", params), title: "Show the records from here" },
    count(committed),
  );
}

/** @param {Member} member */
function assignment({ assigned, active_tasks, standby_tasks }) {
  return [
    Object.entries(assigned).map(([topic, partitions]) =>
      h("div", `${topic}: ${partitions.join(", ")}`),
    ),
    active_tasks.length > 0 && h("small", `Active tasks: ${active_tasks.join(", ")}`),
    standby_tasks.length > 0 && h("small", `Standby tasks: ${standby_tasks.join(", ")}`),
  ];
}

/** @param {Progress[]} progress */
function totalLag(progress) {
  const started = progress.filter((it) => it.committed !== null);
  if (started.length === 0) return UNKNOWN;
  const known = started.reduce((total, it) => total + BigInt(it.lag ?? 0), 0n);
  return atLeast(
    count(known),
    started.some((it) => it.lag === null),
  );
}

/** @type {(id: string, topics: string[], partition?: number) => Change} */
const reset = (id, topics, partition) => ({
  title: `Reset the offsets of ${id}`,
  verb: "Reset",
  isDestructive: true,
  fields: [
    h("p", "The group will skip or repeat records."),
    field("Topic", select("topic", topics)),
    field(
      "Partition",
      input("partition", { type: "number", min: 0, placeholder: "All", value: partition }),
    ),
    positionFields("Continue at", { from: "oldest" }),
  ],
  async submit(values) {
    const { topic, partition } = values;
    if (!topic) throw new Error("The group has no offsets.");
    await post("offsets", partition ? { id, topic, partition } : { id, topic }, positionOf(values));
    return `Reset the offsets of ${id}.`;
  },
});

/** @type {(id: string) => Change} */
const deletion = (id) => ({
  title: `Delete ${id}`,
  verb: "Delete",
  nextPage: "groups",
  isDestructive: true,
  fields: h("p", "This deletes the group's offsets. It must have no members."),
  async submit() {
    await remove("group", { id });
    return `Deleted ${id}.`;
  },
});

/** @param {View} view */
export function groupPage(view) {
  const id = view.param("id");
  const [state, summary] = [h("span"), h("div")];
  const columns = [...PROGRESS];
  if (view.isWritable) {
    columns.push({
      title: "Action",
      style: "number",
      cell: (it) => changeButton(view, "Reset", () => reset(id, [it.topic], it.partition), "quiet"),
    });
  }
  const offsets = new Table("partitions", columns, { empty: "The group has no offsets." });
  const members = new Table("members", MEMBERS, { empty: "No consumer is running." });
  /** @type {string[]} */
  let topics = [];
  const load = async () => {
    const { group, progress } = await get("group", { id });
    topics = [...new Set(progress.map((it) => it.topic))];
    update(state, stateBadge(group.state));
    update(
      summary,
      figures({
        Type: words(group.type),
        Lag: totalLag(progress),
        Members: count(group.members.length),
        Assignor: group.assignor || UNKNOWN,
        Epoch: count(group.epoch),
      }),
    );
    const clients = new Map(group.members.map((member) => [member.id, member.client_id]));
    offsets.show(
      progress.map((it) => ({ ...it, members: it.members.map((id) => clients.get(id) || id) })),
    );
    members.show(group.members);
  };
  const actions = [
    changeButton(view, "Delete group", () => deletion(id)),
    changeButton(view, "Reset offsets", () => reset(id, topics)),
  ];
  return [
    heading(id, state, actions),
    view.poll(
      () => 3000 + 50 * topics.length,
      load,
      summary,
      card("Offsets", offsets.element),
      card("Members", members.element),
    ),
  ];
}
