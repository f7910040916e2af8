// The dialog in which every change is entered, asked about, followed and stopped.

import { ApiError } from "../api.js";
import { h, update } from "./dom.js";
import { form, modal } from "./forms.js";
import { button, notice, toast } from "./widgets.js";

/** The broker has changed nothing, and its message has a line for each consequence. */
const QUESTION = 428;

/**
 * @typedef {object} Change
 * @property {string} title
 * @property {Child} fields
 * @property {string} verb on the button
 * @property {boolean} [isDestructive]
 * @property {Promise<unknown>} [ready] must succeed before the change can be submitted
 * @property {string} [nextPage]
 * @property {string} [style] of the dialog
 * @property {(values: Record<string, string>, job: Job) => Promise<string>} submit returns the
 *   message of success
 */

/** The user has not accepted the consequences. */
class Declined extends Error {}

/** A change from its submission on. Its fields are locked meanwhile. */
export class Job {
  /**
   * @param {HTMLDialogElement} dialog
   * @param {HTMLElement} status
   * @param {string} verb
   */
  constructor(dialog, status, verb) {
    this.dialog = dialog;
    this.status = status;
    this.verb = verb;
  }

  /** The user has cancelled it, or left the page. */
  get isStopped() {
    return !this.dialog.open || !this.dialog.isConnected;
  }

  /** @param {string} text */
  progress(text) {
    update(this.status, h("p.muted", text));
  }

  /**
   * Returns only if the user accepts the `consequences`.
   * @type {(consequences: string[]) => Promise<void>}
   */
  ask(consequences) {
    return new Promise((resolve, reject) => {
      const decline = () => reject(new Declined());
      if (this.isStopped) return decline();
      this.dialog.addEventListener("close", decline);
      const accept = () => (update(this.status), resolve());
      const list = consequences.map((line) => h("li", line));
      const back = button("Back", decline);
      this.status.replaceChildren(
        notice("warn", h("ul.doubts", { tabindex: 0 }, list)),
        h("div.row.buttons.question", back, button(`${this.verb} anyway`, accept, "primary bad")),
      );
      back.focus();
    });
  }

  /**
   * Runs `send`, and once more with the user's consent in its query if the broker asks for that.
   * @template T
   * @param {(consent: Record<string, string>) => Promise<T>} send
   */
  async confirmed(send) {
    try {
      return await send({});
    } catch (error) {
      if (!(error instanceof ApiError) || error.status !== QUESTION) throw error;
      await this.ask(error.message.split("\n"));
      return send({ confirmed: "" });
    }
  }
}

/** @type {(view: View, change: Change) => void} */
function open(view, { title, fields, verb, isDestructive, ready, nextPage, submit, style }) {
  const [inputs, status] = [h("fieldset.stack", fields), h("div.stack", { role: "status" })];
  const go = h(isDestructive ? "button.primary.bad" : "button.primary", verb);
  go.disabled = Boolean(ready);
  ready?.then(
    () => (go.disabled = false),
    () => {},
  );
  const buttons = [button("Cancel", () => dialog.close()), go];
  const content = form([inputs, status], buttons, async (values) => {
    const job = new Job(dialog, status, verb);
    inputs.disabled = true;
    try {
      toast(await submit(values, job));
      dialog.close();
      if (nextPage) view.leaveFor(nextPage);
      else view.notifyChange();
    } catch (error) {
      if (error instanceof Declined) return;
      if (!job.isStopped) throw error;
      // Nobody would see it in the closed dialog.
      toast(error instanceof Error ? error.message : String(error), "warn");
      view.notifyChange();
    } finally {
      inputs.disabled = false;
      update(status);
    }
  });
  const dialog = modal(title, [h("h2", title), content], style);
}

/**
 * A button that opens the dialog for a change. A read-only console has none.
 * @type {(view: View, text: string, describe: () => Change, style?: string) => Child}
 */
export const changeButton = (view, text, describe, style) =>
  view.isWritable && button(text, () => open(view, describe()), style);
