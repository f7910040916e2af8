// A table that filters, sorts and pages. Only one page is in the document.

import { atLeast, count } from "../format.js";
import { h, update } from "./dom.js";
import { button, empty } from "./widgets.js";

/**
 * @template Row
 * @typedef {object} Column
 * @property {string} title
 * @property {(row: Row) => Child} cell
 * @property {(row: Row) => string | number} [sort]
 * @property {"number" | "wrap" | "clip" | "fill" | "pick"} [style]
 */

/**
 * @template Row
 * @typedef {object} Options
 * @property {Child} [empty] shown without rows
 * @property {(row: Row) => string} [search] the text that the filter looks in
 * @property {View} [view] keeps the filter and the order in its address
 * @property {Child} [tools] shown beside the filter
 * @property {number} [pageSize]
 * @property {() => void} [onBrowse] called when the user has brought other rows into view
 */

const COLLATOR = new Intl.Collator("en", { numeric: true });

/**
 * @template Row
 * @param {string} title
 * @param {(row: Row) => Int | null | undefined} value
 * @param {(value: any) => string} format
 * @returns {Column<Row>}
 */
export function numeric(title, value, format = count) {
  return {
    title,
    style: "number",
    cell: (row) => format(value(row)),
    sort: (row) => Number(value(row) ?? -1),
  };
}

/**
 * Marks the figures of a numeric column that lack an offline partition.
 * @template Row
 * @param {Column<Row>} column
 * @param {(row: Row) => boolean | undefined} isLowerBound
 * @returns {Column<Row>}
 */
export function bounded(column, isLowerBound) {
  return { ...column, cell: (row) => atLeast(`${column.cell(row)}`, isLowerBound(row)) };
}

/** @template Row */
export class Table {
  /** @type {Row[]} */
  #rows = [];
  /** @type {Row[]} */
  shown = [];
  /** @type {Column<Row> | undefined} */
  #sorted;
  #sign = 1;
  #page = 0;
  #body = h("tbody");
  #note = h("div.stack");
  #range = h("span.muted");
  #previous = button("Previous", () => this.#browse(this.#page - 1));
  #next = button("Next", () => this.#browse(this.#page + 1));
  #pager = h("div.row.buttons", { hidden: true }, this.#range, this.#previous, this.#next);

  /**
   * @param {string} noun what the rows are, in the plural
   * @param {Column<Row>[]} columns
   * @param {Options<Row>} options
   */
  constructor(noun, columns, options = {}) {
    this.noun = noun;
    this.columns = columns;
    this.options = options;
    const label = `Filter ${noun}`;
    this.filter = h("input", {
      type: "search",
      placeholder: label,
      "aria-label": label,
      value: options.view?.param("q"),
    });
    this.filter.addEventListener("input", () => {
      options.view?.remember({ q: this.filter.value });
      this.#browse(0);
    });
    this.headers = columns.map((column) => {
      const title = column.sort
        ? button(column.title, () => this.#sort(column), "quiet")
        : column.title;
      return h("th", { scope: "col", class: column.style }, title);
    });
    const table = h("table", h("thead", h("tr", this.headers)), this.#body);
    this.scroll = h(
      "div.scroll",
      { role: "group", "aria-label": noun, tabindex: 0, hidden: true },
      table,
    );
    const tools = h("div.row.spread", options.search && this.filter, options.tools);
    this.element = h("div.stack.table", tools, this.scroll, this.#note, this.#pager);
    const order = options.view?.param("sort") ?? "";
    const sorted = columns.find(({ title, sort }) => sort && title === order.replace(/^-/, ""));
    if (sorted) this.#order(sorted, order.startsWith("-") ? -1 : 1);
  }

  /** @param {Row[]} rows */
  show(rows) {
    this.#rows = rows;
    this.render();
  }

  render() {
    const rows = this.selected();
    const size = this.options.pageSize ?? 50;
    this.#page = Math.max(0, Math.min(this.#page, Math.ceil(rows.length / size) - 1));
    const start = this.#page * size;
    this.shown = rows.slice(start, start + size);
    /** @param {Row} row */
    const cells = (row) =>
      this.columns.map(({ cell, style }) => h("td", { class: style }, cell(row)));
    update(
      this.#body,
      this.shown.map((row) => h("tr", cells(row))),
    );
    const note = this.#rows.length ? `No ${this.noun} match the filter.` : this.options.empty;
    update(this.#note, rows.length === 0 && note && empty(note));
    update(
      this.#range,
      `${count(start + 1)}–${count(start + this.shown.length)} of ${count(rows.length)}`,
    );
    this.scroll.hidden = rows.length === 0;
    this.#pager.hidden = rows.length <= size;
    this.#previous.disabled = start === 0;
    this.#next.disabled = start + size >= rows.length;
  }

  get sortedBy() {
    return this.#sorted;
  }

  /** Returns the rows of all pages that match the filter, in their order. */
  selected() {
    const text = this.filter.value.trim().toLowerCase();
    const rows = this.#rows.filter(
      (row) => !text || this.options.search?.(row).toLowerCase().includes(text),
    );
    const key = this.#sorted?.sort;
    return key ? rows.sort((a, b) => this.#sign * compare(key(a), key(b))) : rows;
  }

  /** @param {number} page */
  #browse(page) {
    this.#page = page;
    this.render();
    this.options.onBrowse?.();
  }

  /** @param {Column<Row>} column */
  #sort(column) {
    const first = column.style === "number" ? -1 : 1;
    this.#order(column, column === this.#sorted ? -this.#sign : first);
    this.options.view?.remember({ sort: `${this.#sign < 0 ? "-" : ""}${column.title}` });
    this.#browse(0);
  }

  /** @type {(column: Column<Row>, sign: number) => void} */
  #order(column, sign) {
    [this.#sorted, this.#sign] = [column, sign];
    const order = this.#sign > 0 ? "ascending" : "descending";
    this.headers.forEach(
      (header, index) => (header.ariaSort = this.columns[index] === column ? order : null),
    );
  }
}

/** @type {(a: string | number, b: string | number) => number} */
const compare = (a, b) => (typeof a === "number" ? a - Number(b) : COLLATOR.compare(a, String(b)));
