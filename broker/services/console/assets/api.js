// Calls the broker's API. URLs are relative, so the console also works under a proxy's prefix.

const SESSION_KEY = `ringlane.session.${location.pathname}`;

/** A tab keeps the session whose user it names, until it has learnt of another one. */
let session = localStorage.getItem(SESSION_KEY);

/** The broker gives up after 20 s. */
const TIMEOUT_MS = 25_000;

/** @type {Record<number, string>} */
const MESSAGES = {
  0: "The broker does not respond.",
  413: "This is too large for the console, which takes 1 MiB. Use the commands.",
};

/** @typedef {Record<string, string>} Query */

export class ApiError extends Error {
  /**
   * @param {number} status 0 if no response came
   * @param {string} message
   */
  constructor(status, message) {
    super(message);
    this.status = status;
    this.isPermanent = status >= 400 && status < 429;
  }
}

/** @type {(method: string, path: string, query: Query, body?: unknown) => Promise<any>} */
async function call(method, path, query, body) {
  const response = await fetch(`api/${path}?${new URLSearchParams(query)}`, {
    method,
    headers: {
      "Content-Type": "application/json",
      ...(session && { "X-Ringlane-Session": session }),
    },
    body: JSON.stringify(body),
    signal: AbortSignal.timeout(TIMEOUT_MS),
  }).catch(() => undefined);
  const status = response?.status ?? 0;
  const json = await response?.json().catch(() => undefined);
  if (response?.ok && json !== undefined) return json;
  if (response?.ok) throw new ApiError(0, MESSAGES[0]);
  if (status === 401 && path !== "session") dispatchEvent(new Event("sessionchange"));
  throw new ApiError(status, MESSAGES[status] ?? json?.error ?? `The request failed (${status}).`);
}

/** @type {typeof call} */
const change = (...request) =>
  call(...request).catch((error) => {
    if (error.status === 0 || error.status >= 500)
      error.message += " The change may have happened all the same: look before you try again.";
    throw error;
  });

/** @type {<P extends keyof Resources>(path: P, query?: Query) => Promise<Resources[P]>} */
export const get = (path, query = {}) => call("GET", path, query);

/**
 * A POST that changes nothing.
 * @type {<P extends keyof Queries>(path: P, query: Query, body: {}) => Promise<Queries[P]>}
 */
export const read = (path, query, body) => call("POST", path, query, body);

/** @type {<P extends keyof Results>(path: P, query: Query, body: {}) => Promise<Results[P]>} */
export const post = (path, query, body) => change("POST", path, query, body);

/** @type {(path: string, query: Query, body?: {}) => Promise<void>} */
export const remove = (path, query, body) => change("DELETE", path, query, body);

/**
 * Names a topic. With the id from an earlier response, the broker refuses a new topic of that name.
 * @type {(topic: string, earlier?: {topic_id?: string}) => Query}
 */
export const topicQuery = (topic, earlier) => ({
  topic,
  ...(earlier?.topic_id && { topic_id: earlier.topic_id }),
});

/** @type {(topic: string, record: KafkaRecord) => Query} */
export const recordQuery = (topic, record) => ({
  ...topicQuery(topic, record),
  partition: `${record.partition}`,
  offset: `${record.offset}`,
});

/** @param {Query} credentials */
export async function logIn(credentials) {
  session = (await read("session", {}, credentials)).session;
  localStorage.setItem(SESSION_KEY, session);
  dispatchEvent(new Event("sessionchange"));
}

// Another tab has logged in or out.
addEventListener("storage", ({ key }) => key === SESSION_KEY && location.reload());

export async function logOut() {
  try {
    await remove("session", {});
  } finally {
    localStorage.removeItem(SESSION_KEY);
    location.reload();
  }
}
