// Every page works without this file. It saves reloading, and puts only text into the page.
"use strict";

const byId = (id) => document.getElementById(id);
const allParts = () => [...document.querySelectorAll("main > [id]:not([data-own])")];
const editionOf = (page) => page.querySelector("[data-edition]")?.dataset.edition;
const PATIENCE_SECONDS = 10;
let renewal;
let lastContact = new Date();
let isPolling = false;
// A slow answer must not replace a newer one.
let [lastRequest, lastShown] = [0, 0];
const ZONE = new Intl.DateTimeFormat(undefined, { timeZoneName: "short" });

// The printed address has the token behind "#", which is sent to no server and so is in no log.
function logIn() {
  const form = byId("login");
  if (!form || location.pathname !== "/login" || !location.hash) return;
  form.token.value = location.hash.slice(1);
  history.replaceState(null, "", "/login");
  form.submit();
}

// Renew the parts that wait for a command every second, and the live ones as often as they say.
// Those that follow are renewed along with the others.
function renewLater() {
  clearTimeout(renewal);
  const parts = allParts();
  const waiting = parts.filter((part) => "waiting" in part.dataset || part.querySelector("[data-waiting]"));
  const live = parts.filter((part) => "live" in part.dataset);
  if (waiting.length + live.length === 0) return;
  const following = parts.filter((part) => "follows" in part.dataset);
  const seconds = waiting.length ? 1 : Math.min(...live.map((part) => part.dataset.live || 20));
  renewal = setTimeout(() => renew(new Set([...waiting, ...live, ...following])).finally(renewLater), 1000 * seconds);
}

// Ask the console. Without an answer in time, the page says that it is out of touch.
async function read(address) {
  try {
    const answer = await fetch(address, { signal: AbortSignal.timeout(1000 * PATIENCE_SECONDS) });
    if (answer.status === 401) location.reload();
    if (!answer.ok) throw new Error(answer.statusText);
    return await answer.text();
  } catch {
    byId("offline").querySelector("time").textContent = localTime(lastContact, "second");
    byId("offline").hidden = false;
    return null;
  }
}

// The edition changes when a run has ended anywhere, or the figures were read again.
async function renewIfOutdated() {
  if (document.hidden || !editionOf(document) || isPolling) return;
  isPolling = true;
  try {
    const edition = await read("/edition");
    if (edition === editionOf(document) && byId("offline").hidden) lastContact = new Date();
    else if (edition !== null) await renew(allParts()).finally(renewLater);
  } finally {
    isPolling = false;
  }
}

async function renew(parts) {
  if (document.hidden) return;
  const request = ++lastRequest;
  const text = await read(location.href);
  if (text === null || request < lastShown) return;
  lastShown = request;
  const page = new DOMParser().parseFromString(text, "text/html");
  localize(page);
  // all parts or none, so that the page never gives the time of figures that it does not show
  if (editionOf(page) !== editionOf(document) || !byId("offline").hidden) parts = allParts();
  const pointed = document.activeElement.closest(".time-line a");
  const second = pointed?.dataset.at;
  for (const part of parts) {
    const fresh = page.getElementById(part.id);
    if (fresh) patch(part, fresh);
  }
  if (pointed?.isConnected) pointAt(pointed, second);
  byId("offline").hidden = true;
  lastContact = new Date();
}

// Whether the user types in this node, or has focused or selected some of it.
function isInUse(node) {
  const selection = getSelection();
  return node.contains(document.activeElement) || (!selection.isCollapsed && selection.containsNode(node, true));
}

// Nodes with the same key stand for the same thing, even if what they say about it differs.
const keyOf = (node) => `${node.nodeName} ${node.id} ${node.dataset?.key ?? node.classList?.[0]}`;

// Make `node` equal to `fresh` by changing only what differs. That keeps the focus, typed text and selections.
function patch(node, fresh) {
  if (node.isEqualNode(fresh)) return;
  if (node.nodeType !== Node.ELEMENT_NODE) return void (node.data = fresh.data);
  // what this script has written, and a form that is being sent
  if (node.matches("[data-own], form:has([aria-disabled])")) return;
  // A part that is in use is greyed while it is read again, instead of giving way to a placeholder.
  const isEmptied = fresh.querySelector("[data-waiting]") && !node.querySelector("[data-waiting]");
  if (node.matches("[data-slow]") && isEmptied && isInUse(node)) {
    return void Object.assign(node.dataset, { held: "", waiting: "" });
  }
  for (const name of node.getAttributeNames()) if (!fresh.hasAttribute(name)) node.removeAttribute(name);
  for (const { name, value } of fresh.attributes) if (node.getAttribute(name) !== value) node.setAttribute(name, value);
  patchChildren(node, fresh);
}

