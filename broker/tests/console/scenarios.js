// What people do in the console. `run` calls these in order, on one data directory.

const assert = require("node:assert/strict");
const { spawn } = require("node:child_process");
const { consume, parseLines, produce, ringlane, run } = require("./browser.js");

const MARKUP = "<img/src=x/onerror=alert(1)>&?#";

async function records(user, page) {
  ringlane("topic create orders --partitions 3 --config retention.ms=-1");
  const start = Date.parse("2024-01-01T00:00:00Z");
  const order = (_, n) => ({ key: `${n}`, value: `order ${n}.`, timestamp: start + n * 60e3 });
  produce("orders", Array.from({ length: 120 }, order));
  await user.open("#topics");
  await page.getByRole("link", { name: "orders" }).click();
  await user.sees("50 records shown · 70 more to read");
  assert.match(await page.locator("tbody tr").first().innerText(), /order 119/);
  await user.click("Load more");
  await user.sees("100 records shown");
  await user.submit({ from: "time", time: "2024-01-01T10:55" }, "Search");
  await user.sees(/^5 records shown/);
  await page.reload();
  await user.sees(/^5 records shown/);
  await user.submit({ from: "oldest", filter: "ORDER 7." }, "Search");
  await user.sees("1 record shown · 120 offsets searched");
  await user.submit({ filter: "fresh" }, "Live tail");
  await user.sees("0 records shown");
  produce("orders", [{ value: "other" }, { value: "fresh bread" }]);
  await user.sees("fresh bread");
  await user.sees("1 record shown · 122 offsets searched");
}

async function contents(user, page) {
  ringlane("topic create odd --partitions 1");
  produce("odd", [
    { key: MARKUP, value: `{"id":9007199254740993,"id":1.10,"html":"${MARKUP}"}` },
    { value_base64: "AP9oaQ==" },
    { key: "tombstone", value: null },
    { value: `${"long ".repeat(20_000)}the end` },
  ]);
  await user.open("#topic?name=odd");
  const expected = ['"id": 9007199254740993, "id": 1.10', "00 ff 68 69 ..hi", "null", "the end"];
  for (const [offset, text] of expected.entries()) {
    await user.click(`${offset}`);
    await user.dialog.getByText(text).first().waitFor();
    assert.equal(await page.locator("main img, dialog img").count(), 0);
    if (offset === 0) await user.checkAccessibility();
    await page.keyboard.press("Escape");
  }
  await user.open("#topic?name=odd&tab=settings&q=max.compaction.lag");
  await user.sees("9223372036854775807");
}

async function schemas(user, page) {
  const fields = [
    { name: "id", type: "long" },
    { name: "item", type: "string" },
  ];
  const avro = JSON.stringify({ type: "record", name: "Order", fields });
  ringlane("schema register orders-value - --type AVRO", avro);
  ringlane("schema register private - --type PROTOBUF", "message A { optional string item = 1; }");
  ringlane("produce orders --schema orders-value", '{"id":9007199254740993,"item":"rye"}');
  ringlane("produce orders --schema private", '{"item":"spelt"}');
  await user.open("#topic?name=orders");
  await user.sees('{"item":"spelt"}');
  await user.submit({ filter: '"id":9007199254740993' }, "Search");
  await user.sees("1 record shown");
  await page.locator("tbody tr").getByRole("button").click();
  await user.dialog.getByText('"id": 9007199254740993').waitFor();
  await user.dialog.getByText("AVRO schema 1").waitFor();
  await user.checkAccessibility();
}

async function versions(user, page) {
  const fields = [
    { name: "id", type: "long" },
    { name: "item", type: "string" },
    { name: "note", type: "string", default: MARKUP },
  ];
  const avro = JSON.stringify({ type: "record", name: "Order", fields });
  ringlane("schema register orders-value - --type AVRO", avro);
  await user.open("#schemas");
  await page.getByRole("link", { name: "orders-value" }).click();
  await user.sees("5 lines added, 0 removed");
  assert((await page.locator("ins").allInnerTexts()).join().includes(MARKUP));
  await page.locator("[name=version]").selectOption("1");
  await page.getByText("Differences").waitFor({ state: "hidden" });
  assert.equal(await page.getByText(MARKUP).count(), 0);
  await user.open("#subject?name=orders-value&version=1&base=2");
  await user.sees("0 lines added, 5 removed");
}

