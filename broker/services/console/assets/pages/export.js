// The dialog that saves the matches of a search as a file. The broker keeps no state for it.

import { ApiError, get, read, recordQuery, topicQuery } from "../api.js";
import { FORMATS, defect } from "../export.js";
import { bytes, count, plural } from "../format.js";
import { h, update } from "../ui/dom.js";
import { checkbox, field, form, input, select, showDetails } from "../ui/forms.js";
import { saveFile } from "../ui/payload.js";
import { button, notice } from "../ui/widgets.js";
import { sleep } from "../view.js";

const RECORDS_MAX = 100_000;
const BYTES_MAX = 128 << 20;
const ATTEMPTS_MAX = 4;

/**
 * @template T
 * @param {() => Promise<T>} call
 */
async function retry(call) {
  for (let attempt = 1; ; attempt++) {
    try {
      return await call();
    } catch (error) {
      if (attempt === ATTEMPTS_MAX || (error instanceof ApiError && error.isPermanent)) throw error;
      await sleep(1000);
    }
  }
}

class Export {
  /** @type {string[]} */
  lines = [];
  size = 0;
  searched = 0n;
  defects = 0;
  offlinePartitions = 0;
  heldPartitions = 0;
  isStopped = false;
  /** The newest records are read first. The file has the oldest first all the same. */
  isBackward = false;

  /**
   * @param {string} topic
   * @param {import("../export.js").Format} format
   * @param {number} limit
   */
  constructor(topic, format, limit) {
    this.topic = topic;
    this.format = format;
    this.limit = limit;
  }

  /**
   * Follows the cursors of a search. Returns why it ended early, if it did.
   * @type {(request: {from: unknown}, onProgress: () => void) => Promise<string | undefined>}
   */
  async run(request, onProgress) {
    this.isBackward = request.from === "newest";
    /** @type {RecordPage | undefined} */
    let page;
    while (page?.cursor !== "") {
      if (this.#cut()) return this.#cut();
      const query = topicQuery(this.topic, page);
      const body = { ...request, cursor: page?.cursor, is_export: true };
      page = await retry(() => read("search", query, body));
      this.searched += BigInt(page.searched);
      this.offlinePartitions = Math.max(this.offlinePartitions, page.offline_partitions);
      this.heldPartitions += page.held_partitions;
      for (const row of page.rows) {
        if (this.#cut()) return this.#cut();
        const place = recordQuery(this.topic, { ...row, topic_id: page.topic_id });
        this.#add(row.is_truncated ? await retry(() => get("record", place)) : row);
      }
      onProgress();
    }
  }

  #cut() {
    if (this.isStopped) return "you stopped it";
    if (this.lines.length >= this.limit) return `the limit is ${plural(this.limit, "record")}`;
    return this.size >= BYTES_MAX ? `the limit is ${bytes(BYTES_MAX)}` : undefined;
  }

  /** @param {KafkaRecord} record */
  #add(record) {
    const line = this.format.line(this.topic, record);
    this.lines.push(line);
    this.size += new TextEncoder().encode(line).length;
    if (defect(record)) this.defects++;
  }

  /**
   * Saves what was read, and returns the report. The name of a file that lacks records says so.
   * @param {string | undefined} cut
   */
  save(cut) {
    const {
      topic,
      format,
      lines,
      defects,
      offlinePartitions: offline,
      heldPartitions: held,
    } = this;
    const gaps = [
      cut && `The export was cut, because ${cut}.`,
      offline > 0 && `Left out: ${plural(offline, "partition")} without a leader.`,
      held > 0 &&
        `Left out: the records from an open transaction on, in ${plural(held, "partition")}.`,
      defects > 0 && `Incomplete, and marked with an error: ${plural(defects, "record")}.`,
    ].filter(Boolean);
    const name = `${topic}${gaps.length > 0 ? "-partial" : ""}.${format.extension}`;
    if (lines.length > 0)
      saveFile([format.start, ...(this.isBackward ? lines.toReversed() : lines)], name);
    const saved = lines.length > 0 ? `Saved ${plural(lines.length, "record")} as ${name}.` : "";
    if (gaps.length === 0) return notice("good", saved || "No record matches.");
    return notice("warn", [saved, ...gaps].join(" ").trim());
  }
}

/** @type {(topic: string, request: {from: unknown}) => void} */
export function showExport(topic, request) {
  /** @type {Export | undefined} */
  let running;
  const status = h("div.stack", { role: "status" });
  const halt = () => running && (running.isStopped = true);
  const stop = button("Stop and save", halt);
  stop.hidden = true;
  const fields = [
    h(
      "p",
      `This saves the matches of the search, oldest first, up to ${bytes(BYTES_MAX)}. `,
      "For more, use ",
      h("code", "ringlane consume"),
      ".",
    ),
    field("Format", select("format", { json: "JSON lines", csv: "CSV, for spreadsheets" })),
    field(
      `Records, at most ${count(RECORDS_MAX)}`,
      input("limit", { type: "number", min: 1, max: RECORDS_MAX, value: 10_000, required: true }),
    ),
    checkbox("Include aborted and open transactions", "uncommitted"),
    status,
  ];
  const content = form(fields, [stop, h("button.primary", "Export")], async (values) => {
    const { format, limit, uncommitted } = values;
    const job = (running = new Export(topic, FORMATS[format], Number(limit)));
    const showProgress = () => {
      const [found, searched] = [
        plural(job.lines.length, "record"),
        plural(job.searched, "offset"),
      ];
      update(status, h("p.muted", `${found} found · ${searched} searched…`));
    };
    stop.hidden = false;
    showProgress();
    const search = { ...request, is_committed: !uncommitted };
    const cut = await job.run(search, showProgress).catch((error) => {
      if (job.lines.length > 0) return `of an error: ${error.message.replace(/\.$/, "")}`;
      update(status);
      stop.hidden = true;
      throw error;
    });
    stop.hidden = true;
    if (content.isConnected) update(status, job.save(cut));
  });
  const dialog = showDetails(`Export from ${topic}`, content, "");
  // A stray click beside the dialog must not discard a long export.
  dialog.removeAttribute("closedby");
  dialog.addEventListener("close", halt);
  addEventListener("hashchange", halt, { once: true });
}
