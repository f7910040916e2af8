// The cluster at a glance: what is wrong, the load, and each broker.

import { ApiError, get } from "../api.js";
import { UNKNOWN, byteRate, count, percent, rate, sum } from "../format.js";
import { record, samplePauseMs, total } from "../history.js";
import { LoadCharts } from "../ui/charts.js";
import { h, update } from "../ui/dom.js";
import { Table, numeric } from "../ui/table.js";
import {
  badge,
  brokerLink,
  card,
  figures,
  heading,
  href,
  meter,
  notice,
  partitionLink,
} from "../ui/widgets.js";

/**
 * @typedef {import("../history.js").Load} Load
 * @typedef {{version?: string, disk?: number, problem?: string, unserved: string[]}} Reported
 * @typedef {Broker & Reported & {isController: boolean, isLive: boolean, loads: Load[]}} Row
 * @typedef {{tone: Tone, content: Child}} Problem
 */

const DISK_WARNING = 0.9;

/** The faults by which clients lose service. */
const OUTAGES = ["no_controller", "no_leader", "faulty_leader", "below_minimum", "other"];

/** @type {Record<string, Fault>} The examples that belong to a kind of fault. */
const EXAMPLES = {
  no_leader: "offline",
  below_minimum: "below_min_isr",
  out_of_sync: "under_replicated",
};

/** @type {Column<Row>[]} */
const COLUMNS = [
  {
    title: "Broker",
    sort: (row) => row.id,
    cell: (row) => [brokerLink(row.id), h("small", row.address, row.rack && ` · ${row.rack}`)],
  },
  {
    title: "State",
    cell: (row) => [
      state(row),
      " ",
      row.isController && badge("Controller", "info"),
      row.version && h("small", `Version ${row.version}`),
    ],
  },
  {
    title: "CPU of each core",
    cell: (row) => h("div.cores", row.loads[0]?.cores.map(coreTile) ?? UNKNOWN),
  },
  numeric("Leaders", (row) => sum(row.core_leaders)),
  numeric("Replicas", (row) => row.replicas),
  numeric("In", (row) => total(row.loads, "received_bytes"), byteRate),
  numeric("Out", (row) => total(row.loads, "sent_bytes"), byteRate),
  {
    title: "Disk",
    cell: ({ disk }) =>
      disk === undefined ? UNKNOWN : meter(disk, percent(disk), disk >= DISK_WARNING ? "bad" : ""),
  },
];

/** @param {Row} row */
function state(row) {
  const maintenance = row.is_in_maintenance && badge("Maintenance", "warn");
  if (row.is_fenced) return [badge("Fenced", "bad"), " ", maintenance];
  if (!row.isLive) return [badge("Unreachable", "bad"), " ", maintenance];
  if (row.unserved.length) return [badge("Disk fault", "bad"), " ", maintenance];
  if (maintenance) return maintenance;
  return row.problem ? badge("Unhealthy", "warn") : badge("Live", "good");
}

/** @type {(core: Core, index: number) => Child} */
function coreTile(core, index) {
  const load = Math.min(1, core.cpu_us / 1e6);
  return h("span.core", { style: `--load: ${load}`, title: `Core ${index}` }, percent(load));
}

/** @type {(overview: Overview, loads: Load[]) => Row[]} */
function brokerRows({ health, reports }, loads) {
  return health.brokers.map((broker) => {
    const { sample } = reports.find(({ id }) => id === broker.id) ?? {};
    return {
      ...broker,
      isController: broker.id === health.controller,
      isLive: Boolean(sample),
      loads: loads.filter(({ id }) => id === broker.id),
      version: sample?.commit ? `${sample.version} (${sample.commit})` : sample?.version,
      disk: sample?.volume?.[1] ? sample.volume[0] / sample.volume[1] : undefined,
      problem: sample?.problem ?? undefined,
      unserved: sample?.unserved ?? [],
    };
  });
}