async function exporting(user, page) {
  ringlane("topic create sheet --partitions 1");
  const [big, long] = ['{"id":9007199254740993}', "long ".repeat(20_000)];
  const records = [
    { key: "=1+1", value: big, headers: [{ key: "source", value: "web" }] },
    { key: "9007199254740993", value: ' @SUM(1)\n"x",y' },
    { key: null, value_base64: "AP9oaQ==" },
    { key: "long", value: long },
    ...Array.from({ length: 600 }, (_, id) => ({ value: `{"id":${id}}` })),
  ];
  produce("sheet", records);
  await user.open("#topic?name=sheet&from=oldest");
  const [name, lines] = await user.exportRecords({});
  await user.sees("Saved 604 records as sheet.jsonl.");
  assert.deepEqual(parseLines(lines), consume("sheet"), name);
  await user.checkAccessibility();
  await user.click("Close");
  const [cutName, csv] = await user.exportRecords({ format: "csv", limit: "3" });
  await user.sees("The export was cut, because the limit is 3 records.");
  assert.equal(cutName, "sheet-partial.csv");
  const cells = [`"'=1+1"`, `"'9007199254740993"`, `"' @SUM(1)\n""x"",y"`, '"AP9oaQ==",base64'];
  cells.forEach((cell) => assert(csv.includes(cell), `${cell} in ${csv}`));
  await user.click("Close");
  await user.submit({ field: "id" }, "Search");
  await user.sees("Write a field");
  await user.submit({ field: "header.source = web" }, "Search");
  await user.sees("1 record shown · 604 offsets searched");
  await user.submit({ field: "id >= 599" }, "Search");
  await user.sees("2 records shown");
  assert.equal(parseLines((await user.exportRecords({}))[1]).length, 2);
  await user.open("#topic?name=orders&field=id=9007199254740993");
  await user.sees("1 record shown");
  const decoded = '"value":{"id":9007199254740993,"item":"rye"},"value_schema_id":1';
  assert((await user.exportRecords({}))[1].includes(decoded));
  await user.open("#topic?name=sheet");
  await user.click("Empty topic");
  await user.submit({ name: "other" }, "Empty", user.dialog);
  await user.sees("That is not the topic's name.");
  await user.submit({ name: "sheet" }, "Empty", user.dialog);
  await user.sees("No records found.");
  await page.getByRole("link", { name: "Partitions" }).click();
  await page.getByRole("cell", { name: /\/data(-[bc])?$/ }).waitFor();
}

async function quotas(user, page) {
  await user.open("#quotas");
  const values = { "user-scope": "default", "client-id": MARKUP, value: "2097152" };
  await user.change("Set quota", values, "Save");
  await user.sees("2 MiB/s");
  assert.equal(await page.locator("main img").count(), 0);
  await user.change("Edit", { value: "4096" }, "Save");
  const [quota] = JSON.parse(ringlane("quota list --json"));
  assert.deepEqual([quota.user, quota.client_id, quota.value], ["<default>", MARKUP, 4096]);
  await user.checkAccessibility();
  await user.change("Delete", {}, "Delete");
  await user.sees("No quotas.");
}

async function load(user, page) {
  ringlane("topic create busy --partitions 1");
  const producer = spawn(process.env.RINGLANE, ["produce", "busy"]);
  const timer = setInterval(() => producer.stdin.write("record\n"), 10);
  const busy = (table) => table.getByRole("row", { name: /busy.* [1-9][\d.]* \w*B\/s/ }).waitFor();
  try {
    await user.open("#load");
    await busy(page.getByRole("group", { name: "topics" }));
    await busy(page.getByRole("group", { name: "partitions" }));
    await user.checkAccessibility();
    await user.open("#topics");
    await busy(page);
    await user.open("#topic?name=busy&tab=load");
    await user.sees(/^In [1-9]/);
    await busy(page);
  } finally {
    clearInterval(timer);
    producer.kill();
  }
  ringlane("topic delete busy");
  // An older broker and a finding, as the API reports them.
  await page.route("**/api/load*", async (route) => {
    const json = await (await route.fetch()).json();
    json.missing = [[2, "its release does not report rates"]];
    json.findings = [{ kind: "tiny_batches", user: "User:a", client_id: MARKUP, message: "sends" }];
    await route.fulfill({ json });
  });
  await user.open("#load");
  await user.sees("The rates lack broker 2: its release does not report rates.");
  await user.sees(`Tiny batches: ${MARKUP} (User:a) sends.`);
  await page.unrouteAll({ behavior: "ignoreErrors" });
}

