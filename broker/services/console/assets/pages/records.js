// The record browser: seek, filter, load more, follow live, export, and choose records to send again.

import { ApiError, read, topicQuery } from "../api.js";
import { count, plural, time } from "../format.js";
import { changeButton } from "../ui/change.js";
import { h, update } from "../ui/dom.js";
import { checkbox, field, input, optionalNumber, valuesOf } from "../ui/forms.js";
import { preview } from "../ui/payload.js";
import { positionFields, positionOf, timeInput } from "../ui/position.js";
import { Table } from "../ui/table.js";
import { button, card, empty, failure, notice } from "../ui/widgets.js";
import { sleep } from "../view.js";
import { showExport } from "./export.js";
import { marks, showRecord } from "./record.js";
import { resending } from "./resend.js";

const PAGE_ROWS = 50;
const ROWS_MAX = 1000;
const TAIL_ROWS_MAX = 200;
const TAIL_PAUSE_MS = 1000;

/** A search that finds too little asks before it reads on. */
const SEARCH_MS_MAX = 20_000;

/** @type {(view: View, topic: string) => Column<KafkaRecord>[]} */
const columns = (view, topic) => [
  { title: "Local time", cell: (it) => h("code.muted", time(it.timestamp)) },
  { title: "Partition", style: "number", cell: (it) => it.partition },
  {
    title: "Offset",
    style: "number",
    cell: (it) => button(`${it.offset}`, () => showRecord(view, topic, it), "quiet"),
  },
  { title: "Key", style: "clip", cell: (it) => !it.error && preview(it.key) },
  { title: "Value", style: "fill", cell: (it) => it.error ?? [marks(it), preview(it.value)] },
];

/** @param {Record<string, string>} initial */
const searchFields = (initial) => [
  positionFields("Start at", initial),
  field("Stop before", timeInput("until", initial.until ? time(Date.parse(initial.until)) : "")),
  field(
    "Partition",
    input("partition", {
      pattern: "[0-9]{1,9}",
      size: 5,
      placeholder: "All",
      value: initial.partition,
    }),
  ),
  field(
    "Filter",
    input("filter", {
      type: "search",
      placeholder: "In key, value or headers",
      value: initial.filter,
    }),
  ),
  checkbox("Regex", "regex", Boolean(initial.regex)),
  field(
    "Field",
    input("field", { type: "search", placeholder: "id = 7 and total > 9", value: initial.field }),
  ),
  checkbox("Committed only", "committed", Boolean(initial.committed)),
];

/** @param {Event} event */
function openClickedRow({ target }) {
  if (!(target instanceof Element) || target.closest("button, .pick") || getSelection()?.toString())
    return;
  target.closest("tr")?.querySelector("button")?.click();
}

/** The records that the user has ticked. A live tail may drop their rows, and they stay chosen. */
class Choice {
  /** @type {Map<string, KafkaRecord>} */
  #records = new Map();
  #count = h("span.muted");