/** @type {(health: Health, kind: string) => Child} */
function examplesOf(health, kind) {
  const examples = health.examples.filter(([fault]) => fault === EXAMPLES[kind]);
  const links = examples.map(([, topic, index]) => partitionLink(topic, index));
  const isPartial = (health.faults[EXAMPLES[kind]] ?? 0) > links.length;
  const all = h("a", { href: href("topics", { sort: "State" }) }, "All affected topics");
  return h("div.row", links, isPartial && all);
}

/**
 * The brokers judge the cluster, as they do for `ringlane cluster status`. This adds two warnings.
 * @type {(overview: Overview, brokers: Row[]) => Problem[]}
 */
function problemsOf({ health, faults }, brokers) {
  /** @type {Problem[]} */
  const problems = [];
  /** @type {(tone: Tone, title: string, detail: Child) => void} */
  const add = (tone, title, detail) =>
    problems.push({ tone, content: [h("strong", title), " ", detail] });
  for (const { kind, text } of faults) {
    const stale = "Start a majority of the controllers. Until then, the counts may be out of date.";
    const detail = kind === "no_controller" ? stale : examplesOf(health, kind);
    add(
      OUTAGES.includes(kind) ? "bad" : "warn",
      `${text[0].toUpperCase()}${text.slice(1)}.`,
      detail,
    );
  }
  for (const { id, is_in_maintenance, disk = 0 } of brokers) {
    if (is_in_maintenance) {
      const link = h("a", { href: href("broker", { id: `${id}`, tab: "maintenance" }) }, "it ends");
      add("warn", `Broker ${id} is in maintenance.`, ["Rebalances pause until ", link, "."]);
    }
    if (disk >= DISK_WARNING) add("warn", `Broker ${id}:`, `a disk is ${percent(disk)} full.`);
  }
  return problems;
}

/** @param {Problem[]} problems */
function verdict(problems) {
  if (problems.some(({ tone }) => tone === "bad")) return badge("Unhealthy", "bad");
  return problems.length > 0 ? badge("Needs attention", "warn") : badge("Healthy", "good");
}

/** @type {(health: Health, brokers: Row[], loads: Load[]) => Child} */
function totals({ controller, topics, partitions, internal_partitions: internal }, brokers, loads) {
  const stale = controller === null && h("small", " as last known");
  return figures({
    "Live brokers": `${brokers.filter((broker) => broker.isLive).length} of ${brokers.length}`,
    Topics: [count(topics), stale],
    Partitions: [
      count(partitions),
      internal > 0 && h("small", ` + ${count(internal)} internal`),
      stale,
    ],
    Connections: count(total(loads, "connections")),
    Requests: rate(total(loads, "requests")),
  });
}

/** @param {View} view */
export function overviewPage(view) {
  const [status, identity, summary] = [
    h("span", { role: "status" }),
    h("span.muted"),
    h("div.stack"),
  ];
  view.onStale(() => update(status, badge("Unknown")));
  const charts = new LoadCharts();
  const table = new Table("brokers", COLUMNS);
  const load = async () => {
    const overview = await get("overview").catch((error) => {
      // A user who may not describe the cluster starts at their topics.
      if (error instanceof ApiError && error.status === 403 && !location.hash)
        location.replace(href("topics"));
      throw error;
    });
    const points = record(overview);
    const { loads } = points[points.length - 1];
    const brokers = brokerRows(overview, loads);
    const problems = problemsOf(overview, brokers);
    update(status, verdict(problems));
    update(identity, "Cluster ", h("code", overview.health.cluster_id));
    update(
      summary,
      problems.map((it) => notice(it.tone, it.content)),
      totals(overview.health, brokers, loads),
    );
    charts.show(overview, points);
    table.show(brokers);
  };
  return [
    heading("Overview", status, identity),
    view.poll(samplePauseMs, load, summary, charts.element, card("Brokers", table.element)),
  ];
}