async function maintenance(user, page) {
  await user.open("#broker?id=1&tab=maintenance");
  await user.sees("ringlane cluster maintenance 1");
  ringlane("cluster maintenance 1 --no-wait");
  await user.open("#overview");
  await page.getByRole("row", { name: /Broker 1.* Maintenance .*\d+\.\d+\.\d+/ }).waitFor();
  await page.getByRole("link", { name: "it ends" }).click();
  await user.sees("Partitions that still need it");
  await user.checkAccessibility();
  await user.change("End maintenance", {}, "End");
  await user.sees("Before you stop it");
}

async function changes(user, page) {
  await user.open("#topics");
  await user.change("Create topic", { topic: "new", settings: "retention.ms=7200000" }, "Create");
  await page.getByRole("link", { name: "new", exact: true }).click();
  await user.sees("No records found.");
  await user.change("Produce record", { value: "from the page", headers: "a=b" }, "Produce");
  await user.sees("1 record shown");
  await user.change("Add partitions", { count: "4" }, "Add");
  await user.open("#topic?name=new&tab=settings&q=retention.ms");
  await user.sees("2 h");
  await user.click("Edit");
  await user.submit({ value: "soon" }, "Save");
  await user.dialog.getByRole("alert").waitFor();
  await user.submit({ value: "-5" }, "Save");
  await user.sees("INVALID_CONFIG");
  await user.submit({ value: "10800000" }, "Save");
  await user.sees("3 h");
  assert.match(ringlane(`consume new --until-end --group ${MARKUP}`), /from the page/);
  await user.open("#groups");
  await page.getByRole("link", { name: MARKUP }).click();
  await user.sees("Lag0");
  await user.change("Reset offsets", { from: "oldest" }, "Reset", "repeat up to 1 of");
  await user.sees("Lag1");
  await user.change("Reset", { from: "newest" }, "Reset", "skip up to 1 of");
  await user.sees("Lag0");
  await user.open("#topic?name=new&tab=groups");
  await page.getByRole("link", { name: MARKUP }).click();
  await user.change("Delete group", {}, "Delete");
  await user.sees("No groups to show.");
  await user.open("#topic?name=new");
  await user.change("Delete topic", { name: "new" }, "Delete");
  assert.doesNotMatch(ringlane("topic list"), /new/);
}

/** Returns the stored bytes of a record's key or value in hex, or null. */
function stored(record, part) {
  const base64 = record[`${part}_base64`];
  const bytes = base64 ? Buffer.from(base64, "base64") : record[part] && Buffer.from(record[part]);
  return bytes && bytes.toString("hex");
}

/** Registers a schema, and returns the prefix of its records in hex. */
function register(subject, type, text) {
  const { id } = JSON.parse(ringlane(`schema register ${subject} - --type ${type} --json`, text));
  return id.toString(16).padStart(10, "0");
}

