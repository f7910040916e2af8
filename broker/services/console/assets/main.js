// Starts the console: the login if one is needed, then the page that the address names.

import { get } from "./api.js";
import { brokerPage } from "./pages/broker.js";
import { connectionsPage } from "./pages/connections.js";
import { groupPage } from "./pages/group.js";
import { groupsPage } from "./pages/groups.js";
import { loadPage } from "./pages/load.js";
import { loginPage } from "./pages/login.js";
import { mirrorsPage } from "./pages/mirrors.js";
import { movesPage } from "./pages/moves.js";
import { overviewPage } from "./pages/overview.js";
import { quorumPage } from "./pages/quorum.js";
import { quotasPage } from "./pages/quotas.js";
import { schemasPage } from "./pages/schemas.js";
import { securityPage } from "./pages/security.js";
import { subjectPage } from "./pages/subject.js";
import { tieringPage } from "./pages/tiering.js";
import { topicPage } from "./pages/topic.js";
import { topicsPage } from "./pages/topics.js";
import { transactionsPage } from "./pages/transactions.js";
import { h } from "./ui/dom.js";
import { applyTheme, sidebar } from "./ui/sidebar.js";
import { button, failure, heading, toasts } from "./ui/widgets.js";
import { View } from "./view.js";

/** @type {{name: string, section?: string, render: (view: View) => Child}[]} */
const PAGES = [
  { name: "overview", render: overviewPage },
  { name: "broker", section: "overview", render: brokerPage },
  { name: "load", render: loadPage },
  { name: "connections", render: connectionsPage },
  { name: "topics", render: topicsPage },
  { name: "topic", section: "topics", render: topicPage },
  { name: "groups", render: groupsPage },
  { name: "group", section: "groups", render: groupPage },
  { name: "schemas", render: schemasPage },
  { name: "subject", section: "schemas", render: subjectPage },
  { name: "transactions", render: transactionsPage },
  { name: "quorum", render: quorumPage },
  { name: "moves", render: movesPage },
  { name: "mirrors", render: mirrorsPage },
  { name: "tiering", render: tieringPage },
  { name: "quotas", render: quotasPage },
  { name: "security", render: securityPage },
];

/** @type {Session | undefined} */
let session;
/** @type {View | undefined} */
let view;

function route() {
  view?.close();
  if (!session) return;
  if (!session.is_valid) {
    document.title = "Log in · Ringlane";
    document.body.replaceChildren(h("main.alone", loginPage(session)));
    document.querySelector("input")?.focus();
    return;
  }
  view = new View(location.hash, session.is_writable);
  const page = PAGES.find(({ name }) => name === view?.page);
  const main = h(
    "main",
    { tabindex: -1 },
    page?.render(view) ?? heading("No such page"),
    view.freshness,
  );
  document.body.replaceChildren(sidebar(session, page?.section ?? view.page), main, toasts);
  document.title = `${main.querySelector("h1")?.textContent} · Ringlane`;
  scrollTo(0, 0);
  main.focus({ preventScroll: true });
}

async function start() {
  view?.close();
  try {
    session = await get("session");
    route();
  } catch (error) {
    const content = [
      heading("Cannot reach the cluster"),
      failure(error),
      button("Try again", start),
    ];
    document.body.replaceChildren(h("main.alone", content));
  }
}

/** @param {KeyboardEvent} event */
function focusFilter(event) {
  const filter = document.querySelector("input[type=search]");
  const isTyping = document.activeElement?.closest("input, textarea, select, dialog");
  if (event.key !== "/" || isTyping || !(filter instanceof HTMLElement)) return;
  event.preventDefault();
  filter.focus();
}

addEventListener("hashchange", route);
addEventListener("sessionchange", start);
addEventListener("keydown", focusFilter);
document.addEventListener("visibilitychange", () => document.hidden || view?.refresh());
applyTheme();
start();