function patchChildren(parent, fresh) {
  const old = [...parent.childNodes];
  for (const child of [...fresh.childNodes]) {
    const index = old.findIndex((node) => keyOf(node) === keyOf(child));
    const passed = old.slice(0, Math.max(index, 0));
    // To move a node would take the focus from it, so the others go, and return where they belong.
    if (index < 0 || passed.some(isInUse) || (index > 0 && child.nodeType === Node.TEXT_NODE)) {
      parent.insertBefore(child, old[0] ?? null);
      continue;
    }
    for (const node of old.splice(0, index)) node.remove();
    patch(old.shift(), child);
  }
  for (const node of old) node.remove();
}

// A page that stays open must not go on saying "5 s ago".
function age() {
  for (const time of document.querySelectorAll("time[datetime]:not([data-form])")) {
    const seconds = (Date.now() - Date.parse(time.dateTime)) / 1000;
    const units = [["days", 86400, 2], ["h", 3600, 2], ["min", 60, 1], ["s", 1, 0]];
    const [unit, length] = units.find(([, length, least]) => Math.abs(seconds) >= least * length);
    const span = `${Math.floor(Math.abs(seconds) / length)} ${unit}`;
    const text = seconds < 0 ? `in ${span}` : `${span} ago`;
    if (time.textContent !== text) time.firstChild.data = text;
  }
}

function localTime(date, form) {
  const east = -date.getTimezoneOffset();
  const [day, clock] = new Date(+date + 60000 * east).toISOString().split(/[T.]/);
  const zone = ZONE.formatToParts(date).find(({ type }) => type === "timeZoneName").value;
  return {
    clock: () => clock,
    hour: () => clock.slice(0, 5),
    day: () => date.toLocaleDateString("en", { month: "short", day: "numeric" }),
    minute: () => `${day} ${clock.slice(0, 5)} ${zone}`,
    second: () => `${day} ${clock} ${zone}`,
    // with its offset, because a time occurs twice when the clocks are put back
    typed: () => `${day} ${clock}${east < 0 ? "-" : "+"}${new Date(60000 * Math.abs(east)).toISOString().slice(11, 16)}`,
  }[form]();
}

// A day's label stands where that day begins for the user.
function moveToLocalMidnight(label) {
  const midnight = new Date(`${label.dataset.time.slice(0, 10)}T00:00`);
  const { since, seconds } = label.parentNode.dataset;
  const x = (100 * (midnight / 1000 - since)) / seconds;
  const line = label.previousElementSibling;
  label.dataset.time = midnight.toISOString();
  label.setAttribute("x", `${x.toFixed(2)}%`);
  for (const end of ["x1", "x2"]) line.setAttribute(end, label.getAttribute("x"));
  if (x < 2 || x > 98) for (const node of [line, label]) node.remove();
}

// The server writes UTC, which stays in the title.
function localize(root) {
  for (const label of root.querySelectorAll('.ticks [data-form="day"]')) moveToLocalMidnight(label);
  for (const time of root.querySelectorAll("[data-form]")) {
    const date = new Date(time.dateTime ?? time.dataset.time);
    time.textContent = localTime(date, time.dataset.form) + (time.dataset.rest ?? "");
  }
}

// Make a link of the time line lead to this second of its period, and say so. A backup has only its own.
function pointAt(link, second) {
  const { since, until } = link.dataset;
  const cursor = document.querySelector(".time-line .cursor");
  cursor.classList.toggle("shown", Boolean(since));
  if (since) {
    link.dataset.at = second = Math.min(Math.max(Math.round(second), since), until);
    const address = new URL(link.getAttribute("href"), location.href);
    address.searchParams.set("at", localTime(new Date(1000 * second), "typed"));
    link.setAttribute("href", address.pathname + address.search);
    const { x, width } = link.firstElementChild.getBBox();
    for (const end of ["x1", "x2"]) cursor.setAttribute(end, x + (width * (second - since)) / (until - since || 1));
  }
  const time = localTime(new Date(1000 * link.dataset.at), "second");
  document.querySelector(".pointed").replaceChildren(`${link.dataset.says} `, Object.assign(document.createElement("b"), { textContent: time }), link.dataset.rest ?? "");
}