async function producing(user, page) {
  ringlane("topic create typed --partitions 1");
  const fields = [{ name: "at", type: { type: "long", logicalType: "timestamp-millis" } }];
  const keyPrefix = register("typed-key", "AVRO", '"string"');
  const prefix = register(
    "typed-value",
    "AVRO",
    JSON.stringify({ type: "record", name: "Visit", fields }),
  );
  await user.open("#topic?name=typed");
  await user.click("Produce record");
  await user.submit({ key: '"k"', value: '{"at":true}' }, "Produce", user.dialog);
  await user.sees("The value does not fit schema");
  await user.checkAccessibility();
  await user.submit({ value: '{"at":3}' }, "Produce", user.dialog);
  await user.sees("1 record shown");
  // What the list shows can be produced again.
  const shown = await page.locator("td.fill code").innerText();
  await user.change("Produce record", { value: shown }, "Produce");
  await user.click("Produce record");
  await user.dialog.getByLabel("Encoding of the value").selectOption("text");
  await user.sees("Its consumers may fail on this one.");
  await user.submit({ value: "{}" }, "Produce", user.dialog);
  await user.sees("3 records shown");
  await user.click("Produce record");
  await user.dialog.getByLabel("Send a tombstone instead").check();
  await user.submit({ key: '"k"' }, "Produce", user.dialog);
  await user.sees("4 records shown");
  const cells = await page.locator("td.fill").allInnerTexts();
  assert.deepEqual(cells, ["null", "{}", `Avro ${shown}`, `Avro ${shown}`]);
  await user.checkAccessibility();
  const url = `${process.env.CONSOLE}api/record?topic=typed`;
  assert((await page.request.post(url, { data: { value: '{"at":3}' } })).ok());
  const [key, value] = [`${keyPrefix}026b`, `${prefix}06`];
  const written = consume("typed");
  assert.deepEqual(
    written.map((record) => stored(record, "key")),
    [key, null, null, key, null],
  );
  assert.deepEqual(
    written.map((record) => stored(record, "value")),
    [value, value, "7b7d", null, value],
  );

  // Only the records say which schema this topic has.
  ringlane("topic create events --partitions 1");
  const messages = "message A { optional int32 a = 1; } message B { optional int32 b = 1; }";
  const events = register("shop.Events", "PROTOBUF", messages);
  ringlane("produce events --schema shop.Events", '{"a":1}');
  await user.open("#topic?name=events");
  await user.change("Produce record", { value: '{"b":7}', "value-message": "B" }, "Produce");
  await user.sees('Protobuf {"b":7}');
  assert.equal(stored(consume("events")[1], "value"), `${events}02020807`);

  await user.open("#topic?name=__consumer_offsets");
  await user.sees(/records? shown/);
  assert.equal(await page.getByRole("button", { name: /Delete|Empty|Produce/ }).count(), 0);
}

async function numericKeys(user, page) {
  ringlane("topic create counts --partitions 1");
  const keys = ["74657874", "000007", "fffffffe", "7fffffffffffffff", "000000000000002a"];
  const record = (key) => ({ key_base64: Buffer.from(key, "hex").toString("base64"), value: "v" });
  produce("counts", keys.map(record));
  await user.open("#topic?name=counts&from=oldest");
  await user.sees("5 records shown");
  const expected = ["text", "hex 00 00 07", "int32 -2", "int64 9223372036854775807", "int64 42"];
  const cells = page.locator("td.clip");
  assert.deepEqual(await cells.allInnerTexts(), expected);
  assert(await cells.nth(3).evaluate((cell) => cell.scrollWidth <= cell.clientWidth), "it is cut");
  await user.checkAccessibility();
  await user.click("Produce record");
  await user.submit({ key: "4x2" }, "Produce", user.dialog);
  await user.sees("The key is not a 64-bit integer.");
  await user.submit({ key: "42" }, "Produce", user.dialog);
  await user.sees("6 records shown");
  assert.equal(stored(consume("counts")[5], "key"), keys[4]);
  await user.submit({ field: "key = 42" }, "Search");
  await user.sees("2 records shown");
  await user.submit({ field: "", filter: "775807" }, "Search");
  await user.sees("1 record shown");
}

/** The groups exceed a page and a request. Each repeats a real group, with another lag. */
async function groupsByLag(user, page) {
  ringlane("consume counts --until-end --group counter");
  const api = `${process.env.CONSOLE}api/groups`;
  const [listing] = await (await page.request.get(api)).json();
  const json = Array.from({ length: 60 }, (_, n) => ({ ...listing, id: `group-${n}` }));
  await page.route(/api\/groups\?/, (route) => route.fulfill({ json }));
  await page.route("**/api/groups/summaries*", async (route) => {
    const ids = route.request().postDataJSON();
    const real = await (await route.fetch({ postData: ids.map(() => listing.id) })).json();
    const lag = (id) => ({ "group-57": 1000, "group-30": 200, "group-2": 30 })[id] ?? 0;
    await route.fulfill({ json: real.map((summary, at) => ({ ...summary, lag: lag(ids[at]) })) });
  });
  await user.open("#groups");
  await user.click("Lag");
  await user.sees("1,000");
  const names = await page.locator("tbody td:first-child").allInnerTexts();
  assert.deepEqual(names.slice(0, 3), ["group-57", "group-30", "group-2"]);
  await user.checkAccessibility();
  await page.unrouteAll({ behavior: "ignoreErrors" });
}

