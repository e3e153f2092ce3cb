// Logins, and the pages for tokens, users, ACLs and quotas.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, request } from "node:http";
import { test } from "../fixtures.js";
import { check, checkLayout, follow, journey, press } from "../journey.js";
import { withSecuredNode } from "../nodes.js";

const ADMIN = ["admin", "admin-password"];

async function logIn(scope, [user, password]) {
  await scope.getByLabel("User name").fill(user);
  await scope.getByLabel("Password", { exact: true }).fill(password);
  await press(scope, "Log in");
}

/** Fills in the dialog that `opener` opens, and sends it. */
async function send(page, opener, fields, button, name) {
  await press(page, opener);
  const dialog = page.getByRole("dialog");
  for (const [label, value] of Object.entries(fields)) await dialog.getByLabel(label, { exact: true }).fill(value);
  await check(page, name, dialog);
  await press(dialog, button);
}

async function takeSecret(page, name) {
  await check(page, name, page.locator("[data-secret]"));
  const secret = await page.locator("[data-secret]").textContent();
  await press(page, "Close");
  return secret;
}

function call(base, authorization, method, path, body) {
  const options = { method, headers: { authorization, "content-type": "application/json" } };
  return fetch(`${base}/api/v1/${path}`, body === undefined ? options : { ...options, body: JSON.stringify(body) });
}

const asAdmin = (base, ...rest) => call(base, `Basic ${btoa(ADMIN.join(":"))}`, ...rest);

journey("an_administrator_lets_a_new_user_consume_one_topic", ({ open, browser }) =>
  withSecuredNode(async ({ base }) => {
    browser.base = base;
    for (const name of ["orders", "salaries"]) await asAdmin(base, "POST", "topics", { name, partitions: 1 });
    await asAdmin(base, "POST", "topics/orders/records", { records: [{ value: "first order" }] });
    const page = await open("access/users");
    await logIn(page, ["admin", "wrong"]);
    await check(page, "login", page.getByText("the user name or the password is wrong"));
    await logIn(page, ADMIN);
    await send(page, "Create user", { Name: "billing" }, "Create user", "user-create");
    const password = await takeSecret(page, "user-password");
    await check(page, "users", page.getByRole("link", { name: "billing" }));
    await send(page, "Grant: billing", { Topic: "orders", Group: "billing-*" }, "Add ACLs", "acl-add");
    await follow(page, "billing");
    await check(page, "acls", page.getByText("group billing-*"));
    await follow(page, "Quotas");
    await send(page, "Add quota", { Limit: "1048576", User: "billing" }, "Set quota", "quota-set");
    await check(page, "quotas", page.getByText("1.0 MiB/s"));
    await press(page, "Log out");

    await logIn(page, ["billing", password]);
    await follow(page, "orders");
    await page.getByText("first order").waitFor();
    assert.equal(await page.getByRole("link", { name: /Overview|Brokers|salaries/ }).count(), 0);
    await page.getByTitle("This needs the right Write on topic orders.").first().dispatchEvent("click");
    await checkLayout(page, "missing-right", page.getByRole("dialog"));
    await press(page, "Close");
    await follow(page, "Access: billing");
    await check(page, "rights", page.getByText("topic orders"));
    await follow(page, "Tokens");
    await send(page, "Create token", { Name: "dashboard" }, "Create token", "token-create");
    const bearer = `Bearer ${await takeSecret(page, "token-secret")}`;
    await check(page, "tokens", page.getByText("dashboard"));
    assert.equal((await call(base, bearer, "GET", "topics/orders/records")).status, 200);
    await send(page, "Revoke dashboard", {}, "Revoke token", "token-revoke");
    await page.getByText("There are no tokens yet.").waitFor();
    assert.equal((await call(base, bearer, "GET", "topics/orders/records")).status, 401);

    await asAdmin(base, "PUT", "users/billing", { password: "second" });
    await follow(page, "Groups");
    await check(page, "session-ended", page.getByRole("dialog", { name: "Your session has ended" }));
    await logIn(page.getByRole("dialog"), ["billing", "second"]);
    await page.getByRole("dialog").waitFor({ state: "detached" });
  }),
);

/** Serves the node under /kafka, and tells it nothing about that. */
async function withPrefix(base, body) {
  const proxy = createServer((incoming, outgoing) => {
    const { url, method, headers } = incoming;
    const passed = request(base + url.slice("/kafka".length), { method, headers }, (answer) => answer.pipe(outgoing.writeHead(answer.statusCode, answer.headers)));
    incoming.pipe(passed.on("error", () => outgoing.destroy()));
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  try {
    await body(`http://127.0.0.1:${proxy.address().port}/kafka`);
  } finally {
    proxy.close().closeAllConnections();
  }
}

test("both_logins_and_the_logout_work_behind_a_path_prefix", (browser) =>
  withSecuredNode(({ base: direct }) =>
    withPrefix(direct, async (base) => {
      browser.base = base;
      const page = await browser.page("access?zone=utc");
      await follow(page, "Log in with single sign-on");
      await page.getByLabel("Account").fill("ada@example.org");
      await press(page, "Continue");
      await page.getByText("You are logged in as ada@example.org.").waitFor();
      assert.equal(page.url(), `${base}/ui/access?zone=utc`);
      assert.deepEqual(browser.findings().filter((it) => !it.includes(": http://localhost:")), []);
      for (const user of ["ada@example.org", "admin"]) {
        await follow(page, `Access: ${user}`);
        const [cookie, ...others] = await browser.context.cookies();
        assert.deepEqual([cookie.name, cookie.path, others], ["millstream_session", "/kafka/api/v1", []]);
        await press(page, "Log out");
        await page.getByRole("heading", { name: "Log in" }).waitFor();
        assert.deepEqual(await browser.context.cookies(), []);
        await logIn(page, ADMIN);
      }
    }),
  ));

test("the_page_sends_the_password_if_the_node_cannot_keep_a_session", (browser) =>
  withSecuredNode(async ({ base }) => {
    browser.base = base;
    const refusal = { status: 503, json: { status: 503, code: "tokens_unavailable", detail: "no leader" } };
    await browser.context.route("**/api/v1/login", (route) => (route.request().method() === "POST" ? route.fulfill(refusal) : route.continue()));
    const page = await browser.page("access");
    await logIn(page, ADMIN);
    await page.getByText("You are a super user").waitFor();
    assert.deepEqual(await browser.context.cookies(), []);
  }));

test("a_user_who_may_only_write_a_topic_imports_a_file", (browser) =>
  withSecuredNode(async ({ base }) => {
    browser.base = base;
    await asAdmin(base, "POST", "topics", { name: "orders", partitions: 1 });
    await asAdmin(base, "PUT", "users/shop", { password: "shop-password" });
    await asAdmin(base, "POST", "acls", { acls: [{ principal: "User:shop", resource_type: "topic", name: "orders", operation: "Write" }] });

    const page = await browser.page("topics");
    await logIn(page, ["shop", "shop-password"]);
    await press(page, "Import a file");
    await page.getByLabel("Choose a file").setInputFiles({ name: "orders.csv", mimeType: "text/csv", buffer: Buffer.from("id,total\n7,19.99\n") });
    await press(page, "Import 1 message");
    await page.getByText("Import complete: 1 message written").waitFor();
  }));
