// The maintenance of one broker. Only the command line begins one, because its check of the ISRs
// and the voters is what says that the broker can be stopped.

import { get, post } from "../api.js";
import { count } from "../format.js";
import { changeButton } from "../ui/change.js";
import { h, update } from "../ui/dom.js";
import { Table } from "../ui/table.js";
import { brokerState, card, figures, notice, partitionLink } from "../ui/widgets.js";

/** @type {Column<Balance["blocked"][number]>[]} */
const BLOCKED = [
  { title: "Partition", style: "wrap", cell: (it) => partitionLink(it.topic, it.partition) },
  { title: "Reason", style: "wrap", cell: (it) => it.reason },
];

/** @type {(id: number) => import("../ui/change.js").Change} */
const ending = (id) => ({
  title: `End the maintenance of broker ${id}`,
  verb: "End",
  fields: h("p", "It leads its partitions again once it is in sync. Do not stop it after this."),
  async submit() {
    await post("moves", {}, { end_maintenance: id });
    return `Ended the maintenance of broker ${id}.`;
  },
});

/** @type {(view: View, broker: BrokerShare) => Child} */
function guidance(view, { id, state }) {
  const command = `ringlane cluster maintenance ${id}`;
  if (state === "returning") {
    return notice("info", "Its maintenance has ended. It leads again once it is up and in sync.");
  }
  if (state === "active") {
    const text =
      "Maintenance moves leadership off this broker, and keeps its replicas. This command " +
      "begins it, and succeeds once the partitions and the quorum can do without the broker:";
    return card("Before you stop it", h("div.stack", h("p", text), h("pre", command)));
  }
  if (state !== "maintenance") return notice("info", "A leaving broker needs no maintenance.");
  const steps = [
    h("p", "Rebalances pause until it ends. Stop the broker only after this command succeeds:"),
    h("pre", command),
    !view.isWritable && [h("p", "To end the maintenance:"), h("pre", `${command} --end`)],
  ];
  const end = changeButton(view, "End maintenance", () => ending(id), "primary");
  return card("In maintenance", h("div.stack", steps), end);
}

/** @type {(view: View, id: number) => Child} */
export function maintenancePanel(view, id) {
  const [summary, table] = [h("div.stack"), new Table("partitions", BLOCKED)];
  const blockedCard = card("Partitions that still need it", table.element);
  let pauseMs = 2000;
  const load = async () => {
    const status = await get("moves");
    const broker = status.brokers.find((it) => it.id === id);
    if (!broker) throw new Error("The cluster has no such broker.");
    pauseMs = status.brokers.reduce((ms, it) => ms + it.leaders, 2000);
    const blocked = status.blocked.filter((it) => it.broker === id);
    update(
      summary,
      figures({
        State: brokerState(broker),
        Leaders: count(broker.leaders),
        Replicas: count(broker.replicas),
      }),
      guidance(view, broker),
    );
    table.show(blocked);
    blockedCard.hidden = blocked.length === 0;
  };
  return view.poll(() => pauseMs, load, summary, blockedCard);
}