/** Only the page is under test here. broker/benches/console creates real topics. */
async function manyTopics(user, page) {
  const topic = (_, n) => ({ name: `topic-${n}`, partitions: 1, replication: 1, records: n });
  const json = Array.from({ length: 10_000 }, topic);
  json[77].records = "9007199254740993";
  await page.route("**/api/topics*", (route) => route.fulfill({ json }));
  await user.open("#topics");
  await user.sees("1–50 of 10,000");
  assert.equal(await page.locator("tbody tr").count(), 50);
  await user.click("Records");
  await user.sees("9,007,199,254,740,993");
  await page.keyboard.type("/topic-99");
  await user.sees("1–50 of 111");
}

const PAGES = {
  "#overview": /In [\d.]+ .*B\/s/,
  "#broker?id=1": /^\d+%$/,
  "#broker?id=1&tab=settings&q=node.id": "node.id",
  "#broker?id=1&tab=maintenance": "Before you stop it",
  "#topics": "orders",
  "#topic?name=odd": "tombstone",
  "#topic?name=orders&tab=partitions": "Broker 1",
  "#topic?name=orders&tab=groups": "billing",
  "#load": "Broker 1",
  "#connections": /No such connection|User:/,
  "#groups": "orders",
  "#group?id=billing": "No consumer is running.",
  "#schemas": "PROTOBUF",
  "#subject?name=orders-value": "5 lines added",
  "#quorum": "1 of 1",
  "#transactions": "No transactions",
  "#moves": "Paused",
  "#mirrors": "No mirrors.",
  "#tiering": "Tiered storage is off",
  "#security?tab=acls": "Every client may do everything",
  "#topic?name=missing": "UNKNOWN_TOPIC_OR_PARTITION",
};

async function appearance(user, page) {
  ringlane("consume orders --until-end --group billing");
  ringlane("cluster moves --throttle 0");
  await user.open("#security");
  for (const [hash, text] of Object.entries(PAGES)) {
    await page.evaluate((hash) => (location.hash = hash), hash);
    await user.sees(text);
    for (const [colorScheme, width] of Object.entries({ dark: 360, light: 1280 })) {
      await page.emulateMedia({ colorScheme });
      await page.setViewportSize({ width, height: 800 });
      await user.checkAccessibility();
    }
  }
}

async function resending(user, page) {
  ringlane("topic create dead --partitions 3");
  ringlane("topic create retried --partitions 1 --config max.message.bytes=20000");
  const headers = [
    { key: "cause", value: MARKUP },
    { key: "cause", value: null },
    { key: "trace", value_base64: "AP8=" },
  ];
  // It fits the topic `retried` only while it is compressed.
  const large = { partition: 2, key: "large", value: "long ".repeat(20_000), headers: [] };
  const binary = { partition: 2, key_base64: "/wA=", value_base64: "AAAAAAH/", headers };
  const records = [binary, { partition: 2, key: "tombstone", value: null }, large];
  const lines = records.map((it) => JSON.stringify(it)).join("\n");
  ringlane("produce dead --json --partition 2 --compression zstd", lines);
  const resend = async (offset, values) => {
    await user.click(`${offset}`);
    await user.click("Send again");
    await user.submit(values, "Send", user.dialog.last());
  };
  await user.open("#topic?name=dead");
  await resend(0, { to: "nowhere" });
  await user.dialog.last().getByRole("alert").waitFor();
  await user.checkAccessibility();
  await user.open("#topic?name=dead");
  for (const offset of [0, 1, 2]) {
    await resend(offset, { to: "retried" });
    await user.sees(`Written to retried, partition 0, at offset ${offset}.`);
  }
  await resend(0, {});
  await user.sees("Written to dead, partition 2, at offset 3.");
  const contents = (it) => [stored(it, "key"), stored(it, "value"), it.headers];
  const originals = consume("dead").map(contents);
  assert.deepEqual(originals[0], ["ff00", "0000000001ff", headers]);
  assert.deepEqual(consume("retried").map(contents), originals.slice(0, 3));
  assert.deepEqual(originals[3], originals[0]);
}

