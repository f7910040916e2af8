// What a page gets from the router: its parameters, and polling that ends when the user leaves.

import { ApiError } from "./api.js";
import { time } from "./format.js";
import { h, update } from "./ui/dom.js";
import { empty, failure, href, notice } from "./ui/widgets.js";

/** A broker waits for another one for 3 s at most. */
const STALE_MS = 5000;

export class View {
  #events = new EventTarget();
  /** @type {Map<HTMLElement, number>} When each poll has last succeeded. */
  #loadedAt = new Map();
  isClosed = false;
  freshness = h("p.muted.freshness");

  /**
   * @param {string} hash `#page?name=value`
   * @param {boolean} isWritable
   */
  constructor(hash, isWritable) {
    const [page, ...query] = hash.slice(1).split("?");
    this.page = page || "overview";
    this.params = new URLSearchParams(query.join("?"));
    this.isWritable = isWritable;
  }

  /** @param {string} name */
  param(name) {
    return this.params.get(name) ?? "";
  }

  /**
   * Stores values in the address, for links and for the back button.
   * @param {Record<string, string>} values
   */
  remember(values) {
    if (this.isClosed) return;
    for (const [name, value] of Object.entries(values)) {
      if (value) this.params.set(name, value);
      else this.params.delete(name);
    }
    history.replaceState(null, "", href(this.page, Object.fromEntries(this.params)));
  }

  /** @param {() => unknown} listener called when the user has changed the cluster */
  onChange(listener) {
    this.#events.addEventListener("change", listener);
  }

  /** @param {() => unknown} listener called when a poll has failed, or gets no response */
  onStale(listener) {
    this.#events.addEventListener("stale", listener);
  }

  notifyChange() {
    if (this.isClosed) return;
    this.#events.dispatchEvent(new Event("change"));
    this.refresh();
    // The broker that responds next may get the change a moment later.
    setTimeout(() => this.refresh(), 1000);
  }

  /** Runs all polls now. */
  refresh() {
    this.#events.dispatchEvent(new Event("refresh"));
  }

  /** @param {string} page replaces this one, whose subject is gone */
  leaveFor(page) {
    if (!this.isClosed) location.replace(href(page));
    this.close();
  }

  close() {
    this.isClosed = true;
  }

  /**
   * Runs `load` again and again while the tab is visible. Returns an element that shows `content`
   * after the first success, and above it why it is out of date.
   * @param {number | (() => number)} pauseMs
   * @param {(onProgress: () => void) => Promise<void>} load
   * @param {Child[]} content
   */
  poll(pauseMs, load, ...content) {
    const status = h("div.stack", empty("Loading…"));
    const body = h("div.stack", { hidden: true }, content);
    let timer = 0;
    /** @param {(age: string) => Child} reason */
    const markStale = (reason) => {
      const since = clock(this.#loadedAt.get(body) ?? 0);
      update(status, reason(body.hidden ? "" : `What you see is out of date: it is of ${since}.`));
      body.classList.add("stale");
      if (status.isConnected) this.#events.dispatchEvent(new Event("stale"));
    };
    const waiting = (/** @type {string} */ age) =>
      notice("warn", `The cluster has not responded yet. ${age}`);
    const expectResponse = () => {
      clearTimeout(timer);
      timer = setTimeout(() => markStale(waiting), STALE_MS);
    };
    const run = async () => {
      while (!this.isClosed) {
        const round = new AbortController();
        const refreshed = new Promise((resolve) =>
          this.#events.addEventListener("refresh", resolve, { signal: round.signal }),
        );
        try {
          if (!document.hidden || body.hidden) {
            expectResponse();
            await load(expectResponse).finally(() => clearTimeout(timer));
            body.hidden = false;
            body.classList.remove("stale");
            update(status);
            this.#noteLoad(body);
          }
        } catch (error) {
          const isPermanent = error instanceof ApiError && error.isPermanent;
          if (isPermanent) body.hidden = true;
          markStale((age) => failure(error, age));
          // Every denied request is a line in the audit log.
          if (isPermanent) await refreshed;
        }
        await Promise.race([refreshed, sleep(typeof pauseMs === "number" ? pauseMs : pauseMs())]);
        round.abort();
      }
    };
    run();
    return h("div.stack", status, body);
  }

  /** @param {HTMLElement} body */
  #noteLoad(body) {
    this.#loadedAt.set(body, Date.now());
    const shown = [...this.#loadedAt].filter(([it]) => it.isConnected && !it.hidden);
    const oldest = Math.min(...shown.map(([, ms]) => ms));
    update(this.freshness, shown.length > 0 && `As of ${clock(oldest)}`);
  }
}

/** @param {number} ms */
const clock = (ms) => time(ms).slice(11, 19);

/** @param {number} ms */
export const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