// A finger does not hover, so the moment is also taken when it comes down.
function followPointer({ target, clientX }) {
  const link = target.closest(".time-line a");
  if (!link) return;
  const { since, until } = link.dataset;
  const { left, width } = link.getBoundingClientRect();
  pointAt(link, +since + ((until - since) * (clientX - left)) / width);
}

function followFocus({ target }) {
  if (target.matches(".time-line a")) pointAt(target, target.dataset.at);
}

function followKeys(event) {
  const link = event.target.closest(".time-line a");
  const way = { ArrowLeft: -1, ArrowRight: 1, Home: -Infinity, End: Infinity }[event.key];
  if (!link || !way || event.altKey || event.metaKey) return;
  event.preventDefault();
  const { since, until, at } = link.dataset;
  if (since) return pointAt(link, +at + way * (event.shiftKey ? 1 : Math.max(1, (until - since) / 50)));
  const pins = [...link.parentNode.querySelectorAll("a.pin")];
  pins[Math.min(Math.max(pins.indexOf(link) + way, 0), pins.length - 1)].focus();
}

function show(line) {
  if (line.type === "progress" || line.type === "result") return;
  // A step that ends in the words with which it began is shown once.
  if (line.type === "step" && line.message === [...byId("log").querySelectorAll(".phase span")].at(-1)?.textContent) return;
  const row = byId("log").appendChild(document.createElement("li"));
  const texts = { time: "", b: line.phase ?? line.type, span: line.message ?? line.plan.title };
  for (const [tag, text] of Object.entries(texts)) row.appendChild(document.createElement(tag)).textContent = text;
  const title = `${line.ts.slice(0, 19).replace("T", " ")} UTC`;
  Object.assign(row.firstChild, { dateTime: line.ts, title }).dataset.form = "clock";
  row.className = line.type;
  localize(row);
}

function follow() {
  const address = byId("log")?.dataset.stream;
  if (!address) return;
  const events = new EventSource(address);
  events.onmessage = (event) => show(JSON.parse(event.data));
  events.addEventListener("end", () => {
    events.close();
    location.reload();
  });
}

document.addEventListener("click", ({ target }) => {
  if (!target.matches("[data-copy]")) return;
  const code = target.previousElementSibling;
  // without HTTPS there is no clipboard, and the user copies the selection
  if (!navigator.clipboard) return getSelection().selectAllChildren(code);
  navigator.clipboard.writeText(code.textContent).then(() => (target.textContent = "Copied"));
  setTimeout(() => (target.textContent = "Copy"), 2000);
});

// A plan takes seconds. The button says so, and a second click sends nothing.
document.addEventListener("submit", (event) => {
  const button = event.target.querySelector("button");
  if (!event.target.dataset.busy) return;
  if (button.ariaDisabled) return event.preventDefault();
  const label = button.textContent;
  Object.assign(button, { textContent: event.target.dataset.busy, ariaDisabled: "true" });
  addEventListener("pagehide", () => Object.assign(button, { textContent: label, ariaDisabled: null }), { once: true });
});

// A refused form is the answer to a POST, to which the browser could not go back.
const refused = document.querySelector("form[data-address]");
if (refused) history.replaceState(null, "", refused.dataset.address);

// A time is typed in the zone in which the pages show times.
document.querySelector("[data-zone]")?.setAttribute("value", ZONE.resolvedOptions().timeZone);

document.addEventListener("pointermove", followPointer);
document.addEventListener("pointerdown", followPointer);
document.addEventListener("focusin", followFocus);
document.addEventListener("keydown", followKeys);
document.addEventListener("visibilitychange", renewIfOutdated);
addEventListener("hashchange", logIn);
setInterval(age, 15000);
setInterval(renewIfOutdated, 3000);
localize(document);
logIn();
renewLater();
follow();