async function resendingSeveral(user, page) {
  ringlane("topic create jobs --partitions 12");
  ringlane("topic create dlq.jobs --partitions 1");
  // librdkafka sends these keys to the partitions 4, 5 and 6.
  ringlane("produce jobs -K: --partitioner crc32 -H trace=t", "21:first\nfoobar:second\nabc:third");
  const letter = (partition, offset) => ({
    value: null,
    headers: Object.entries({ topic: "jobs", partition, offset }).map(([name, value]) => ({
      key: `__dlq.errors.${name}`,
      value: `${value}`,
    })),
  });
  produce("dlq.jobs", [letter(4, 0), letter(5, 9), letter(6, 0), { key: "foobar", value: "new" }]);
  const pick = (offset) => page.getByLabel(`Select partition 0, offset ${offset}`).check();
  await user.open("#topic?name=dlq.jobs");
  await user.click("1");
  await user.sees("This is the dead letter of offset 9 of jobs-5.");
  await user.click("Send again");
  assert.equal(await user.dialog.getByLabel("To the topic").inputValue(), "jobs");
  await user.click("Send", user.dialog.last());
  await user.sees("its original at offset 9 of jobs-5 is gone");

  await user.open("#topic?name=dlq.jobs");
  for (const offset of [2, 1, 0]) await pick(offset);
  await user.sees("3 selected");
  await user.checkAccessibility();
  await user.click("Send selected again");
  await user.click("Send", user.dialog);
  await user.sees("It is not sent.");
  await user.checkAccessibility();
  assert.equal(consume("jobs").length, 3);
  await user.click("Send anyway");
  await user.sees("2 records written to jobs. Left out as gone: 1 record.");
  assert.equal(await page.getByRole("checkbox", { name: /^Select/, checked: true }).count(), 0);

  await pick(3);
  await user.click("Send selected again");
  await user.submit({ to: "jobs", partitioner: "murmur2" }, "Send", user.dialog);
  await user.sees("Its partition is 6, but the key has records in partition 5.");
  await user.click("Back");
  await user.submit({ partitioner: "" }, "Send", user.dialog);
  await user.sees("Written to jobs, partition 5, at offset 1.");
  const copies = consume("jobs").filter((it) => it.offset > 0);
  assert.deepEqual(
    copies.map((it) => `${it.partition} ${it.key} ${it.value} ${it.headers.length}`).sort(),
    ["4 21 first 1", "5 foobar new 0", "6 abc third 1"],
  );
}

async function registering(user, page) {
  const avro = (...fields) => JSON.stringify({ type: "record", name: "Bill", fields });
  const [id, total] = ["id", "total"].map((name) => ({ name, type: "long" }));
  const versions = () => JSON.parse(ringlane("schema list --json"));
  await user.open("#schemas");
  await user.click("Register schema");
  await user.submit({ subject: "bills-value", text: "{" }, "Register", user.dialog);
  await user.dialog.getByRole("alert").waitFor();
  await user.submit({ text: avro(id) }, "Register", user.dialog);
  await page.getByRole("link", { name: "bills-value" }).click();
  const before = versions();
  await user.click("Register version");
  await user.submit({ text: avro(id, { ...total, default: 0 }) }, "Check compatibility");
  await user.sees("This schema is compatible.");
  await user.submit({ text: avro(id, total) }, "Register", user.dialog);
  await user.sees("This schema is not compatible.");
  await user.dialog.locator("li").getByText("total").waitFor();
  await user.checkAccessibility();
  assert.deepEqual(versions(), before);
  await user.click("Cancel");
  await user.change("Set compatibility", { level: "FORWARD" }, "Save");
  await user.change("Register version", { text: avro(id, total) }, "Register");
  await user.sees("4 lines added, 0 removed");
  const level = await fetch(`${process.env.RINGLANE_REGISTRY}/config/bills-value`);
  assert.equal((await level.json()).compatibilityLevel, "FORWARD");
}

/** Prepares `offline`. Each partition of the topic gets three records, of which a group reads one. */
async function halves() {
  ringlane("topic create halves --partitions 2");
  for (const partition of [0, 1]) ringlane(`produce halves --partition ${partition}`, "a\nb\nc");
  ringlane("group reset half --topic halves --to 1");
}

async function offline(user, page) {
  await user.open("#topics?q=halves");
  await page.getByRole("row", { name: /halves.* ≥ 3 ≥ \d+/ }).waitFor();
  await user.open("#groups");
  await page.getByRole("row", { name: /half .* ≥ 2/ }).waitFor();
  await page.getByRole("link", { name: "half", exact: true }).click();
  await user.sees("Members");
  await user.sees("≥ 2");
}

