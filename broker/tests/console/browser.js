// Drives the console as a person does: by labels, roles and text.

const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const { readFileSync } = require("node:fs");
const axe = require("axe-core");
const { chromium } = require("playwright-core");

const { CHROMIUM, CONSOLE, RINGLANE } = process.env;

const ringlane = (command, input = "") =>
  execFileSync(RINGLANE, command.split(" "), { input, encoding: "utf8", stdio: "pipe" });

const produce = (topic, records) =>
  ringlane(`produce ${topic} --json`, records.map((it) => JSON.stringify(it)).join("\n"));

const parseLines = (text) => text.split("\n").filter(Boolean).map(JSON.parse);

const consume = (topic) => parseLines(ringlane(`consume ${topic} --until-end --json`));

class User {
  constructor(page) {
    this.page = page;
    this.dialog = page.getByRole("dialog");
  }

  async open(hash) {
    await this.page.goto("about:blank");
    await this.page.goto(CONSOLE + hash);
  }

  sees(text) {
    return this.page.getByText(text).filter({ visible: true }).first().waitFor();
  }

  click(name, within = this.page) {
    return within.getByRole("button", { name, exact: true }).first().click();
  }

  /** Fills the controls with these names, and presses the button `verb`. */
  async submit(values, verb, within = this.page) {
    for (const [name, value] of Object.entries(values)) {
      const control = within.locator(`[name=${name}]`);
      const isChoice = await control.evaluate((element) => element.matches("select"));
      await (isChoice ? control.selectOption(value) : control.fill(value));
    }
    await this.click(verb, within);
  }

  /** With a `question`, the dialog must ask it first. */
  async change(opener, values, verb, question) {
    await this.click(opener);
    await this.submit(values, verb, this.dialog);
    if (question) {
      await this.sees(question);
      await this.click(`${verb} anyway`);
    }
    await this.dialog.waitFor({ state: "detached" });
  }

  /** Exports the present search, and returns the file's name and text. */
  async exportRecords(values) {
    await this.click("Export");
    const started = this.page.waitForEvent("download");
    await this.submit(values, "Export", this.dialog);
    const file = await started;
    return [file.suggestedFilename(), readFileSync(await file.path(), "utf8")];
  }

  async checkAccessibility() {
    await this.page.evaluate(`window.axe || (() => { ${axe.source} })(); 0`);
    const { violations } = await this.page.evaluate("axe.run({ preload: false })");
    const found = violations.map(({ id, nodes }) => `${id}: ${nodes[0].html}`);
    assert.deepEqual(found, [], `${this.page.url()}: ${found.join("\n")}`);
    const fits = "document.documentElement.scrollWidth <= innerWidth";
    assert(await this.page.evaluate(fits), `${this.page.url()} scrolls sideways`);
  }
}

/** Runs `scenario`. Any exception in the page, policy violation or foreign request fails it. */
async function run(scenario) {
  const browser = await chromium.launch({ executablePath: CHROMIUM, args: ["--disable-gpu"] });
  // The test's own CA is not in the browser's store.
  const context = await browser.newContext({ ignoreHTTPSErrors: true, timezoneId: "Asia/Tokyo" });
  const page = await context.newPage();
  const problems = [];
  page.on("pageerror", (error) => problems.push(error.stack));
  page.on("request", (request) => request.url().includes(CONSOLE) || problems.push(request.url()));
  page.on("console", (line) => /Policy|Trusted/.test(line.text()) && problems.push(line.text()));
  try {
    await scenario(new User(page), page);
    assert.deepEqual(problems, []);
  } catch (error) {
    console.error((await page.innerText("body")).replace(/\s+/g, " ").slice(-900), problems, error);
    process.exitCode = 1;
  } finally {
    await browser.close();
  }
}

module.exports = { User, consume, parseLines, produce, ringlane, run };