  /**
   * @param {View} view
   * @param {string} topic
   * @param {() => KafkaRecord[]} shown
   * @param {() => void} redraw
   */
  constructor(view, topic, shown, redraw) {
    /** @param {KafkaRecord[]} records */
    const choose = (records) => {
      this.clear();
      records.forEach((record) => this.#set(record, !record.error));
      redraw();
    };
    const change = () => resending(topic, [...this.#records.values()], () => choose([]));
    this.actions = h(
      "div.row",
      { hidden: true },
      button("Select none", () => choose([])),
      changeButton(view, "Send selected again", change, "primary"),
      this.#count,
    );
    this.element = h(
      "div.row",
      button("Select all", () => choose(shown())),
      this.actions,
    );
  }

  /** @type {Column<KafkaRecord>} */
  column = {
    title: "Select",
    style: "pick",
    cell: (record) =>
      !record.error &&
      h("input", {
        type: "checkbox",
        checked: this.#records.has(`${record.partition}:${record.offset}`),
        "aria-label": `Select partition ${record.partition}, offset ${record.offset}`,
        onchange: ({ target }) => {
          if (!(target instanceof HTMLInputElement)) return;
          // A redraw replaces a control whose attributes differ, and that loses the focus.
          target.defaultChecked = target.checked;
          this.#set(record, target.checked);
        },
      }),
  };

  clear() {
    this.#records.clear();
    this.actions.hidden = true;
  }

  /** @type {(record: KafkaRecord, isChosen: boolean) => void} */
  #set(record, isChosen) {
    const place = `${record.partition}:${record.offset}`;
    if (isChosen) this.#records.set(place, record);
    else this.#records.delete(place);
    update(this.#count, `${count(this.#records.size)} selected`);
    this.actions.hidden = this.#records.size === 0;
  }
}

/** One search and its results so far. */
class Search {
  /** @type {KafkaRecord[]} */
  rows = [];
  /** @type {RecordPage | undefined} */
  last;
  searched = 0n;
  skipped = 0n;
  hasTailed = false;
  /** Says that the record which was asked for is not there. */
  gap = "";

  /**
   * @param {string} topic
   * @param {Record<string, string>} values of the form
   */
  constructor(topic, values) {
    this.topic = topic;
    this.request = {
      from: positionOf(values),
      until: values.until ? Date.parse(values.until) : null,
      partition: optionalNumber(values.partition),
      filter: values.filter,
      field: values.field,
      is_regex: Boolean(values.regex),
      is_committed: Boolean(values.committed),
    };
  }

  /** @param {boolean} isTail */
  fetch(isTail) {
    const position = isTail ? { after: this.last?.bounds } : { cursor: this.last?.cursor };
    return read("search", topicQuery(this.topic, this.last), { ...this.request, ...position });
  }

  /** @type {(page: RecordPage, isTail: boolean) => void} */
  add(page, isTail) {
    if (isTail && this.last) this.skipped += BigInt(page.remaining);
    const rows = page.rows.map((row) => ({ ...row, topic_id: page.topic_id }));
    const starts = new Map(page.log_starts);
    const kept = this.rows.filter(
      (it) => BigInt(it.offset) >= BigInt(starts.get(it.partition) ?? 0),
    );
    this.rows = isTail
      ? [...rows, ...kept].slice(0, TAIL_ROWS_MAX)
      : [...kept, ...rows].slice(-ROWS_MAX);
    if (!this.last) this.gap = this.#gap(rows[0]);
    this.searched += BigInt(page.searched);
    this.hasTailed = isTail;
    this.last = page;
  }

  /** @param {KafkaRecord | undefined} first */
  #gap(first) {
    const { from, partition, filter, field } = this.request;
    const wanted = typeof from === "object" && from.offset;
    if (!wanted || partition === null || filter || field) return "";
    if (first && BigInt(first.offset) === BigInt(wanted)) return "";
    const next = first ? " The list begins with the next one." : "";
    return `Partition ${partition} has no record at offset ${wanted}.${next}`;
  }

  hasMore() {
    return !this.hasTailed && Boolean(this.last?.cursor);
  }

  describe() {
    const parts = [
      `${plural(this.rows.length, "record")} shown`,
      (this.request.filter || this.request.field) && `${plural(this.searched, "offset")} searched`,
      this.hasMore() && `${count(this.last?.remaining)} more to read`,
      this.skipped > 0n && `${count(this.skipped)} skipped to keep up`,
    ];
    return parts.filter(Boolean).join(" · ");
  }
}

export class RecordBrowser {
  /** @type {{isTail: boolean} | undefined} The loop in progress. Replacing it ends that loop. */
  #run;
  #problem = h("div.stack");
  #note = h("div.stack");
  #status = h("span.muted");
  #live = button("Live tail", () => (this.#run?.isTail ? this.#stop() : this.#start(true)));
  #more = button("", () => (this.#run ? this.#stop() : this.#read()));

  /**
   * @param {View} view
   * @param {string} topic
   */
  constructor(view, topic) {
    this.view = view;
    this.topic = topic;
    const [shown, redraw] = [() => this.search.rows, () => this.#render()];
    /** @type {Choice | undefined} */
    this.choice = view.isWritable ? new Choice(view, topic, shown, redraw) : undefined;
    const all = [...(this.choice ? [this.choice.column] : []), ...columns(view, topic)];
    this.table = new Table("records", all, { pageSize: ROWS_MAX });
    this.form = h(
      "form.row.search",
      searchFields(Object.fromEntries(view.params)),
      h(
        "div.row",
        h("button", "Search"),
        this.#live,
        button("Export", () => this.#export()),
      ),
    );
    this.form.addEventListener("submit", (event) => {
      event.preventDefault();
      const { from, until } = valuesOf(this.form);
      this.#start(Boolean(this.#run?.isTail) && from === "newest" && !until);
    });
    this.form.addEventListener("change", ({ target }) => {
      if (target instanceof Element && target.matches("select, [type=checkbox]"))
        this.form.requestSubmit();
    });
    const rows = h("div.openable", { onclick: openClickedRow }, this.table.element, this.#note);
    this.element = card(
      "",
      h(
        "div.stack",
        this.form,
        this.#problem,
        h("div.row.spread", this.#status, this.choice?.element),
        rows,
        this.#more,
      ),
    );
    this.search = new Search(topic, valuesOf(this.form));
    view.onChange(() => this.#run || this.#start(false));
    this.#read();
  }

  /** @param {boolean} isTail */
  #start(isTail) {
    if (isTail) {
      [this.form.from.value, this.form.until.value] = ["newest", ""];
      this.form.from.dispatchEvent(new Event("change"));
    }
    if (!this.form.reportValidity()) return;
    const values = valuesOf(this.form);
    // In UTC, a link means the same moment to everyone.
    const [time, until] = [values.time, values.until].map((it) =>
      it ? new Date(it).toISOString() : "",
    );
    this.view.remember({ offset: "", regex: "", committed: "", ...values, time, until });
    this.search = new Search(this.topic, values);
    this.choice?.clear();
    if (isTail) this.#tail();
    else this.#read();
  }

  #export() {
    if (!this.form.reportValidity()) return;
    showExport(this.topic, new Search(this.topic, valuesOf(this.form)).request);
  }

  #stop() {
    this.#run = undefined;
    this.#render();
  }

  /** Reads until it has a page of matches. */
  async #read() {
    const run = (this.#run = { isTail: false });
    const deadline = Date.now() + SEARCH_MS_MAX;
    this.#render();
    for (let found = 0; this.#run === run;) {
      const page = await this.#step(run);
      found += page?.rows.length ?? 0;
      const isDone = !page?.cursor || found >= PAGE_ROWS || Date.now() > deadline;
      if (this.#run === run && (isDone || this.view.isClosed)) this.#stop();
    }
  }

  async #tail() {
    const run = (this.#run = { isTail: true });
    this.#render();
    while (this.#run === run && !this.view.isClosed) {
      if (!document.hidden) await this.#step(run);
      await sleep(TAIL_PAUSE_MS);
    }
  }

  /** @param {{isTail: boolean}} run */
  async #step(run) {
    try {
      const page = await this.search.fetch(run.isTail);
      if (this.#run !== run) return;
      const offline = page.offline_partitions;
      this.search.add(page, run.isTail);
      update(
        this.#problem,
        this.search.gap && notice("info", this.search.gap),
        offline > 0 &&
          notice("warn", `Left out: ${plural(offline, "partition")} without a leader.`),
      );
      this.#render();
      return page;
    } catch (error) {
      if (this.#run !== run) return;
      update(this.#problem, failure(error));
      if (error instanceof ApiError && error.isPermanent) this.#stop();
    }
  }

  #render() {
    const { search } = this;
    const isTail = Boolean(this.#run?.isTail);
    const activity = this.#run && (isTail ? "Waiting for records…" : "Searching…");
    const note = activity ?? (search.last && "No records found.");
    this.table.show(search.rows);
    if (this.choice) this.choice.element.hidden = search.rows.length === 0;
    update(this.#note, search.rows.length === 0 && note && empty(note));
    update(this.#status, search.last && search.describe());
    this.#status.ariaLive = isTail ? "off" : "polite";
    this.#live.ariaPressed = String(isTail);
    this.#more.hidden = !search.hasMore();
    this.#more.textContent = this.#run ? "Stop searching" : "Load more";
  }
}