async function readOnly(user, page) {
  await user.open("#subject?name=bills-value");
  await user.sees("lines added");
  assert.equal(await page.getByRole("button", { name: /Register|Set/ }).count(), 0);
  await user.open("#topic?name=dead");
  await user.click("0");
  await user.dialog.getByText("cause").first().waitFor();
  assert.equal(await page.getByRole("button", { name: "Send again" }).count(), 0);
  const changes = [
    ["record/resend?topic=dead&partition=2&offset=0", { topic: "dead" }],
    ["schema?subject=new", { schema_type: "AVRO", text: '"int"', references: [] }],
    ["compatibility?subject=bills-value&level=NONE", {}],
  ];
  for (const [path, data] of changes) {
    const response = await page.request.post(`${process.env.CONSOLE}api/${path}`, { data });
    assert.match(`${response.status()} ${await response.text()}`, /^403 .*read-only/);
  }
  await user.open("#topic?name=orders");
  await user.sees("fresh bread");
  assert.equal(await page.getByRole("button", { name: /Delete|Empty|Produce|Add/ }).count(), 0);
  await user.open("");
  await user.sees("1 of 1");
  await page.context().setOffline(true);
  await user.sees("What you see is out of date");
  await page.context().setOffline(false);
  await page.getByRole("alert").waitFor({ state: "detached" });
}

async function secured(user, page) {
  await user.open("#security");
  await user.submit({ user: "admin", password: "wrong" }, "Log in");
  await user.sees("rejected these credentials");
  await user.checkAccessibility();
  await user.submit({ password: "first" }, "Log in");
  await user.change("Set password", { user: "reader", password: "zwölf" }, "Save");
  await page.getByRole("link", { name: "reader" }).click();
  const grant = (resource_name) =>
    user.change("Add ACL", { principal: "User:reader", resource_name }, "Add");
  await grant("odd");
  await user.change("Delete", {}, "Delete");
  await grant("orders");
  await user.click("Log out");
  await user.sees("Use your Kafka credentials.");
  await user.open("");
  await user.submit({ user: "reader", password: "zwölf" }, "Log in");
  await user.sees("orders");
  assert.equal(await page.locator("tbody tr").count(), 1);
  await user.open("#topic?name=orders");
  await user.sees("fresh bread");
  // The topic's ACL covers the subject orders-value, and no other.
  await user.sees('"item":"rye"');
  assert.equal(await page.getByText("spelt").count(), 0);
  await user.open("#schemas");
  await user.sees("orders-value");
  assert.equal(await page.locator("tbody tr").count(), 1);
  // The reader may change none of what it sees.
  await page.getByRole("link", { name: "orders-value" }).click();
  for (const [opener, values, verb] of [
    ["Set compatibility", {}, "Save"],
    ["Register version", { text: '{"type":"record","name":"Order","fields":[]}' }, "Register"],
  ]) {
    await user.click(opener);
    await user.submit(values, verb, user.dialog);
    await user.dialog.getByText(/permission|denied/i).waitFor();
    await user.click("Cancel");
  }
  await user.open("#topic?name=orders");
  await page.locator("tbody tr").getByRole("button").first().click();
  await user.click("Send again");
  await user.click("Send", user.dialog.last());
  await user.sees("You lack the permission");
  await user.open("#topic?name=odd");
  await user.sees("You lack the permission");
  await user.click("Log out");
  await user.submit({ token: "not.a.token" }, "Use token");
  await user.sees("rejected these credentials");
  await user.submit({ token: process.env.TOKEN }, "Use token");
  await user.sees("You lack the permission");
  await user.open("#topic?name=orders");
  await user.sees("fresh bread");
}

async function manyLogins(user, page) {
  await user.open("#topics");
  await user.submit({ user: "admin", password: "first" }, "Log in");
  await user.sees("orders");
  // An open page polls, which keeps its session from being the least recently used.
  await page.goto("about:blank");
  const url = `${process.env.CONSOLE}api/session`;
  for (let count = 0; count < 64; count++) {
    assert((await page.request.post(url, { data: { token: process.env.TOKEN } })).ok());
  }
  await user.open("#topic?name=orders");
  await user.sees("fresh bread");
  const headers = { authorization: `Bearer ${process.env.TOKEN}` };
  assert.equal((await (await page.request.get(url, { headers })).json()).user, "reader");
}

const all = {
  records,
  contents,
  schemas,
  versions,
  exporting,
  quotas,
  load,
  maintenance,
  changes,
  producing,
  resending,
  resendingSeveral,
  registering,
  halves,
  offline,
  numericKeys,
  groupsByLag,
  manyTopics,
  appearance,
  readOnly,
  secured,
  manyLogins,
};
run(all[process.argv[2]]);
