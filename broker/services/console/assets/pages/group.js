// One group of any type: its lag by partition, and its members.

import { get, post, remove } from "../api.js";
import { UNKNOWN, atLeast, count, duration, time, words } from "../format.js";
import { changeButton } from "../ui/change.js";
import { h, update } from "../ui/dom.js";
import { field, integer, select } from "../ui/forms.js";
import { positionFields, positionOf } from "../ui/position.js";
import { Table, numeric } from "../ui/table.js";
import {
  badge,
  card,
  figures,
  heading,
  href,
  notice,
  stateBadge,
  topicLink,
} from "../ui/widgets.js";

/** @typedef {import("../ui/change.js").Change} Change */

/** @type {Column<Progress>[]} */
const PROGRESS = [
  { title: "Topic", style: "wrap", cell: (it) => topicLink(it.topic), sort: (it) => it.topic },
  numeric("Partition", (it) => it.partition),
  { title: "Next offset", style: "number", cell: nextRecordLink },
  numeric("End", (it) => it.end),
  numeric("Lag", (it) => it.lag),
  numeric("Behind", (it) => it.behind_ms, duration),
  { title: "Last commit", cell: (it) => time(it.commit_time_ms).slice(0, 19) },
  { title: "Client", style: "wrap", cell: (it) => it.members.join(", ") || UNKNOWN },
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

/**
 * Members often share a client id, and a host too.
 * @param {Member} member
 */
const memberName = ({ id, instance_id, client_id, host }) =>
  `${client_id} at ${host.replace(/^\//, "")} (${instance_id ?? `…${id.slice(-6)}`})`;

/** @type {(id: string, topics: string[], partition?: number) => Change} */
const reset = (id, topics, partition) => ({
  title: `Reset the offsets of ${id}`,
  verb: "Reset",
  isDestructive: true,
  fields: [
    h("p", "You will see how many records the group would skip or repeat."),
    field("Topic", select("topic", topics)),
    field("Partition", integer("partition", { placeholder: "All", value: partition })),
    positionFields("Continue at", { from: "oldest" }),
  ],
  async submit(values, job) {
    const { topic, partition } = values;
    if (!topic) throw new Error("The group has no offsets.");
    const query = { id, topic, ...(partition && { partition }) };
    await job.confirmed((consent) => post("offsets", { ...query, ...consent }, positionOf(values)));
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
  const [state, summary] = [h("span"), h("div.stack")];
  view.onStale(() => update(state, badge("Unknown")));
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
    const { group, progress, total, causes } = await get("group", { id });
    topics = [...new Set(progress.map((it) => it.topic))];
    update(state, stateBadge(group.state));
    update(
      summary,
      causes.length > 0 && notice("warn", causes.join("\n")),
      figures({
        Type: words(group.type),
        Lag: atLeast(count(total.lag), total.is_lower_bound),
        Behind: duration(total.behind_ms),
        Members: count(group.members.length),
        Assignor: group.assignor || UNKNOWN,
        Epoch: count(group.epoch),
      }),
    );
    const clients = new Map(group.members.map((member) => [member.id, memberName(member)]));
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
