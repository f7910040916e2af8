// Form controls and dialogs.

import { h, update } from "./dom.js";
import { button, failure } from "./widgets.js";

/** @typedef {Record<string, string>} Values */

/** @type {(label: string, control: HTMLElement) => HTMLElement} */
export const field = (label, control) => h("label.field", h("span", label), control);

/** @type {(name: string, attributes?: import("./dom.js").Attributes) => HTMLInputElement} */
export const input = (name, attributes) =>
  h("input", { name, autocomplete: "off", spellcheck: "false", ...attributes });

/**
 * Takes a 32-bit integer, unless `attributes` have another `max`.
 * @type {typeof input}
 */
export const integer = (name, attributes) =>
  input(name, { type: "number", min: 0, max: 2 ** 31 - 1, ...attributes });

/** @type {(label: string, name: string, checked?: boolean) => HTMLElement} */
export const checkbox = (label, name, checked) =>
  h("label.check", h("input", { type: "checkbox", name, checked }), label);

/** @type {(name: string, choices: Values | string[], chosen?: string) => HTMLSelectElement} */
export function select(name, choices, chosen) {
  const entries = Array.isArray(choices) ? choices.map((it) => [it, it]) : Object.entries(choices);
  return h(
    "select",
    { name },
    entries.map(([value, text]) => h("option", { value, selected: value === chosen }, text)),
  );
}

/** @param {HTMLFormElement} form */
export const valuesOf = (form) => /** @type {Values} */ (Object.fromEntries(new FormData(form)));

/** @param {string} text */
export const optionalNumber = (text) => (text ? Number(text) : null);

/** @param {string} text with one `name=value` on each line */
export function pairs(text) {
  return text
    .split("\n")
    .filter((line) => line.trim())
    .map((line) => {
      const at = line.indexOf("=");
      if (at < 0) throw new Error(`Expected name=value, not “${line}”.`);
      return [line.slice(0, at).trim(), line.slice(at + 1).trim()];
    });
}

/**
 * A form that stays open and shows the error if `submit` fails.
 * @type {(fields: Child, buttons: Child, submit: (values: Values) => Promise<void>) => HTMLElement}
 */
export function form(fields, buttons, submit) {
  const problem = h("div.stack");
  const element = h("form.stack", fields, problem, h("div.row.buttons", buttons));
  element.addEventListener("submit", async (event) => {
    event.preventDefault();
    event.submitter?.toggleAttribute("disabled", true);
    update(problem);
    await submit(valuesOf(element)).catch((error) => update(problem, failure(error)));
    event.submitter?.toggleAttribute("disabled", false);
  });
  return element;
}

/** @type {(title: string, content: Child, style?: string) => HTMLDialogElement} */
export function modal(title, content, style) {
  const dialog = h("dialog", { "aria-label": title, class: style }, h("div.stack", content));
  dialog.addEventListener("close", () => dialog.remove());
  document.body.append(dialog);
  dialog.showModal();
  return dialog;
}

/** @type {(title: string, content: Child, style?: string) => HTMLDialogElement} */
export function showDetails(title, content, style = "wide") {
  const header = h(
    "div.row.spread",
    h("h2", title),
    button("Close", () => dialog.close()),
  );
  const dialog = modal(title, [header, content], style);
  dialog.setAttribute("closedby", "any");
  return dialog;
}
