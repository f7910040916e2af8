// The navigation, the user and the choice of theme.

import { logOut } from "../api.js";
import { words } from "../format.js";
import { h, svg } from "./dom.js";
import { select } from "./forms.js";
import { badge, button, href } from "./widgets.js";

const THEME_KEY = "ringlane.theme";
const THEMES = { auto: "System theme", light: "Light theme", dark: "Dark theme" };

/** Each section with the path of its icon. */
const SECTIONS = {
  overview: "M3 13h4l3-8 4 14 3-6h4",
  load: "M5 20v-6M12 20V4M19 20V10",
  connections: "M9 3v5M15 3v5M6 8h12v4a6 6 0 0 1-12 0zM12 18v3",
  topics: "M4 6h16M4 12h11M4 18h14",
  groups: "M9 3h6v6H9zM3 16h6v5H3zM15 16h6v5h-6zM12 9v3M6 16v-4h12v4",
  schemas: "M9 4C5 4 8 12 4 12c4 0 1 8 5 8M15 4c4 0 1 8 5 8-4 0-1 8-5 8",
  transactions: "M7 4H4v16h3M17 4h3v16h-3M8 12l3 3 5-6",
  quorum: "M12 4l8 15H4zM12 13v1",
  moves: "M4 8h16l-4-4M20 16H4l4 4",
  mirrors: "M12 3v18M8 7v10H3zM16 7v10h5z",
  tiering: "M12 4l9 5-9 5-9-5zM3 15l9 5 9-5",
  quotas: "M4 18a9 9 0 1 1 16 0M12 14l4-5",
  security: "M5 11h14v9H5zM8 11V8a4 4 0 0 1 8 0v3",
};

export const brand = () =>
  h("div.brand", h("img", { src: "icon.svg", alt: "", width: 28, height: 28 }), "Ringlane");

export function applyTheme() {
  document.documentElement.dataset.theme = localStorage.getItem(THEME_KEY) ?? "auto";
}

function themeChoice() {
  const choice = select("theme", THEMES, document.documentElement.dataset.theme);
  choice.ariaLabel = "Theme";
  choice.addEventListener("change", () => {
    localStorage.setItem(THEME_KEY, choice.value);
    applyTheme();
  });
  return choice;
}

/** @type {(session: Session, current: string) => HTMLElement} */
export function sidebar(session, current) {
  const links = Object.entries(SECTIONS).map(([name, d]) => {
    const icon = svg("svg", { viewBox: "0 0 24 24", "aria-hidden": "true" }, svg("path", { d }));
    return h(
      "a",
      { href: href(name), "aria-current": name === current && "page" },
      icon,
      words(name),
    );
  });
  const hint = { title: "Set ringlane.console.writable=true to allow changes" };
  const hasLogin = session.takes_password || session.takes_token;
  const account = [
    !session.is_writable && h("span", hint, badge("Read-only")),
    hasLogin && h("div.row", h("strong", session.user), button("Log out", logOut, "quiet")),
    themeChoice(),
  ];
  return h(
    "header.sidebar",
    brand(),
    h("nav", { "aria-label": "Sections" }, links),
    h("div.account.row", account),
  );
}
