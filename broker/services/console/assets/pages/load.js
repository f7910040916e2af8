// Who causes the load: the busiest topics, clients, partitions and cores, live.

import { get } from "../api.js";
import { UNKNOWN, byteRate, duration, rate, sum, words } from "../format.js";
import { h, update } from "../ui/dom.js";
import {
  IDLE,
  OTHER,
  PARTITION_COLUMNS,
  RATE_COLUMNS,
  missingBrokers,
  rateFigures,
  ratesByTopic,
} from "../ui/rates.js";
import { Table, numeric } from "../ui/table.js";
import { badge, brokerLink, card, heading, meter, notice, topicLink } from "../ui/widgets.js";

const PAUSE_MS = 2000;
/** Many clients send in bursts, which a single report would miss. */
const PERIOD_MS = 30_000;
const FINDINGS_SHOWN = 5;
const PAGE = { pageSize: 10 };

/** @type {Column<LoadReport["topics"][number]>[]} */
const TOPICS = [
  {
    title: "Topic",
    style: "wrap",
    cell: ({ topic }) => (topic === OTHER ? OTHER : topicLink(topic)),
    sort: (it) => it.topic,
  },
  ...RATE_COLUMNS,
];

/** @type {Column<ClientLoad>[]} */
const CLIENTS = [
  {
    title: "Client",
    style: "wrap",
    sort: (it) => it.client_id,
    cell: (it) => [
      clientName(it),
      it.rates.throttled_seconds > 0 && [" ", badge("Throttled", "warn")],
      h("small", it.user, it.host && ` · ${it.host}`),
    ],
  },
  ...RATE_COLUMNS,
];

/** @type {Column<CoreLoad>[]} */
const CORES = [
  {
    title: "Core",
    cell: (it) => [brokerLink(it.broker), `, core ${it.core}`],
    sort: (it) => `${it.broker}-${it.core}`,
  },
  { title: "CPU", cell: (it) => meter(Math.min(1, it.cpu)), sort: (it) => -it.cpu },
  numeric("Connections", (it) => it.connections),
  numeric("Requests", (it) => it.requests, rate),
  numeric("In", (it) => it.received_bytes, byteRate),
  numeric("Out", (it) => it.sent_bytes, byteRate),
];

/** @param {{client_id: string}} client */
const clientName = ({ client_id }) => client_id || "(no client id)";

/** @param {LoadReport} report */
function findingNotices({ findings }) {
  const more = findings.length - FINDINGS_SHOWN;
  return [
    findings
      .slice(0, FINDINGS_SHOWN)
      .map((it) =>
        notice(
          "info",
          h("strong", `${words(it.kind)}: `),
          h("code", clientName(it)),
          ` (${it.user}) ${it.message}.`,
        ),
      ),
    more > 0 && h("p.muted", `And ${more} more. Sort the clients by Batch or From disk.`),
  ];
}

/** @param {LoadReport} report */
const secondsOf = ({ brokers }) => Math.max(0, ...brokers.map((it) => it.seconds));

/**
 * Returns the mean rates of the rows of all `reports`, the most bytes first.
 * @template {{rates: Rates}} Row
 * @param {LoadReport[]} reports
 * @param {(report: LoadReport) => Row[]} rowsOf
 * @param {(row: Row) => unknown} keyOf
 */
function mean(reports, rowsOf, keyOf) {
  /** @type {Map<string, Row>} */
  const all = new Map();
  const seconds = sum(reports.map(secondsOf)) || 1;
  for (const report of reports) {
    for (const row of rowsOf(report)) {
      const key = JSON.stringify(keyOf(row));
      const rates = all.get(key)?.rates ?? { ...IDLE };
      for (const name of /** @type {(keyof Rates)[]} */ (Object.keys(IDLE)))
        rates[name] += (row.rates[name] * secondsOf(report)) / seconds;
      all.set(key, { ...row, rates });
    }
  }
  const traffic = (/** @type {Row} */ { rates }) => rates.produced_bytes + rates.fetched_bytes;
  return [...all.values()].sort((a, b) => traffic(b) - traffic(a));
}

/**
 * The rates of one topic, as a line for its heading and as the panel of a tab.
 * @type {(view: View, topic: string) => {line: HTMLElement, panel: HTMLElement}}
 */
export function topicLoad(view, topic) {
  const [line, summary] = [h("span.muted"), h("div.stack")];
  const empty = "No partition has traffic.";
  const table = new Table("partitions", PARTITION_COLUMNS, { empty });
  const load = async () => {
    const report = await get("rates", { topic }).catch((error) => {
      update(line);
      throw error;
    });
    const rates = ratesByTopic(report)(topic);
    const text = `In ${byteRate(rates?.produced_bytes)} · Out ${byteRate(rates?.fetched_bytes)}`;
    update(line, rates && text, rates && report.missing.length > 0 && " (incomplete)");
    update(summary, missingBrokers(report), rates && rateFigures(rates));
    table.show(report.partitions);
  };
  const panel = view.poll(PAUSE_MS, load, summary, card("Busiest partitions", table.element));
  return { line, panel };
}

/** @param {View} view */
export function loadPage(view) {
  const [period, summary] = [h("span.muted"), h("div.stack")];
  const topics = new Table("topics", TOPICS, { ...PAGE, empty: "No topic has traffic." });
  const clients = new Table("clients", CLIENTS, { ...PAGE, empty: "No client sends requests." });
  const empty = "No partition has traffic.";
  const partitions = new Table("partitions", PARTITION_COLUMNS, { ...PAGE, empty });
  const cores = new Table("cores", CORES, PAGE);
  /** @type {(LoadReport & {time: number})[]} */
  let recent = [];
  const load = async () => {
    const report = { ...(await get("load")), time: Date.now() };
    recent = [...recent.filter(({ time }) => time > report.time - PERIOD_MS), report];
    const seconds = Math.round(secondsOf(recent[0]) + (report.time - recent[0].time) / 1000);
    update(period, `Rates over the last ${seconds ? duration(seconds * 1000) : UNKNOWN}`);
    const [total] = mean(
      recent,
      (it) => it.brokers,
      () => "all",
    );
    update(
      summary,
      missingBrokers(report),
      rateFigures(total?.rates ?? IDLE),
      findingNotices(report),
    );
    topics.show(
      mean(
        recent,
        (it) => it.topics,
        (it) => it.topic,
      ),
    );
    clients.show(
      mean(
        recent,
        (it) => it.clients,
        (it) => [it.user, it.client_id],
      ),
    );
    partitions.show(
      mean(
        recent,
        (it) => it.partitions,
        (it) => [it.topic, it.partition, it.broker],
      ),
    );
    cores.show(report.cores);
  };
  const cards = [
    card("Busiest topics", topics.element),
    card("Busiest clients", clients.element),
    card("Busiest partitions", partitions.element),
    card("Cores", cores.element),
  ];
  return [heading("Load", null, period), view.poll(PAUSE_MS, load, summary, cards)];
}
