// Builds elements. A string always becomes text, never markup, so data cannot inject any.

/**
 * @typedef {Record<string, string | number | boolean | undefined | EventListener>} Attributes
 */

/**
 * @template {string} S
 * @typedef {S extends `${infer Tag}.${string}` ? Tag : S} TagOf
 */

/** @type {WeakMap<Node, Record<string, EventListener>>} By the type of their event. */
const HANDLERS = new WeakMap();

/** @param {Event} event */
function dispatch(event) {
  HANDLERS.get(/** @type {Node} */ (event.currentTarget))?.[event.type]?.(event);
}

/** @type {(element: Node, handlers: Record<string, EventListener>) => void} */
function setHandlers(element, handlers) {
  HANDLERS.set(element, handlers);
  for (const type of Object.keys(handlers)) element.addEventListener(type, dispatch);
}

/** @type {(element: Element, parts: (Attributes | Child)[]) => void} */
function fill(element, parts) {
  for (const part of parts) {
    if (part == null || part === false || part === "") continue;
    if (Array.isArray(part)) fill(element, part);
    else if (part instanceof Node) element.append(part);
    else if (typeof part === "object") setAttributes(element, part);
    else element.append(String(part));
  }
}

/** @type {(element: Element, attributes: Attributes) => void} */
function setAttributes(element, attributes) {
  for (const [name, value] of Object.entries(attributes)) {
    if (value === undefined || value === false) continue;
    if (typeof value === "function")
      setHandlers(element, { ...HANDLERS.get(element), [name.slice("on".length)]: value });
    // The content security policy forbids the style attribute, but not the style object.
    else if (name === "style" && element instanceof HTMLElement) element.style.cssText = `${value}`;
    else element.setAttribute(name, value === true ? "" : String(value));
  }
}

/**
 * Creates an element, as in `h("a.muted", { href }, "text")`.
 * @template {string} S
 * @param {S} selector
 * @param {(Attributes | Child)[]} parts
 * @returns {HTMLElementTagNameMap[TagOf<S> & keyof HTMLElementTagNameMap]}
 */
export function h(selector, ...parts) {
  const [tag, ...classes] = selector.split(".").filter(Boolean);
  const element = document.createElement(tag);
  element.classList.add(...classes);
  fill(element, parts);
  return /** @type {any} */ (element);
}

/** @type {(tag: string, ...parts: (Attributes | Child)[]) => SVGElement} */
export function svg(tag, ...parts) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
  fill(element, parts);
  return element;
}

/**
 * Gives `parent` this content. Unchanged nodes stay, and with them the focus and the selection.
 * They get the handlers and the choices of the nodes that they stand for, so a handler must find
 * its element in its event.
 * @type {(parent: Node, ...content: Child[]) => void}
 */
export const update = (parent, ...content) => patchChildren(parent, h("div", content));

/** @type {(parent: Node, model: Node) => void} */
function patchChildren(parent, model) {
  const [old, fresh] = [[...parent.childNodes], [...model.childNodes]];
  old.slice(fresh.length).forEach((node) => node.remove());
  fresh.forEach((node, index) => {
    if (!old[index]) parent.appendChild(node);
    else if (canPatch(old[index], node)) patch(old[index], node);
    else old[index].replaceWith(node);
  });
}

/** @type {(old: Node, fresh: Node) => void} */
function patch(old, fresh) {
  const choice = fresh instanceof HTMLSelectElement ? fresh.value : "";
  if (HANDLERS.has(old) || HANDLERS.has(fresh)) setHandlers(old, HANDLERS.get(fresh) ?? {});
  patchChildren(old, fresh);
  if (old instanceof HTMLSelectElement) old.value = choice;
  if (old instanceof HTMLInputElement && fresh instanceof HTMLInputElement)
    old.checked = fresh.checked;
}

/**
 * A button must not keep the focus while the row around it becomes another one.
 * @type {(old: Node, fresh: Node) => boolean}
 */
function canPatch(old, fresh) {
  if (!(old instanceof Element) || old.matches("button, :has(button)"))
    return old.isEqualNode(fresh);
  return old.cloneNode().isEqualNode(fresh.cloneNode());
}
